//! Reads the head of a history, and the values that a commit replaces.

use std::collections::BTreeMap;

use bytes::Bytes;
use millet_core::{
    GrainId, limits,
    store::{Part, RowRange, StateStore, StoreError, Stored, TableHeader},
};

use super::entry::{Changed, Head, SLOT};
use crate::fields::Owner;

/// Rows by their keys. `None` stands for one that does not exist.
pub(crate) type RowValues = BTreeMap<Bytes, Option<Bytes>>;

/// The head of the history whose header is `table`. `None` if it has a later format, or is damaged.
///
/// Cancel safety: only reads.
pub async fn read_head(
    store: &dyn StateStore,
    grain: &GrainId,
    table: &Stored,
) -> Result<Option<Head>, StoreError> {
    if row_count(table.value.as_ref()) == Some(0) {
        return Ok(Some(Head::default()));
    }
    let first = store.rows(RowRange { limit: 1, ..RowRange::all(grain, SLOT) }).await?.rows.items.pop();
    Ok(first.and_then(|(_, json)| Head::decode(&json)))
}

/// The stored rows with these sorted keys. Neighbours share a read. `None` if they have more than `room` bytes.
///
/// Cancel safety: only reads.
pub async fn read_rows(
    store: &dyn StateStore,
    table: RowRange,
    mut keys: &[Bytes],
    room: usize,
) -> Result<Option<BTreeMap<Bytes, Bytes>>, StoreError> {
    let (mut found, mut limit, mut bytes) = (BTreeMap::new(), keys.len(), 0);
    while let Some(start) = keys.first().cloned() {
        let page =
            store.rows(RowRange { start, limit: limit.min(limits::PAGE_ITEMS), ..table.clone() }).await?.rows;
        let reached = page.items.last().filter(|_| page.has_more).map(|(key, _)| key);
        let (answered, rest) =
            keys.split_at(keys.partition_point(|key| reached.is_none_or(|last| key <= last)));
        for (key, json) in page.items.into_iter().filter(|(key, _)| answered.binary_search(key).is_ok()) {
            bytes += key.len() + json.len();
            found.insert(key, json);
        }
        if bytes > room {
            return Ok(None);
        }
        (keys, limit) = (rest, 4 * answered.len());
    }
    Ok(Some(found))
}

/// A grain in its store, as the activation that holds it reads it.
pub(crate) struct Source<'a> {
    pub(crate) owner: &'a dyn Owner,
    pub(crate) store: &'a dyn StateStore,
    pub(crate) grain: GrainId,
    pub(crate) now_ms: u64,
}

impl Source<'_> {
    /// The store, once it has all that the activation counts as stored.
    pub(super) async fn up_to_date_store(&self) -> Result<&dyn StateStore, StoreError> {
        if let Some(stored) = self.owner.staged_commits() {
            stored.await.map_err(|error| StoreError::Invalid(error.to_string()))?;
        }
        Ok(self.store)
    }

    /// What a part does to a state or table whose value is `old`. Memory has the `known` old rows. `None` if that is more
    /// than an entry can hold.
    pub(super) async fn changed(
        &self,
        (state, old): (&'static str, Option<&Bytes>),
        part: &Part,
        known: Option<&RowValues>,
    ) -> Result<Option<Vec<Changed>>, StoreError> {
        let new = part.value();
        let mut changed = match (row_count(old), row_count(new)) {
            (Some(old), Some(new)) => Box::pin(self.changed_rows(state, (old, new), part, known)).await?,
            // A forced import makes a table of a state, or the reverse.
            _ if old.into_iter().chain(new).any(|value| TableHeader::decode(value).is_some()) => None,
            _ => Some(vec![Changed { state, row: None, old: old.cloned(), new: new.cloned() }]),
        };
        changed.iter_mut().for_each(|changed| changed.retain(|one| one.old != one.new));
        Ok(changed)
    }

    async fn changed_rows(
        &self,
        state: &'static str,
        counts: (u64, u64),
        part: &Part,
        known: Option<&RowValues>,
    ) -> Result<Option<Vec<Changed>>, StoreError> {
        let (row, named) = (|key, old, new| Changed { state, row: Some(key), old, new }, part.table_rows());
        Ok(match counts {
            (0, 0) => Some(Vec::new()),
            // A large table is emptied by its header, and so is one that an import begins to fill.
            (old, 0) if old > named.len() as u64 || named.iter().any(|(_, new)| new.is_some()) => self
                .all_rows(state)
                .await?
                .map(|all| all.into_iter().map(|(key, old)| row(key, old, None)).collect()),
            // An import fills one while it is void.
            (0, new) if new > named.len() as u64 => self.all_rows(state).await?.map(|mut all| {
                all.extend(named.iter().cloned());
                all.into_iter().map(|(key, new)| row(key, None, new)).collect()
            }),
            (0, _) => Some(named.iter().map(|(key, new)| row(key.clone(), None, new.clone())).collect()),
            _ => {
                // A paged table can remove a row without reading it.
                let known =
                    |key: &Bytes| known?.get(key).filter(|old| !old.as_ref().is_some_and(Bytes::is_empty));
                let unknown = Vec::from_iter(
                    named.iter().map(|(key, _)| key).filter(|key| known(key).is_none()).cloned(),
                );
                let store = if unknown.is_empty() { self.store } else { self.up_to_date_store().await? };
                let read =
                    read_rows(store, RowRange::all(&self.grain, state), &unknown, limits::COMMIT_BYTES)
                        .await?;
                read.map(|mut read| {
                    let mut old = |key| known(key).cloned().unwrap_or_else(|| read.remove(key));
                    named.iter().map(|(key, new)| row(key.clone(), old(key), new.clone())).collect()
                })
            }
        })
    }

    /// `None` if no entry could hold them.
    async fn all_rows(&self, state: &str) -> Result<Option<RowValues>, StoreError> {
        let (store, mut range) = (self.up_to_date_store().await?, RowRange::all(&self.grain, state));
        let (mut all, mut bytes) = (RowValues::new(), 0);
        while bytes <= limits::STATE_BYTES && all.len() <= limits::COMMIT_ROWS {
            let page = store.rows(range.clone()).await?.rows;
            page.items.last().into_iter().for_each(|(key, _)| range.skip_past(key));
            bytes += page.items.iter().map(|(key, json)| key.len() + json.len()).sum::<usize>();
            all.extend(page.items.into_iter().map(|(key, json)| (key, Some(json))));
            if !page.has_more {
                return Ok(Some(all));
            }
        }
        Ok(None)
    }
}

/// The rows that count of a table with this value. `None` for the value of a plain state.
fn row_count(value: Option<&Bytes>) -> Option<u64> {
    match value.map_or(Some(TableHeader::Void), |value| TableHeader::decode(value))? {
        TableHeader::Rows(count) => Some(count),
        TableHeader::Void => Some(0),
    }
}
