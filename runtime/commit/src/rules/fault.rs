//! Whose fault a failed try of stored work is (T16). Pure.
//!
//! An error that passes through a transaction or another turn becomes `Aborted` or `Unknown`. These kinds are released
//! and have only a text, so its last words carry the fault.

use millet_core::ErrorKind;

/// Of several in one try, the highest counts.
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
    pub fn of(error: &ErrorKind) -> Self {
        let named = |why: &str| {
            [Self::Own, Self::Blocked, Self::Unclear].into_iter().find(|f| why.ends_with(f.words()))
        };
        match error {
            ErrorKind::Aborted { why } => named(why).unwrap_or(Self::Own),
            ErrorKind::Unknown { why } => named(why).unwrap_or(Self::Unclear),
            ErrorKind::DeadlineExceeded { blocker: Some(_) } => Self::Blocked,
            _ if error.is_retryable() => Self::Blocked,
            _ => Self::Own,
        }
    }

    /// The text of an `Aborted` or `Unknown` with this fault.
    pub fn named_in(self, why: String) -> String {
        if why.ends_with(self.words()) { why } else { why + self.words() }
    }

    fn words(self) -> &'static str {
        match self {
            Self::Own => " (not temporary)",
            Self::Blocked => " (temporary)",
            Self::Unclear => " (may be temporary)",
        }
    }
}
