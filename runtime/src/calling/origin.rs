//! The turn that a call comes from: what nested calls inherit, and the fence their outputs pass.
//!
//! `kept` finds that turn for a reference that has outlived its own.

pub(crate) mod kept;

use std::sync::{
    Arc, Weak,
    atomic::{AtomicU32, Ordering},
};

use millet_commit::{
    Commits, Try,
    rules::{
        fault::Fault,
        ids::{self, CallCounts, Callee},
    },
    transaction::Scope,
};
use millet_core::{
    BootTime, BoxFuture, Epoch, ErrorKind, GrainId, PlatformError, Ran, RequestId, Sender, SessionId,
};

use self::kept::{Escape, UsedBy};
use super::header::Trail;
use crate::checks::LeaseStatus;

/// The error for a call that meets a frozen session.
#[cold]
pub(crate) fn frozen() -> ErrorKind {
    ErrorKind::Unavailable { what: "this node's session is frozen".into() }
}

/// An activation, as this folder sees it. Outputs that have left their turn are checked against its lease.
pub(crate) trait Fence: Send + Sync {
    fn now(&self) -> LeaseStatus;
    /// Whether an output may leave at once: the lease is valid, and there is no gate.
    fn is_open(&self) -> bool;
    fn gate(&self) -> Option<Gate>;
    fn grain_id(&self) -> GrainId;
    /// Waits for a valid lease, and for the commit of a gate.
    fn leave(self: Arc<Self>, until: BootTime) -> BoxFuture<'static, bool>;
    /// Notes a call that belongs to no turn. The turn that runs now may have made it.
    fn note_detached_call(&self, now: BootTime);
    /// How many origins of its turns have escaped, and are still held.
    fn escaped_origins(&self) -> &AtomicU32;
}

/// What an output has to pass beside the lease.
pub(crate) enum Gate {
    /// It is made in a transaction (T8).
    Transaction(Arc<Scope>),
    /// It may show changes whose commit is under way.
    Commit(Arc<Commits>),
}

impl Gate {
    pub(crate) fn of(commits: Arc<Commits>) -> Option<Self> {
        commits
            .scope()
            .map(Self::Transaction)
            .or_else(|| commits.holds_outputs().then_some(Self::Commit(commits)))
    }
}

pub(crate) struct Origin {
    pub(crate) grain: GrainId,
    pub(crate) deadline: BootTime,
    pub(crate) request: RequestId,
    /// The grain itself is the last frame of its chain.
    pub(crate) trail: Trail,
    pub(crate) session: SessionId,
    pub(crate) epoch: Epoch,
    pub(crate) fence: Weak<dyn Fence>,
    pub(crate) calls: AtomicU32,
    /// Of those, the ones that are known not to have run.
    pub(crate) refused: AtomicU32,
    pub(crate) ids: Ids,
    pub(crate) escape: Escape,
}

/// Where the ids of a turn's calls come from (R14, T14).
pub(crate) enum Ids {
    /// The callee, and how often the turn has called it.
    ByCallee(CallCounts),
    /// Their position in the turn, while the cluster has nodes that know no other way.
    ByPosition,
    /// The turn may run again.
    OfTry(Arc<Try>),
    /// The reference was detached from this turn. A turn of its grain that may run again gives the ids while it runs.
    Detached(Arc<Origin>),
}

impl Origin {
    /// The id of this turn's next call: the same if the same request runs the same turn again. Tells `trail` if it may.
    #[inline]
    pub(crate) fn next_request(
        self: &Arc<Self>,
        callee: Callee<'_>,
        only_reads: bool,
        trail: &mut Trail,
        now: BootTime,
    ) -> RequestId {
        let position = self.calls.fetch_add(1, Ordering::Relaxed);
        match &self.ids {
            Ids::ByCallee(counts) => counts.next(ids::of_callee(self.request, &self.grain, callee)),
            Ids::ByPosition | Ids::OfTry(_) | Ids::Detached(_) => {
                self.other_request(callee, only_reads, position, trail, now)
            }
        }
    }

    #[inline(never)]
    fn other_request(
        self: &Arc<Self>,
        callee: Callee<'_>,
        only_reads: bool,
        position: u32,
        trail: &mut Trail,
        now: BootTime,
    ) -> RequestId {
        let is_detached = matches!(self.ids, Ids::Detached(_));
        if is_detached {
            self.fence.upgrade().inspect(|fence| fence.note_detached_call(now));
        }
        let Some(running) = self.running() else {
            return ids::of_position(self.request, &self.grain, position);
        };
        let (request, retry) = running.next_call(callee, (!is_detached).then_some(position), only_reads);
        retry.into_iter().for_each(|retry| trail.set_retry(retry));
        request
    }

    /// The try that a call made now belongs to.
    pub(crate) fn running(self: &Arc<Self>) -> Option<Arc<Try>> {
        match (&self.ids, self.used_by()) {
            (Ids::Detached(_), _) => {
                Try::running().filter(|running| *running.grain() == self.grain).or_else(|| {
                    match self.gate()? {
                        Gate::Transaction(scope) => Some(scope.detached_try()),
                        Gate::Commit(_) => None,
                    }
                })
            }
            (_, UsedBy::OtherTurn(turn)) => turn.running(),
            (Ids::OfTry(running), UsedBy::OwnTurn) => Some(running.clone()),
            (Ids::ByCallee(_) | Ids::ByPosition, UsedBy::OwnTurn) | (_, UsedBy::Outside) => None,
        }
    }

    /// Notes whose fault it is if the turn fails with this error (T16).
    pub(crate) fn note_fault(self: &Arc<Self>, error: &PlatformError) {
        self.running().inspect(|running| running.note(Fault::of_error(error)));
    }

    /// Notes a call that the platform has failed. In a transaction, no such error can be ignored (T5).
    pub(crate) fn note_failed(self: &Arc<Self>, error: &PlatformError) {
        if let UsedBy::OtherTurn(turn) = self.used_by()
            && !matches!(self.ids, Ids::Detached(_))
        {
            return turn.note_failed(error);
        }
        self.note_fault(error);
        self.refused.fetch_add(u32::from(error.ran() == Ran::No), Ordering::Relaxed);
        if let Some(Gate::Transaction(scope)) = self.gate() {
            scope.fail(error);
        }
    }

    pub(crate) fn sender(&self) -> Sender {
        Sender { session: self.session, epoch: Some(self.epoch) }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.fence.upgrade().is_some_and(|fence| fence.is_open())
    }

    pub(crate) fn gate(&self) -> Option<Gate> {
        self.fence.upgrade()?.gate()
    }

    /// Whether an output may leave now.
    pub(crate) fn lease_status(&self) -> LeaseStatus {
        self.fence.upgrade().map_or(LeaseStatus::Ended, |f| f.now())
    }

    /// Waits until an output may leave; false if it never may.
    pub(crate) async fn leave(&self, until: BootTime) -> bool {
        match self.fence.upgrade() {
            Some(fence) => fence.leave(until).await,
            None => false,
        }
    }
}
