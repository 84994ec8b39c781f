//! The backfill: copies all inboxes, and then all states, type by type. Its cursors are in the database.

use std::{collections::BTreeMap, ops::Bound, time::Duration};

use futures::future::try_join_all;
use millet_core::{
    BootTime, GrainId, GrainType,
    store::{Scan, StoreError},
};

use super::copy;
use crate::{codec, connection::column, link::Link};

const STEP_TIME: Duration = Duration::from_secs(1);
/// States or inboxes that are copied at once. Each may hold a page of rows in memory.
const AT_ONCE: usize = 64;
/// The name of the inboxes' cursor. No type has it.
const INBOXES: &str = "";

#[derive(Clone, Default)]
enum Cursor {
    #[default]
    Start,
    /// A state's name or a receiver's type, and the grain's key.
    After(String, Vec<u8>),
    Done,
}

/// Copies for about a second, and ends the move if nothing is left.
pub(crate) async fn step(link: &Link, types: &[GrainType]) -> Result<(), StoreError> {
    let until = link.pool.now().after(STEP_TIME);
    if !inboxes(link, until).await? {
        return Ok(());
    }
    let mut cursors = cursors(link).await?;
    for ty in types {
        let cursor = cursors.insert(ty.to_string(), Cursor::Done).unwrap_or_default();
        if !matches!(cursor, Cursor::Done)
            && (!states(link, ty, cursor, until).await? || link.pool.now() >= until)
        {
            return Ok(());
        }
    }
    let mut unknown = link.source.type_ids().await?;
    for (name, _) in cursors.iter().filter(|(_, cursor)| matches!(cursor, Cursor::Done)) {
        unknown.retain(|id| *id != millet_core::hash::type_id(name));
    }
    if !unknown.is_empty() {
        return Err(StoreError::Invalid(format!(
            "the built-in store has states of types that the cluster does not know, with the ids {unknown:016x?}; \
             all others are moved; repeat the move with the names of these types"
        )));
    }
    link.pool.query("call @.set_phase(..)", &[&"done"]).await.map(drop)
}

/// Returns whether all inboxes are copied.
pub(super) async fn inboxes(link: &Link, until: BootTime) -> Result<bool, StoreError> {
    let mut after = match cursors(link).await?.remove(INBOXES).unwrap_or_default() {
        Cursor::Start => None,
        Cursor::After(ty, key) => Some(codec::decode_grain(&ty, &key)?),
        Cursor::Done => return Ok(true),
    };
    loop {
        let page = link.source.due(u64::MAX, after.as_ref(), AT_ONCE).await?;
        after = page.items.last().filter(|_| page.has_more).cloned();
        let copies = page.items.into_iter().map(|grain| copy::pages(link, grain, None, until));
        if try_join_all(copies).await?.contains(&false) {
            return Ok(false);
        }
        save(link, INBOXES, after.as_ref().map(|last| (last.ty.as_str(), codec::key(&last.key)))).await?;
        if after.is_none() || link.pool.now() >= until {
            return Ok(after.is_none());
        }
    }
}

/// Returns whether all states of the type are copied.
async fn states(link: &Link, ty: &GrainType, cursor: Cursor, until: BootTime) -> Result<bool, StoreError> {
    copy::before_type(link, ty).await?;
    for slot in link.source.slots(ty).await? {
        let mut from = match &cursor {
            Cursor::After(name, _) if slot < *name => continue,
            Cursor::After(name, key) if slot == *name => Bound::Excluded(codec::decode_key(key)?),
            _ => Bound::Unbounded,
        };
        loop {
            let heads = link.source.scan(Scan { from, limit: AT_ONCE, ..Scan::all(ty, &slot) }).await?.items;
            let Some(last) = heads.last().map(|head| head.key.clone()) else { break };
            let copies = heads.into_iter().map(|head| {
                copy::pages(
                    link,
                    GrainId::new(ty.clone(), head.key.clone()),
                    Some((slot.clone(), head)),
                    until,
                )
            });
            if try_join_all(copies).await?.contains(&false) {
                return Ok(false);
            }
            save(link, ty.as_str(), Some((&slot, codec::key(&last)))).await?;
            if link.pool.now() >= until {
                return Ok(false);
            }
            from = Bound::Excluded(last);
        }
    }
    save(link, ty.as_str(), None).await.map(|()| true)
}

async fn cursors(link: &Link) -> Result<BTreeMap<String, Cursor>, StoreError> {
    let mut cursors = BTreeMap::new();
    for row in &link.pool.query("select * from @.read_cursors(..)", &[]).await? {
        let cursor = match column(row, "is_done")? {
            true => Cursor::Done,
            false => Cursor::After(column(row, "slot")?, column(row, "key")?),
        };
        cursors.insert(column(row, "type")?, cursor);
    }
    Ok(cursors)
}

/// Stores a cursor. Without a position, it is done.
async fn save(link: &Link, name: &str, position: Option<(&str, Vec<u8>)>) -> Result<(), StoreError> {
    let (slot, key) = position.unzip();
    link.pool.query("call @.set_cursor(..)", &[&name, &slot, &key, &slot.is_none()]).await.map(drop)
}
