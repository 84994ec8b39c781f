//! What an activation is doing, and since when: for the idle sweep, for callers that time out, and for operators.
//!
//! An operator's look takes the activation's lock for a moment. It does not count as use, and saves nothing.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use millet_core::{BootTime, MethodId};
use tokio::sync::oneshot;

use super::{
    Activation, Runnable,
    cold::{Shown, System},
    phase::Phase,
    report::{GrainFilter, GrainPhase, GrainRow, Running},
};
use crate::{
    calling::message::{Blocker, Header},
    metrics::meter::Waited,
};

impl<G: Runnable> Activation<G> {
    /// Notes since when it does what its phase says, where that may take long. No turn: nothing is counted.
    pub(crate) fn note_since(&self, now: BootTime) {
        // Not the value that says "nothing": the first millisecond counts as the second.
        self.turn.store(u64::from(self.host.deps.ms(now).max(1)), Ordering::Release);
    }

    /// Notes that what `note_since` was about is over.
    pub(crate) fn note_done(&self) {
        self.turn.store(BETWEEN, Ordering::Release);
    }

    /// Notes how many messages the run still has to start, beside those in the queue.
    pub(crate) fn note_taken(&self, messages: usize) {
        self.taken.store(u16::try_from(messages).unwrap_or(u16::MAX), Ordering::Relaxed);
    }

    /// The turn that runs, or what else it does: name and since when; whether it is an exclusive turn.
    fn doing(&self, phase: Phase, now: BootTime) -> Option<(&'static str, Duration, bool)> {
        let turn = self.turn.load(Ordering::SeqCst);
        #[expect(clippy::cast_possible_truncation, reason = "two halves")]
        let (method, since) = ((turn >> 32) as u32, turn as u32);
        let busy_for = match turn {
            BETWEEN => Duration::ZERO,
            _ => Duration::from_millis(u64::from(self.host.deps.ms(now).wrapping_sub(since))),
        };
        match phase {
            Phase::Claiming => Some(("(acquiring its lease)", busy_for, true)),
            Phase::Loading => Some(("(being activated)", busy_for, true)),
            Phase::Draining => Some(("(ending)", busy_for, false)),
            Phase::Running if turn == BETWEEN => None,
            Phase::Running => {
                let info = self.host.method(MethodId(method));
                let alone = info.is_some_and(|i| !i.shared);
                Some((info.map_or("(timer or continuation)", |i| i.name), busy_for, alone))
            }
            Phase::New | Phase::Idle | Phase::Gone => None,
        }
    }

    /// What keeps it busy, for a caller whose deadline has passed.
    pub(crate) fn blocker(&self) -> Option<Blocker> {
        let phase = self.inner.lock().phase;
        let now = self.host.deps.clock.boottime();
        let (what, busy_for, alone) = match (phase, self.doing(phase, now)) {
            (Phase::New | Phase::Idle | Phase::Gone, _) => return None,
            (_, Some(doing)) => doing,
            (_, None) => ("(between turns)", Duration::ZERO, false),
        };
        // Millisecond steps: the turn may have begun up to one later than noted.
        let since = BootTime(now.0.saturating_sub(u64::try_from(busy_for.as_nanos()).unwrap_or(u64::MAX)));
        let alone_since = match phase {
            Phase::Claiming | Phase::Loading => Some(BootTime(0)),
            _ => alone.then(|| since.after(Duration::from_millis(2))),
        };
        Some(Blocker { grain: self.id(), what, busy_for, alone_since })
    }

    /// What it does, for the record of a failure.
    pub(crate) fn does(&self) -> &'static str {
        let phase = self.inner.lock().phase;
        self.doing(phase, self.host.deps.clock.boottime()).map_or("", |(what, ..)| what)
    }

    /// Its row in a list, if the filter lets it through.
    pub(crate) fn row(&self, filter: &GrainFilter, now: BootTime) -> Option<GrainRow> {
        let (phase, waiting) = {
            let inner = self.inner.lock();
            (inner.phase, inner.queue.len())
        };
        let phase_shown = match phase {
            Phase::New | Phase::Gone => return None,
            Phase::Claiming => GrainPhase::Claiming,
            Phase::Loading => GrainPhase::Loading,
            Phase::Idle => GrainPhase::Idle,
            Phase::Running => GrainPhase::Running,
            Phase::Draining => GrainPhase::Draining,
        };
        let taken = if phase == Phase::Idle { 0 } else { self.taken.load(Ordering::Relaxed) };
        let mailbox = waiting + usize::from(taken);
        let running = self.doing(phase, now).map(|(what, lasts, _)| Running { what, lasts });
        let idle = match phase {
            Phase::Idle => {
                let since = self.host.deps.ms(now).wrapping_sub(self.last_used.load(Ordering::Relaxed));
                Duration::from_millis(u64::from(since))
            }
            Phase::New
            | Phase::Claiming
            | Phase::Loading
            | Phase::Running
            | Phase::Draining
            | Phase::Gone => Duration::ZERO,
        };
        let lasts = running.as_ref().map_or(Duration::ZERO, |r| r.lasts);
        if mailbox < filter.mailbox || lasts < filter.running || idle < filter.idle {
            return None;
        }
        let lease = self.lease.get();
        Some(GrainRow {
            grain: self.id(),
            phase: phase_shown,
            mailbox,
            running,
            idle,
            session: lease.map(|b| b.session.id()),
            grant: lease.map(|b| b.grant),
            activation: lease.map(|b| b.number),
            shard: lease.and_then(|b| b.shard),
            quarantined: None,
        })
    }

    /// Asks it to show its states, between two turns. `None`: it takes no such word now.
    pub(crate) fn look(self: &Arc<Self>) -> Option<oneshot::Receiver<Shown>> {
        let (look, shown) = oneshot::channel();
        self.push_system(System::Look(look)).then_some(shown)
    }
}

/// No turn is under way.
pub(crate) const BETWEEN: u64 = 0;

impl<G: Runnable> Activation<G> {
    /// Notes that the turn of a message starts; some are timed.
    #[inline]
    pub(crate) fn mark_turn(&self, method: MethodId, header: &mut Header, now: BootTime) {
        let ms = self.host.deps.ms(now);
        self.turn.store((u64::from(method.0) << 32) | u64::from(ms), Ordering::Release);
        self.last_used.store(ms, Ordering::Relaxed);
        if self.host.meter.turn(method) {
            header.waited = Waited::of(now.since(header.sent));
        }
    }

    /// The turn under way was called for.
    pub(super) fn is_called(&self) -> bool {
        self.turn.load(Ordering::Acquire) >> 32 != 0
    }

    /// Notes that a turn starts that nobody called for.
    pub(crate) fn mark_background(&self, now: BootTime) {
        self.turn.store(u64::from(self.host.deps.ms(now)), Ordering::Release);
        self.host.meter.background();
    }

    /// Notes that a turn has ended, before the clock is read for the next: a caller that still sees the
    /// old turn after its deadline knows that its own will not start.
    #[inline]
    pub(crate) fn between_turns(&self) {
        self.turn.store(BETWEEN, Ordering::SeqCst);
    }

    /// Nobody has called it for `idle_ms`, as far as can be seen without its lock.
    pub(crate) fn is_idle_since(&self, now_ms: u32, idle_ms: u32) -> bool {
        now_ms.wrapping_sub(self.last_used.load(Ordering::Relaxed)) >= idle_ms
    }

    pub(crate) fn touch(&self, now: BootTime) {
        self.last_used.store(self.host.deps.ms(now), Ordering::Relaxed);
    }
}
