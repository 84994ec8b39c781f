//! How the kit's methods refuse. Errors of the platform pass through them as `CallError::Platform`.

use std::ops::RangeInclusive;

use millet::{CallError, core::Refusal};
use serde::{Deserialize, Serialize};

/// A refusal. A client finds it in the `details` of the error `refused`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
#[non_exhaustive]
pub struct KitError {
    /// For programs.
    pub code: Code,
    /// For people.
    pub message: String,
}

/// The kind of a refusal.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Code {
    /// An argument is malformed or too large.
    Invalid,
    /// What the call names does not exist.
    NotFound,
    /// The caller lacks the right, or the password is wrong.
    Forbidden,
    /// It is taken, or was done already.
    Conflict,
    /// A limit is reached.
    Limit,
    /// There are too few goods.
    Insufficient,
}

impl Code {
    /// A refusal with this code, also for a game's own grains.
    pub fn error(self, message: impl Into<String>) -> KitError {
        KitError { code: self, message: message.into() }
    }

    /// Refuses with this code unless `holds`.
    pub fn unless(self, holds: bool, message: &str) -> Result<(), KitError> {
        if holds { Ok(()) } else { Err(self.error(message)) }
    }
}

impl From<KitError> for CallError<KitError> {
    fn from(error: KitError) -> Self {
        Self::App(error)
    }
}

/// The gRPC status of a refusal. Over HTTP each is 4xx, and none is 429, which callers would repeat.
impl From<KitError> for Refusal {
    fn from(KitError { code, message }: KitError) -> Self {
        const ALREADY_EXISTS: i32 = 6;
        const PERMISSION_DENIED: i32 = 7;
        match code {
            Code::Invalid => Self::invalid(message),
            Code::NotFound => Self::not_found(message),
            Code::Forbidden => Self::new(PERMISSION_DENIED, message),
            Code::Conflict => Self::new(ALREADY_EXISTS, message),
            Code::Limit | Code::Insufficient => Self::failed_precondition(message),
        }
    }
}

pub(crate) fn check_size(what: &str, size: usize, allowed: RangeInclusive<usize>) -> Result<(), KitError> {
    if allowed.contains(&size) {
        return Ok(());
    }
    Err(Code::Invalid.error(format!("{what} must be {} to {}, not {size}", allowed.start(), allowed.end())))
}
