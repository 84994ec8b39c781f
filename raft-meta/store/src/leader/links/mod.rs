//! Decides which nodes are set aside while links stay broken (G14).
//!
//! If two nodes cannot reach each other but both keep their sessions, calls between them fail for ever. The failing links
//! form a graph, and the nodes that must go are a *minimum vertex cover* of it (`cover`). The leader tells them in the answers
//! to their keepalives. They then drain, and are not ready.
//!
//! Invariants:
//!
//! - Nothing is decided before every node has had the time to report. The first report alone may accuse the wrong node.
//! - It never picks half of the workers or more, the last host of a type, or the last gateway (N5).
//! - A node that does not drain is renewed no more. No session is ended early (R18).
//! - Nothing is in the log. Each node remembers whether it is set aside, so a new leader learns that from its reports.
//!
//! A firewall closes the port of worker `c`, with a TTL of 4 s:
//!
//! ```plain
//!  2 s  the next probes of `a` and `b` get no answer
//!  6 s  both report `c`
//!  9 s  the reports have settled. `c` alone covers both links, so it is told to step aside
//! 14 s  if it still holds grains, its renewals stop
//! ```

mod cover;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use millet_core::{
    BootTime, SessionId,
    links::{DatabaseLink, LinkReport, Standing},
    model::SessionState,
    offer::Offer,
    sabotage,
};

use self::cover::{Graph, Node};
use crate::machine::{Machine, Session};

/// What the table needs to know of a session.
#[derive(Clone, Debug)]
pub struct SessionFacts {
    id: SessionId,
    addr: String,
    /// The ids of the types that it hosts.
    types: Vec<u64>,
    has_api: bool,
    is_draining: bool,
    /// It was renewed within half a TTL. Otherwise it is about to expire, and needs no other cure.
    is_fresh: bool,
    load: u64,
    ttl: Duration,
}

impl SessionFacts {
    /// The sessions that have been renewed at least once.
    pub fn all(machine: &Machine) -> Vec<Self> {
        let facts = |session: &Session| Self {
            id: session.id,
            addr: session.node.peer_addr.clone(),
            types: session.node.types.iter().filter(|d| !Offer::is_named(&d.ty)).map(|d| d.ty.id()).collect(),
            has_api: !session.node.api_addr.is_empty(),
            is_draining: session.state == SessionState::Draining,
            is_fresh: session.is_fresh(machine.time_ms()),
            load: session.load,
            ttl: Duration::from_millis(session.ttl_ms),
        };
        machine.sessions().filter(|session| session.has_authority()).map(facts).collect()
    }
}

/// The nodes' reports and their standings, for one leadership.
#[derive(Debug, Default)]
pub struct LinkTable {
    reports: BTreeMap<SessionId, (BootTime, LinkReport)>,
    /// Since when a link has failed between nodes that serve.
    uncovered_since: Option<BootTime>,
    /// The sessions that are told to step aside, and since when.
    picked: BTreeMap<SessionId, BootTime>,
    needed: BTreeSet<SessionId>,
    /// The sessions that have reported grains. Other nodes may have routes to them.
    have_held: BTreeSet<SessionId>,
}

impl LinkTable {
    /// Takes the report of a living session.
    pub fn note(&mut self, now: BootTime, session: SessionId, report: LinkReport) {
        self.have_held.extend(report.holds_grains.then_some(session));
        self.reports.insert(session, (now, report));
    }

    /// A session's last report.
    pub fn report(&self, session: SessionId) -> Option<&LinkReport> {
        self.reports.get(&session).map(|(_, report)| report)
    }

    /// What a session is told.
    pub fn standing(&self, session: SessionId) -> Standing {
        match (self.needed.contains(&session), self.picked.contains_key(&session)) {
            (true, _) => Standing::Needed,
            (false, true) => Standing::SetAside,
            (false, false) => Standing::Clear,
        }
    }

    /// Whether [`decide`](Self::decide) would find nothing to do. Forgets the reports of sessions that have ended.
    pub fn is_calm(&mut self, is_alive: impl Fn(SessionId) -> bool) -> bool {
        self.reports.retain(|session, _| is_alive(*session));
        self.have_held.retain(|session| is_alive(*session));
        let is_quiet = |(_, report): &(BootTime, LinkReport)| {
            report.failing.is_empty() && report.database != DatabaseLink::Fails && !report.is_set_aside
        };
        let has_decided =
            self.uncovered_since.is_some() || !self.picked.is_empty() || !self.needed.is_empty();
        !has_decided && self.reports.values().all(is_quiet)
    }

