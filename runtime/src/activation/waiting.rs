//! Looks after the messages that wait behind a long turn: drops those whose deadline has passed or whose caller
//! has gone, and fails a call that closes a ring. Its timer also has a turn look at its limit.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use millet_core::{BootTime, ErrorKind};

use super::{Activation, cold::Cold, phase::Phase};
use crate::{
    calling::{
        header::Header,
        message::{Message, take_out},
        rings::{self, WaitingCall, Waits},
    },
    tasks::{RunGroup, is_isolated},
    time::driver::What,
};

/// The time between two looks.
const EVERY: Duration = Duration::from_millis(250);
/// Behind shorter turns, the run itself soon comes to each message.
const LONG_TURN: Duration = Duration::from_millis(200);

impl Activation {
    /// For messages that wait without having been queued by a sender.
    pub(crate) fn watch(self: &Arc<Self>) {
        if !std::mem::replace(&mut self.inner.lock().is_watched, true) {
            self.look_later();
        }
    }

    /// Notes that the shared turn that has just begun waits, so that others may join it.
    pub(crate) fn note_readers(&self) {
        #[expect(clippy::cast_possible_truncation, reason = "the low half")]
        let since = self.turn.load(Ordering::Acquire) as u32;
        self.inner.lock().cold().readers_since = Some(since);
    }

    /// Sets the timer for the next look. The caller has set `is_watched`.
    #[cold]
    pub(super) fn look_later(self: &Arc<Self>) {
        let weak = Arc::downgrade(self);
        self.host.deps.timers.after(EVERY, weak, What::Waiting);
    }

    pub(super) fn look_at_waiting(self: Arc<Self>, others: &RunGroup<'_>) {
        {
            let mut inner = self.inner.lock();
            // A run that is under way may hold messages that cannot be seen here.
            inner.is_watched = !matches!(inner.phase, Phase::Idle | Phase::Gone);
            if !inner.is_watched {
                return;
            }
        }
        self.look_later();
        if self.host.turn_limit().is_some() {
            self.wake_turn();
        }
        // While threads are blocked, a run may wait long before its turn.
        let Some(blocker) = self.blocker().filter(|blocker| blocker.busy_for >= LONG_TURN || is_isolated())
        else {
            return;
        };
        if self.host.slow_turns.is_slow(blocker.busy_for) {
            let now = self.host.deps.clock.boottime();
            self.host.slow_turns.report(&blocker.grain, blocker.what, blocker.busy_for, true, now);
        }
        others.add(
            "waiting-messages",
            Box::pin(async move {
                let now = self.host.deps.clock.boottime();
                for message in self.take_where(&|header| header.deadline <= now) {
                    self.host.meter.expired.add(1);
                    self.refuse(message, ErrorKind::DeadlineExceeded { blocker: Some(blocker.to_string()) });
                }
                for message in self.take_where(&|header| header.trail.is_abandoned()) {
                    self.refuse_abandoned(message);
                }
                self.break_ring(now).await;
            }),
        );
    }

    async fn break_ring(&self, now: BootTime) {
        let (deps, waits) = (&self.host.deps, self.waits(now));
        let Some(_searching) = deps.ring_searches.try_acquire().ok().filter(|_| !waits.calls.is_empty())
        else {
            return;
        };
        let Some((request, chain)) = rings::search(deps, self.id(), waits).await else { return };
        let (calls, why) = (
            self.take_where(&|header| { header.request } == request && !header.one_way),
            ErrorKind::CallCycle { chain: chain.clone() },
        );
        if !calls.is_empty()
            || self.commits().is_some_and(|commits| commits.refuse_waiting(request, why.clone()))
        {
            tracing::warn!(ring = chain, "calls wait for each other's grains; one of them fails");
        }
        calls.into_iter().for_each(|message| self.refuse(message, why.clone()));
    }

    /// The oldest calls of other grains that wait here.
    pub(crate) fn waits(&self, now: BootTime) -> Waits {
        let turn_ms = self.blocker().map_or(0, |blocker| rings::millis(blocker.busy_for));
        let of_transactions = self.commits().map(|commits| commits.waiting_callers()).unwrap_or_default();
        let inner = self.inner.lock();
        let readers_since = inner.cold.as_ref().and_then(|cold| cold.readers_since);
        let busy_ms =
            readers_since.map_or(turn_ms, |since| self.host.deps.ms(now).wrapping_sub(since).into());
        let headers = inner.cold.iter().flat_map(|cold| cold.headers());
        let of_grains =
            headers.filter(|header| !header.trail.chain().frames().is_empty() && header.deadline > now);
        let callers = of_grains.map(|header| (header.request, header.trail.chain().clone(), header.sent));
        let calls =
            of_transactions.into_iter().chain(callers).take(rings::WIDTH).map(|(request, chain, since)| {
                WaitingCall {
                    request,
                    chain: chain.frames().iter().map(|frame| frame.grain.clone()).collect(),
                    waited_ms: rings::millis(now.since(since)),
                }
            });
        Waits { busy_ms, calls: calls.collect() }
    }

    /// Takes the queued and returned messages that are `wanted`.
    pub(crate) fn take_where(&self, wanted: &dyn Fn(&Header) -> bool) -> Vec<Box<Message>> {
        let mut inner = self.inner.lock();
        let Some(cold) = inner.cold.as_mut().filter(|cold| cold.headers().any(wanted)) else {
            return Vec::new();
        };
        let has_returned = !cold.returned.is_empty();
        let taken = take_out(&mut cold.returned, cold.queue.waiting(), wanted);
        if has_returned {
            self.note_taken(cold.returned.len());
        }
        taken
    }
}

impl Cold {
    /// Of the waiting messages, oldest first.
    fn headers(&self) -> impl Iterator<Item = &Header> {
        self.returned.iter().chain(self.queue.iter()).map(|message| &message.header)
    }
}
