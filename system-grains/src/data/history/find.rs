//! Searches the histories of all grains of a type, in steps of bounded size and time.

use std::{ops::Bound, time::Duration};

use futures::future::try_join_all;
use millet_core::{GrainId, Key, limits, store::Scan};
use millet_runtime::commit::history::SLOT;

use super::{
    entries::History,
    query::{Filter, Found, FoundGrain},
};
use crate::data::{error::DataError, token};

/// The grains of one step.
const GRAINS: usize = 256;
/// Those that are read at a time.
const AT_ONCE: usize = 32;
/// A step begins no further grains after so many entries.
const ENTRIES: usize = 50_000;
/// Or after so long. A search is needed in an incident, when the store may be slow.
const STEP_TIME: Duration = Duration::from_secs(1);

/// The next grains of the type of `any` that have changes which fit the filter. `elapsed` is this step's time so far.
pub(crate) async fn find(
    any: History<'_>,
    filter: &Filter,
    token: &str,
    elapsed: impl Fn() -> Duration,
) -> Result<Found, DataError> {
    let mut states = any.store.slots(&any.grain.ty).await?;
    states.retain(|name| !name.starts_with("millet."));
    any.check_filter(filter, &states)?;
    let from = token::decode(token)?.map_or(Bound::Unbounded, Bound::Excluded);
    let page = any.store.scan(Scan { from, limit: GRAINS, ..Scan::all(&any.grain.ty, SLOT) }).await?;
    let (mut all, mut entry_count) = (Found::default(), 0);
    for tables in page.items.chunks(AT_ONCE) {
        let has_begun = !all.token.is_empty();
        if has_begun && (entry_count >= ENTRIES || elapsed() >= STEP_TIME) {
            return Ok(all);
        }
        let searches = Vec::from_iter(tables.iter().map(|table| search(any, &table.key, filter)));
        for (found, count) in try_join_all(searches).await? {
            all.grains.extend(found.grains);
            all.incomplete.extend(found.incomplete);
            all.methods.extend(found.methods);
            all.builds.extend(found.builds);
            entry_count += count;
        }
        all.token = token::encode(&tables[tables.len() - 1].key);
    }
    Ok(if page.has_more { all } else { Found { token: String::new(), ..all } })
}

/// Also returns the number of entries that it has read.
async fn search(any: History<'_>, key: &Key, filter: &Filter) -> Result<(Found, usize), DataError> {
    let history = History { grain: &GrainId::new(any.grain.ty.clone(), key.clone()), ..any };
    let (head, from_ms) =
        (history.head().await?, filter.from_ms.unwrap_or(any.now_ms.saturating_sub(any.keep_ms)));
    let gap = history.open_gap(&head, &Vec::from_iter(head.versions.keys().cloned())).await?;
    let mut is_incomplete =
        head.since_ms > from_ms || gap.is_some_and(|gap| filter.may_fit(any.now_ms, &gap));
    let (mut found, mut own, mut below, mut count, mut has_more) = (Found::default(), None, None, 0, true);
    while has_more {
        let page = history.page(&head, from_ms, below, limits::PAGE_ITEMS).await?;
        (has_more, count) = (page.has_more, count + page.items.len());
        for (at, entry) in page.items {
            below = Some(at);
            // Every grain that is older than its type's history begins with a gap.
            is_incomplete |= entry.unrecorded_since_ms > Some(0) && filter.may_fit(at.at_ms, &entry);
            for cause in filter.causes(at.at_ms, &entry) {
                found.methods.insert(cause.method.clone());
                found.builds.insert(cause.build.as_ref().unwrap_or(&entry.build).clone());
            }
            if filter.fits(at.at_ms, &entry) {
                let own = own.get_or_insert_with(|| FoundGrain {
                    key: key.clone(),
                    change_count: 0,
                    first: at,
                    last: at,
                });
                (own.change_count, own.first) = (own.change_count + 1, at);
            }
        }
    }
    found.grains.extend(own);
    found.incomplete.extend(is_incomplete.then(|| key.clone()));
    Ok((found, count))
}
