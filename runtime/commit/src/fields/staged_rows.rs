//! The rows of a paged table's staged commits, which a read lays over what the store returns (Q11). Pure.
//!
//! A layer belongs to its commit and to the reads that began before that was stored. The table only points to it, so an
//! idle table holds no rows here. The pipeline bounds the number of layers, and a commit's limits bound their size.

use std::{
    collections::BTreeMap,
    ops::Bound,
    sync::{Arc, Weak},
};

use bytes::Bytes;
use millet_core::{
    limits,
    store::{Page, RowChange, RowRange, Version},
};
use parking_lot::Mutex;

/// What the turns that share one commit, and so one version, have changed.
pub(crate) struct Layer {
    /// The version that the commit builds on.
    base: Version,
    rows: Mutex<BTreeMap<Bytes, Option<Bytes>>>,
    earlier: Weak<Layer>,
}

/// A table's latest layer.
#[derive(Clone, Default)]
pub(crate) struct StagedRows(Weak<Layer>);

/// The layers that were not stored when a read began, the latest first.
#[derive(Default)]
pub(crate) struct Pinned(Vec<Arc<Layer>>);

impl StagedRows {
    /// Adds the rows of a turn that takes the table from `base` to `version`. The caller keeps a new layer until its
    /// commit has ended.
    pub(crate) fn add(&mut self, base: Version, version: Version, rows: &[RowChange]) -> Option<Arc<Layer>> {
        let rows = rows.iter().cloned();
        if base == version {
            // Without a layer, the shared commit is stored already.
            self.0.upgrade()?.rows.lock().extend(rows);
            return None;
        }
        let layer = Arc::new(Layer { base, rows: Mutex::new(rows.collect()), earlier: self.0.clone() });
        self.0 = Arc::downgrade(&layer);
        Some(layer)
    }

    /// Commits are stored in order (Q7), so nothing counts below a layer that is gone.
    pub(crate) fn pin(&self) -> Pinned {
        Pinned(std::iter::successors(self.0.upgrade(), |layer| layer.earlier.upgrade()).collect())
    }
}

impl Pinned {
    /// The last version that is known to be stored, if there are later ones.
    pub(crate) fn base(&self) -> Option<Version> {
        self.0.last().map(|layer| layer.base)
    }

    /// The staged change of a row, if there is one.
    pub(crate) fn get(&self, key: &[u8]) -> Option<Option<Bytes>> {
        self.0.iter().find_map(|layer| layer.rows.lock().get(key).cloned())
    }

    /// At most so many rows of a page of this range are removed.
    pub(crate) fn removed_count(&self, range: &RowRange) -> usize {
        let count = |layer: &Arc<Layer>| {
            let rows = layer.rows.lock();
            rows.range::<Bytes, _>(bounds(range))
                .filter(|(_, json)| json.is_none())
                .take(limits::PAGE_ITEMS)
                .count()
        };
        self.0.iter().map(count).sum()
    }

    /// The rows in the part of `range` that a stored page covers. The page may have some of the layers already.
    pub(crate) fn lay_over(&self, page: Page<(Bytes, Bytes)>, range: &RowRange) -> Vec<(Bytes, Bytes)> {
        if self.0.is_empty() {
            return page.items;
        }
        let last = page.items.last().filter(|_| page.has_more).map(|(key, _)| key.clone());
        let covered = match (&last, bounds(range)) {
            (Some(last), (_, end)) if range.is_reverse => (Bound::Included(last), end),
            (Some(last), (start, _)) => (start, Bound::Included(last)),
            (None, whole) => whole,
        };
        let mut rows = BTreeMap::from_iter(page.items);
        for layer in self.0.iter().rev() {
            for (key, json) in layer.rows.lock().range::<Bytes, _>(covered) {
                match json {
                    Some(json) => rows.insert(key.clone(), json.clone()),
                    None => rows.remove(key),
                };
            }
        }
        if range.is_reverse { rows.into_iter().rev().collect() } else { rows.into_iter().collect() }
    }
}

fn bounds(range: &RowRange) -> (Bound<&Bytes>, Bound<&Bytes>) {
    (Bound::Included(&range.start), range.end.as_ref().map_or(Bound::Unbounded, Bound::Excluded))
}
