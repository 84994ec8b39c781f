//! Deletes the rows of a void table in the background. Each page is a write with its own exit check (R12).
//!
//! A large table is cleared by marking its header *void*, after which its stored rows no longer count. The activation that
//! did so deletes them between its turns. Whatever is left is deleted before the table gets rows again. A table that was
//! loaded void is left alone until then, because an import may be filling it.

use std::sync::Arc;

use bytes::Bytes;
use millet_core::{
    BoxFuture, ErrorKind, limits,
    store::{Change, Commit, Part, RowRange, TableHeader, Version},
};

use super::store::{InDoubt, Request, error_for_caller, fail_activation, submit};
use crate::fields::{
    Owner,
    field::Fields,
    retry::{is_outage, retry},
    slots::Slot,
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
            purge_page(owner, &slot, version, start).await.map_err(|kind| fail_activation(owner, kind))?;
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
    let grain = owner.grain();
    let until = owner.now().after(limits::DEFAULT_DEADLINE);
    let range = RowRange { start, ..RowRange::all(&grain, slot.name) };
    let page = retry(owner, until, || async { slot.store.rows(range.clone()).await }, is_outage).await;
    let page = page.map(|page| page.rows).map_err(|error| ErrorKind::Unavailable {
        what: format!("the old rows of table {:?} cannot be removed: {error}", slot.name),
    })?;
    let rest = page.items.last().filter(|_| page.has_more).map(|(key, _)| Bytes::copy_from_slice(key));
    let change = if rest.is_some() { Change::Save(TableHeader::Void.encode()) } else { Change::Clear };
    let removals = page.items.into_iter().map(|(key, _)| (key, None)).collect();
    let part = Part::new(owner.write(&grain, slot.name, version), change).with_rows(removals);
    let not_saved = |error| error_for_caller("the commit", &error);
    let (commit, in_doubt) = (Commit::new(vec![part]).map_err(not_saved)?, InDoubt::new(owner));
    in_doubt.end(submit(owner, &*slot.store, Request::Commit(&commit), until).await).map_err(not_saved)?;
    Ok(rest)
}
