//! What an activation is doing, and since when: for the idle sweep, for callers that time out, and for operators.
//!
//! Inspecting an activation takes its lock briefly. It does not count as use, and saves nothing.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use millet_core::{BootTime, MethodId};
use tokio::sync::oneshot;

use super::{
    Activation,
    cold::{Shown, System},
    phase::Phase,
    report::{GrainFilter, GrainPhase, GrainRow, Running},
};
use crate::{
    calling::{header::Header, message::Blocker},
    metrics::meter::Waited,
};

/// The value of `Activation::turn` while no turn runs.
pub(crate) const BETWEEN: u64 = 0;

impl Activation {
    /// Records the start of a step that may take long and is not a turn, such as loading. Counts nothing.
    pub(crate) fn note_since(&self, now: BootTime) {
        // Zero means `BETWEEN`, so the first millisecond is recorded as 1.
        self.turn.store(u64::from(self.host.deps.ms(now).max(1)), Ordering::Release);
    }

    /// Records the end of the step that `note_since` started.
    pub(crate) fn note_done(&self) {
        self.turn.store(BETWEEN, Ordering::Release);
    }

    /// Notes how many messages the run still has to start, beside those in the queue.
    pub(crate) fn note_taken(&self, messages: usize) {
        self.taken.store(u16::try_from(messages).unwrap_or(u16::MAX), Ordering::Relaxed);
    }

    /// The current turn or step: its name, how long it has run, and whether it excludes other turns.
    fn doing(&self, phase: Phase, now: BootTime) -> Option<(&'static str, Duration, bool)> {
        let turn = self.turn.load(Ordering::SeqCst);
        #[expect(clippy::cast_possible_truncation, reason = "two halves")]
        let (method, since) = ((turn >> 32) as u32, turn as u32);
        let busy_for = match turn {
            BETWEEN => Duration::ZERO,
            _ => elapsed(since, self.host.deps.ms(now)),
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
        // Times are rounded to milliseconds: the turn may have begun up to 1 ms later than recorded.
        let since = BootTime(now.0.saturating_sub(u64::try_from(busy_for.as_nanos()).unwrap_or(u64::MAX)));
        let alone_since = match phase {
            Phase::Claiming | Phase::Loading => self.host.answers_in_turns().then_some(BootTime(0)),
            _ => alone.then(|| since.after(Duration::from_millis(2))),
        };
        Some(Blocker { grain: self.id(), what, busy_for, alone_since })
    }

    /// For how long its turn or its `activate` has run.
    pub(crate) fn busy_for(&self, now: BootTime) -> Option<Duration> {
        let phase =
            Some(self.inner.lock().phase).filter(|phase| matches!(phase, Phase::Loading | Phase::Running))?;
        self.doing(phase, now)
            .filter(|_| self.turn.load(Ordering::Acquire) != BETWEEN)
            .map(|(_, lasts, _)| lasts)
    }

    /// The name of the current turn or step, for a failure record.
    pub(crate) fn does(&self) -> &'static str {
        let phase = self.inner.lock().phase;
        self.doing(phase, self.host.deps.clock.boottime()).map_or("", |(what, ..)| what)
    }

