//! Why an archive cannot be written or read.

use std::{fmt, io};

/// Each text says what to do.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An argument is wrong, and nothing was tried.
    #[error("{0}")]
    Usage(String),
    /// The storage does not answer, or refuses.
    #[error("the archive cannot be reached: {0}")]
    Storage(String),
    /// An object is missing, or is not what its name says.
    #[error("the object {name} {why}")]
    Unusable {
        /// Its name in the archive.
        name: String,
        /// What is wrong.
        why: String,
    },
    /// No key of the identity file opens it.
    #[error("{0}")]
    Key(String),
    /// The members refuse the token.
    #[error("{0}")]
    NotAllowed(String),
    /// Everything else.
    #[error("{0}")]
    Refused(String),
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Self::Refused(error.to_string())
    }
}

impl From<object_store::Error> for Error {
    /// The library's own text leaves out why a connection has failed.
    fn from(error: object_store::Error) -> Self {
        let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |error| error.source());
        let (text, cause) = (error.to_string(), causes.last().map(ToString::to_string).unwrap_or_default());
        Self::Storage(if text.contains(&cause) { text } else { format!("{text}: {cause}") })
    }
}

/// Shows milliseconds since 1970 as `--at` takes them.
pub(crate) struct Time(pub(crate) u64);

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match i64::try_from(self.0).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok()) {
            Some(time) => write!(f, "{time:.3}"),
            None => write!(f, "{}", self.0),
        }
    }
}
