//! Counts the attempts of a step, and decides what follows a failed one (W8, T16, T17). Pure.
//!
//! An attempt is counted before it runs, so a crash cannot hide it. A task's steps run one after another, and a replay
//! reaches the same one again. So the count needs no name, and the commit of one step's result counts the first attempt of
//! the next.

use millet_core::{causes::Fault, sabotage};
use serde::{Deserialize, Serialize};

/// From this many deaths of nodes on, a task runs alone on its node. That tells it from tasks that only shared its crash.
const ALONE_AT: u32 = 2;
/// At this many it is paused, as a message becomes a dead letter.
const PAUSED_AT: u32 = 6;
/// Callees keep the answers to an attempt's calls for a day. An hour is left for clocks and for the attempt itself.
const ANSWERS_KEPT_MS: u64 = 23 * 3_600_000;
/// Pauses double up to this, or up to the first one if that is longer.
const LONGEST_PAUSE_MS: u64 = 60_000;

/// The attempts of the step that a task has reached.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub(super) struct Attempts {
    /// Those that use up tries, with the one under way.
    pub(super) count: u32,
    /// The nodes that have died during them.
    deaths: u32,
    /// The pauses so far, also those after attempts that were not counted.
    pauses: u32,
    under_way: Option<UnderWay>,
    /// When the first attempt began that may have taken effect.
    unsure_since_ms: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct UnderWay {
    session: u64,
    since_ms: u64,
    /// A drain waits for it, and may drop it.
    is_moving: bool,
}

/// How a step is retried.
#[derive(Clone, Copy, Debug)]
pub(super) struct Policy {
    pub(super) tries: u32,
    pub(super) first_pause_ms: u64,
    /// Whether a failure of the step would start or skip a compensation.
    pub(super) affects_compensations: bool,
    /// It is a compensation, which must not be left out.
    pub(super) must_succeed: bool,
    /// A cancel has to get past it to reach a compensation.
    pub(super) outlasts_cancel: bool,
}

/// What is known of a failed attempt.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Failure {
    /// The worst that has happened to its calls.
    pub(super) fault: Fault,
    pub(super) is_final: bool,
    /// The final error answers the request that all attempts have made.
    pub(super) is_answer: bool,
    pub(super) may_have_run: bool,
    /// It has asked for its effect key, so it has probably made a request to the outside.
    pub(super) has_left_the_cluster: bool,
}

/// What follows a failed attempt.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Verdict {
    /// Another, after so many milliseconds.
    Retry(u64),
    /// The task's function gets an error.
    Fail,
    /// An operator decides.
    Pause,
}

impl Attempts {
    /// Counts an attempt that is about to run.
    #[must_use]
    pub(super) fn begun(self, session: u64, now_ms: u64) -> Self {
        debug_assert!(self.under_way.is_none(), "attempts do not overlap");
        let under_way = Some(UnderWay { session, since_ms: now_ms, is_moving: false });
        Self { count: self.count.saturating_add(1), under_way, ..self }
    }

    /// An activation of this session finds the attempt of an earlier one.
    #[must_use]
    pub(super) fn taken_over(mut self, session: u64) -> Self {
        let Some(lost) = self.under_way.take() else { return self };
        self.unsure_since_ms.get_or_insert(lost.since_ms);
        let is_excused = lost.is_moving;
        sabotage!(W8Move, let is_excused = false);
        sabotage!(W8Count, let is_excused = true);
        self.count = self.count.saturating_sub(is_excused.into());
        self.deaths += u32::from(!is_excused && lost.session != session);
        self
    }

    /// The attempt under way uses no try if it is dropped.
    #[must_use]
    pub(super) fn moving(self) -> Self {
        Self { under_way: self.under_way.map(|it| UnderWay { is_moving: true, ..it }), ..self }
    }

    /// The attempt that was counted has not run.
    #[must_use]
    pub(super) fn unused(self) -> Self {
        Self { count: self.count.saturating_sub(self.under_way.is_some().into()), under_way: None, ..self }
    }

    /// All tries are given again. What may have taken effect stays known.
    #[must_use]
    pub(super) fn renewed(self) -> Self {
        Self { unsure_since_ms: self.unsure_since_ms, ..Self::default() }
    }

    /// An operator has checked that the step may run again, however late.
    #[must_use]
    pub(super) fn checked_at(self, now_ms: u64) -> Self {
        Self { unsure_since_ms: self.unsure_since_ms.map(|_| now_ms), ..self }
    }

    /// A step that is stored before it runs knows better whether an earlier attempt may have taken effect.
    #[must_use]
    pub(super) fn open_since(self, since_ms: Option<u64>) -> Self {
        Self { unsure_since_ms: since_ms.map(|since_ms| self.unsure_since_ms.unwrap_or(since_ms)), ..self }
    }

