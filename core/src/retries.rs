//! Decides when a failed call is sent again (docs/requests.md), for the Rust client and for grains. Pure: the caller
//! brings errors and the time.

use std::{ops::Add, time::Duration};

use crate::{
    ErrorKind, Method, MethodId, PlatformError, Ran, RequestId, Service as _,
    causes::{Causes, Condition, released},
    marks::{Fingerprint, Marks},
    sabotage,
    wait::Backoff,
};

/// How the error of a result that cannot be sent begins.
pub const UNSENT: &str = "the turn ran, but its result cannot be sent: ";
/// What that error calls a result that is too large.
pub const LARGE_RESULT: &str = "result";

/// The pauses of one call. Each is shortened at random, by half at most.
const PAUSES: Backoff = Backoff::from_millis(20, 500);
/// Tries of one call that may have run. A failover causes one or two; more have a cause that stays.
const UNKNOWN_TRIES: u32 = 8;
/// The cost of a repeat, in answered calls.
const COST: u32 = 10;
/// A full budget: 256 repeats.
const FULL: u32 = 256 * COST;
/// The time between two repeats while the budget is spent.
const PROBE: Duration = Duration::from_millis(100);

/// Whether the method's author has said that a repeat is harmless. `&self` in Rust does not say so: such a method may
/// publish, or call others. `NO_SIDE_EFFECTS` in a contract does.
pub fn is_repeatable<M: Method>() -> bool {
    let is_declared = const { M::INFO.idempotent && (!M::INFO.shared || M::Service::DESCRIPTORS.is_some()) };
    is_declared_or_once(is_declared, M::Service::MARKS, const { M::INFO.id })
}

fn is_declared_or_once(is_declared: bool, marks: &[(MethodId, Marks)], method: MethodId) -> bool {
    sabotage!(Repeatable, return true);
    is_declared || marks.iter().any(|(id, marks)| *id == method && marks.once.is_some())
}

/// Whether the error says that a method has run, and that its result is too large for a message.
pub fn is_result_too_large(kind: &ErrorKind) -> bool {
    // This signature is released, and a kind has only its text. With the whole error, ask for its condition.
    released::causes(kind).condition == Some(Condition::ResultTooLarge)
}

/// The failed tries of one call.
pub struct Tries {
    request: RequestId,
    pauses: u32,
    unknown_count: u32,
    first_unknown: Option<PlatformError>,
}

impl Tries {
    /// Before the first try.
    pub fn new(request: RequestId) -> Self {
        Self { request, pauses: 0, unknown_count: 0, first_unknown: None }
    }

    /// Notes a failed try. Returns the shortest wait before the next, or `None` if the call ends here.
    pub fn failed(&mut self, error: &PlatformError) -> Option<Duration> {
        let is_in_doubt = self.first_unknown.is_some();
        match error.kind() {
            _ if error.has_condition(Condition::ResultTooLarge) => None,
            ErrorKind::Unknown { .. } => {
                self.first_unknown.get_or_insert_with(|| error.clone());
                self.unknown_count += 1;
                (self.unknown_count < UNKNOWN_TRIES).then_some(Duration::ZERO)
            }
            ErrorKind::Unavailable { .. } | ErrorKind::Moved { .. } | ErrorKind::Fenced => {
                Some(Duration::ZERO)
            }
            // The caller should feel these at once, unless that would leave it with `Unknown`.
            ErrorKind::Overloaded { retry_after, .. } | ErrorKind::Quarantined { retry_after } => {
                is_in_doubt.then_some(*retry_after)
            }
            kind => (is_in_doubt && kind.is_retryable()).then_some(Duration::ZERO),
        }
    }

    /// The next pause. The request's id spreads the calls that have failed together.
    pub fn pause(&mut self) -> Duration {
        let half = PAUSES.after(self.pauses) / 2;
        self.pauses += 1;
        let seed = self.request.0.rotate_left(self.pauses).to_le_bytes();
        half + half * u32::from(Fingerprint::hash(&seed).to_le_bytes()[0]) / 255
    }

