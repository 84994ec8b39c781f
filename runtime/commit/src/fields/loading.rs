//! Loads the states and tables of an activation. Opening a store raises its floor, which fences earlier activations (R2).

use std::sync::Arc;

use bytes::Bytes;
use futures::future::join_all;
use millet_core::{
    BootTime, BoxFuture, ErrorKind, GrainId,
    control::{Point, reached},
    limits,
    store::{Page, StoreError, Stored, Version, start::Loaded},
};

use crate::fields::{
    field::{Field, Fields},
    key::Span,
    owner::Owner,
    reading::Cursor,
    retry::{is_outage, retry},
    slots::Slot,
    stored::panic_as_error,
};

/// For each of a grain's first fields, the first page of its rows if that has come with its header.
pub type FirstPages = Vec<Option<Page<(Bytes, Bytes)>>>;

/// Loads every field, given in the order of `slots`. The first ones may have been `brought` already. Unless `reopen` is
/// set, a shard's floor guards the others, and they are not opened. If there are tables, it returns what [`load_tables`]
/// then needs.
///
/// # Errors
/// `Fenced` if the lease has ended, `Unavailable` if the store does not answer in time, `ActivateFailed` if a value is
/// unusable.
pub async fn load(
    owner: &dyn Owner,
    fields: Fields<'_>,
    slots: &[Arc<Slot>],
    brought: Vec<Loaded>,
    reopen: bool,
    until: BootTime,
) -> Result<Option<FirstPages>, ErrorKind> {
    let grain = owner.grain();
    let (mut stored, pages): (Vec<_>, FirstPages) =
        brought.into_iter().map(|it| (it.stored, it.rows)).unzip();
    match slots.get(stored.len()..).unwrap_or_default() {
        [] => {}
        [slot] => stored.push(load_one(owner, &grain, slot, reopen, until).await?),
        rest => stored.extend(load_all(owner, &grain, rest, reopen, until).await?),
    }
    let (mut stored, mut error, mut has_tables) = (stored.into_iter().zip(slots), None, false);
    fields(&mut |field| {
        has_tables |= field.table().is_some();
        let Some((stored, slot)) = stored.next() else { return };
        if let Err(why) = load_into(field, stored.version, stored.value.as_deref()) {
            error.get_or_insert(why);
        } else if let Some(indexes) = slot.indexes() {
            indexes.note_loaded(field, stored.value.is_some());
        }
    });
    error.map_or(Ok(has_tables.then_some(pages)), |why| Err(ErrorKind::ActivateFailed { why }))
}

/// Reads the rows of whole tables, and lets paged ones read theirs later. Errors as [`load`].
pub fn load_tables(
    owner: Arc<dyn Owner>,
    fields: Fields<'_>,
    pages: FirstPages,
) -> BoxFuture<'_, Result<(), ErrorKind>> {
    let (mut cursors, mut pages) = (Vec::new(), pages.into_iter());
    fields(&mut |field| {
        let first_page = pages.next().flatten();
        let Some(table) = field.table() else { return };
        match &mut table.paging {
            Some(paging) => paging.owner = Some(Arc::downgrade(&owner)),
            None => cursors
                .push(Cursor::new(owner.clone(), table, &Span::default(), false).beginning_with(first_page)),
        }
    });
    Box::pin(async move {
        // All tables read their next page at once, so small ones share one round of the store.
        while cursors.iter().any(|cursor| cursor.has_more) {
            let pages = join_all(cursors.iter_mut().map(|cursor| cursor.next(limits::PAGE_ITEMS))).await;
            for (page, cursor) in pages.into_iter().zip(&cursors) {
                let page = page.map_err(|what| match owner.has_ended() {
                    true => ErrorKind::Fenced,
                    false => ErrorKind::Unavailable { what },
                })?;
                hold(fields, &cursor.slot, page).map_err(|why| ErrorKind::ActivateFailed { why })?;
            }
        }
        Ok(())
    })
}

/// Gives stored rows to the table in `slot`.
fn hold(fields: Fields<'_>, slot: &Arc<Slot>, mut rows: Vec<(Bytes, Bytes)>) -> Result<(), String> {
    let mut held = Ok(());
    fields(&mut |field| {
        let Some(table) = field.table().filter(|table| Arc::ptr_eq(&table.slot, slot)) else { return };
        if held.is_ok() {
            held = rows.drain(..).try_for_each(|(key, json)| table.hold(key, json));
        }
        table.len = table.held.len();
    });
    held
}

/// Opens one state even if a shard's floor guards it. For a write that no load precedes. Errors as [`load`].
pub async fn open(owner: &dyn Owner, slot: &Slot, until: BootTime) -> Result<Stored, ErrorKind> {
    load_one(owner, &owner.grain(), slot, true, until).await
}

/// Gives a field what its store has. The error says why it does not fit.
pub fn load_into(field: &mut dyn Field, version: Version, value: Option<&[u8]>) -> Result<(), String> {
    panic_as_error(|| field.load(version, value))
}

/// Loads concurrently, so that the store can batch. Boxed, to keep the future of a single load small.
fn load_all<'a>(
    owner: &'a dyn Owner,
    grain: &'a GrainId,
    slots: &'a [Arc<Slot>],
    reopen: bool,
    until: BootTime,
) -> BoxFuture<'a, Result<Vec<Stored>, ErrorKind>> {
    let all = join_all(slots.iter().map(|slot| load_one(owner, grain, slot, reopen, until)));
    Box::pin(async { all.await.into_iter().collect() })
}

async fn load_one(
    owner: &dyn Owner,
    grain: &GrainId,
    slot: &Slot,
    reopen: bool,
    until: BootTime,
) -> Result<Stored, ErrorKind> {
    let ask = || async {
        reached(Point::BeforeOpen);
        match owner.shard() {
            Some(shard) if !reopen => slot.store.load(grain, slot.name, shard, owner.token()).await,
            _ => slot.store.open(grain, slot.name, owner.token()).await,
        }
    };
    // Opening again is safe whatever became of a try: the token is the same.
    retry(owner, until, ask, is_outage).await.map_err(|error| failure(owner, slot.name, &error))
}

/// What it means for an activation that a state was not loaded.
pub(super) fn failure(owner: &dyn Owner, name: &str, error: &StoreError) -> ErrorKind {
    let why = format!("state {name:?}: {error}");
    match error {
        StoreError::Fenced { .. } | StoreError::SessionEnded(_) => ErrorKind::Fenced,
        _ if !is_outage(error) => ErrorKind::ActivateFailed { why },
        _ if owner.has_ended() => ErrorKind::Fenced,
        _ => ErrorKind::Unavailable { what: why },
    }
}
