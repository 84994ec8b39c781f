//! The limits of a value, and why bytes or JSON are refused.

use std::fmt;

/// The largest snapshot or patch. It bounds the memory that a series of patches can take in a reader.
pub const MAX_BYTES: usize = 4 << 20;
/// How many lists and objects may be nested. It bounds the stack of a reader.
pub const MAX_DEPTH: usize = 100;

/// Why there is no value.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Error {
    /// The text is not JSON, for this reason.
    Json(String),
    /// The value or the patch is over [`MAX_BYTES`].
    TooLarge,
    /// The value is over [`MAX_DEPTH`].
    TooDeep,
    /// The bytes break the format, or the patch was made from another value.
    Malformed(&'static str),
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Json(why) => write!(f, "the value is not JSON: {why}"),
            Self::TooLarge => write!(f, "the value is over {MAX_BYTES} bytes; split it"),
            Self::TooDeep => write!(f, "the value nests more than {MAX_DEPTH} lists and objects; flatten it"),
            Self::Malformed(why) => {
                write!(f, "a snapshot or patch cannot be read: {why}; get a new snapshot")
            }
        }
    }
}

impl std::error::Error for Error {}

pub(crate) fn check_size(bytes: &[u8]) -> Result<(), Error> {
    if bytes.len() > MAX_BYTES { Err(Error::TooLarge) } else { Ok(()) }
}

/// The depth inside a list or object that lies at `depth`.
pub(crate) fn deeper(depth: usize) -> Result<usize, Error> {
    if depth < MAX_DEPTH { Ok(depth + 1) } else { Err(Error::TooDeep) }
}