    /// The call's error. That the last try has not run says nothing of an earlier one.
    pub fn error(self, last: PlatformError) -> PlatformError {
        let first_condition = self.first_unknown.as_ref().and_then(|first| first.causes().condition);
        match self.first_unknown.filter(|_| last.ran() == Ran::No).map(PlatformError::into_parts) {
            Some((ErrorKind::Unknown { why }, grain)) => {
                let why = format!("{why}; a repeat has failed too: {last}");
                let causes = Causes::new(last.causes().fault, last.causes().condition.or(first_condition));
                grain.iter().fold(
                    PlatformError::new(ErrorKind::Unknown { why }).with_causes(causes),
                    PlatformError::at,
                )
            }
            Some(_) | None => last,
        }
    }
}

/// Limits the repeats of one caller. While the budget is spent, only probes leave. `T` is an instant of its clock.
pub struct Budget<T> {
    spent: u32,
    last_repeat: Option<T>,
}

impl<T> Default for Budget<T> {
    fn default() -> Self {
        Self { spent: 0, last_repeat: None }
    }
}

impl<T: Copy + Ord + Add<Duration, Output = T>> Budget<T> {
    /// Pays for a repeat, if one may leave now.
    pub fn take(&mut self, now: T) -> bool {
        let is_open = self.spent + COST > FULL;
        if is_open && self.last_repeat.is_some_and(|last| now < last + PROBE) {
            return false;
        }
        (self.spent, self.last_repeat) = (FULL.min(self.spent + COST), Some(now));
        true
    }

    /// A grain has answered. An answered repeat pays for two more, so waiting calls soon follow a probe.
    pub fn answered(&mut self, was_repeat: bool) {
        self.spent = self.spent.saturating_sub(if was_repeat { 2 * COST } else { 1 });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lost() -> PlatformError {
        ErrorKind::Unknown { why: "link lost".into() }.into()
    }

    #[test]
    fn after_an_unknown_try_no_error_says_that_the_call_has_not_run() {
        for error in ErrorKind::one_of_each().into_iter().map(PlatformError::new) {
            let (mut certain, mut in_doubt) = (Tries::new(RequestId(1)), Tries::new(RequestId(2)));
            let is_failover = ["Unknown", "Unavailable", "Moved", "Fenced"].contains(&error.kind().name());
            assert_eq!(certain.failed(&error).is_some(), is_failover, "{error}");
            assert_eq!(certain.error(error.clone()), error);
            in_doubt.failed(&lost());
            assert_eq!(
                in_doubt.failed(&error).is_some(),
                is_failover || error.kind().is_retryable(),
                "{error}"
            );
            assert_ne!(in_doubt.error(error).ran(), Ran::No);
        }
        let mut tries = Tries::new(RequestId(3));
        assert_eq!((0..100).map_while(|_| tries.failed(&lost())).count(), 7);
    }

    #[test]
    fn a_spent_budget_lets_only_probes_out_until_answers_come() {
        let (mut budget, now) = (Budget::default(), Duration::ZERO);
        let repeats = |budget: &mut Budget<Duration>, at| (0..1000).filter(|_| budget.take(at)).count();
        assert_eq!(repeats(&mut budget, now), 256);
        assert_eq!(repeats(&mut budget, now + PROBE), 1);
        budget.answered(true);
        assert_eq!(repeats(&mut budget, now + PROBE), 2);
        (0..30).for_each(|_| budget.answered(false));
        assert_eq!(repeats(&mut budget, now + PROBE), 3);
    }

    #[test]
    fn a_result_that_is_too_large_is_known_by_its_condition() {
        let large = lost().with_condition(Condition::ResultTooLarge);
        assert_eq!(Tries::new(RequestId(1)).failed(&large), None);
        let alike = PlatformError::new(ErrorKind::Unknown { why: format!("{UNSENT}no result of that name") });
        assert!(Tries::new(RequestId(1)).failed(&alike.with_causes(Causes::default())).is_some());
    }

    #[test]
    fn the_error_of_several_tries_has_the_causes_of_the_last() {
        let (mut tries, causes) =
            (Tries::new(RequestId(1)), Causes::new(Some(crate::causes::Fault::Blocked), None));
        tries.failed(&lost());
        let last = PlatformError::new(ErrorKind::Aborted { why: "reworded".into() }).with_causes(causes);
        assert_eq!(tries.error(last).causes(), causes);
    }
}
