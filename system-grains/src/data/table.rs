//! Reads a table page by page while its grain may write, and notices if it does.

use bytes::Bytes;
use millet_core::{
    GrainId,
    store::{RowRange, StateStore, StoreError, Stored, TableHeader, Version},
};
use serde::{Deserialize, Serialize};

/// How far a table has been read.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TableReader {
    /// The last version at which the table was seen with rows that count.
    version: Version,
    last_key: Option<Bytes>,
    pub(crate) row_count: u64,
    pub(crate) has_more: bool,
    /// The rows that were read are not all of one instant.
    pub(crate) has_changed: bool,
}

impl TableReader {
    /// `None` if the state is no table.
    pub(crate) fn new(stored: &Stored) -> Option<Self> {
        let header = stored.value.as_deref().map_or(Some(TableHeader::Void), TableHeader::decode)?;
        let has_more = matches!(header, TableHeader::Rows(1..));
        Some(Self { version: stored.version, last_key: None, row_count: 0, has_more, has_changed: false })
    }

    /// The next rows. Call it only while [`has_more`](Self::has_more).
    pub(crate) async fn next(
        &mut self,
        store: &dyn StateStore,
        grain: &GrainId,
        name: &str,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        let mut range = RowRange::all(grain, name);
        self.last_key.iter().for_each(|key| range.skip_past(key));
        let page = store.rows(range).await?;
        if page.version != self.version {
            let now = store.look(grain, name).await?;
            self.has_changed |= self.row_count > 0 || now.version != page.version;
            self.version = now.version;
            if !Self::new(&now).is_some_and(|table| table.has_more) {
                self.has_more = false;
                return Ok(Vec::new());
            }
        }
        self.row_count += page.rows.items.len() as u64;
        self.has_more = page.rows.has_more;
        self.last_key = page.rows.items.last().map(|(key, _)| key.clone());
        Ok(page.rows.items)
    }
}
