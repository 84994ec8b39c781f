//! Who is where: positions, addresses, folders.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    ops::Range,
    path::Path,
};

use anyhow::Result;
use millet_testkit::free_addresses;

use super::name;
use crate::{
    host::netns,
    net::{Links, Route},
    spec::{AUTHORITY_FOLDER, Hosts, NodeSpec},
};

/// Positions of the metadata members, which host nothing.
pub const MEMBERS: Range<usize> = 0..3;
/// Positions of the workers, which host grains, are gateways, and are no members.
pub const WORKERS: Range<usize> = 3..6;
/// How many nodes there are.
pub const NODES: usize = WORKERS.end;
/// The position of the clients, as an end of links.
pub const CLIENTS: usize = NODES;
/// The position of the database, in a run that cuts workers from it.
pub const DATABASE: usize = CLIENTS + 1;

/// Members take these in turn, unless the environment names one for all.
const ENGINES: [&str; 2] = ["redb", "sled"];

/// Ports within a network namespace, where everything is free.
const PEER: u16 = 7400;
const API: u16 = 7401;
const ADMIN: u16 = 7402;
const GATEWAY: u16 = 7403;

/// Addresses of every node.
pub struct Layout {
    apart: bool,
    peers: Vec<SocketAddr>,
    apis: Vec<SocketAddr>,
    admins: Vec<SocketAddr>,
    gateways: Vec<SocketAddr>,
    database: Option<SocketAddr>,
}

impl Layout {
    /// `apart`: every node in a network namespace of its own; else free ports on loopback. Workers reach a
    /// `database` through proxies.
    pub fn new(apart: bool, database: Option<SocketAddr>) -> Result<Self> {
        let at = |port| -> Result<Vec<SocketAddr>> {
            if apart {
                return Ok((0..NODES).map(|i| (netns::own(i), port).into()).collect());
            }
            free_addresses(NODES).iter().map(|address| Ok(address.parse()?)).collect()
        };
        Ok(Self {
            apart,
            peers: at(PEER)?,
            apis: at(API)?,
            admins: at(ADMIN)?,
            gateways: at(GATEWAY)?,
            database,
        })
    }

    /// One proxy for each directed pair of nodes, and two from the clients to each worker.
    pub fn routes(&self) -> Vec<Route> {
        let mut routes = Vec::new();
        for from in 0..NODES {
            for to in (0..NODES).filter(|to| *to != from) {
                routes.push(self.route(from, to, self.peers[to]));
            }
        }
        routes.extend(MEMBERS.map(|to| self.route(CLIENTS, to, self.peers[to])));
        routes.extend(WORKERS.map(|to| self.route(CLIENTS, to, self.apis[to])));
        routes.extend(
            WORKERS.map(|to| Route { is_gateway: true, ..self.route(CLIENTS, to, self.gateways[to]) }),
        );
        routes.extend(WORKERS.filter_map(|from| Some(self.route(from, DATABASE, self.database?))));
        routes
    }

    fn route(&self, from: usize, to: usize, target: SocketAddr) -> Route {
        let listen =
            if self.apart && from != CLIENTS { netns::stand_in(from, to) } else { Ipv4Addr::LOCALHOST };
        let source = self.apart.then(|| IpAddr::V4(netns::stand_in(to, from)));
        Route {
            pair: (from, to),
            is_gateway: false,
            listen: SocketAddr::new(IpAddr::V4(listen), 0),
            target,
            source,
        }
    }

    /// What members call each other.
    pub fn members(&self) -> Vec<String> {
        MEMBERS.map(|m| self.peers[m].to_string()).collect()
    }

    /// What the process at this position is told.
    pub fn spec(&self, i: usize, dir: &Path, links: &Links, hosts: Hosts) -> NodeSpec {
        let routes: BTreeMap<_, _> = (0..NODES)
            .filter(|to| *to != i)
            .map(|to| (self.peers[to], to))
            .chain(self.database.filter(|_| WORKERS.contains(&i)).map(|database| (database, DATABASE)))
            .map(|(address, to)| (address.to_string(), links.at((i, to)).to_string()))
            .collect();
        let member = MEMBERS.contains(&i);
        let folder = dir.join(name(i));
        NodeSpec {
            name: name(i),
            // An image's root has a folder of the file system's own.
            dir: if member { folder.join("data") } else { folder },
            authority: matches!(hosts, Hosts::Live { .. }).then(|| dir.join(AUTHORITY_FOLDER)),
            member,
            engine: std::env::var("MILLET_NODE_STATE_ENGINE").unwrap_or_else(|_| ENGINES[i % 2].into()),
            hosts,
            peer: self.peers[i].to_string(),
            api: if member { String::new() } else { self.apis[i].to_string() },
            gateway: self.gateways[i].to_string(),
            admin: if member { self.admins[i].to_string() } else { String::new() },
            members: self.members(),
            routes,
            init: i == MEMBERS.start,
            start: 0,
        }
    }
}
