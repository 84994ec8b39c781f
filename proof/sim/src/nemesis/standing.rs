//! A lasting fault while it stands, and what must hold meanwhile (G14). `canary` makes the calls that are judged.

use std::time::Duration;

use crate::{cluster::Cluster, world::Filter};

/// A grain may move so often while a link flaps for ten minutes.
const MOST_MOVES: u32 = 4;

/// A filter on what one node sends to another.
pub(super) type Link = (usize, usize, Filter);

/// A lasting fault under way.
pub(super) struct Lasting {
    pub(super) links: Vec<Link>,
    /// What the filters had stopped before.
    pub(super) stopped_before: u64,
    /// Calls that begin later must succeed. `None` while a link flaps.
    pub(super) due: Option<Duration>,
    /// The nodes whose sessions must not end, with those sessions.
    pub(super) spared: Vec<(usize, Option<u64>)>,
    /// A node that nobody can dial.
    pub(super) undialled: Option<usize>,
}

impl Lasting {
    /// What the cluster has broken of its promise.
    pub(super) fn judge(&self, cluster: &Cluster) -> Option<String> {
        let demand = cluster.shared.demand.lock();
        let Some(due) = self.due else {
            return (demand.most_moves > MOST_MOVES)
                .then(|| format!("N5: a grain moved {} times", demand.most_moves));
        };
        let calls = Vec::from_iter(demand.calls.iter().filter(|call| call.began >= due));
        let failed =
            Vec::from_iter(calls.iter().filter_map(|call| Some((call.began, call.failure.as_ref()?))));
        let ready_count = demand.ready.iter().filter(|is_ready| **is_ready).count();
        let broken = if let Some(last) = failed.last() {
            format!("{} of {} calls failed after {due:?}; the last: {last:?}", failed.len(), calls.len())
        } else if calls.is_empty() || ready_count * 2 <= demand.ready.len() {
            format!("only {ready_count} of {} workers are ready", demand.ready.len())
        } else if self.spared.iter().any(|(node, session)| cluster.nodes[*node].session() != *session) {
            "the session of a healthy node has ended".to_owned()
        } else if self.undialled.is_some_and(|node| cluster.nodes[node].leads()) {
            "a member leads that nobody can dial".to_owned()
        } else {
            return None;
        };
        Some(format!("G14: {broken}"))
    }

    /// Lifts the filters. Returns whether they have stopped anything.
    pub(super) fn end(self, cluster: &Cluster) -> bool {
        for (from, to, _) in self.links {
            let (from, to) = (&cluster.nodes[from], &cluster.nodes[to]);
            from.machine.conns.lift(to.ip);
        }
        stopped(cluster) > self.stopped_before
    }
}

pub(super) fn stopped(cluster: &Cluster) -> u64 {
    cluster.nodes.iter().map(|host| host.machine.conns.stopped_count()).sum()
}
