//! What the rules in `apply` and `draft` take and return: the rows, an entry's terms, and a fault.

use std::io;

use bytes::Bytes;
use millet_core::store::StoreError;

/// Where the rules read rows: an engine, or a map in the proof's models.
pub trait RowSource {
    /// The value of a key.
    fn row(&self, key: &[u8]) -> io::Result<Option<Bytes>>;
}

/// What a log entry says about one of its operations.
#[derive(Clone, Copy)]
pub(super) struct Terms<'a> {
    /// See [`PackedOp`](super::PackedOp).
    pub are_compressed: &'a [bool],
    pub quota_bytes: u64,
    /// See [`StateCommand::Packed`](super::StateCommand::Packed).
    pub timed_limit: Option<u64>,
}

impl Terms<'_> {
    /// No compression, no quota, and one budget for each inbox.
    pub const PLAIN: Self = Self { are_compressed: &[], quota_bytes: u64::MAX, timed_limit: None };
}

/// Why an operation did nothing: refused, or the disk failed.
pub(super) enum Fault {
    Refused(StoreError),
    Disk(io::Error),
}

impl From<StoreError> for Fault {
    fn from(e: StoreError) -> Self {
        Self::Refused(e)
    }
}
impl From<io::Error> for Fault {
    fn from(e: io::Error) -> Self {
        Self::Disk(e)
    }
}
