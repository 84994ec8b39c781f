//! Counts and logs the fields that a node has dropped, or may have, because its build does not know them (G12).

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::{AtomicU64, Ordering},
};

use parking_lot::Mutex;

/// So many different skipped fields of each method are warnings. Clients can choose the fields, but not the methods.
const WARNED_SKIPS: usize = 8;
/// So many drops are warnings, and then one in so many. A field that was removed from a type is in millions of rows.
const WARNED: u64 = 1000;

/// One node's drops.
#[derive(Default)]
pub struct Drops {
    dropped: AtomicU64,
    skipped: AtomicU64,
    inherited: AtomicU64,
    warned_skips: Mutex<BTreeMap<String, BTreeSet<String>>>,
}

impl Drops {
    /// How many states and rows have lost unknown fields since the node's start.
    pub fn count(&self) -> u64 {
        self.dropped.load(Ordering::Relaxed)
    }

    /// How many calls, messages and results have had unknown fields.
    pub fn skipped_count(&self) -> u64 {
        self.skipped.load(Ordering::Relaxed)
    }

    /// How many rows without an `id` have changed and kept their unknown fields.
    pub fn inherited_count(&self) -> u64 {
        self.inherited.load(Ordering::Relaxed)
    }

    /// The arguments or the result of a method had these unknown `fields`.
    #[cold]
    pub fn note_skipped(&self, ty: &str, method: &str, fields: BTreeSet<String>) {
        let total = self.skipped.fetch_add(1, Ordering::Relaxed) + 1;
        let (fields, mut warned) = (Vec::from_iter(fields).join(", "), self.warned_skips.lock());
        let known = warned.entry(format!("{ty} {method}")).or_default();
        let is_first = known.len() < WARNED_SKIPS && known.insert(fields.clone());
        drop(warned);
        let what = "an argument or result has fields that this build does not know; they are lost unless a transaction \
                    carries their row";
        if is_first {
            tracing::warn!(ty, method, fields, total, "{what}");
        } else {
            tracing::debug!(ty, method, fields, total, "{what}");
        }
    }

    /// A row that may be another one has kept its unknown fields. `new_fields` are those that were not logged yet.
    pub(crate) fn note_inherited(&self, state: &str, new_fields: Option<String>) {
        self.inherited.fetch_add(1, Ordering::Relaxed);
        if let Some(fields) = new_fields {
            tracing::warn!(
                state,
                fields,
                "a row without an `id` has changed and keeps fields that this build does not know; if it is another \
                 thing now, they are wrong; give rows an `id`, or `remove` a row before replacing it"
            );
        }
    }

    /// A value has lost these `fields`. `is_first`: no other value of its state has lost one of them.
    #[cold]
    pub(crate) fn note(&self, state: &str, fields: &str, is_first: bool) {
        let total = self.dropped.fetch_add(1, Ordering::Relaxed) + 1;
        let what = "stored fields that this build does not know were dropped: what they belonged to has gone, or \
                    changed so much that it may be something else";
        if is_first || total < WARNED || total.is_multiple_of(WARNED) {
            tracing::warn!(state, fields, total, "{what}");
        } else {
            tracing::debug!(state, fields, total, "{what}");
        }
    }
}
