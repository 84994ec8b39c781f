//! Decides whether a revoked shard stays for now (W3).
//!
//! Every node holds the calls to a revoked shard back. If its owner waited for one grain's long turn or spawned work, all
//! other grains of the shard would stall. So the owner refuses, the shard goes on serving, and the leader asks again.

use std::{sync::Arc, time::Duration};

use millet_core::{BootTime, Grant, ShardId};

use crate::activation::{Activation, catalog::PARTS, host::Host};

/// How long calls may be held back for a turn or for work.
pub(crate) const WINDOW: Duration = Duration::from_millis(900);
/// The same for work on a leaving node, whose shards are revoked every two seconds.
const LEAVE_WINDOW: Duration = Duration::from_millis(100);
/// For how long work may keep a shard on a node that stays. The leader asks three times within it.
const KEPT_FOR: Duration = Duration::from_secs(100);
/// A revoke so long after the first belongs to another move.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(5);

impl Host {
    /// See [`Residents::keeps_shard`](millet_directory::Residents::keeps_shard).
    pub(crate) async fn keeps_shard(&self, shard: ShardId, grant: Grant) -> bool {
        let (began, leave) = (self.deps.clock.boottime(), self.deps.owners.work_deadline());
        if self.is_system || leave.is_some_and(|until| began >= until) {
            return false;
        }
        // Work that has outlasted every call is taken for a loop, which would keep its shard at each revoke.
        let oldest = BootTime(began.0.saturating_sub(BootTime(0).after(self.options.max_deadline).0));
        let (since, window) = if leave.is_some() { (BootTime(0), LEAVE_WINDOW) } else { (oldest, WINDOW) };
        let mut busy =
            self.of_shard(shard, &|act| act.busy_for(began).is_some() || act.has_awaited_work(since));
        busy.iter().for_each(|act| act.note_wanted(began.after(window)));
        loop {
            let now = self.deps.clock.boottime();
            let waited = now.since(began);
            // Times of turns are rounded to milliseconds.
            let old_turn = |act: &Activation| act.busy_for(now).filter(|lasts| *lasts + POLL >= waited);
            busy.retain(|act| old_turn(act).is_some() || act.has_awaited_work(since));
            let longest = busy.iter().filter_map(|act| old_turn(act)).max();
            if busy.is_empty() || longest >= Some(WINDOW) {
                return !busy.is_empty();
            }
            if waited >= window && longest.is_none() {
                return leave.is_some() || self.kept_for(shard, grant, now) < KEPT_FOR;
            }
            tokio::time::sleep(POLL).await;
        }
    }

    fn of_shard(&self, shard: ShardId, wanted: &dyn Fn(&Activation) -> bool) -> Vec<Arc<Activation>> {
        let is_meant =
            |act: &Activation| act.lease.get().is_some_and(|lease| lease.shard == Some(shard)) && wanted(act);
        (0..PARTS).flat_map(|part| self.catalog.pick(part, usize::MAX, &is_meant)).collect()
    }

    /// For how long work has kept this shard here.
    fn kept_for(&self, shard: ShardId, grant: Grant, now: BootTime) -> Duration {
        let mut kept = self.kept_shards.lock();
        kept.retain(|other, (of, since)| {
            now.since(*since) < FORGOTTEN_AFTER && (*other != shard || *of == grant)
        });
        now.since(kept.entry(shard).or_insert((grant, now)).1)
    }
}
