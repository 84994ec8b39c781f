//! What an import sends to a grain's holder, and the answer.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use millet_core::store::Version;
use serde::{Deserialize, Serialize};

use crate::data::{replace::Wanted, stores::Place};

/// How to import.
#[derive(Clone, Copy, Default, Debug, Serialize, Deserialize)]
pub struct ImportOptions {
    /// Also replaces what is stored.
    pub overwrite: bool,
    /// Also stores what the grain does not declare or cannot load.
    pub unread: bool,
    /// Only checks and counts.
    pub dry_run: bool,
    /// Also lowers counters. A replacement also sets back what never goes back.
    #[serde(default)]
    pub rewind: bool,
}

/// Lines of one grain that fit into one message and one commit. Only its first entry may continue a table, and only its
/// last one may leave a table unfinished.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Piece {
    pub(crate) entries: Vec<Entry>,
    /// The outcome of the grain's earlier pieces.
    pub(crate) earlier: Outcome,
    /// The topics that are stored as the file has them. Releases up to 0.1.2 skip this field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) copied_topics: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Entry {
    /// The number of its first line.
    pub(crate) line: u64,
    pub(crate) place: Place,
    pub(crate) content: Content,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Content {
    State(Bytes),
    Table(Rows),
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Rows {
    /// The table's rows in earlier pieces. Their keys are lower.
    pub(crate) earlier_count: u64,
    /// Line number, key and value, in the order of the keys.
    pub(crate) items: Vec<(u64, Bytes, Bytes)>,
    /// The keys and values of all rows so far, also the earlier ones.
    pub(crate) bytes: usize,
    pub(crate) is_last: bool,
}

impl Rows {
    pub(crate) fn count(&self) -> u64 {
        self.earlier_count.saturating_add(self.items.len() as u64)
    }

    pub(crate) fn added_to(self, mut earlier: BTreeMap<Bytes, Bytes>) -> Wanted {
        earlier.extend(self.items.into_iter().map(|(_, key, value)| (key, value)));
        Wanted::Table(earlier)
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Outcome {
    pub(crate) verdict: Verdict,
    /// The version of the void table that is being filled. An unfinished table without it is being compared.
    pub(crate) filling: Option<Version>,
    /// The states that are overwritten, although they are declared never to go back.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) rewound: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_kept_counters: bool,
}

/// What becomes of an entry. For a grain, the highest of its entries counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub(crate) enum Verdict {
    #[default]
    Unchanged,
    Written,
    /// The store has another value, which stays.
    Kept,
}
