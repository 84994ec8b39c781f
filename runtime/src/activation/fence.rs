//! Applies the entry and exit checks (`checks`) to an activation, each with a fresh clock read (R12), and revokes
//! its lease.

use std::{
    future::poll_fn,
    pin::{Pin, pin},
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    task::{Poll, Waker},
};

use millet_core::{
    BootTime, BoxFuture, GrainId, SessionId,
    control::{Point, reached},
    limits,
};

use super::{
    Activation,
    flags::Flag,
    phase::{Event, Phase},
};
use crate::{
    EndReason,
    calling::{
        header::Header,
        message::{FirstPoll, Message, take_out},
        origin::{Fence, Gate, frozen},
    },
    checks::LeaseStatus,
};

impl Activation {
    /// The entry and exit check, with a fresh clock read against its own session (R12).
    pub(crate) fn lease_status(&self) -> LeaseStatus {
        self.lease_status_at(self.host.deps.clock.boottime())
    }

    /// As `lease_status`; `now` was read just before.
    #[inline(always)]
    pub(crate) fn lease_status_at(&self, now: BootTime) -> LeaseStatus {
        let Some(lease) = self.lease.get() else { return LeaseStatus::Ended };
        LeaseStatus::of(&lease.session, self.flags.has(Flag::Revoked), now, || {
            self.host.deps.owners.own_session()
        })
    }

    /// Ends the phase `Loading` if the lease is valid. Returns the time for the first entry check.
    #[inline]
    pub(crate) fn activate_if_valid(&self) -> Option<BootTime> {
        let mut inner = self.inner.lock();
        // Not before the lock: a caller that has timed out and seen `Loading` was told that nothing ran.
        let now = self.host.deps.clock.boottime();
        (self.lease_status_at(now) == LeaseStatus::Valid).then(|| {
            self.touch(now);
            inner.go(Event::Activated);
            now
        })
    }

    /// Whether the session is frozen for a local caller, which has just read the clock.
    pub(crate) fn is_frozen_for(&self, poll: FirstPoll<'_>) -> bool {
        matches!(poll, FirstPoll::Inline(now) | FirstPoll::Apart(now) if self.lease_status_at(now) == LeaseStatus::Frozen)
    }

    /// Waits until an output may leave. False if the lease ends or `until` passes first (R4).
    pub(crate) async fn may_leave(&self, until: BootTime) -> bool {
        loop {
            match self.lease_status().for_output() {
                LeaseStatus::Valid => {
                    reached(Point::ExitChecked);
                    return true;
                }
                LeaseStatus::Ended => return self.fenced(),
                LeaseStatus::Frozen => {}
            }
            if self.host.deps.clock.boottime() >= until {
                return self.fenced();
            }
            let Some(lease) = self.lease.get() else { return false };
            // Revoking the lease also wakes the run.
            let mut decided = self.host.deps.owners.until_valid(&lease.session, until);
            poll_fn(|cx| match decided.as_mut().poll(cx) {
                Poll::Pending if self.lease_status() == LeaseStatus::Frozen => Poll::Pending,
                _ => Poll::Ready(()),
            })
            .await;
        }
    }

    /// Waits until a frozen session is renewed (true) or has ended (false). Meanwhile queued and new calls are refused,
    /// as they would be on an idle activation (R4).
    pub(crate) async fn until_unfrozen(&self) -> bool {
        watching_mailbox(self, pin!(self.may_leave(BootTime::NEVER)), || ()).await
    }

    /// If the session is frozen, refuses the calls that `take` returns: no turn starts and no caller waits then (R4).
    /// Tells stay, because the session may be renewed. True if it refused any.
    pub(crate) fn refuse_if_frozen(&self, take: impl FnOnce(&Self) -> Vec<Box<Message>>) -> bool {
        if self.lease_status() != LeaseStatus::Frozen {
            return false;
        }
        let calls = take(self);
        let any = !calls.is_empty();
        for call in calls {
            self.refuse(call, frozen());
        }
        any
    }

