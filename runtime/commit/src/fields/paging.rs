//! The read state of a paged table: its activation, and the filter, cache and staged rows that answer without the store.

use std::sync::Weak;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::fields::{cache::Cache, filter::Filters, owner::Owner, staged_rows::StagedRows};

#[derive(Default)]
pub(crate) struct Paging {
    /// `None` until the table is loaded.
    pub(crate) owner: Option<Weak<dyn Owner>>,
    pub(crate) cache: Mutex<Cache>,
    pub(crate) staged_rows: StagedRows,
    pub(crate) filters: Option<Box<Filters>>,
}

impl Paging {
    /// What counts as stored under this key, if that is known.
    pub(crate) fn get(&self, key: &[u8]) -> Option<Option<Bytes>> {
        let known = self.filters.as_ref().and_then(|filters| filters.get(key));
        known.or_else(|| self.cache.lock().get(key)).or_else(|| self.staged_rows.pin().get(key))
    }

    /// A row that a turn has touched counts as stored.
    pub(crate) fn put(&mut self, key: &[u8], json: Option<&[u8]>, was_stored: bool) {
        self.cache.get_mut().put(key, json);
        if let Some(filters) = &self.filters {
            filters.put(key, json, json.is_some() && !was_stored);
        }
    }

    /// The table has become empty.
    pub(crate) fn clear(&mut self) {
        self.cache.get_mut().clear();
        self.filters = None;
    }
}
