//! What operators do to a cluster under load: leaves, drains, moves, other numbers of shards, and a member replaced.

use std::time::Duration;

use millet_core::SessionId;
use millet_testkit::Cut;

use super::{
    Nemesis,
    deed::{Begun, Deed},
};
use crate::{
    callers::Replacement,
    cluster::{Cluster, NodeHost},
    process::{Order, Outcome},
};

/// What an order may take: more than `node.drain_limit_ms`.
const GRACE: Duration = Duration::from_secs(30);

fn hosts_grains(host: &NodeHost) -> bool {
    host.worker && host.is_ready()
}

impl Nemesis {
    /// Whether every node is ready, where the operator of this run waits for that.
    fn may_begin(&self, cluster: &Cluster) -> bool {
        !self.params.orderly || cluster.nodes.iter().all(NodeHost::is_ready)
    }

    pub(super) fn leave(&self, cluster: &Cluster) -> Option<Begun> {
        let node = self.victim(cluster, NodeHost::is_ready).filter(|_| self.may_begin(cluster))?;
        let outcome = cluster.nodes[node].order(Order::Leave)?;
        Some(self.on(cluster, node, GRACE, Deed::Leaving(node, outcome), false))
    }

    pub(super) fn drain(&self, cluster: &Cluster) -> Option<Begun> {
        let node = self.victim(cluster, hosts_grains)?;
        let outcome = cluster.nodes[node].order(Order::Drain)?;
        Some(self.on(cluster, node, GRACE, Deed::Ordered(outcome), false))
    }

    pub(super) fn move_grains(&self, cluster: &Cluster) -> Option<Begun> {
        let node = self.victim(cluster, hosts_grains)?;
        let from = &cluster.nodes[node];
        let to = &cluster.nodes[self.victim(cluster, |host| hosts_grains(host) && host.ip != from.ip)?];
        let grains = cluster.shared.leases.active(from.session()?);
        let outcome = from.order(Order::Move(grains, SessionId(to.session()?)))?;
        Some(self.on(cluster, node, GRACE, Deed::Ordered(outcome), false))
    }

    /// The numbers divide the declared one, by which `Leases` groups the grains. A follower asks, so that other faults
    /// can hit the leader and every worker.
    pub(super) fn reshard(&self, cluster: &Cluster) -> Option<Begun> {
        let node = self.victim(cluster, |host| host.member && host.is_ready() && !host.leads())?;
        let (ty, declared) = match self.params.bank {
            true if self.dice.below(2) == 0 => ("bank.Hot", 6),
            true => ("bank.Sharded", 6),
            false => ("proof.Account", 8),
        };
        let fewer = if self.dice.below(3) == 0 { declared / 2 } else { 2 };
        let outcome = cluster.nodes[node].order(Order::Reshard(ty, [declared, fewer]))?;
        Some(self.on(cluster, node, GRACE, Deed::Ordered(outcome), false))
    }

    /// One at a time, and of three or more: a majority keeps its disks (G2).
    pub(super) fn replace(&self, cluster: &mut Cluster, sim: &mut turmoil::Sim<'_>) -> Option<Begun> {
        let under_way =
            cluster.shared.replacement.borrow().as_ref().is_some_and(|r| r.outcome.get().is_none());
        if under_way || self.params.metas < 3 {
            return None;
        }
        let node = self.victim(cluster, |host| host.member && host.is_ready())?;
        let (member, outcome) = (cluster.nodes[node].member_id()?, Outcome::default());
        let begun = self.on(cluster, node, GRACE, Deed::Ordered(outcome.clone()), false);
        cluster.crash(sim, node, Cut::DropUnsynced);
        cluster.nodes[node].machine.disk.exchange();
        cluster.restart(sim, node);
        let addr = self.params.members().swap_remove(node);
        cluster.shared.replacement.send_replace(Some(Replacement { member, addr, outcome }));
        Some(begun)
    }
}
