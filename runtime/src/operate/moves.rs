//! Moves many grains at a time: away from a node that leaves, and away from one that has more than its share.

use std::time::Duration;

use futures::{StreamExt as _, future::join_all, stream};
use millet_core::{BootTime, GrainId, GrainType, NodeId, SessionId, limits};
use millet_directory::{Host, NodeCall, Placement, Residents as _, placement::even_out};

use super::steer::{MoveFor, hand_over};
use crate::{Runtime, activation::host};

/// How long a round of evening out waits for a node's answer, and for its moves. Those that take longer still happen.
const ROUND: Duration = Duration::from_secs(1);
/// After so long a node's reported load shows the grains that it got.
const LOADS_LAG: Duration = Duration::from_secs(3);

/// Grains of one type that a round of [`Runtime::rebalance`] moves to one node.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Rebalanced {
    /// The grains' type.
    pub ty: GrainType,
    /// The node that gets them.
    pub to: NodeId,
    /// How many they are.
    pub grains: u64,
}

impl Runtime {
    /// The part of a drain for grains that take their memory along. Returns how many are left at `until`.
    pub(crate) async fn drain_migrating(&self, until: BootTime) -> usize {
        let (deps, now) = (&self.deps, self.deps.clock.boottime());
        // A node that stops keeps half of its time for saving those that have not moved. If any have spawned work, it
        // halves the time that is left after that work.
        let has_work = |grain: &GrainId| self.has_work_of(grain);
        let from = deps
            .owners
            .work_deadline()
            .filter(|_| self.migrating().iter().any(has_work))
            .unwrap_or(now)
            .max(now);
        let migrate_until =
            if deps.owners.departs() { from.after(until.since(from) / 2).min(until) } else { until };
        self.migrate_away(migrate_until).await;
        let left = self.migrating().len();
        if !deps.owners.departs() && (deps.owners.takes_grains() || deps.clock.boottime() >= until) {
            return left;
        }
        let lost = left + deps.arrivals.lock().clear();
        if lost > 0 {
            deps.counters.images_lost.add(lost as u64);
            tracing::warn!(
                grains = lost,
                "grains that could not migrate in time, or have nowhere to go, lose their memory"
            );
        }
        self.drain_types(true, until).await
    }

    fn has_work_of(&self, grain: &GrainId) -> bool {
        let act = self.hosts.by_name.get(&grain.ty).and_then(|host| host.catalog.find(&grain.key));
        act.is_some_and(|act| act.has_awaited_work(BootTime(0)))
    }

    fn migrating(&self) -> Vec<GrainId> {
        let mut grains = Vec::new();
        for host in self.hosts.all().filter(|host| host.grain.migrates) {
            grains.extend(host.keys(usize::MAX, 0).into_iter().map(|key| GrainId::new(host.ty.clone(), key)));
        }
        grains
    }

    /// Migrates them until none is left, `until` has come, or the drain is taken back.
    async fn migrate_away(&self, until: BootTime) {
        let deps = &self.deps;
        let migrate = |grain: GrainId| async move {
            let left = until.since(deps.clock.boottime());
            if let Some(to) =
                deps.owners.elsewhere(&grain, &[]).filter(|_| !left.is_zero() && !deps.owners.takes_grains())
            {
                hand_over(&self.hosts.by_name[&grain.ty], &grain.key, to, left, MoveFor::Drain).await;
            }
        };
        // Those with work go last, because each keeps its place among the moves until its work is done.
        let mut grains = self.migrating();
        grains.sort_by_cached_key(|grain| self.has_work_of(grain));
        stream::iter(grains).for_each_concurrent(limits::MIGRATIONS, migrate).await;
    }

    /// One round of evening out: if this node has more activations than others, it moves up to `most` leased grains to
    /// them. Grains with spawned work stay. Returns the moves; a dry run only returns them. Loads must be
    /// [watched](millet_directory::Directory::watch_loads), and take about a second to show a round's effect.
    ///
    /// Cancel safety: moves that have begun go on.
    pub async fn rebalance(&self, most: u64, is_dry_run: bool) -> Vec<Rebalanced> {
        let movable: Vec<_> = self.hosts.all().filter(|host| is_movable(host)).collect();
        let total: u64 = movable.iter().map(|host| host.len() as u64).sum();
        let (mut planned, mut moves) = (Vec::<Rebalanced>::new(), Vec::new());
        for host in movable {
            let done: u64 = planned.iter().map(|plan| plan.grains).sum();
            let share = most.saturating_mul(host.len() as u64).div_ceil(total.max(1)).min(most - done);
            let mut keys = host.keys_without_work(
                usize::try_from(share).unwrap_or(usize::MAX),
                self.deps.entropy.next_u64() as usize,
            );
            for (to, count) in even_out(&self.hosts_after(&host.ty, &planned), keys.len() as u64) {
                let taken: u64 =
                    planned.iter().filter(|plan| plan.to == to.node).map(|plan| plan.grains).sum();
                let grains = count.min(self.room_of(to.session).await.saturating_sub(taken));
                planned.extend((grains > 0).then(|| Rebalanced { ty: host.ty.clone(), to: to.node, grains }));
                moves.extend((0..grains).filter_map(|_| Some((host, keys.pop()?, to.session))));
            }
        }
        self.deps.counters.rebalance_planned.add(moves.len() as u64);
        if !is_dry_run {
            self.expect_loads(&planned);
            join_all(
                moves.into_iter().map(|(host, key, to)| hand_over(host, &key, to, ROUND, MoveFor::Balance)),
            )
            .await;
        }
        planned
    }

    /// Reported loads are a second or two old. Without this, the next rounds would make the same moves again.
    fn expect_loads(&self, planned: &[Rebalanced]) {
        let until = self.deps.clock.boottime().after(LOADS_LAG);
        let of_target =
            |plan: &Rebalanced| self.hosts_after(&plan.ty, planned).into_iter().find(|to| to.node == plan.to);
        let loads: Vec<_> =
            planned.iter().filter_map(of_target).map(|to| (to.node, (to.load, until))).collect();
        self.expected_loads.lock().extend(loads);
    }

    /// The hosts of a type, with the loads that they have after the `planned` moves.
    fn hosts_after(&self, ty: &GrainType, planned: &[Rebalanced]) -> Vec<Host> {
        let (mut hosts, now) = (self.deps.owners.hosts(ty), self.deps.clock.boottime());
        let mut expected = self.expected_loads.lock();
        expected.retain(|_, (_, until)| now < *until);
        for host in &mut hosts {
            let reported = if host.is_local { self.activations() } else { host.load };
            host.load = reported.max(expected.get(&host.node).map_or(0, |(load, _)| *load));
        }
        for (host, plan) in (0..hosts.len()).flat_map(|host| planned.iter().map(move |plan| (host, plan))) {
            let host = &mut hosts[host];
            if host.is_local {
                host.load = host.load.saturating_sub(plan.grains);
            } else if host.node == plan.to {
                host.load += plan.grains;
            }
        }
        hosts
    }

    /// None for a node that does not answer.
    async fn room_of(&self, node: SessionId) -> u64 {
        let answer = self.deps.owners.ask_node(node, NodeCall::Room, ROUND).await;
        answer.ok().and_then(|room| NodeCall::decode(&room).ok()).unwrap_or(0)
    }
}

/// A rule of the program's own has put its grains where they are. A type that never ends when idle wants its memory kept.
fn is_movable(host: &host::Host) -> bool {
    host.is_bounded
        && host.options.has_leases()
        && (host.grain.migrates || host.options.idle_after.is_some())
        && !matches!(host.options.placement, Placement::Rule(_))
}
