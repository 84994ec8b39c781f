//! What a run does next. Pure: `drain` says what waits, and carries the step out.

use std::{ops::Range, time::Duration};

use millet_core::{BootTime, limits};

/// A batch of so many tells is followed by [`Step::Gather`]. Fewer are no stream, and more need no help. Nor is a single
/// burst a stream: its first tell starts the run, and the others make one batch.
const GATHERED: Range<u32> = 16..256;
/// A yield wakes another thread, which costs as much as dozens of turns that are shorter than this.
const SHORT: Duration = Duration::from_nanos(500);
/// So many short tells in a row count as one turn of the budget.
const SHORT_TELLS: u32 = 8;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Step {
    /// Run the first items of the system queue.
    System,
    /// Run the next message of the batch.
    Message,
    /// Take a new batch from the mailbox. The run ends if both queues are empty, unless it is to `linger`.
    Refill { linger: bool },
    /// Wait some microseconds before the next `Refill`. A run that keeps up with a sender on another core would take a
    /// few tells at a time, and the two would spend their time passing the mailbox's cache lines to and fro.
    Gather,
    /// Yield to the task that the last reply woke. No other thread can steal that task, and the next turn may be long.
    SendReply,
    /// Let other tasks of this thread go first: the run has used up its budget.
    Yield,
}

