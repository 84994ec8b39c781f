//! Removes the stored rows of a void table, which no longer count. Each page is a write with its own exit check (R12).
//!
//! The activation that made the table void does it between its turns. Whatever is left goes before the table gets rows
//! again. A table that was loaded void is left alone until then, because an import may be filling it.

use std::sync::Arc;

use bytes::Bytes;
use millet_core::{
    BoxFuture, ErrorKind, limits,
    store::{Change, Part, RowRange, StoreError, TableHeader, Version},
};

use crate::fields::{
    field::Fields,
    owner::{Owner, STORE_BACKOFF},
    slots::Slot,
    writing::{answered, commit_parts, failed},
};

/// Removes one page of a table that the activation has cleared. False if there was nothing to do.
///
/// # Errors
/// Those of a write. They end the activation.
pub fn purge_some<'a>(owner: &'a dyn Owner, fields: Fields<'a>) -> BoxFuture<'a, Result<bool, ErrorKind>> {
    let mut next = None;
    fields(&mut |field| {
        if let Some(table) = field.table()
            && let Some(start) = &table.purge_from
        {
            next = Some((table.slot.clone(), table.version, start.clone()));
        }
    });
    Box::pin(async move {
        let Some((slot, version, start)) = next else { return Ok(false) };
        let rest =
            purge_page(owner, &slot, version, start).await.map_err(|kind| failed(owner, &slot, kind))?;
        fields(&mut |field| {
            if let Some(table) = field.table().filter(|table| Arc::ptr_eq(&table.slot, &slot)) {
                table.mark_purged(version.next(), rest.clone());
            }
        });
        Ok(true)
    })
}

/// Removes all rows, and the header. Returns the new version.
pub(crate) async fn purge_all(
    owner: &dyn Owner,
    slot: &Slot,
    mut version: Version,
) -> Result<Version, ErrorKind> {
    let mut rest = Some(Bytes::new());
    while let Some(start) = rest {
        rest = purge_page(owner, slot, version, start).await?;
        version = version.next();
    }
    Ok(version)
}

/// Returns where the next page begins. The last page takes the header along.
async fn purge_page(
    owner: &dyn Owner,
    slot: &Slot,
    version: Version,
    start: Bytes,
) -> Result<Option<Bytes>, ErrorKind> {
    let (grain, mut backoff) = (owner.grain(), STORE_BACKOFF);
    let until = owner.now().after(limits::DEFAULT_DEADLINE);
    let range = RowRange { start, ..RowRange::all(&grain, slot.name) };
    let page = loop {
        let error = match answered(async { slot.store.rows(range.clone()).await }).await {
            Ok(page) => break page.rows,
            Err(error) => error,
        };
        if !matches!(error, StoreError::Unavailable(_)) || !owner.pause(backoff.pause(), until).await {
            let what = format!("the old rows of table {:?} cannot be removed: {error}", slot.name);
            return Err(ErrorKind::Unavailable { what });
        }
    };
    let rest = page.items.last().filter(|_| page.has_more).map(|(key, _)| Bytes::copy_from_slice(key));
    let change = if rest.is_some() { Change::Save(TableHeader::Void.encode()) } else { Change::Clear };
    let removals = page.items.into_iter().map(|(key, _)| (key, None)).collect();
    let part = Part::new(owner.write(&grain, slot.name, version), change).with_rows(removals);
    commit_parts(owner, vec![part], &*slot.store, until).await?;
    Ok(rest)
}
