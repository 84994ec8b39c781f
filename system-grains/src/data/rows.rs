//! Shows the tables of one grain, a few rows at a time. The grain is not activated.

use bytes::Bytes;
use millet_core::{
    GrainId,
    store::{RowRange, StateStore, TableHeader},
};

use crate::data::{
    error::DataError,
    line::{self, Item},
    stores::{HISTORY, Place, Stores},
    token,
};

/// The store, the name and the row count of each stored table of a grain.
///
/// Cancel safety: only reads.
pub async fn tables(stores: &Stores, grain: &GrainId) -> Result<Vec<(String, String, u64)>, DataError> {
    let searched: Vec<_> = stores.distinct().filter(|(_, store)| store.has_tables()).collect();
    let mut tables = Vec::new();
    for (store_name, store) in searched {
        for name in store.slots(&grain.ty).await? {
            let rows = row_count(&**store, grain, &name).await?;
            tables.extend(rows.map(|rows| (store_name.clone(), name, rows)));
        }
    }
    Ok(tables)
}

/// At most `limit` rows as lines of an export, and the token for the next ones. The first and last token are empty.
///
/// Cancel safety: only reads.
pub async fn rows(
    stores: &Stores,
    grain: &GrainId,
    (store, name): (String, String),
    token: &str,
    limit: usize,
) -> Result<(Vec<String>, String), DataError> {
    let (store, place) = (stores.named(&store)?, Place { store, name });
    let mut range = RowRange { limit, ..RowRange::all(grain, &place.name) };
    token::decode::<Bytes>(token)?.iter().for_each(|key| range.skip_past(key));
    // The rows of a cleared table stay in the store until they are purged.
    if row_count(&**store, grain, &place.name).await?.unwrap_or(0) == 0 {
        return Ok(Default::default());
    }
    let page = store.rows(range).await?.rows;
    let next = page.items.last().filter(|_| page.has_more).map(|(key, _)| token::encode(key));
    let lines =
        page.items.into_iter().map(|(key, value)| line::encode(grain, &place, &Item::Row(key, value)));
    Ok((lines.collect(), next.unwrap_or_default()))
}

/// `None` if no table is stored under this name.
async fn row_count(store: &dyn StateStore, grain: &GrainId, name: &str) -> Result<Option<u64>, DataError> {
    // Its older entries may have a state that is secret now.
    if name == HISTORY {
        return Ok(None);
    }
    let header = store.look(grain, name).await?.value.as_deref().and_then(TableHeader::decode);
    Ok(header.map(|header| if let TableHeader::Rows(count) = header { count } else { 0 }))
}
