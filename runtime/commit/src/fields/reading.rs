//! Reads a table's rows from its store, and lays the staged rows and the turn's changes over them.
//!
//! Such reads carry no token. A page counts only if the activation has loaded, saved or staged its version (Q11).
//! The futures are boxed, so that they are compiled once and keep the futures of turns small.

use std::{
    collections::BTreeMap,
    ops::Bound,
    sync::{Arc, Weak},
};

use bytes::Bytes;
use futures::{FutureExt, future::join_all};
use millet_core::{
    BoxFuture, ErrorKind, PlatformError, limits, sabotage,
    store::{Page, RowPage, RowRange, Version},
};
use tokio::task::coop::unconstrained;

use crate::fields::{
    key::Span,
    owner::Owner,
    paging::Paging,
    retry::{is_outage, retry},
    rows::{CLEARED_ROWS, HELD_BYTES, Pair, Rows},
    slots::Slot,
    staged_rows::StagedRows,
};

/// Reads of single rows that one call has under way.
const READS_AT_ONCE: usize = 64;

type Reading<'a, T> = BoxFuture<'a, Result<T, PlatformError>>;

/// A row of a paged table.
pub(crate) enum Found<'a> {
    Touched(&'a dyn Pair),
    Stored(Box<dyn Pair>),
}

/// Reads a range page by page.
pub(crate) struct Cursor {
    owner: Arc<dyn Owner>,
    pub(crate) slot: Arc<Slot>,
    /// With all staged commits. No turn can stage another while a read borrows the table.
    version: Version,
    staged_rows: StagedRows,
    range: RowRange,
    /// The next page, if the store has sent it unasked.
    brought: Option<Page<(Bytes, Bytes)>>,
    pub(crate) has_more: bool,
}

impl Cursor {
    pub(crate) fn new(owner: Arc<dyn Owner>, table: &Rows, span: &Span, is_reverse: bool) -> Self {
        let (start, end) = span.for_store();
        let has_more = table.stored_len() > 0 && end.as_ref() != Some(&start);
        let range = RowRange { start, end, is_reverse, ..RowRange::all(&owner.grain(), table.slot.name) };
        let staged_rows = table.paging.as_ref().map(|paging| paging.staged_rows.clone()).unwrap_or_default();
        Self {
            owner,
            slot: table.slot.clone(),
            version: table.version,
            staged_rows,
            range,
            brought: None,
            has_more,
        }
    }

    /// Takes the first page of a whole table, which must be of the table's version.
    pub(crate) fn beginning_with(self, brought: Option<Page<(Bytes, Bytes)>>) -> Self {
        Self { brought, ..self }
    }

    /// Up to `limit` further rows. None only at the end.
    pub(crate) async fn next(&mut self, limit: usize) -> Result<Vec<(Bytes, Bytes)>, String> {
        while self.has_more {
            let pinned = self.staged_rows.pin();
            self.range.limit =
                limit.saturating_add(pinned.removed_count(&self.range)).min(limits::PAGE_ITEMS);
            let page = self.page(pinned.base().unwrap_or(self.version)).await?;
            sabotage!(Q11Reads, let pinned = {
                drop(pinned);
                self.staged_rows.pin()
            });
            let mut reached = page.items.last().filter(|_| page.has_more).map(|(key, _)| key.clone());
            let mut rows = pinned.lay_over(page, &self.range);
            if rows.len() > limit {
                rows.truncate(limit);
                reached = rows.last().map(|(key, _)| key.clone());
            }
            self.has_more = reached.is_some();
            reached.iter().for_each(|key| self.range.skip_past(key));
            if !rows.is_empty() {
                return Ok(rows);
            }
        }
        Ok(Vec::new())
    }

