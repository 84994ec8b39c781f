//! The stored course of one push, and its rules. Pure.
//!
//! A batch takes two steps. The first claims it, and must be stored before the second delivers it. So an activation that
//! finds another's claim knows which receivers may have the event already.

use serde::{Deserialize, Serialize};

use crate::push::{Problem, Progress, State};

/// The receivers that are tried at once. A crash leaves at most so many in doubt.
pub(crate) const BATCH: usize = 100;
/// A batch is tried so often, with this pause. That outlasts a failover.
const TRIES: u32 = 60;
const RETRY_MS: u64 = 1000;
/// The problems that are listed, and the length of each reason. They are written with every step.
const PROBLEMS: usize = 200;
const REASON_CHARS: usize = 200;
const HOUR_MS: u64 = 3_600_000;
/// An outbox knows a repeat for 24 hours. Half of that is left for clocks that differ.
const REPEATABLE_MS: u64 = 12 * HOUR_MS;
/// A push that has ended is kept so long.
const KEPT_MS: u64 = 24 * HOUR_MS;
/// A longer pause cancels it.
const PAUSED_MS: u64 = 7 * 24 * HOUR_MS;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Plan {
    pub(crate) progress: Progress,
    pub(crate) digest: u64,
    pub(crate) started_ms: u64,
    /// The number of the next step. A message with another number does nothing.
    pub(crate) step: u64,
    pub(crate) batch: Vec<Receiver>,
    /// The delivery of `batch` may have begun.
    pub(crate) is_claimed: bool,
    per_second: u32,
    batch_began_ms: u64,
    next_batch_ms: u64,
    tries: u32,
    /// The time of the last delivery or change of state.
    changed_ms: u64,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Receiver {
    pub(crate) name: String,
    /// An earlier try has an unknown outcome.
    may_have_it: bool,
}

/// The end of one try.
#[derive(Clone)]
pub(crate) enum Tried {
    Sent,
    Away,
    /// Not sent, and a repeat would not help.
    Refused(String),
    /// Not sent this time.
    Later(String),
    Unknown(String),
}

impl Plan {
    pub(crate) fn new(total: usize, per_second: u32, digest: u64, now_ms: u64) -> Self {
        let progress = Progress { total, waiting: total, ..Progress::default() };
        Self { progress, digest, per_second, started_ms: now_ms, changed_ms: now_ms, ..Self::default() }
    }

    /// The place in the list at which the next batch begins.
    pub(crate) fn position(&self) -> usize {
        self.progress.total - self.progress.waiting
    }

    /// When the next step is due, if there is one. 0 means at once.
    pub(crate) fn due_ms(&self) -> Option<u64> {
        if self.is_claimed {
            Some(0)
        } else if !self.batch.is_empty() {
            Some(self.changed_ms + RETRY_MS)
        } else {
            (self.progress.state == State::Running).then_some(self.next_batch_ms)
        }
    }

    /// Claims a new batch from `names`, which begin at [`Plan::position`].
    pub(crate) fn begin_batch(&mut self, names: &[String], now_ms: u64) {
        let names = names.iter().take(BATCH.min(self.per_second as usize));
        self.batch = names.map(|name| Receiver { name: name.clone(), may_have_it: false }).collect();
        self.progress.waiting -= self.batch.len();
        self.progress.under_way = self.batch.len();
        self.next_batch_ms = now_ms + (self.batch.len() as u64 * 1000).div_ceil(self.per_second.into());
        (self.is_claimed, self.batch_began_ms, self.tries) = (true, now_ms, 0);
    }

    /// Why the claimed batch must not be delivered now, if that could double an event.
    pub(crate) fn doubt(&self, is_own_claim: bool, now_ms: u64) -> Option<&'static str> {
        if !is_own_claim {
            return Some("the job's node or its store failed during this batch");
        }
        (self.is_stale(now_ms) && self.batch.iter().any(|receiver| receiver.may_have_it))
            .then_some("the job stood still for too long to repeat this batch safely")
    }

    /// Counts one outcome for each receiver of the batch. Those that are to be tried again stay in it.
    pub(crate) fn settle(&mut self, outcomes: Vec<Tried>, is_confirmed: bool, now_ms: u64) {
        self.tries += 1;
        let may_retry = self.tries < TRIES;
        let may_repeat = may_retry && is_confirmed && !self.is_stale(now_ms);
        for (mut receiver, tried) in std::mem::take(&mut self.batch).into_iter().zip(outcomes) {
            receiver.may_have_it |= matches!(tried, Tried::Unknown(_));
            match tried {
                Tried::Sent => self.progress.sent += 1,
                Tried::Away => self.progress.away += 1,
                Tried::Later(_) if may_retry => self.batch.push(receiver),
                Tried::Unknown(_) if may_repeat => self.batch.push(receiver),
                Tried::Refused(why) | Tried::Later(why) | Tried::Unknown(why) => self.give_up(receiver, &why),
            }
        }
        (self.is_claimed, self.changed_ms, self.progress.under_way) = (false, now_ms, self.batch.len());
        if self.batch.is_empty() && self.progress.waiting == 0 {
            self.change(State::Done, now_ms);
        }
    }

    /// Returns whether the state has changed. That of a push which has ended never does.
    pub(crate) fn change(&mut self, state: State, now_ms: u64) -> bool {
        let changes = !self.has_ended() && self.progress.state != state;
        if changes {
            (self.progress.state, self.changed_ms) = (state, now_ms);
        }
        changes
    }

    /// Cancels a push that was paused for too long. Returns when to look again, or `None` if it is to be forgotten.
    pub(crate) fn age(&mut self, now_ms: u64) -> Option<u64> {
        if self.progress.state == State::Paused && now_ms >= self.changed_ms + PAUSED_MS {
            self.change(State::Cancelled, now_ms);
        }
        let since_ms = if self.has_ended() { self.changed_ms } else { now_ms };
        Some(since_ms + KEPT_MS).filter(|until_ms| *until_ms > now_ms)
    }

    fn has_ended(&self) -> bool {
        matches!(self.progress.state, State::Cancelled | State::Done)
    }

    fn is_stale(&self, now_ms: u64) -> bool {
        now_ms >= self.batch_began_ms + REPEATABLE_MS
    }

    fn give_up(&mut self, Receiver { name, may_have_it }: Receiver, why: &str) {
        let Progress { unknown, failed, problems, .. } = &mut self.progress;
        *(if may_have_it { unknown } else { failed }) += 1;
        if problems.len() < PROBLEMS {
            problems.push(Problem {
                to: name,
                unknown: may_have_it,
                why: why.chars().take(REASON_CHARS).collect(),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn begun() -> Plan {
        let mut plan = Plan::new(1, 1, 0, 0);
        plan.begin_batch(&["ada".into()], 0);
        plan
    }

    #[test]
    fn tries_are_bounded_and_one_unknown_outcome_is_never_called_a_failure() {
        for (first, wanted) in
            [(Tried::Later("busy".into()), (1, 0)), (Tried::Unknown("lost".into()), (0, 1))]
        {
            let mut plan = begun();
            plan.settle(vec![first], true, 0);
            for _ in 1..TRIES {
                assert_eq!((plan.due_ms(), plan.progress.under_way), (Some(RETRY_MS), 1));
                plan.settle(vec![Tried::Later("busy".into())], true, 0);
            }
            assert_eq!((plan.due_ms(), (plan.progress.failed, plan.progress.unknown)), (None, wanted));
        }
    }

    #[test]
    fn a_confirmed_push_is_not_repeated_once_its_outbox_may_have_forgotten_it() {
        let mut plan = begun();
        assert_eq!(plan.doubt(true, REPEATABLE_MS), None);
        plan.settle(vec![Tried::Unknown("lost".into())], true, 0);
        assert_eq!(plan.doubt(true, REPEATABLE_MS - 1), None);
        let why = plan.doubt(true, REPEATABLE_MS).unwrap();
        plan.settle(vec![Tried::Unknown(why.into())], true, REPEATABLE_MS);
        assert_eq!((plan.progress.state, plan.progress.unknown), (State::Done, 1));
    }
}
