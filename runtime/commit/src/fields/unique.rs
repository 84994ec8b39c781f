//! What a grain asks when it wants a key of a unique index, and what it is told (K4).

use bytes::Bytes;
use millet_core::{GrainId, store::index::IndexId};
use serde::{Deserialize, Serialize};

use super::indexed::IndexName;

/// A key of a unique index, and the grain that wants it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Wanted {
    /// The version of the index that the grain's build has.
    pub index: IndexId,
    /// The index's name. All versions share their claims.
    pub name: String,
    /// The key.
    pub key: Bytes,
    /// The grain.
    pub by: GrainId,
}

/// The answer to a claim or a reservation.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Verdict {
    /// The grain may store the key.
    Granted,
    /// This grain has it, or is about to.
    Taken(GrainId),
    /// The index cannot tell now, for this reason.
    Unknown(String),
}

impl Wanted {
    /// A grain wants a key of this index.
    pub fn new(index: IndexName, by: GrainId, key: Bytes) -> Self {
        Self { index: index.id(), name: index.name.into(), key, by }
    }
}