    pub(super) fn is_unsure(&self) -> bool {
        self.unsure_since_ms.is_some()
    }

    pub(super) fn has_failed_before(&self) -> bool {
        self.pauses > 0 || self.is_unsure()
    }

    pub(super) fn must_run_alone(&self) -> bool {
        (ALONE_AT..PAUSED_AT).contains(&self.deaths)
    }

    pub(super) fn kills_nodes(&self) -> bool {
        self.deaths >= PAUSED_AT
    }

    /// Whether a further attempt could repeat an effect, because its callees have forgotten the earlier one.
    pub(super) fn is_too_late(&self, now_ms: u64) -> bool {
        self.unsure_since_ms.is_some_and(|since_ms| now_ms.saturating_sub(since_ms) > ANSWERS_KEPT_MS)
    }

    /// Returns the next pause, which is twice the last.
    pub(super) fn pause_ms(&mut self, first_ms: u64) -> u64 {
        let doubled = first_ms.saturating_mul(1 << self.pauses.min(16));
        self.pauses = self.pauses.saturating_add(1);
        doubled.min(LONGEST_PAUSE_MS.max(first_ms))
    }

    /// Ends the attempt under way.
    pub(super) fn fail(&mut self, failure: Failure, policy: Policy) -> Verdict {
        let since_ms = self.under_way.map(|it| it.since_ms);
        // Whatever error the step has made of a failed call, it is no answer.
        let is_final = failure.is_final && failure.fault == Fault::Own;
        if is_final {
            self.unsure_since_ms.take_if(|_| failure.is_answer);
        } else if failure.may_have_run || failure.fault == Fault::Unclear {
            self.unsure_since_ms = self.unsure_since_ms.or(since_ms);
        }
        if failure.fault == Fault::Blocked && !failure.has_left_the_cluster {
            *self = self.unused();
        }
        self.under_way = None;
        if is_final || self.count >= policy.tries {
            return self.exhausted(policy);
        }
        Verdict::Retry(self.pause_ms(policy.first_pause_ms))
    }

    /// What follows when no try is left.
    pub(super) fn exhausted(&self, policy: Policy) -> Verdict {
        sabotage!(W9Guess, return Verdict::Fail);
        match policy.must_succeed || (self.is_unsure() && policy.affects_compensations) {
            true => Verdict::Pause,
            false => Verdict::Fail,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const POLICY: Policy = Policy {
        tries: 3,
        first_pause_ms: 20_000,
        affects_compensations: true,
        must_succeed: false,
        outlasts_cancel: false,
    };

    fn verdicts(failure: Failure, policy: Policy) -> Vec<Verdict> {
        let (mut attempts, mut all) = (Attempts::default(), Vec::new());
        while all.len() < 5 && all.last().is_none_or(|last| matches!(last, Verdict::Retry(_))) {
            attempts = attempts.begun(1, 0);
            all.push(attempts.fail(failure, policy));
        }
        all
    }

    #[test]
    fn pauses_double_and_only_an_outage_within_the_cluster_uses_no_try() {
        use Verdict::{Fail, Retry};
        assert_eq!(verdicts(Failure::default(), POLICY), [Retry(20_000), Retry(40_000), Fail]);
        let outage = Failure { fault: Fault::Blocked, is_final: true, ..Failure::default() };
        assert_eq!(verdicts(outage, POLICY), [20_000, 40_000, 60_000, 60_000, 60_000].map(Retry));
        assert_eq!(verdicts(Failure { has_left_the_cluster: true, ..outage }, POLICY).len(), 3);
    }

    #[test]
    fn an_unknown_outcome_pauses_only_a_task_that_would_compensate() {
        let lost = Failure { fault: Fault::Unclear, ..Failure::default() };
        assert_eq!(verdicts(lost, POLICY)[2], Verdict::Pause);
        assert_eq!(verdicts(lost, Policy { affects_compensations: false, ..POLICY })[2], Verdict::Fail);
        let refused = Failure { is_final: true, ..Failure::default() };
        assert_eq!(verdicts(refused, POLICY), [Verdict::Fail]);
        assert_eq!(verdicts(refused, Policy { must_succeed: true, ..POLICY }), [Verdict::Pause]);
    }

    #[test]
    fn t17_a_task_that_kills_its_nodes_runs_alone_and_is_then_paused() {
        let mut attempts = Attempts::default();
        let after_each_death = (1..=6).map(|session| {
            attempts = attempts.begun(session, 0).taken_over(session + 1);
            (attempts.must_run_alone(), attempts.kills_nodes())
        });
        let alone = (true, false);
        assert_eq!(
            Vec::from_iter(after_each_death),
            [(false, false), alone, alone, alone, alone, (false, true)]
        );
        let moved = Attempts::default().begun(1, 5).moving().taken_over(2);
        assert_eq!(moved, Attempts { unsure_since_ms: Some(5), ..Attempts::default() });
    }
}