    /// Refuses waiting calls if the session is frozen. A new message then wakes the run.
    #[inline(never)]
    pub(crate) fn watch_mailbox(&self, waker: &Waker) {
        let calls = |act: &Self| {
            act.more_readers(waker, |returned, queue| take_out(returned, queue, &Header::is_call))
        };
        if self.refuse_if_frozen(calls) {
            // More calls may have arrived. Check again after this thread's other tasks.
            waker.wake_by_ref();
        }
    }

    fn fenced(&self) -> bool {
        self.host.meter.fenced_outputs.add(1);
        false
    }

    /// Marks the lease as ended (dead session, or higher grant seen). No turn starts and no output leaves afterwards.
    pub(crate) fn revoke(&self) {
        self.flags.set(Flag::Revoked);
        self.stop_off_turn();
    }

    /// Revokes the lease of a live activation. False if it was lost already.
    pub(crate) fn lose(&self) -> bool {
        let is_first = self.flags.set(Flag::Lost);
        self.inner.lock().is_lost = true;
        self.revoke();
        is_first
    }

    pub(crate) fn has_called_detached_since(&self, time: BootTime) -> bool {
        self.inner.lock().cold.as_ref().and_then(|cold| cold.detached_call) >= Some(time)
    }

    /// Whether a reference of one of its turns may be used in another.
    #[inline(always)]
    pub(crate) fn has_kept_references(&self) -> bool {
        self.escaped_origins.load(Ordering::Relaxed) != 0
    }

    pub(crate) fn session(&self) -> Option<SessionId> {
        self.lease.get().map(|lease| lease.session.id())
    }
}

/// Awaits `work` and looks after waiting messages. Whenever `work` is pending, this calls `return_to_mailbox` so that
/// other tasks can reach the run's batch, and refuses calls if the session is frozen.
#[inline(always)]
pub(crate) fn watching_mailbox<T>(
    act: &Activation,
    mut work: impl Future<Output = T> + Send + Unpin,
    mut return_to_mailbox: impl FnMut() + Send,
) -> impl Future<Output = T> + Send {
    poll_fn(move |cx| {
        let done = Pin::new(&mut work).poll(cx);
        if done.is_pending() {
            return_to_mailbox();
            act.watch_mailbox(cx.waker());
        }
        done
    })
}

impl Fence for Activation {
    fn now(&self) -> LeaseStatus {
        self.lease_status()
    }
    fn is_open(&self) -> bool {
        self.lease_status() == LeaseStatus::Valid && self.gate().is_none()
    }
    #[inline]
    fn gate(&self) -> Option<Gate> {
        Gate::of(self.commits()?)
    }
    fn grain_id(&self) -> GrainId {
        self.id()
    }
    fn leave(self: Arc<Self>, until: BootTime) -> BoxFuture<'static, bool> {
        Box::pin(async move {
            if let Some(Gate::Commit(commits)) = self.gate() {
                let left = until.since(self.host.deps.clock.boottime()).min(limits::MAX_DEADLINE);
                if tokio::time::timeout(left, commits.stored()).await != Ok(Ok(())) {
                    return false;
                }
            }
            self.may_leave(until).await
        })
    }
    fn note_detached_call(&self, now: BootTime) {
        let mut inner = self.inner.lock();
        if inner.phase == Phase::Running {
            inner.cold().detached_call = Some(now);
        }
    }
    fn escaped_origins(&self) -> &AtomicU32 {
        &self.escaped_origins
    }
}

/// Why the lease of an activation has ended.
pub(crate) fn why_lease_ended(act: &Activation) -> EndReason {
    if act.lease.get().is_some_and(|lease| lease.session.is_dead()) {
        EndReason::SessionEnded
    } else {
        EndReason::Outranked
    }
}
