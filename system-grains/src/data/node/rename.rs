//! The last step of a type's rename: removes a grain under its old name, after an import has given the new one its data.

use std::ops::Bound;

use millet_core::{
    GrainId, GrainType, ShardId,
    store::{Scan, StoreError, Token},
};
use millet_runtime::{Detached, data};

use crate::{
    data::{
        erase,
        error::DataError,
        stores::{DEFAULT, HISTORY, Held, Stores},
        work,
    },
    reminders::Untyped,
};

/// Removes the states, rows, messages and reminders of `old`, whose type no node hosts. `token` must be above every
/// grant that the type had before its export, and below every later one.
/// Refuses if `old` has a message that `new` was not given.
///
/// Cancel safety: a part may be gone; a retry removes the rest.
pub async fn remove_renamed(
    node: &Detached,
    old: &GrainId,
    new: &GrainType,
    (shard, token): (Option<ShardId>, Token),
) -> Result<(), DataError> {
    let (stores, new) = (Stores::new(data::stores(node)), GrainId::new(new.clone(), old.key.clone()));
    if !work::receipts::cover_inbox(&**stores.named(DEFAULT)?, old, &new).await? {
        return Err(DataError::Refused(format!("{old} has a new message; stop what sends to the old name")));
    }
    let reminders = Untyped { out: node, grain: old, by: token.epoch };
    for name in reminders.names().await? {
        reminders.cancel(&name).await?;
    }
    match erase::erase(&stores, Held { grain: old, shard, token }, &[]).await {
        Err(StoreError::Fenced { .. }) => {
            Err(DataError::Refused(format!("a node has hosted {old} since its export")))
        }
        erased => Ok(erased.map(drop)?),
    }
}

/// Whether a grain of this type has history, which [`remove_renamed`] would remove. It needs no host.
///
/// Cancel safety: only reads.
pub async fn has_history(node: &Detached, ty: &GrainType) -> Result<bool, DataError> {
    let (stores, mut from) = (Stores::new(data::stores(node)), Bound::Unbounded);
    loop {
        let page =
            stores.named(DEFAULT)?.scan(Scan { from, wants_values: false, ..Scan::all(ty, HISTORY) }).await?;
        let is_found = page.items.iter().any(|table| table.stored.value.is_some());
        match page.items.last().filter(|_| page.has_more && !is_found) {
            Some(last) => from = Bound::Excluded(last.key.clone()),
            None => return Ok(is_found),
        }
    }
}
