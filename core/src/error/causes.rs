//! Why a call has failed, as values that code can branch on. The text of an error is for people.
//!
//! The variants of [`ErrorKind`] are released and cannot take another field, so a [`PlatformError`] carries its
//! [`Causes`] beside its kind. Code that wraps one error in another passes them on, and `millet-proto` sends them.
//! Released nodes send only a text: [`released`] is the one place that reads it.

pub mod released;

use crate::{ErrorKind, PlatformError};

/// What an error says beyond its kind.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Causes {
    /// Whose fault an `Aborted` or `Unknown` is, where that is known.
    pub fault: Option<Fault>,
    /// The condition that has caused the error, or the error that it wraps.
    pub condition: Option<Condition>,
}

impl Causes {
    /// Puts the causes together.
    pub fn new(fault: Option<Fault>, condition: Option<Condition>) -> Self {
        Self { fault, condition }
    }
}

/// A failure that callers treat differently from others of its kind.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Condition {
    /// The method has run, and its result is too large for a message.
    ResultTooLarge,
    /// A `#[once]` method was called with a known id and other arguments.
    RequestIdReused,
    /// A user's outbox has refused a confirmed push.
    OutboxFull,
}

/// Whose fault a failed try of stored work is (T16). Of several in one try, the highest counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub enum Fault {
    /// Its own: every try may fail alike.
    #[default]
    Own,
    /// Something that it needs is full, busy, quarantined or down.
    Blocked,
    /// It has made a call that never answered. That may be an outage, or its own doing.
    Unclear,
}

impl Fault {
    /// What a failed call or send means for the turn that has made it.
    pub fn of_error(error: &PlatformError) -> Self {
        Self::decide(error.kind(), error.causes().fault)
    }

    /// What a released node decides, which has only the kind. It reads the ending that [`Self::named_in`] writes.
    pub fn of(kind: &ErrorKind) -> Self {
        Self::decide(kind, released::causes(kind).fault)
    }

    /// The text of an `Aborted` or `Unknown` with this fault, with the ending that released nodes look for.
    pub fn named_in(self, why: String) -> String {
        let ending = released::ending(self);
        if why.ends_with(ending) { why } else { why + ending }
    }

    fn decide(kind: &ErrorKind, stated: Option<Self>) -> Self {
        match kind {
            ErrorKind::Aborted { .. } => stated.unwrap_or(Self::Own),
            ErrorKind::Unknown { .. } => stated.unwrap_or(Self::Unclear),
            ErrorKind::DeadlineExceeded { blocker: Some(_) } => Self::Blocked,
            _ if kind.is_retryable() => Self::Blocked,
            _ => Self::Own,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn aborted(why: &str) -> PlatformError {
        ErrorKind::Aborted { why: why.into() }.into()
    }

    #[test]
    fn the_stated_fault_decides_whatever_the_text_says() {
        let blocked = Causes::new(Some(Fault::Blocked), None);
        assert_eq!(Fault::of_error(&aborted("reworded").with_causes(blocked)), Fault::Blocked);
        assert_eq!(Fault::of_error(&aborted("closed (temporary)")), Fault::Own);
        let lost = PlatformError::new(ErrorKind::Unknown { why: "closed (temporary)".into() });
        assert_eq!(Fault::of_error(&lost.with_causes(Causes::default())), Fault::Unclear);
    }

    #[test]
    fn errors_are_equal_by_kind_and_grain_alone() {
        assert_eq!(aborted("x").with_condition(Condition::OutboxFull), aborted("x"));
    }
}
