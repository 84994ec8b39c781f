//! Errors that several parts of this crate give.

use millet_core::{ErrorKind, Outcome, PlatformError};

pub(crate) fn fail(error: impl Into<PlatformError>) -> Outcome {
    Err(error.into().into())
}

pub(crate) fn unanswered() -> ErrorKind {
    ErrorKind::Unknown { why: "the activation ended without an answer".into() }
}

/// An error as a part of another's text, without its advice.
pub(crate) fn reason(error: ErrorKind) -> String {
    match error {
        ErrorKind::Aborted { why } | ErrorKind::Unknown { why } | ErrorKind::Unavailable { what: why } => why,
        error => error.to_string(),
    }
}