    /// Its row in a list, if the filter lets it through.
    pub(crate) fn row(&self, filter: &GrainFilter, now: BootTime) -> Option<GrainRow> {
        let (phase, waiting) = {
            let inner = self.inner.lock();
            (inner.phase, inner.queued())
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
            Phase::Idle => elapsed(self.last_used.load(Ordering::Relaxed), self.host.deps.ms(now)),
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
            session: lease.map(|lease| lease.session.id()),
            grant: lease.map(|lease| lease.grant()),
            activation: lease.map(|lease| lease.number),
            shard: lease.and_then(|lease| lease.shard),
            quarantined: None,
        })
    }

    /// Asks the activation to show its states between two turns. `None` if it refuses the request.
    pub(crate) fn look(self: &Arc<Self>) -> Option<oneshot::Receiver<Shown>> {
        let (look, shown) = oneshot::channel();
        self.push_system(System::Look(look)).then_some(shown)
    }

    /// Notes that the turn of a message starts. True if it is timed.
    #[inline(always)]
    pub(crate) fn mark_turn(&self, method: MethodId, header: &mut Header, now: BootTime) -> bool {
        self.show_turn(method, now);
        let is_timed = self.host.meter.turn(method);
        if is_timed {
            header.waited = Waited::of(now.since(header.sent));
        }
        is_timed
    }

    /// Warns if the turn that ends now was slow. A shared turn counts from the start of the last that has joined it.
    #[cold]
    pub(crate) fn warn_if_slow(&self, method: &'static str, now: BootTime) {
        #[expect(clippy::cast_possible_truncation, reason = "the low half")]
        let since = self.turn.load(Ordering::Relaxed) as u32;
        let took = elapsed(since, self.host.deps.ms(now));
        if self.host.slow_turns.is_slow(took) {
            self.host.slow_turns.report(&self.id(), method, took, false, now);
        }
    }

    /// As `mark_turn`, for a call that has been counted.
    #[inline(always)]
    pub(crate) fn show_turn(&self, method: MethodId, now: BootTime) {
        let ms = self.host.deps.ms(now);
        self.turn.store((u64::from(method.0) << 32) | u64::from(ms), Ordering::Release);
        self.last_used.store(ms, Ordering::Relaxed);
    }

    /// Whether the current turn serves a message, not a timer or continuation.
    pub(crate) fn is_called(&self) -> bool {
        self.turn.load(Ordering::Acquire) >> 32 != 0
    }

    /// Whether its run seems to have nothing in hand, as before its first poll.
    pub(super) fn is_waiting_for_a_thread(&self) -> bool {
        self.turn.load(Ordering::Relaxed) == BETWEEN && self.taken.load(Ordering::Relaxed) == 0
    }

    /// Notes the start of a timer's or continuation's turn.
    pub(crate) fn mark_background(&self, now: BootTime) {
        self.turn.store(u64::from(self.host.deps.ms(now)), Ordering::Release);
        self.host.meter.background();
    }

    /// Notes that a turn has ended. Call it before reading the clock for the next turn: then a caller that still sees the
    /// old turn after its deadline knows that its own will not start.
    #[inline]
    pub(crate) fn between_turns(&self) {
        self.turn.store(BETWEEN, Ordering::SeqCst);
    }

    /// Nobody has called it for `idle_ms`, as far as can be seen without its lock.
    pub(crate) fn is_idle_since(&self, now_ms: u32, idle_ms: u32) -> bool {
        now_ms.wrapping_sub(self.last_used.load(Ordering::Relaxed)) >= idle_ms
    }

    /// For how many milliseconds nobody has called it; `None` during a turn, and before its first.
    pub(crate) fn idle_for(&self, now_ms: u32) -> Option<u32> {
        let age = now_ms.wrapping_sub(self.last_used.load(Ordering::Relaxed));
        // A call that came after `now_ms` was read makes the difference wrap.
        let is_idle =
            self.lease.get().is_some() && self.turn.load(Ordering::Acquire) == BETWEEN && age < u32::MAX / 2;
        is_idle.then_some(age)
    }

    /// Its messages: those that wait, and one for the turn that runs.
    pub(crate) fn load(&self) -> usize {
        let inner = self.inner.lock();
        let waiting = inner.queued() + usize::from(self.taken.load(Ordering::Relaxed));
        match inner.phase {
            Phase::Idle | Phase::Gone => 0,
            Phase::New | Phase::Claiming | Phase::Loading => waiting.max(1),
            Phase::Running | Phase::Draining => 1 + waiting,
        }
    }

    pub(crate) fn touch(&self, now: BootTime) {
        self.last_used.store(self.host.deps.ms(now), Ordering::Relaxed);
    }
}

/// Between two readings of a clock that wraps. Another thread may have stored `since_ms` after `now_ms` was read.
fn elapsed(since_ms: u32, now_ms: u32) -> Duration {
    const AHEAD_MS: u32 = 3_600_000;
    let is_ahead = since_ms.wrapping_sub(now_ms) < AHEAD_MS;
    Duration::from_millis(if is_ahead { 0 } else { now_ms.wrapping_sub(since_ms).into() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_turn_that_began_after_the_clock_was_read_has_not_run_for_49_days() {
        assert_eq!(elapsed(1_001, 1_000), Duration::ZERO);
        assert_eq!(elapsed(u32::MAX, 4), Duration::from_millis(5));
    }
}
