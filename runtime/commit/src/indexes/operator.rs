//! Adds index entries to what an import, a restore or an operator writes (K3), and keeps unique keys unique there (K4).

use std::sync::Arc;

use bytes::Bytes;
use millet_core::{
    ErrorKind, GrainId,
    error::beginning,
    limits,
    store::{
        Part, StoreError, TableHeader,
        index::IndexStore,
        listing::{self, MARK},
    },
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

/// The rows and bytes that records leave for the history's part of the commit.
const SPARE_ROWS: usize = 16;
const SPARE_BYTES: usize = 1024 * 1024;

/// The same parts with the records of their values. The store marks a value that its type cannot read, and all values of a
/// commit that has no room for their records.
///
/// # Errors
/// `Invalid` if a value is beyond an index's limits, or has a unique key of another grain. `Unavailable` if the index
/// cannot tell that now.
pub(crate) async fn with_entries(parts: Vec<Part>, slots: &[Arc<Slot>]) -> Result<Vec<Part>, StoreError> {
    let mut all = Vec::with_capacity(parts.len());
    for part in &parts {
        all.push(match slots.iter().find(|slot| slot.name == part.write().slot) {
            Some(slot) => with_records(part, slot).await?,
            None => part.clone(),
        });
    }
    let row_count: usize = all.iter().map(|part| part.rows().len()).sum();
    let bytes: usize = all.iter().map(Part::bytes).sum();
    let fits = row_count + SPARE_ROWS <= limits::COMMIT_ROWS && bytes + SPARE_BYTES <= limits::COMMIT_BYTES;
    Ok(if fits { all } else { parts })
}

async fn with_records(part: &Part, slot: &Slot) -> Result<Part, StoreError> {
    let Some(indexes) = slot.indexes.get().filter(|indexes| indexes.is_known()) else {
        return Ok(part.clone());
    };
    let own = part.value().filter(|value| TableHeader::decode(value).is_none()).map(|value| (&[][..], value));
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
    Ok(part.clone().with_rows(rows))
}

/// This takes no lock, so it does not see a write of the same key that is under way.
async fn check_free(slot: &Slot, index: &Definition, grain: &GrainId, key: Bytes) -> Result<(), StoreError> {
    let (name, invalid) = (index.name.name, |error: ErrorKind| StoreError::Invalid(error.to_string()));
    let target = Target { ty: grain.ty.clone(), id: index.id, name: name.into() };
    let range = target.range(&Span::of(key.clone()), usize::MAX).map_err(invalid)?;
    let mut page = IndexStore(&*slot.store).read(range).await?;
    // The write may be the one that mends this grain.
    let own = listing::owner(&grain.key, &[]);
    page.marks.retain(|mark| mark[0] != MARK || !mark[1..].starts_with(&own));
    if !is_exact(&page) {
        let why = format!(
            "the unique index {name} cannot tell who has a key; wait for `milletctl index list --wait`"
        );
        return Err(StoreError::Unavailable(why));
    }
    let mut holders = Vec::new();
    target.take(page, &mut holders).map_err(invalid)?;
    match holders.first().filter(|_| holders.iter().all(|holder| holder.grain != grain.key)) {
        None => Ok(()),
        Some(holder) => Err(StoreError::Invalid(format!(
            "{}/{} has the key {} of the unique index {name}; change it there first",
            grain.ty,
            holder.grain,
            beginning(&show_key(&key), 100),
        ))),
    }
}