/// The method of the last turn and its start: what a message whose deadline has passed was waiting for.
pub(super) type LastTurn = Option<(&'static str, BootTime)>;

/// The state of one run.
pub(super) struct Schedule {
    pub(super) last_turn: LastTurn,
    /// `System` and `Message` steps until the next `Yield`.
    budget: u32,
    /// What the run took last.
    taken: Taken,
    /// The last message was a tell that followed another message. The next one is probably on its way, and sleeping
    /// until it comes costs more than its turn.
    is_streaming: bool,
    /// Tells in a row since the last `Refill`.
    tells: u32,
    /// Tells in a row in this run. It wraps, so that an endless stream goes on using up the budget.
    streak: u32,
    has_reply_to_send: bool,
}

#[derive(Clone, Copy)]
enum Taken {
    System,
    Batch,
    Message,
}

impl Schedule {
    /// For a run that has had this turn already.
    pub(super) fn after(last_turn: LastTurn) -> Self {
        Self {
            last_turn,
            budget: limits::TURN_BUDGET,
            taken: Taken::Message,
            is_streaming: false,
            tells: 0,
            streak: 0,
            has_reply_to_send: last_turn.is_some(),
        }
    }

    /// The system queue goes first, but a message that waits runs between any two of its steps.
    #[inline]
    pub(super) fn next(&mut self, has_system_work: bool, has_message: bool) -> Step {
        debug_assert!(!self.has_reply_to_send || self.last_turn.is_some(), "a reply comes from a turn");
        debug_assert!(self.budget <= limits::TURN_BUDGET, "a short tell refunds only its own step");
        if self.budget == 0 {
            self.budget = limits::TURN_BUDGET;
            return Step::Yield;
        }
        let (step, taken) = match (has_system_work, self.taken, has_message) {
            (true, Taken::Message, _) | (true, Taken::Batch, false) => (Step::System, Taken::System),
            (_, _, true) => (Step::Message, Taken::Message),
            (_, _, false) => {
                let tells = std::mem::take(&mut self.tells);
                if GATHERED.contains(&tells) && self.streak > tells + 1 && !has_system_work {
                    return Step::Gather;
                }
                self.taken = Taken::Batch;
                return Step::Refill { linger: std::mem::take(&mut self.is_streaming) };
            }
        };
        if self.has_reply_to_send {
            self.has_reply_to_send = false;
            return Step::SendReply;
        }
        self.taken = taken;
        self.budget -= 1;
        step
    }

    /// The next message has waited for commits, and is back in the mailbox. No system work may stage more before it.
    pub(super) fn waited(&mut self) {
        self.taken = Taken::System;
    }

    /// The turn of a message starts. `wakes_lane`: its reply goes to a connection that other calls share.
    #[inline]
    pub(super) fn started(&mut self, method: &'static str, now: BootTime, is_tell: bool, wakes_lane: bool) {
        self.is_streaming = is_tell && self.last_turn.is_some();
        (self.tells, self.streak) =
            if is_tell { (self.tells.wrapping_add(1), self.streak.wrapping_add(1)) } else { (0, 0) };
        let was_short = self.last_turn.is_some_and(|(_, began)| began < now && now < began.after(SHORT));
        self.budget += u32::from(was_short && !self.streak.is_multiple_of(SHORT_TELLS));
        self.has_reply_to_send = wakes_lane;
        self.last_turn = Some((method, now));
    }
}

#[cfg(test)]
mod tests {
    use super::{Step::*, *};

    const END: Step = Refill { linger: false };

    #[test]
    fn the_system_lane_goes_first_and_starves_no_message() {
        let mut run = Schedule::after(None);
        let steps = [true, true, false, false, true, false, false, false].map(|waits| run.next(true, waits));
        assert_eq!(steps, [System, Message, System, END, Message, System, END, System]);
    }

    #[test]
    fn a_reply_is_sent_before_the_next_turn_and_does_not_delay_the_end() {
        let mut run = Schedule::after(None);
        run.started("m", BootTime(0), false, true);
        assert_eq!([false, true, true].map(|waits| run.next(false, waits)), [END, SendReply, Message]);
    }

    #[test]
    fn a_run_lingers_once_and_only_for_a_stream_of_tells() {
        let mut run = Schedule::after(None);
        run.started("m", BootTime(0), true, false);
        assert_eq!(run.next(false, false), END);
        run.started("m", BootTime(0), true, false);
        assert_eq!([(); 2].map(|()| run.next(false, false)), [Refill { linger: true }, END]);
    }

    /// The steps before the first yield, for batches of so many tells that take so many nanoseconds each.
    fn until_yield(batch: u32, turn_ns: u64) -> Vec<Step> {
        let (mut run, mut now, mut left) = (Schedule::after(None), 0, batch);
        let steps = std::iter::repeat_with(|| {
            let step = run.next(false, left > 0);
            match step {
                Message => {
                    run.started("m", BootTime(now), true, false);
                    (now, left) = (now + turn_ns, left - 1);
                }
                Refill { .. } => left = batch,
                System | Gather | SendReply | Yield => {}
            }
            step
        });
        steps.take(100_000).take_while(|step| *step != Yield).collect()
    }

    #[test]
    fn short_tells_stretch_the_budget_and_still_use_it_up() {
        let turns = |batch, ns| until_yield(batch, ns).iter().filter(|step| **step == Message).count() as u32;
        assert_eq!(turns(1000, 500), limits::TURN_BUDGET);
        for batch in [1, 7, 8, 1000] {
            assert!(
                (limits::TURN_BUDGET + 1..=limits::TURN_BUDGET * SHORT_TELLS).contains(&turns(batch, 100))
            );
        }
    }

    #[test]
    fn an_endless_stream_of_short_tells_still_yields() {
        let mut run = Schedule { streak: u32::MAX, ..Schedule::after(None) };
        assert!((0..1000).any(|now| {
            run.started("m", BootTime(now), true, false);
            run.next(false, true) == Yield
        }));
    }

    #[test]
    fn only_a_stream_of_small_batches_is_gathered() {
        assert_eq!(
            [15, 16, 256].map(|batch| until_yield(batch, 100).contains(&Gather)),
            [false, true, false]
        );
        let mut steps = until_yield(16, 100);
        steps.dedup();
        assert_eq!(steps[..5], [Message, Refill { linger: true }, Message, Gather, Refill { linger: true }]);
    }

    #[test]
    fn a_run_yields_whenever_its_budget_is_used_up() {
        let mut run = Schedule::after(None);
        for _ in 0..2 {
            assert!((0..limits::TURN_BUDGET).all(|_| run.next(false, true) == Message));
            assert_eq!(run.next(false, true), Yield);
        }
    }
}
