//! What the runtime asks of the `Host` of one grain type.
//!
//! This file ends activations whose lease has ended. `dispatch` decodes envelopes, `deliver` and `first_call` hand
//! messages to activations, and `sweep` ends idle ones. `pool` picks workers. `inspected` and `ordered` serve operators,
//! and `placed` serves placement. `revokes` decides whether a shard stays for now.

mod commits;
pub(crate) mod data;
pub(crate) mod deliver;
pub(crate) mod dispatch;
mod first_call;
mod indexes;
pub(crate) mod inspected;
pub(crate) mod ordered;
pub(crate) mod placed;
pub(crate) mod pool;
pub(crate) mod revokes;
pub(crate) mod sweep;

use std::sync::Arc;

use bytes::Bytes;
use millet_commit::Active;
use millet_core::{
    BootTime, BoxFuture, Envelope, ErrorKind, GrainId, Grant, Key, MethodId, Outcome, SessionId, ShardId,
    hash::{key_hash, shard_of},
    model::Ownership,
    store::StateStore,
};
use millet_directory::Answers;

use crate::{
    EndReason, RuntimeStats, TypeFigures,
    activation::{
        Activation,
        catalog::PARTS,
        cold::{EndGuard, System},
        host::Host,
        panics::drop_caught,
        phase::Event,
    },
    calling::{binding::Deliver as _, header::Header, wait::late},
    lifecycle::end,
    tasks::RunGroup,
};

impl Host {
    pub(crate) fn dispatch(self: Arc<Self>, envelope: Envelope) -> BoxFuture<'static, Outcome> {
        dispatch::dispatch(self, envelope)
    }
    /// `now` is when the envelope arrived.
    pub(crate) fn deliver_for(
        &self,
        envelope: Envelope,
        now: BootTime,
        runs: &RunGroup<'_>,
        lane: &Arc<dyn Answers>,
        id: u64,
    ) {
        dispatch::deliver(self, envelope, now, runs, lane, id);
    }
    /// The error for a call that was delivered at `since` and has no answer at its deadline.
    pub(crate) fn overdue(&self, grain: &GrainId, since: BootTime) -> ErrorKind {
        late(self.blocker(&grain.key), since)
    }

    /// Whether a method could read these arguments. It does not run.
    pub(crate) fn check_arguments(&self, method: MethodId, args: Bytes) -> Result<(), ErrorKind> {
        dispatch::check_arguments(self, method, args)
    }

    /// See [`Neighbours`](millet_commit::Neighbours).
    pub(crate) fn find_active(&self, key: &Key) -> Option<Active> {
        Some(self.catalog.find(key)?.active())
    }

    pub(crate) fn admit_joined(&self, request: &mut Envelope) -> Option<Active> {
        dispatch::admit_joined(self, request)
    }

    /// Starts the idle sweep.
    pub(crate) fn start(&self) {
        self.sweep_later();
    }

    /// Drops the activations of a session. Returns their number, and the number of unsaved states dropped.
    pub(crate) fn session_ended(&self, session: SessionId) -> (u64, u64) {
        self.drop_where(&|a| a.session() == Some(session), EndReason::SessionEnded)
    }

    /// Drops all activations if the type has a state in this store. Returns their number.
    pub(crate) fn drop_all_in(&self, store: &Arc<dyn StateStore>) -> u64 {
        if !self.slots.lock().iter().any(|(_, slot)| Arc::ptr_eq(&slot.store, store)) {
            return 0;
        }
        // An activation without a lease has loaded nothing yet.
        self.drop_where(&|a| a.session().is_some(), EndReason::Outranked).0
    }

    pub(crate) fn session_frozen(&self, session: SessionId) {
        for part in 0..PARTS {
            for act in self.catalog.pick(part, usize::MAX, &|a| a.session() == Some(session)) {
                act.refuse_if_frozen(|act| act.take_where(&Header::is_call));
            }
        }
    }

    /// Ends the activations of a shard, which must have happened by `until`.
    pub(crate) fn close_shard(&self, shard: ShardId, grant: Grant, until: BootTime, guard: &EndGuard) {
        let Ownership::Sharded { shards } = self.options.ownership else { return };
        let shards = self.deps.owners.shard_count(&self.ty).unwrap_or(shards);
        let of_shard = |a: &Activation| match a.lease.get() {
            Some(lease) => lease.shard == Some(shard) && lease.grant() <= grant,
            // Its claim may just have been granted: it ends before its first turn.
            None => shard_of(key_hash(self.ty.id(), &a.key), shards) == shard,
        };
        // The shard's calls wait meanwhile, so work that has begun since `keeps_shard` gets little time.
        let now = self.deps.clock.boottime();
        let work_until = now.after(revokes::WINDOW.min(until.since(now) / 2));
        let work_until = self.deps.owners.work_deadline().map_or(work_until, |leave| leave.min(work_until));
        self.end_where(&of_shard, EndReason::ShardMoved, work_until, guard);
    }

    /// Spawned work may go on until `work_until`.
    pub(crate) fn end_all(&self, reason: EndReason, work_until: BootTime, guard: &EndGuard) {
        self.end_where(&|_| true, reason, work_until, guard);
    }

    pub(crate) fn outranked(&self, key: &Key, grant: Grant) {
        if let Some(act) = self.catalog.find(key)
            && act.lease.get().is_some_and(|lease| lease.grant() < grant)
        {
            tracing::warn!(grain = %act.id(), %grant, "outranked: another activation holds a higher grant");
            self.drop_revoked(&act, EndReason::Outranked);
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.catalog.len()
    }
    pub(crate) fn add_to(&self, stats: &mut RuntimeStats) {
        stats.activations += self.len() as u64;
        stats.quarantined += self.in_quarantine() as u64;
        self.meter.add_to(stats);
    }
    pub(crate) fn figures(&self) -> TypeFigures {
        self.meter.read(&self.ty, self.len() as u64, self.in_quarantine() as u64)
    }
    pub(crate) fn clear(&self) {
        self.catalog.clear();
    }
}

impl Host {
    /// Drops an activation whose lease has ended: an idle one at once, a running one after its turn, whose output is
    /// dropped. Waiting messages go elsewhere. Returns how many unsaved states it dropped at once.
    fn drop_revoked(&self, act: &Arc<Activation>, reason: EndReason) -> u64 {
        if !act.lose() {
            return 0;
        }
        let Some(mut g) = act.take_idle(Event::Ending) else {
            act.refuse_waiting();
            // Wakes a run that waits among readers or for its session.
            act.push_system(System::End(reason, None));
            return 0;
        };
        let dirty = end::count_dirty(act, &mut *g, reason);
        drop_caught(act, g);
        end::unregister(act, reason);
        dirty
    }

    /// Returns how many activations it drops, and how many unsaved states.
    fn drop_where(&self, wanted: &dyn Fn(&Activation) -> bool, reason: EndReason) -> (u64, u64) {
        let (mut ended, mut dirty) = (0, 0);
        for part in 0..PARTS {
            for act in self.catalog.pick(part, usize::MAX, wanted) {
                ended += 1;
                dirty += self.drop_revoked(&act, reason);
            }
        }
        (ended, dirty)
    }

    fn end_where(
        &self,
        wanted: &dyn Fn(&Activation) -> bool,
        reason: EndReason,
        work_until: BootTime,
        guard: &EndGuard,
    ) {
        for part in 0..PARTS {
            for act in self.catalog.pick(part, usize::MAX, wanted) {
                act.push_after_work(System::End(reason, Some(guard.clone())), work_until);
            }
        }
    }
}
