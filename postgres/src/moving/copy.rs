//! Copy on access: copies floors, states and inboxes that the database lacks. A copy resumes any earlier one.
//! Outside a move, the functions named `before_*` copy nothing.

use std::{ops::Bound, time::Duration};

use bytes::Bytes;
use millet_core::{
    BootTime, GrainId, GrainType, Grant, ShardId,
    store::{Commit, MessageId, MovePhase, Page, RowRange, Scan, Scanned, StoreError, Token, Version},
};

use crate::{
    codec,
    groups::{CopyPage, RaiseFloor},
    link::Link,
};

/// How long one operation copies. Then it is `Unavailable`, and its retry continues the copy.
pub(super) const COPY_TIME: Duration = Duration::from_secs(3);
/// The most finished copies that a link remembers. A forgotten one costs a read.
const REMEMBERED: usize = 65_536;

pub(crate) async fn before_commit(link: &Link, commit: &Commit) -> Result<(), StoreError> {
    for part in commit.parts() {
        let write = part.write();
        before_use(link, write.grain, Some(write.slot)).await?;
        if !part.taken().is_empty() {
            before_use(link, write.grain, None).await?;
        }
        for message in part.sent() {
            before_use(link, &message.to, None).await?;
        }
    }
    Ok(())
}

/// Copies a state before it is used, or the grain's inbox if `slot` is `None`.
pub(crate) async fn before_use(link: &Link, grain: &GrainId, slot: Option<&str>) -> Result<(), StoreError> {
    slot.map_or(Ok(()), codec::check_slot)?;
    if link.phase() != MovePhase::Moving {
        return Ok(());
    }
    let name = (grain.clone(), slot.map(String::from));
    if link.copied.lock().contains(&name) {
        return Ok(());
    }
    if !Box::pin(fetch(link, grain, slot)).await.map_err(not_done)? {
        return Err(StoreError::Unavailable(format!("{grain} is being moved to PostgreSQL")));
    }
    let mut copied = link.copied.lock();
    if copied.len() >= REMEMBERED {
        copied.clear();
    }
    copied.insert(name);
    Ok(())
}

/// Copies a type's floors, before any of its tokens is checked.
pub(crate) async fn before_type(link: &Link, ty: &GrainType) -> Result<(), StoreError> {
    if link.phase() != MovePhase::Moving {
        return Ok(());
    }
    let busy = |_| StoreError::Unavailable("floors are being moved to PostgreSQL".into());
    let mut copied = tokio::time::timeout(COPY_TIME, link.copied_types.lock()).await.map_err(busy)?;
    if !copied.contains(ty) {
        let floors = link.source.floors(ty).await?;
        let mut all = vec![RaiseFloor::again(ty, None, Grant { generation: floors.generation, index: 0 })];
        all.extend(floors.shards.into_iter().map(|(shard, grant)| RaiseFloor::again(ty, Some(shard), grant)));
        link.raise_all(all).await?;
        copied.insert(ty.clone());
    }
    Ok(())
}

/// Turns a copy's `Unknown` into `Unavailable`: the operation that waited for the copy was not sent.
pub(crate) fn not_done(error: StoreError) -> StoreError {
    if let StoreError::Unknown(why) = error { StoreError::Unavailable(why) } else { error }
}

async fn fetch(link: &Link, grain: &GrainId, slot: Option<&str>) -> Result<bool, StoreError> {
    let until = link.pool.now().after(COPY_TIME);
    let Some(slot) = slot else { return pages(link, grain.clone(), None, until).await };
    before_type(link, &grain.ty).await?;
    if link.read(grain, slot, Some(ShardId(0)), Token::ABOVE_ALL).await?.version > Version(0) {
        return Ok(true);
    }
    let scan = Scan { from: Bound::Included(grain.key.clone()), limit: 1, ..Scan::all(&grain.ty, slot) };
    match link.source.scan(scan).await?.items.pop().filter(|head| head.key == grain.key) {
        Some(head) => pages(link, grain.clone(), Some((slot.to_owned(), head)), until).await,
        None => Ok(true),
    }
}

/// Copies a state with its rows, or an inbox. Returns whether it is complete.
pub(super) async fn pages(
    link: &Link,
    grain: GrainId,
    state: Option<(String, Scanned)>,
    until: BootTime,
) -> Result<bool, StoreError> {
    let mut after: Option<Bytes> = None;
    loop {
        let rows = match &state {
            Some((_, head)) if head.stored.version == Version(0) => Page::default(),
            Some((slot, _)) => {
                let mut range = RowRange::all(&grain, slot);
                after.iter().for_each(|key| range.skip_past(key));
                link.source.rows(range).await?.rows
            }
            None => messages(link, &grain, after.as_deref()).await?,
        };
        if state.is_none() && after.is_none() && rows.items.is_empty() {
            return Ok(true);
        }
        let page = CopyPage { grain: grain.clone(), state: state.clone(), rows };
        let Some(reached) = link.copies.submit(page).await? else { return Ok(true) };
        // The first page may have been there already, so only the second is sure progress.
        if after.replace(reached.into()).is_some() && link.pool.now() >= until {
            return Ok(false);
        }
    }
}

async fn messages(
    link: &Link,
    grain: &GrainId,
    after: Option<&[u8]>,
) -> Result<Page<(Bytes, Bytes)>, StoreError> {
    let after = after.map(codec::decode_message_id).transpose()?;
    let from = after.map(|id| MessageId { number: id.number.saturating_add(1), ..id }).unwrap_or_default();
    let Page { items, has_more } = link.source.inbox(grain, from, usize::MAX).await?;
    let items =
        items.into_iter().map(|message| (codec::message_id(message.id).into(), message.body)).collect();
    Ok(Page { items, has_more })
}
