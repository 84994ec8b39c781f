//! Lists over many grains. During a move, they include what only the built-in store has.

use std::{collections::BTreeMap, ops::RangeInclusive};

use millet_core::{
    GrainId, GrainType,
    store::{MovePhase, Page, Scan, Scanned, StoreError},
};

use super::{copy, walk};
use crate::{codec, link::Link, reads};

pub(crate) async fn slots(link: &Link, ty: &GrainType) -> Result<Vec<String>, StoreError> {
    let mut slots = reads::slots(&link.pool, ty).await?;
    if link.phase() == MovePhase::Moving {
        slots.extend(link.source.slots(ty).await?);
        slots.sort();
        slots.dedup();
    }
    Ok(slots)
}

pub(crate) async fn scan(link: &Link, scan: &Scan) -> Result<Page<Scanned>, StoreError> {
    codec::check_slot(&scan.slot)?;
    let new = reads::scan(&link.pool, scan).await?;
    if link.phase() != MovePhase::Moving {
        return Ok(new);
    }
    let pages = [link.source.scan(scan.clone()).await?, new];
    // Nothing is known beyond the end of a page that goes on.
    let end = pages.iter().filter(|page| page.has_more).filter_map(|page| page.items.last());
    let end = end.map(|state| state.key.clone()).min();
    let mut states = BTreeMap::new();
    states.extend(pages.into_iter().flat_map(|page| page.items).map(|state| (state.key.clone(), state)));
    let known = states.into_values().take_while(|state| end.as_ref().is_none_or(|end| state.key <= *end));
    let page = Page::first(known, scan.limit, reads::value_bytes);
    Ok(Page { has_more: page.has_more || end.is_some(), ..page })
}

/// The stores list receivers in different orders, so all inboxes move first.
pub(crate) async fn due(
    link: &Link,
    times_ms: RangeInclusive<u64>,
    after: Option<&GrainId>,
    limit: usize,
) -> Result<Page<GrainId>, StoreError> {
    let until = link.pool.now().after(copy::COPY_TIME);
    if link.phase() == MovePhase::Moving && !walk::inboxes(link, until).await.map_err(copy::not_done)? {
        return Err(StoreError::Unavailable("the inboxes are being moved to PostgreSQL".into()));
    }
    reads::due(&link.pool, times_ms, after, limit).await
}
