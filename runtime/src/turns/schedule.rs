//! What a run does next. Pure: `run` says what waits, and carries the step out.

use millet_core::{BootTime, limits};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Step {
    /// Run the first items of the system lane.
    System,
    /// Run the next message of the batch.
    Message,
    /// Take a new batch from the mailbox. The run ends if both lanes are empty, unless it is to `linger`.
    Refill { linger: bool },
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
            has_reply_to_send: last_turn.is_some(),
        }
    }

    /// The system lane goes first, but a message that waits runs between any two of its steps.
    #[inline]
    pub(super) fn next(&mut self, has_system_work: bool, has_message: bool) -> Step {
        if self.budget == 0 {
            self.budget = limits::TURN_BUDGET;
            return Step::Yield;
        }
        let (step, taken) = match (has_system_work, self.taken, has_message) {
            (true, Taken::Message, _) | (true, Taken::Batch, false) => (Step::System, Taken::System),
            (_, _, true) => (Step::Message, Taken::Message),
            (_, _, false) => {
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

    /// The turn of a message starts. `wakes_lane`: its reply goes to a connection that other calls share.
    #[inline]
    pub(super) fn started(&mut self, method: &'static str, now: BootTime, is_tell: bool, wakes_lane: bool) {
        self.is_streaming = is_tell && self.last_turn.is_some();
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

    #[test]
    fn a_run_yields_whenever_its_budget_is_used_up() {
        let mut run = Schedule::after(None);
        for _ in 0..2 {
            assert!((0..limits::TURN_BUDGET).all(|_| run.next(false, true) == Message));
            assert_eq!(run.next(false, true), Yield);
        }
    }
}