    /// The store has confirmed `base`, so a replica at that version may answer by itself. If another writer has taken a
    /// staged version, that commit fails, and with it every output that has seen the page (Q1).
    async fn page(&mut self, base: Version) -> Result<Page<(Bytes, Bytes)>, String> {
        if let Some(page) = self.brought.take() {
            return Ok(page);
        }
        self.range.known = Some(base);
        let (owner, name) = (&self.owner, self.slot.name);
        let page = read_page(&**owner, &self.slot, &self.range).await?;
        if (base..=self.version).contains(&page.version) {
            return Ok(page.rows);
        }
        // A failed commit has dropped its rows, and has ended the activation already (Q2).
        if let Some(Err(failure)) =
            owner.staged_commits().map(unconstrained).and_then(FutureExt::now_or_never)
        {
            return Err(format!(
                "table {name:?} cannot be read, because an earlier commit of this grain has failed or is in doubt \
                 ({}); no caller was told that it succeeded. Call again: the grain restarts from what is stored",
                crate::errors::reason(failure)
            ));
        }
        let (stored, own) = (page.version.0, self.version.0);
        let why = format!("table {name:?} has version {stored} in its store, and {own} in this activation");
        tracing::warn!(grain = %self.range.grain, why, "the activation ends");
        owner.clone().end_stale(&why);
        Err(why)
    }
}

/// One read, which outlasts a short outage.
pub(super) async fn read_page(owner: &dyn Owner, slot: &Slot, range: &RowRange) -> Result<RowPage, String> {
    let ask = || async { slot.store.rows(range.clone()).await };
    let page = retry(owner, owner.now().after(limits::DEFAULT_DEADLINE), ask, is_outage).await;
    page.map_err(|error| format!("table {:?} cannot be read: {error}", slot.name))
}

impl Rows {
    pub(crate) fn find(&self, key: Bytes) -> Reading<'_, Option<Found<'_>>> {
        Box::pin(async move {
            if self.before.contains_key(&key) {
                return Ok(self.get(&key).map(Found::Touched));
            }
            let Some(json) = self.stored(&key).await.map_err(unavailable)? else { return Ok(None) };
            Ok(Some(Found::Stored(self.parse(&key, &json).map_err(unavailable)?)))
        })
    }

    /// The first `limit` rows of a span.
    pub(crate) fn list(&self, span: Span, is_reverse: bool, limit: usize) -> Reading<'_, Vec<Found<'_>>> {
        Box::pin(async move {
            let mut cursor = self.cursor(&span, is_reverse).map_err(unavailable)?;
            let touched_count = self.before.range(span.bounds()).count();
            let (mut found, mut bytes) = (BTreeMap::new(), 0);
            while cursor.has_more && found.len() < limit {
                let missing = limit - found.len();
                let page = cursor.next(missing.saturating_add(touched_count)).await.map_err(unavailable)?;
                for (key, json) in
                    page.into_iter().filter(|(key, _)| !self.before.contains_key(key)).take(missing)
                {
                    bytes += key.len() + json.len();
                    found.insert(key.clone(), Found::Stored(self.parse(&key, &json).map_err(unavailable)?));
                }
                if bytes > HELD_BYTES {
                    let what = format!("a range of {} rows of table {:?}", found.len(), self.slot.name);
                    return Err(ErrorKind::TooLarge { what, limit: HELD_BYTES }.into());
                }
            }
            found.extend(
                self.held.range(span.bounds()).map(|(key, row)| (key.clone(), Found::Touched(&*row.pair))),
            );
            let found = found.into_values();
            Ok(if is_reverse { found.rev().take(limit).collect() } else { found.take(limit).collect() })
        })
    }

    /// The stored rows of a span that one read returns.
    pub(crate) async fn stored_page(&self, span: Span, limit: usize) -> Result<Page<Box<dyn Pair>>, String> {
        let mut cursor = self.cursor(&span, false)?;
        let rows = cursor.next(limit).await?;
        let items = rows.iter().map(|(key, json)| self.parse(key, json)).collect::<Result<_, _>>()?;
        Ok(Page { items, has_more: cursor.has_more })
    }