    /// Brings the standings up to date. Returns the sessions whose renewals must stop.
    pub fn decide(&mut self, now: BootTime, sessions: &[SessionFacts]) -> Vec<SessionId> {
        sabotage!(N4, return Vec::new());
        let ttl = sessions.iter().map(|session| session.ttl).max().unwrap_or_default();
        // The keepalives of a session may pass through a member that drops their reports.
        self.reports.retain(|_, (at, _)| now.since(*at) <= ttl);
        let serving = Vec::from_iter(sessions.iter().filter(|session| self.takes_calls(session)));
        let graph = self.graph(&serving);
        let mut aside = BTreeSet::from_iter((0..serving.len()).filter(|n| self.is_aside(serving[*n].id)));

        self.uncovered_since = (!graph.is_covered(&aside)).then(|| self.uncovered_since.unwrap_or(now));
        // Probes begin up to half a TTL apart, and a keepalive takes another eighth.
        if self.uncovered_since.is_some_and(|since| now.since(since) >= ttl * 3 / 4) {
            aside.extend(graph.pick(&aside));
        }
        let standings = graph.standings(&aside);
        let with =
            |wanted| standings.iter().filter(move |(_, is)| **is == wanted).map(|(n, _)| serving[*n].id);
        let since = |id| (id, self.picked.get(&id).copied().unwrap_or(now));
        self.picked = with(Standing::SetAside).map(since).collect();
        self.needed = with(Standing::Needed).collect();

        sabotage!(N4Stop, return Vec::new());
        let holds_on = |id: &SessionId| self.report(*id).is_some_and(|report| report.holds_grains);
        let overdue = self.picked.iter().filter(|(_, since)| now.since(**since) >= ttl * 5 / 4);
        overdue.map(|(id, _)| *id).filter(|id| holds_on(id) || self.is_sought(*id, &serving)).collect()
    }

    /// Whether a node of an older build is cut from this session. It keeps its routes to it until the session ends.
    fn is_sought(&self, session: SessionId, serving: &[&SessionFacts]) -> bool {
        let Some(report) = self.report(session).filter(|_| self.have_held.contains(&session)) else {
            return false;
        };
        serving.iter().any(|other| {
            other.is_fresh && self.report(other.id).is_none() && report.failing.contains(&other.addr)
        })
    }

    fn is_aside(&self, session: SessionId) -> bool {
        self.picked.contains_key(&session) || self.report(session).is_some_and(|report| report.is_set_aside)
    }

    /// A node that drains for another reason is about to leave, and may have closed its ports.
    fn takes_calls(&self, session: &SessionFacts) -> bool {
        let is_gateway = self.report(session.id).is_some_and(|report| report.is_gateway);
        (!session.types.is_empty() || session.has_api || is_gateway)
            && (!session.is_draining || self.is_aside(session.id))
    }

    fn graph<'a>(&self, serving: &[&'a SessionFacts]) -> Graph<'a> {
        let fresh = serving.iter().enumerate().filter(|(_, session)| session.is_fresh);
        let by_addr = BTreeMap::from_iter(fresh.clone().map(|(n, session)| (session.addr.as_str(), n)));
        let node = |session: &&'a SessionFacts| {
            let report = self.report(session.id);
            let is_gateway = report.is_some_and(|report| report.is_gateway);
            Node {
                types: &session.types,
                is_gateway,
                // A build without reports cannot be told.
                can_be_picked: report.is_some(),
                cost: (!report.is_some_and(|report| report.was_set_aside), is_gateway, session.load),
            }
        };
        let mut graph = Graph::new(serving.iter().map(node).collect());
        let reports = fresh.filter_map(|(n, session)| Some((n, self.report(session.id)?)));
        for (from, report) in reports.clone() {
            let peers = report.failing.iter().filter_map(|addr| by_addr.get(addr.as_str()));
            peers.for_each(|to| graph.cut(from, *to));
        }
        let hosts_where = |link| {
            let with_link = reports.clone().filter(move |(_, report)| report.database == link);
            with_link.map(|(n, _)| n).filter(|n| !serving[*n].types.is_empty())
        };
        // If the database itself is down, its failure reaches the nodes one after the other.
        if hosts_where(DatabaseLink::Works).count() * 2 > graph.host_count() {
            hosts_where(DatabaseLink::Fails).for_each(|n| graph.cut_from_database(n));
        }
        graph
    }
}
