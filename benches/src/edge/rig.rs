//! The processes of one run: servers, Millet's store, and clients.

use std::net::SocketAddr;

use anyhow::Result;
use tempfile::TempDir;

use super::{
    Kind, Setup, Task, Work,
    crowd::{Crowd, Tally},
    server::Server,
    usage,
};
use crate::child::Child;

/// All are ended when it is dropped.
pub struct Rig {
    setup: Setup,
    /// Millet's are one cluster. Others do not know each other.
    pub servers: Vec<Server>,
    /// Millet's member, which keeps metadata and state.
    pub store: Option<Child>,
    /// The first server's clients.
    pub crowd: Crowd,
    /// Those of each further server.
    others: Vec<Child>,
    _folder: TempDir,
}

impl Rig {
    /// Starts one server without TLS, and connects so many clients.
    pub fn with_clients(kind: Kind, work: Work, clients: u64) -> Result<Self> {
        let mut rig = Self::start(kind, work, false, 1)?;
        rig.connect(clients)?;
        Ok(rig)
    }

    /// Starts so many servers.
    pub fn start(kind: Kind, work: Work, has_tls: bool, servers: u64) -> Result<Self> {
        usage::raise_file_limit()?;
        let folder = tempfile::tempdir()?;
        let path = |name| folder.path().join(name).display().to_string();
        let setup = Setup { kind, work, pem: if has_tls { path("server.pem") } else { String::new() } };
        if has_tls {
            let made = rcgen::generate_simple_self_signed(["localhost".into()])?;
            std::fs::write(&setup.pem, made.cert.pem() + &made.signing_key.serialize_pem())?;
        }
        let store = (kind == Kind::Millet).then(|| Task::Store { dir: path("store") }.start()).transpose()?;
        let start = |n: u64| Server::start(&setup, &folder.path().join(n.to_string()), store.as_ref());
        let servers: Vec<_> = (0..servers).map(start).collect::<Result<_>>()?;
        let crowd = Crowd::new(setup.clone(), servers[0].address())?;
        Ok(Self { setup, servers, store, crowd, others: Vec::new(), _folder: folder })
    }

    /// Connects so many clients to each server. Returns how often one had to try again.
    pub fn connect(&mut self, each: u64) -> Result<u32> {
        let mut retries = self.crowd.add(0..each, || self.servers[0].path())?;
        for (n, server) in (0..).zip(&self.servers).skip(1) {
            let (setup, address) = (self.setup.clone(), server.address().into());
            let other = Task::Crowd { setup, address, users: n * each..(n + 1) * each }.start()?;
            retries += other.said[0].parse::<u32>()?;
            self.others.push(other);
        }
        Ok(retries)
    }

    /// Connects a client that does not read, and returns its address.
    pub fn connect_stalled(&mut self, user: u64) -> Result<SocketAddr> {
        self.crowd.add_stalled(user, self.servers[0].path()?)
    }

    /// Feeds the next message, and returns it.
    pub fn publish(&mut self, bytes: usize) -> Result<String> {
        let (text, rooms) = (self.crowd.message(bytes), if self.store.is_some() { 1 } else { usize::MAX });
        self.servers.iter_mut().take(rooms).try_for_each(|server| server.feed(&text))?;
        Ok(text)
    }

    /// Waits until all clients have all messages. The tally is that of the first server's.
    pub fn settle(&mut self) -> Result<Tally> {
        for other in &mut self.others {
            other.tell("settle")?;
            other.hears()?;
        }
        self.crowd.settle()
    }

    /// The memory of the servers, and of the store.
    pub fn memory(&mut self) -> Result<[f64; 2]> {
        let of = |server: &mut Server| server.collect().and_then(|()| usage::memory(server.pid()));
        let store = self.store.as_ref().map_or(Ok(0.0), |store| usage::memory(store.pid()))?;
        Ok([self.servers.iter_mut().map(of).sum::<Result<_>>()?, store])
    }
}
