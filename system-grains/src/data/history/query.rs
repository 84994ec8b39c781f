//! What is asked of a history, and the answers. They travel between nodes.

use std::collections::BTreeSet;

use millet_core::Key;
use millet_runtime::commit::history::{Cause, Entry, Position};
use serde::{Deserialize, Serialize};

use crate::data::difference::Differences;

/// A request to a host of the grain's type.
#[derive(Serialize, Deserialize)]
pub(crate) enum Query {
    List { filter: Filter, token: String, limit: usize },
    Find { filter: Filter, token: String },
    Show { at: Point, state: Option<String>, token: String },
    Diff { from: Point, to: Option<Point>, state: Option<String> },
    Restore(Point, RestoreOptions),
}

/// An instant in a grain's history.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Point {
    /// After all changes of this millisecond since 1970.
    Time(u64),
    /// Just before the change with this number.
    Before(u64),
}

/// Chooses changes. All that is given must fit.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Filter {
    /// The method of one of its causes.
    pub method: Option<String>,
    /// The name of its build.
    pub build: Option<String>,
    /// A state or table that it has changed.
    pub state: Option<String>,
    /// The earliest time, in milliseconds since 1970.
    pub from_ms: Option<u64>,
    /// The latest time.
    pub to_ms: Option<u64>,
}

/// A page of a grain's changes, the newest first. It may be empty although more follow.
#[derive(Default, Debug, Serialize, Deserialize)]
pub struct Timeline {
    /// With gaps.
    pub changes: Vec<ListedChange>,
    /// Where to go on; empty at the end.
    pub token: String,
    /// The retention. 0 if the type has no history.
    pub keep_ms: u64,
}

/// A change without its values.
#[derive(Debug, Serialize, Deserialize)]
pub struct ListedChange {
    /// Both are 0 for a gap after the last entry.
    pub position: Position,
    /// The states and tables that it has changed.
    pub states: Vec<String>,
    /// Without what undoes it.
    pub entry: Entry,
}

/// One step of a search through a type.
#[derive(Default, Debug, Serialize, Deserialize)]
pub struct Found {
    /// Those that have such changes, in the order of their keys.
    pub grains: Vec<FoundGrain>,
    /// Those whose history lacks a part of the time, so that it may lack such changes.
    pub incomplete: Vec<Key>,
    /// The methods of all changes in that time, for somebody who has mistyped one.
    pub methods: BTreeSet<String>,
    /// Their builds.
    pub builds: BTreeSet<String>,
    /// Where to go on; empty at the end.
    pub token: String,
}

/// A grain with changes that fit a filter.
#[derive(Debug, Serialize, Deserialize)]
pub struct FoundGrain {
    /// Its key.
    pub key: Key,
    /// How many fit.
    pub change_count: u64,
    /// The oldest of them.
    pub first: Position,
    /// The newest.
    pub last: Position,
}

/// A part of a grain as it was. It may be empty although more follow.
#[derive(Default, Debug, Serialize, Deserialize)]
pub struct PastValues {
    /// In the order of names and keys.
    pub values: Vec<PastValue>,
    /// Where to go on; empty at the end.
    pub token: String,
}

/// A state or a row as it was.
#[derive(Debug, Serialize, Deserialize)]
pub struct PastValue {
    /// The name of the state or table.
    pub state: String,
    /// The row's key as a JSON list; empty for a state.
    pub row: String,
    /// What was stored.
    pub json: String,
}

/// How to restore.
#[derive(Clone, Copy, Default, Debug, Serialize, Deserialize)]
pub struct RestoreOptions {
    /// Only shows what it would do.
    pub dry_run: bool,
    /// Also if other grains have shared a transaction or send since then, or receipts stay (H5).
    pub one_sided: bool,
    /// Only if this is the number of the grain's last change.
    pub if_change: Option<u64>,
}

/// What a restore has done, or would do.
#[derive(Debug, Serialize, Deserialize)]
pub struct Restored {
    /// From the present values to the restored ones.
    pub differences: Differences,
    /// The states and tables that stay as they are: those that are secret, and those that never go back (H4).
    pub kept: Vec<String>,
    /// Grains that have shared a transaction or send since then.
    pub others: Vec<String>,
    /// The changes that are undone although their stored answer, or their part in a kept state, stays.
    pub with_receipts: Vec<u64>,
    /// The number of the last change before the restore.
    pub last_change: u64,
}

impl Point {
    pub(super) fn is_before(self, entry: Position) -> bool {
        match self {
            Self::Time(at_ms) => at_ms < entry.at_ms,
            Self::Before(number) => number <= entry.number,
        }
    }
}

impl Filter {
    /// The causes of an entry whose turns may have run in the time. Those of a write-behind state ran before the entry.
    pub(super) fn causes<'a>(&'a self, at_ms: u64, entry: &'a Entry) -> impl Iterator<Item = &'a Cause> {
        entry.causes.iter().filter(move |cause| {
            // Without a method, the time of the save counts too.
            let until_ms = cause.until_ms.or(cause.since_ms).filter(|_| self.method.is_some());
            self.overlaps(cause.since_ms.unwrap_or(at_ms), until_ms.unwrap_or(at_ms))
        })
    }

    pub(super) fn fits(&self, at_ms: u64, entry: &Entry) -> bool {
        self.has_state(entry)
            && self.causes(at_ms, entry).any(|cause| {
                self.method.as_ref().is_none_or(|method| *method == cause.method)
                    && self
                        .build
                        .as_ref()
                        .is_none_or(|build| build == cause.build.as_ref().unwrap_or(&entry.build))
            })
    }

    /// Whether the entry stands for changes without a cause, which might fit.
    pub(super) fn may_fit(&self, at_ms: u64, entry: &Entry) -> bool {
        self.has_state(entry)
            && entry.unrecorded_since_ms.is_some_and(|since_ms| self.overlaps(since_ms, at_ms))
    }

    fn has_state(&self, entry: &Entry) -> bool {
        self.state.as_ref().is_none_or(|state| entry.states().contains(state))
    }

    fn overlaps(&self, first_ms: u64, last_ms: u64) -> bool {
        self.from_ms.is_none_or(|from_ms| from_ms <= last_ms)
            && self.to_ms.is_none_or(|to_ms| first_ms <= to_ms)
    }
}
