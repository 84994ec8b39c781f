//! Finds the stored grains of a type: merges the scans of all its states by key.

use std::{collections::BTreeMap, ops::Bound};

use millet_core::{
    GrainType, Key,
    store::{INBOX_SLOT, Scan, Stored},
};

use crate::data::{
    error::DataError,
    stores::{HISTORY, Place, RECEIPTS, Stores},
    token,
};

/// One page of a list. It may be empty although more follow.
#[derive(Debug)]
pub struct Listed {
    /// Each grain's key, with the names of its states and tables.
    pub grains: Vec<(Key, Vec<String>)>,
    /// Where to go on; empty at the end.
    pub token: String,
}

/// At most `limit` grains that have a stored state, in the order of their keys. Begin with an empty `token`.
///
/// Cancel safety: only reads.
pub async fn list(stores: &Stores, ty: &GrainType, token: &str, limit: usize) -> Result<Listed, DataError> {
    let from = token::decode(token)?.map_or(Bound::Unbounded, Bound::Excluded);
    let page = grains(stores, Scan { from, wants_values: false, limit, ..Scan::all(ty, "") }).await?;
    let grains =
        page.grains.into_iter().map(|(key, states)| (key, states.keys().map(Place::to_string).collect()));
    Ok(Listed { grains: grains.collect(), token: page.end.as_ref().map(token::encode).unwrap_or_default() })
}

/// At most `limit` keys of grains that have a stored state, and the key to go on after, if more may follow.
///
/// Cancel safety: only reads.
pub async fn keys_after(
    stores: &Stores,
    ty: &GrainType,
    after: Option<Key>,
    limit: usize,
) -> Result<(Vec<Key>, Option<Key>), DataError> {
    let from = after.map_or(Bound::Unbounded, Bound::Excluded);
    let page = grains(stores, Scan { from, wants_values: false, limit, ..Scan::all(ty, "") }).await?;
    Ok((page.grains.into_keys().collect(), page.end))
}

/// Grains, each with all its states that have a value.
#[derive(Default)]
pub(crate) struct GrainPage {
    pub(crate) grains: BTreeMap<Key, BTreeMap<Place, Stored>>,
    /// The last key that the page covers, if more may follow.
    pub(crate) end: Option<Key>,
}

/// Runs `scan` for every state of its type.
pub(crate) async fn grains(stores: &Stores, scan: Scan) -> Result<GrainPage, DataError> {
    let mut page = GrainPage::default();
    let searched: Vec<_> = stores.distinct().filter(|(_, store)| store.has_tables()).collect();
    for (store_name, store) in searched {
        // The counts of an inbox and the receipts of imports are no data of their grain. A history fits only this store's versions.
        for name in store
            .slots(&scan.ty)
            .await?
            .into_iter()
            .filter(|name| ![INBOX_SLOT, RECEIPTS, HISTORY].contains(&name.as_str()))
        {
            let found = store.scan(Scan { slot: name.clone(), ..scan.clone() }).await?;
            let end = found.items.last().filter(|_| found.has_more).map(|last| last.key.clone());
            let place = Place { store: store_name.clone(), name };
            for state in found.items.into_iter().filter(|state| state.stored.value.is_some()) {
                page.grains.entry(state.key).or_default().insert(place.clone(), state.stored);
            }
            page.cut(end);
        }
    }
    if page.grains.len() > scan.limit {
        page.cut(page.grains.keys().nth(scan.limit.saturating_sub(1)).cloned());
    }
    Ok(page)
}

impl GrainPage {
    fn cut(&mut self, end: Option<Key>) {
        self.end = self.end.take().into_iter().chain(end).min();
        self.grains.retain(|key, _| self.end.as_ref().is_none_or(|end| key <= end));
    }
}
