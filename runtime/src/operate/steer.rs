//! What an operator does to one grain: ends its activation, moves its lease, lets it out of quarantine.
//!
//! Ending and moving are orderly: they wait for the turn, run `deactivate` and save. Waiting messages go to the next
//! activation (R13).

use std::time::Duration;

use millet_core::{BootTime, GrainId, GrainType, Key, SessionId};
use millet_directory::HandedTo;
use tokio::sync::oneshot;

use crate::{
    EndReason, Runtime, activation::cold::Destination, activation::host::Host, hosts::revokes::WINDOW,
};

/// What became of an activation that was to end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Deactivated {
    /// It has ended; nothing of it is left.
    Ended,
    /// It was not active here.
    NotActive,
    /// It had not ended within the limit: it ends after the turn that still runs.
    Later,
}

/// What became of a grain that was to move.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Migrated {
    /// Its activation has ended, and this is the result of the handover.
    Handed(HandedTo),
    /// It is not active here: it holds no lease here either, or one that nobody uses.
    NotActive,
    /// Its activation ended for another reason, and gave its lease up.
    Ended,
    /// Its activation had not ended within the limit, or the metadata store had not answered: it moves when
    /// it can.
    Later,
    /// Its type has no leases: it moves with its shard, or belongs to its node.
    Sharded,
}

impl Runtime {
    /// Ends the activation of a grain, if there is one here, after its turn; waits for that within `limit`.
    /// What waits for it goes to the next activation.
    ///
    /// Cancel safety: dropping the future does not cancel the request.
    pub async fn deactivate(&self, grain: &GrainId, limit: Duration) -> Deactivated {
        self.end_one(grain, limit, false).await
    }

    async fn end_one(&self, grain: &GrainId, limit: Duration, is_forced: bool) -> Deactivated {
        let Some(host) = self.hosts.by_name.get(&grain.ty) else { return Deactivated::NotActive };
        let until = self.deps.clock.boottime().after(limit);
        let mut found = false;
        match self.ended(until, |guard| found = host.end_one(&grain.key, guard, is_forced)).await {
            _ if !found => Deactivated::NotActive,
            0 => Deactivated::Ended,
            _ => Deactivated::Later,
        }
    }

    /// As [`deactivate`](Self::deactivate), but a turn that waits is stopped: its future is dropped, and the activation ends
    /// as after a panic. It still waits for a commit, and for a turn that blocks its thread.
    ///
    /// Cancel safety: dropping the future does not cancel the request.
    pub async fn force_deactivate(&self, grain: &GrainId, limit: Duration) -> Deactivated {
        self.end_one(grain, limit, true).await
    }

    /// Ends the activation of a leased grain after its turn and gives its lease to session `to` in one step of the
    /// metadata store (R23). The old grant is dead here from then on, no matter which session gets the grain (R1).
    /// Waiting and new messages follow the grain, and so does its memory if its type [migrates](crate::migrates). If `to`
    /// refuses that memory, the grain goes to another node that takes it.
    ///
    /// Cancel safety: dropping the future does not cancel the request.
    pub async fn migrate(&self, grain: &GrainId, to: SessionId, limit: Duration) -> Migrated {
        let Some(host) = self.hosts.by_name.get(&grain.ty) else { return Migrated::NotActive };
        if !host.options.has_leases() {
            return Migrated::Sharded;
        }
        hand_over(host, &grain.key, to, limit, MoveFor::Request).await
    }

    /// Whether a leased grain is active here under a grant that is newer than `revision`, or is still asking for one.
    #[doc(hidden)]
    pub fn is_granted_after(&self, grain: &GrainId, revision: u64) -> bool {
        let host = self.hosts.by_name.get(&grain.ty).filter(|host| host.options.has_leases());
        let act = host.and_then(|host| host.catalog.find(&grain.key));
        act.is_some_and(|act| act.lease.get().is_none_or(|lease| lease.grant().index > revision))
    }

    /// Ends all activations of a type whose shards are about to move. Returns how many are left at `until`.
    ///
    /// Cancel safety: dropping the future does not cancel the request.
    #[doc(hidden)]
    pub async fn empty_shards(&self, ty: &GrainType, until: BootTime) -> usize {
        let Some(host) = self.hosts.by_name.get(ty) else { return 0 };
        // The type's calls are paused meanwhile, so work gets little time.
        let now = self.deps.clock.boottime();
        let work_until = now.after(WINDOW.min(until.since(now) / 2));
        self.ended(until, |guard| host.end_all(EndReason::ShardMoved, work_until, guard)).await
    }

    /// Ends a grain's quarantine, or its backoff after a failed activation. False if it had neither.
    pub fn release(&self, grain: &GrainId) -> bool {
        self.hosts.by_name.get(&grain.ty).is_some_and(|host| host.release(&grain.key))
    }
}

/// Why a grain moves.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum MoveFor {
    /// An operator has asked for it.
    Request,
    /// Its node leaves.
    Drain,
    /// It evens out load.
    Balance,
    /// A call needs a version that this node does not serve.
    Version,
}

/// Asks a grain to move at once; the future waits for the result.
pub(super) fn hand_over(
    host: &Host,
    key: &Key,
    to: SessionId,
    limit: Duration,
    why: MoveFor,
) -> impl Future<Output = Migrated> + Send + use<> {
    let (told, handed) = oneshot::channel();
    let (is_optional, is_for_version) = (why == MoveFor::Balance, why == MoveFor::Version);
    let now = host.deps.clock.boottime();
    let work_until = match why {
        MoveFor::Request | MoveFor::Balance => now,
        MoveFor::Drain => host.deps.owners.work_deadline().unwrap_or(now),
        // The call that needs the move must still run in the other half.
        MoveFor::Version => now.after(limit / 2),
    };
    let destination = Destination { to, told, is_optional, is_for_version, is_own: false };
    let is_active = host.move_one(key, destination, work_until);
    async move {
        match tokio::time::timeout(limit, handed).await {
            _ if !is_active => Migrated::NotActive,
            Ok(Ok(handed)) => Migrated::Handed(handed),
            Ok(Err(_)) => Migrated::Ended,
            Err(_) => Migrated::Later,
        }
    }
}
