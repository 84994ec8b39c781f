//! Reads the pages of a query, or refuses it while its index is not exact (G16, K2, K3).

use std::time::Duration;

use bytes::Bytes;
use millet_core::{
    ErrorKind, GrainId, GrainType, Key, limits, sabotage,
    store::{
        StateStore, StoreError,
        index::{EntryPage, EntryRange, IndexId, IndexStore, MARKS, Phase},
        listing::MARK,
    },
    wait::Backoff,
};

use super::{
    notes::Notes,
    position::{self, Cursors, Found, Span},
};
use crate::{Node, fields::retry::catch_store_panic};

/// How long a query waits for marks to be repaired, or for a small index to be filled.
const PATIENCE: Duration = Duration::from_secs(3);
const BACKOFF: Backoff = Backoff::from_millis(5, 200);
/// A fill that has read so many sources is no small one, and nobody waits for it.
const SMALL_FILL: u64 = 2048;
/// The most reads of the store for one page, which may have to pass the entries of cleared tables.
const READS: usize = 64;

/// The index that a query reads.
#[derive(Clone, Debug)]
pub struct Target {
    /// The grains' type.
    pub ty: GrainType,
    /// The index.
    pub id: IndexId,
    /// Its name, for errors.
    pub name: String,
}

/// One page.
#[derive(Debug, Default)]
pub struct FoundPage {
    /// In the query's order.
    pub entries: Vec<Found>,
    /// Where the next page begins, if there may be one.
    pub next: Option<String>,
}

impl Target {
    /// At most `limit` entries that follow the cursor `after`.
    ///
    /// # Errors
    /// `Unavailable` while the index is not exact, `BadArgument` for a wrong cursor or limit, `TooLarge` for a long key.
    ///
    /// Cancel safety: only reads.
    pub async fn page(
        &self,
        node: &Node,
        span: &Span,
        after: Option<&str>,
        limit: usize,
    ) -> Result<FoundPage, ErrorKind> {
        if !(1..=limits::PAGE_ITEMS).contains(&limit) {
            let why = format!("a page has 1 to {} entries, not {limit}", limits::PAGE_ITEMS);
            return Err(ErrorKind::BadArgument { why });
        }
        let mut range = self.range(span, limit)?;
        let cursors = Cursors::new(self.id, (&range.start, &range.end), span.is_reverse);
        if let Some(cursor) = after {
            let position = cursors.decode(cursor, (&range.start, &range.end))?;
            skip_past(&mut range, &position);
        }
        let mut page = FoundPage::default();
        for _ in 0..READS {
            range.limit = limit - page.entries.len();
            let last = self.take(self.read(node, &range, None).await?, &mut page.entries)?;
            page.next = last.as_deref().map(|last| cursors.encode(last));
            match last.filter(|_| page.entries.len() < limit) {
                Some(last) => skip_past(&mut range, &last),
                None => break,
            }
        }
        Ok(page)
    }

    /// The number of entries, but at most `limit`. It reads them all. Errors as [`page`](Self::page).
    ///
    /// Cancel safety: only reads.
    pub async fn count(&self, node: &Node, span: &Span, limit: u64) -> Result<u64, ErrorKind> {
        let (mut range, mut count) = (self.range(span, 0)?, 0);
        loop {
            range.limit = usize::try_from(limit - count).unwrap_or(usize::MAX);
            let mut entries = Vec::new();
            let last = self.take(self.read(node, &range, None).await?, &mut entries)?;
            count = limit.min(count + entries.len() as u64);
            let Some(last) = last.filter(|_| count < limit) else { return Ok(count) };
            skip_past(&mut range, &last);
        }
    }

    /// Another grain than `own` that has this key. Errors as [`page`](Self::page).
    ///
    /// The marks of `own` do not matter, so a grain can mend itself. A void table counts, because an import may be filling it.
    ///
    /// Cancel safety: only reads.
    pub async fn other_holder(&self, node: &Node, key: Bytes, own: &Key) -> Result<Option<Key>, ErrorKind> {
        let mut range = self.range(&Span::of(key), MARKS)?;
        loop {
            let (page, mut entries) = (self.read(node, &range, Some(own)).await?, Vec::new());
            let last = self.take(EntryPage { marks: Vec::new(), ..page }, &mut entries)?;
            let other = entries.into_iter().map(|found| found.grain).find(|grain| grain != own);
            let Some(last) = last.filter(|_| other.is_none()) else { return Ok(other) };
            skip_past(&mut range, &last);
        }
    }

