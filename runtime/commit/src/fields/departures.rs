//! Remembers the stored JSON of rows that a turn has removed or replaced, until `moves` finds them again or the commit
//! drops their unknown fields.

use bytes::Bytes;
use millet_codec::json::versioned;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{moved_rows::RowId, slots::Slot};

/// Of one table. Empty unless its slot has met unknown fields.
#[derive(Default)]
pub(crate) struct Departures(pub(crate) Vec<Departure>);

#[derive(Clone)]
pub(crate) struct Departure {
    pub(crate) key: Bytes,
    pub(crate) json: Bytes,
    /// See [`type_hash`].
    pub(crate) ty: u64,
    pub(crate) has_unknown: bool,
    /// An `insert` of this turn has replaced it.
    pub(crate) is_overwritten: bool,
    /// Its transaction carries it, and counts it if no table takes it.
    pub(crate) carried: Option<RowId>,
    pub(crate) is_taken: bool,
}

/// A hash of a type's name without its modules, which another build may have changed.
pub(crate) fn type_hash(name: &str) -> u64 {
    let words = name.split(['<', '>', '(', ')', '[', ']', ',']).filter_map(|path| path.rsplit(':').next());
    words.fold(0, |hash, word| xxh3_64_with_seed(word.as_bytes(), hash))
}

/// A row's JSON for another table, which has versions of its own. `None` if it needs an upgrade.
pub(crate) fn without_version(slot: &Slot, stored: &Bytes) -> Option<Bytes> {
    let (version, json) = versioned::split(stored);
    (version == *slot.versions().end()).then(|| stored.slice_ref(json))
}