    /// Takes the stored rows with these keys into memory, for a change.
    pub(crate) fn touch(&mut self, mut keys: Vec<Bytes>) -> Reading<'_, ()> {
        Box::pin(async move {
            keys.retain(|key| !self.before.contains_key(key));
            keys.sort_unstable();
            keys.dedup();
            self.touch_sorted(&keys).await.map_err(|why| self.fail_turn(why))
        })
    }

    pub(crate) fn clear_paged(&mut self) -> Reading<'_, ()> {
        Box::pin(async move {
            if self.stored_len() > CLEARED_ROWS {
                self.clear_unread();
                return Ok(());
            }
            let mut cursor = self.cursor(&Span::default(), false).map_err(|why| self.fail_turn(why))?;
            let (mut keys, mut with_unknown, mut bytes) = (Vec::new(), Vec::new(), 0);
            while cursor.has_more {
                let page = cursor.next(CLEARED_ROWS).await.map_err(|why| self.fail_turn(why))?;
                keys.extend(page.iter().map(|(key, _)| Bytes::copy_from_slice(key)));
                // Code that has read no row with unknown fields cannot have put one elsewhere.
                for (key, json) in page.into_iter().take_while(|_| self.slot.has_unknown()) {
                    bytes += json.len();
                    if bytes <= HELD_BYTES && !self.before.contains_key(&key) {
                        let row = self.stored_row(&key, json).ok().filter(|row| row.has_unknown);
                        with_unknown.extend(row.map(|row| (key, row)));
                    }
                }
            }
            with_unknown.iter().for_each(|(key, row)| self.depart(key, row, None, false));
            if bytes > HELD_BYTES {
                self.slot.note_unread_dropped();
            }
            self.clear(keys);
            Ok(())
        })
    }

    async fn touch_sorted(&mut self, mut keys: &[Bytes]) -> Result<(), String> {
        // Reads ranges while one answers for more keys than a round of single reads would.
        while let [first, .., last] = keys {
            let mut cursor = self.cursor(&between(first, last), false)?;
            let page = cursor.next(keys.len()).await?;
            let reached = page.last().filter(|_| cursor.has_more).map_or(last, |(key, _)| key);
            let (answered, rest) = keys.split_at(keys.partition_point(|key| key <= reached));
            for (key, json) in page {
                if let Ok(at) = answered.binary_search(&key) {
                    self.touch_stored(&answered[at], json)?;
                }
            }
            keys = rest;
            if answered.len() < READS_AT_ONCE {
                break;
            }
        }
        for keys in keys.chunks(READS_AT_ONCE) {
            let reads: Vec<_> = keys.iter().map(|key| self.stored(key)).collect();
            for (json, key) in join_all(reads).await.into_iter().zip(keys) {
                json?.map_or(Ok(()), |json| self.touch_stored(key, json))?;
            }
        }
        Ok(())
    }

    fn touch_stored(&mut self, key: &Bytes, json: Bytes) -> Result<(), String> {
        self.hold(key.clone(), json.clone())?;
        self.before.insert(key.clone(), Some(json));
        Ok(())
    }

    /// What the store has under a key, or will have with the staged commits.
    async fn stored(&self, key: &Bytes) -> Result<Option<Bytes>, String> {
        if self.stored_len() == 0 {
            return Ok(None);
        }
        if let Some(json) = self.paged().get(key) {
            return Ok(json);
        }
        let json = self.cursor(&between(key, key), false)?.next(1).await?.pop().map(|(_, json)| json);
        self.paged().cache.lock().put(key, json.as_deref());
        Ok(json)
    }

    fn cursor(&self, span: &Span, is_reverse: bool) -> Result<Cursor, String> {
        let owner = self.paged().owner.as_ref().and_then(Weak::upgrade);
        let owner = owner.ok_or_else(|| format!("table {:?} belongs to no active grain", self.slot.name))?;
        Ok(Cursor::new(owner, self, span, is_reverse))
    }

    fn paged(&self) -> &Paging {
        self.paging.as_ref().expect("only a paged table reads in a turn")
    }

    /// A change has failed. The turn's other changes must not be stored without it (G8).
    fn fail_turn(&mut self, why: String) -> PlatformError {
        self.failure.get_or_insert_with(|| why.as_str().into());
        unavailable(why)
    }
}

fn between(first: &Bytes, last: &Bytes) -> Span {
    Span::new(Bound::Included(first.clone()), Bound::Included(last.clone()))
}

fn unavailable(what: String) -> PlatformError {
    ErrorKind::Unavailable { what }.into()
}