    pub(super) fn range(&self, span: &Span, limit: usize) -> Result<EntryRange, ErrorKind> {
        let (start, end) = span.positions()?;
        Ok(EntryRange { ty: self.ty.clone(), id: self.id, start, end, is_reverse: span.is_reverse, limit })
    }

    /// Appends the entries that count. Returns the last position, if further ones follow.
    fn take(&self, page: EntryPage, entries: &mut Vec<Found>) -> Result<Option<Bytes>, ErrorKind> {
        let void = page.marks.iter().filter(|mark| mark[0] != MARK);
        let void = Vec::from_iter(void.filter_map(|mark| Some(position::owner(&mark.slice(1..))?.0)));
        let last = page.entries.items.last().filter(|_| page.entries.has_more).map(|(last, _)| last.clone());
        entries.reserve(page.entries.items.len());
        for (position, value) in page.entries.items {
            let found = Found::at(&position, value);
            let found =
                found.ok_or_else(|| self.refusal("has an entry that Millet has not written; refill it"))?;
            entries.extend((!void.contains(&found.grain)).then_some(found));
        }
        Ok(last)
    }

    /// A page of the index while it is exact for all grains but `ignored`.
    async fn read(
        &self,
        node: &Node,
        range: &EntryRange,
        ignored: Option<&Key>,
    ) -> Result<EntryPage, ErrorKind> {
        let store = &**node.store().map_err(|what| ErrorKind::Unavailable { what })?;
        let (began, mut backoff) = (node.clock.boottime(), BACKOFF);
        loop {
            let mut page = catch_store_panic(IndexStore(store).read(range.clone())).await;
            // A full list of marks may hide those of other grains.
            if let (Ok(page), Some(grain)) = (&mut page, ignored)
                && page.marks.len() < MARKS
            {
                page.marks
                    .retain(|mark| position::owner(&mark.slice(1..)).is_none_or(|(own, _)| own != *grain));
            }
            sabotage!(G16, return page.map_err(|error| self.refusal(&error.to_string())));
            let (why, may_pass) = match page {
                Ok(page) if is_exact(&page) => return Ok(page),
                Ok(page) => Box::pin(self.why_not(store, &page)).await,
                Err(StoreError::Moved(why)) => (format!("cannot be read: {why}"), false),
                Err(error) => (format!("cannot be read: {error}"), true),
            };
            node.index_wakeup.notify_waiters();
            if !may_pass || node.clock.boottime().since(began) >= PATIENCE {
                return Err(self.refusal(&why));
            }
            tokio::time::sleep(backoff.pause()).await;
        }
    }

    /// Why a page does not count, and whether that may end in a moment.
    async fn why_not(&self, store: &dyn StateStore, page: &EntryPage) -> (String, bool) {
        match (page.phase, page.marks.first().filter(|mark| mark[0] == MARK)) {
            (None | Some(Phase::Dropping), _) => {
                ("is unknown; run a node that hosts the type with this index".into(), true)
            }
            (Some(Phase::Filling), _) => {
                let all = IndexStore(store).list(&self.ty).await.unwrap_or_default();
                let count = all
                    .iter()
                    .find(|index| index.id == self.id)
                    .map_or(0, |index| Notes::of(index).read_count);
                (
                    format!("is still being filled, and has read {count} values; see `milletctl index list`"),
                    count < SMALL_FILL,
                )
            }
            (Some(Phase::Ready), Some(mark)) => {
                let grain =
                    position::owner(&mark.slice(1..)).map(|(key, _)| GrainId::new(self.ty.clone(), key));
                let grain = grain.map(|grain| grain.to_string()).unwrap_or_default();
                (
                    format!(
                        "lacks the entries of {grain}, which was written without them; if that lasts, see its hosts' logs"
                    ),
                    true,
                )
            }
            (Some(Phase::Ready), None) => ("waits until the rows of cleared tables are removed".into(), true),
        }
    }

    fn refusal(&self, why: &str) -> ErrorKind {
        ErrorKind::Unavailable { what: format!("the index {} of {} {why}", self.name, self.ty) }
    }
}

/// Whether a page has all that was acknowledged before it was read, and names every void table.
fn is_exact(page: &EntryPage) -> bool {
    page.phase == Some(Phase::Ready)
        && page.marks.len() < MARKS
        && page.marks.iter().all(|mark| mark[0] != MARK)
}

/// Narrows a range to what follows `position` in its direction.
fn skip_past(range: &mut EntryRange, position: &Bytes) {
    match range.is_reverse {
        true => range.end = position.clone(),
        false => range.start = [&position[..], &[0]].concat().into(),
    }
}
