//! Errors of the platform that a method passes on to its caller, by returning `PlatformError` or `CallError<E>`.

use std::{convert::Infallible, fmt};

use serde::{Deserialize, Serialize};

use crate::{CallError, ErrorKind, GrainId, PlatformError, Ran, causes::Causes};

/// The own error of a method that returns `Result<T, PlatformError>`: it has none.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Never {}

impl fmt::Display for Never {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {}
    }
}

impl std::error::Error for Never {}

impl From<CallError<Never>> for PlatformError {
    fn from(CallError::Platform(error): CallError<Never>) -> Self {
        error
    }
}

impl From<CallError<Infallible>> for PlatformError {
    fn from(CallError::Platform(error): CallError<Infallible>) -> Self {
        error
    }
}

/// The error type of a method. Generated code calls this.
#[diagnostic::on_unimplemented(
    message = "the error `{Self}` cannot travel between nodes",
    note = "add #[derive(serde::Serialize, serde::Deserialize)] to it, or return an error type that has them"
)]
pub trait Passed {
    /// What callers find in `CallError::App`.
    type Own;
    /// Tells the method's own error from one that it passes on.
    fn split(self) -> CallError<Self::Own>;

    /// Returns `result` as it is. Generated code calls this only for a program's own error type.
    #[doc(hidden)]
    fn only_own<T>(_result: Result<T, Self>) -> Result<T, Self::Own>
    where
        Self: Sized,
    {
        unreachable!("an error that may be the platform's is split")
    }
}

impl Passed for PlatformError {
    type Own = Never;
    fn split(self) -> CallError<Never> {
        CallError::Platform(self)
    }
}

impl<E> Passed for CallError<E> {
    type Own = E;
    fn split(self) -> Self {
        self
    }
}

/// A program's own type.
#[diagnostic::do_not_recommend]
impl<E: Serialize> Passed for E {
    type Own = E;
    fn split(self) -> CallError<E> {
        CallError::App(self)
    }

    #[inline(always)]
    fn only_own<T>(result: Result<T, E>) -> Result<T, E> {
        result
    }
}

/// What the caller of `grain` hears of an error that its turn has passed on. "Did not run" invites a repeat, so it stays
/// only if the turn has had no effect (R13).
pub fn as_heard(error: PlatformError, grain: &GrainId, has_acted: bool) -> PlatformError {
    let is_of_another = error.grain().is_some_and(|failed| failed != grain);
    let would_be_resent = error.kind().is_followed()
        || (matches!(error.kind(), ErrorKind::Unavailable { .. }) && !is_of_another);
    if error.ran() == Ran::No && (has_acted || would_be_resent) {
        let why = format!("the turn ran until a call failed ({error})");
        // The fault stays behind, because the outcome of this turn is open whatever has stopped its call.
        let causes = Causes::new(None, error.causes().condition);
        return PlatformError::new(ErrorKind::Unknown { why }).with_causes(causes).at(grain);
    }
    error.at(grain)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{GrainType, causes::Condition};

    #[test]
    fn r13_a_passed_error_is_never_resent_and_says_not_run_only_of_a_turn_without_effects() {
        let [outer, inner] = [1, 2].map(|key| GrainId::new(GrainType::new("t.G").expect("a name"), key));
        for kind in ErrorKind::one_of_each() {
            let error = PlatformError::new(kind.clone()).at(&inner);
            assert_ne!(as_heard(error.clone(), &outer, true).ran(), Ran::No, "{kind}");
            assert_eq!(as_heard(error.clone(), &outer, false) == error, !kind.is_followed(), "{kind}");
        }
        let nameless = PlatformError::new(ErrorKind::Unavailable { what: "no session".into() });
        assert_eq!(as_heard(nameless, &outer, false).ran(), Ran::Unknown);
    }

    #[test]
    fn a_passed_error_keeps_its_condition() {
        let grain = GrainId::new(GrainType::new("t.G").expect("a name"), 1);
        let full = PlatformError::new(ErrorKind::Unavailable { what: "reworded".into() });
        let heard = as_heard(full.with_condition(Condition::OutboxFull), &grain, true);
        assert!(heard.ran() == Ran::Unknown && heard.has_condition(Condition::OutboxFull));
    }
}
