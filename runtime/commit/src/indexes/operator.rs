//! Adds index entries to what an import, a restore or an operator writes (K3), and keeps unique keys unique there (K4).

use std::sync::Arc;

use bytes::Bytes;
use millet_core::{
    GrainId,
    error::beginning,
    store::{Part, StoreError, TableHeader, index::IndexStore},
};

use super::{
    position::Span,
    query::{Target, is_exact},
};
use crate::fields::{
    indexed::{Definition, record_key},
    show_key,
    slots::Slot,
};

/// The same parts with the records of their values. The store marks a value that its type cannot read.
///
/// # Errors
/// `Invalid` if a value is beyond an index's limits, or has a unique key of another grain.
pub(crate) async fn with_entries(parts: Vec<Part>, slots: &[Arc<Slot>]) -> Result<Vec<Part>, StoreError> {
    let mut all = Vec::with_capacity(parts.len());
    for part in parts {
        let slot = slots.iter().find(|slot| slot.name == part.write().slot);
        let indexed =
            slot.and_then(|slot| Some((slot, slot.indexes.get().filter(|indexes| indexes.is_known())?)));
        let Some((slot, indexes)) = indexed else {
            all.push(part);
            continue;
        };
        let own =
            part.value().filter(|value| TableHeader::decode(value).is_none()).map(|value| (&[][..], value));
        let table = part.rows().iter().filter_map(|(key, value)| Some((&key[..], value.as_ref()?)));
        let mut rows = part.rows().to_vec();
        for (row, json) in Vec::from_iter(own.into_iter().chain(table)) {
            let Some(record) = indexes.stored_record(slot, row, json).map_err(StoreError::Invalid)? else {
                continue;
            };
            for index in Vec::from_iter(indexes.all.iter().filter(|index| index.name.is_unique)) {
                for key in index.keys_in(Some(&record)) {
                    check_free(slot, index, part.write().grain, key).await?;
                }
            }
            rows.push((record_key(row), Some(record)));
        }
        // The store marks the rows whose records would not fit into the commit.
        let with_records = part.clone().with_rows(rows);
        let fits =
            millet_core::store::Commit::check(&[&all[..], std::slice::from_ref(&with_records)].concat())
                .is_ok();
        all.push(if fits { with_records } else { part });
    }
    Ok(all)
}

/// This takes no lock, so it does not see a claim that is under way. An index that is not exact refuses nothing.
async fn check_free(slot: &Slot, index: &Definition, grain: &GrainId, key: Bytes) -> Result<(), StoreError> {
    let target = Target { ty: grain.ty.clone(), id: index.id, name: index.name.name.into() };
    let invalid = |error: millet_core::ErrorKind| StoreError::Invalid(error.to_string());
    let page = IndexStore(&*slot.store)
        .read(target.range(&Span::of(key.clone()), usize::MAX).map_err(invalid)?)
        .await?;
    let mut holders = Vec::new();
    if is_exact(&page) {
        target.take(page, &mut holders).map_err(invalid)?;
    }
    match holders.first().filter(|_| holders.iter().all(|holder| holder.grain != grain.key)) {
        None => Ok(()),
        Some(holder) => Err(StoreError::Invalid(format!(
            "{}/{} has the key {} of the unique index {}; change it there first",
            grain.ty,
            holder.grain,
            beginning(&show_key(&key), 100),
            index.name.name
        ))),
    }
}
