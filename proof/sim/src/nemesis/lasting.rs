//! Begins faults of links that last (G14). Each spares a majority of the members and more than half of the workers.

use std::time::Duration;

use super::{
    Kind, Nemesis,
    deed::{Begun, Deed},
    standing::{Lasting, Link, stopped},
};
use crate::{
    cluster::{Cluster, NodeHost},
    world::Filter,
};

/// After so many TTLs, no call through a ready worker may fail.
const CURE_TTLS: u32 = 5;

impl Nemesis {
    /// Begins a lasting fault, once all nodes serve.
    pub(super) fn lasting(&self, kind: Kind, now: Duration, cluster: &Cluster) -> Option<Begun> {
        let ttl = Duration::from_millis(self.params.ttl_ms);
        let time =
            if kind == Kind::Flap { self.ms(500, 6 * self.params.ttl_ms) } else { ttl * (CURE_TTLS + 2) };
        if now + time > self.params.faults || !cluster.nodes.iter().all(NodeHost::is_ready) {
            return None;
        }
        let (links, stopped_before) = (self.links(kind, cluster), stopped(cluster));
        let name = |node: usize| &cluster.nodes[node].machine.name;
        let names =
            links.iter().map(|(from, to, filter)| format!("{} to {}: {filter:?}", name(*from), name(*to)));
        let target = Vec::from_iter(names).join(", ");
        for (from, to, filter) in &links {
            cluster.nodes[*from].machine.conns.filter(cluster.nodes[*to].ip, *filter);
        }
        let due =
            (kind != Kind::Flap).then(|| now + if kind == Kind::Silence { ttl } else { ttl * CURE_TTLS });
        let undialled = matches!(kind, Kind::Firewall | Kind::ClosedPort).then(|| links[0].1);
        let is_spared = |node: &usize| kind == Kind::Silence || undialled.is_some_and(|other| other != *node);
        let spared = (0..cluster.nodes.len())
            .filter(is_spared)
            .map(|node| (node, cluster.nodes[node].session()))
            .collect();
        let deed = Deed::Lasting(Lasting { links, stopped_before, due, spared, undialled });
        Some(Begun { target, session: None, takes: Vec::new(), time, deed, took_effect: false })
    }

    fn links(&self, kind: Kind, cluster: &Cluster) -> Vec<Link> {
        let count = cluster.nodes.len();
        let others = |node: usize| (0..count).filter(move |other| *other != node);
        let leader = cluster.nodes.iter().position(NodeHost::leads);
        let one = leader.filter(|_| self.pick(2) == 0).unwrap_or_else(|| self.pick(count));
        let towards = |filter| Vec::from_iter(others(one).map(|other| (other, one, filter)));
        match kind {
            Kind::Firewall => towards(Filter::Dials),
            Kind::ClosedPort => towards(Filter::Refuses),
            Kind::LargePackets => others(one).flat_map(|other| both(one, other, Filter::Large)).collect(),
            Kind::Silence => {
                (0..count).flat_map(|a| others(a).map(move |b| (a, b, Filter::Forgets))).collect()
            }
            Kind::Flap => both(count - 1, count - 2, Filter::Bytes).into(),
            _ => {
                let bad = self.minority(one, cluster);
                let pairs = bad.iter().flat_map(|a| others(*a).map(move |b| (*a, b)));
                let pairs = Vec::from_iter(pairs.filter(|(a, b)| a < b || !bad.contains(b)));
                let (sure, share) = (self.pick(pairs.len()), 1 + self.pick(4));
                let cut = pairs.iter().enumerate().filter(|(n, _)| *n == sure || self.pick(4) < share);
                cut.flat_map(|(_, (a, b))| self.some_cut(*a, *b)).collect()
            }
        }
    }

    /// `first` and perhaps more nodes: fewer than half of the members, and fewer than half of the workers.
    fn minority(&self, first: usize, cluster: &Cluster) -> Vec<usize> {
        let is_minority = |nodes: &[usize], has_role: fn(&NodeHost) -> bool| {
            let count = nodes.iter().filter(|node| has_role(&cluster.nodes[**node])).count();
            count * 2 < cluster.nodes.iter().filter(|host| has_role(host)).count()
        };
        let mut bad = vec![first];
        for node in (0..3).map(|_| self.pick(cluster.nodes.len())) {
            let more = [&bad[..], &[node]].concat();
            if !bad.contains(&node) && is_minority(&more, |n| n.member) && is_minority(&more, |n| n.worker) {
                bad = more;
            }
        }
        bad
    }

    /// A cut in one direction, or in both.
    fn some_cut(&self, a: usize, b: usize) -> Vec<Link> {
        let (a, b) = if self.pick(2) == 0 { (a, b) } else { (b, a) };
        match self.pick(3) {
            0 => vec![(a, b, Filter::Dials)],
            1 => vec![(a, b, Filter::Bytes), (b, a, Filter::Hangs)],
            _ => both(a, b, Filter::Bytes).into(),
        }
    }
}

fn both(a: usize, b: usize, filter: Filter) -> [Link; 2] {
    [(a, b, filter), (b, a, filter)]
}
