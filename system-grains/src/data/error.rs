//! The error of every operation of this module.

use std::fmt::Display;

use millet_core::{ErrorKind, PlatformError, store::StoreError};
use serde::{Deserialize, Serialize};

/// Why stored data was not read or written. A write may be partly done after any of them, and may be repeated.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DataError {
    /// The request or a value is wrong: correct it.
    #[error("{0}")]
    Invalid(String),
    /// A store or a node cannot do it: change what the text names.
    #[error("{0}")]
    Refused(String),
    /// A store or a node did not answer, or another writer came between: try again.
    #[error("{0}")]
    Interrupted(String),
}

impl DataError {
    pub(crate) fn in_line(number: u64, why: impl Display) -> Self {
        Self::Invalid(format!("line {number}: {why}"))
    }
}

impl From<StoreError> for DataError {
    fn from(error: StoreError) -> Self {
        let text = error.to_string();
        match error {
            StoreError::TooLarge { .. } | StoreError::Invalid(_) => Self::Invalid(text),
            StoreError::Unsupported(_) | StoreError::Full(_) | StoreError::Moved(_) => Self::Refused(text),
            _ => Self::Interrupted(text),
        }
    }
}

impl From<PlatformError> for DataError {
    fn from(error: PlatformError) -> Self {
        let text = error.to_string();
        match error.kind() {
            ErrorKind::NoSuchMethod { .. } => Self::Refused(
                "the grain's node runs an older build, which cannot do this: upgrade all nodes first".into(),
            ),
            ErrorKind::NoSuchGrain { .. } | ErrorKind::ActivateFailed { .. } => Self::Refused(text),
            ErrorKind::BadKey { .. } | ErrorKind::BadArgument { .. } => Self::Invalid(text),
            _ => Self::Interrupted(text),
        }
    }
}

impl From<DataError> for PlatformError {
    fn from(error: DataError) -> Self {
        Self::new(match error {
            DataError::Invalid(why) => ErrorKind::BadArgument { why },
            DataError::Refused(what) => ErrorKind::Unavailable { what },
            DataError::Interrupted(why) => ErrorKind::Unknown { why },
        })
    }
}
