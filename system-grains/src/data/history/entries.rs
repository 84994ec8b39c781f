//! Reads the entries of one grain, and finds the states that have changed without one (H3).

use millet_core::{
    GrainId, limits,
    store::{Page, RowRange, StateStore},
};
use millet_runtime::commit::history::{Entry, Head, Position, SLOT, counted_version, read_head};

use super::query::{Filter, ListedChange, Point, Timeline};
use crate::data::{error::DataError, token};

/// A time may be so far ahead of this node's clock, since it comes from another.
const AHEAD_MS: u64 = 60_000;
/// Most questions are about the last few changes.
const FIRST_PAGE: usize = 64;

/// One grain's history.
#[derive(Clone, Copy)]
pub(crate) struct History<'a> {
    pub(crate) store: &'a dyn StateStore,
    pub(crate) grain: &'a GrainId,
    pub(crate) keep_ms: u64,
    pub(crate) now_ms: u64,
}

impl History<'_> {
    /// The next page of changes. `states` are those that have history.
    pub(crate) async fn list(
        self,
        states: &[String],
        filter: &Filter,
        token: &str,
        limit: usize,
    ) -> Result<Timeline, DataError> {
        self.check_filter(filter, states)?;
        let (head, below) = (self.head().await?, token::decode(token)?);
        let page = self.page(&head, filter.from_ms.unwrap_or(0), below, limit).await?;
        let last = page.items.last().filter(|_| page.has_more);
        let token = last.map(|(position, _)| token::encode(position)).unwrap_or_default();
        let gap = if below.is_none() { self.open_gap(&head, states).await? } else { None };
        let gap = gap.filter(|gap| filter.may_fit(self.now_ms, gap)).map(|gap| (Position::default(), gap));
        let chosen = page
            .items
            .into_iter()
            .filter(|(at, entry)| filter.fits(at.at_ms, entry) || filter.may_fit(at.at_ms, entry));
        let changes = gap.into_iter().chain(chosen).map(|(position, entry)| ListedChange {
            position,
            states: entry.states().into_iter().cloned().collect(),
            entry: Entry { undo: Vec::new(), ..entry },
        });
        Ok(Timeline { changes: changes.collect(), token, keep_ms: self.keep_ms })
    }

    pub(super) async fn head(self) -> Result<Head, DataError> {
        let table = self.store.look(self.grain, SLOT).await?;
        read_head(self.store, self.grain, &table).await?.ok_or_else(|| self.unreadable())
    }

    /// Entries up to `head`, from a time on and below a position, the newest first.
    pub(super) async fn page(
        self,
        head: &Head,
        from_ms: u64,
        below: Option<Position>,
        limit: usize,
    ) -> Result<Page<(Position, Entry)>, DataError> {
        if head.first == head.next || head.last_ms < from_ms {
            return Ok(Page::default());
        }
        let start = Position { at_ms: from_ms, number: 1 }.key();
        let end = Some(below.unwrap_or(Position { at_ms: head.last_ms, number: head.next }).key());
        let range = RowRange { start, end, is_reverse: true, limit, ..RowRange::all(self.grain, SLOT) };
        let Page { items, has_more } = self.store.rows(range).await?.rows;
        let items = items.iter().map(|(key, json)| Position::of(key).zip(serde_json::from_slice(json).ok()));
        Ok(Page { items: items.collect::<Option<_>>().ok_or_else(|| self.unreadable())?, has_more })
    }

    /// All entries after `point` up to `head`, the newest first. Old ones may be removed meanwhile, so the caller
    /// [checks](Self::check_point) the point against a later head.
    pub(super) async fn since(self, head: &Head, point: Point) -> Result<Vec<(Position, Entry)>, DataError> {
        let (mut entries, mut limit) = (Vec::<(Position, Entry)>::new(), FIRST_PAGE);
        let mut has_more = point.is_before(Position { at_ms: head.last_ms, number: head.next - 1 });
        while has_more {
            let page = self.page(head, 0, entries.last().map(|(position, _)| *position), limit).await?;
            has_more = page.has_more && page.items.iter().all(|(position, _)| point.is_before(*position));
            entries.extend(page.items.into_iter().filter(|(position, _)| point.is_before(*position)));
            limit = limits::PAGE_ITEMS;
        }
        Ok(entries)
    }

    /// The gap that the next recorded change will store, if one of `states` has changed since `head` without an entry.
    pub(super) async fn open_gap(self, head: &Head, states: &[String]) -> Result<Option<Entry>, DataError> {
        let mut gaps = Vec::new();
        for state in states {
            let stored = self.store.look(self.grain, state).await?;
            if counted_version(stored.version, stored.value.as_ref()) != head.version_of(state) {
                gaps.push(state.clone());
            }
        }
        // A commit that was recorded meanwhile explains the difference, or has stored the gap.
        let is_open = !gaps.is_empty() && {
            let later = self.head().await?;
            (later.next, &later.versions) == (head.next, &head.versions)
        };
        Ok(is_open.then(|| Entry { gaps, unrecorded_since_ms: Some(head.last_ms), ..Entry::default() }))
    }

    pub(super) fn check_point(self, head: &Head, point: Point) -> Result<(), DataError> {
        let (grain, &Head { first, next, since_ms, .. }) = (self.grain, head);
        match point {
            Point::Time(at_ms) if at_ms >= since_ms => self.check_time(at_ms),
            Point::Time(at_ms) => self.check_time(at_ms).and(Err(DataError::Refused(format!(
                "{grain} no longer has the changes before change {first}, as when they exceed `history_bytes`; choose a \
                 later time"
            )))),
            Point::Before(number) if (first..=next).contains(&number) => Ok(()),
            Point::Before(_) if first == next => Err(DataError::Invalid(format!("the history of {grain} has no changes"))),
            Point::Before(_) => Err(DataError::Invalid(format!(
                "the history of {grain} has the changes {first} to {}; name one of them",
                next - 1
            ))),
        }
    }

    pub(super) fn check_filter(self, filter: &Filter, states: &[String]) -> Result<(), DataError> {
        if filter.from_ms.zip(filter.to_ms).is_some_and(|(from_ms, to_ms)| from_ms > to_ms) {
            return Err(backwards());
        }
        let to_ms = filter.to_ms.map(|to_ms| to_ms.min(self.now_ms));
        filter.from_ms.into_iter().chain(to_ms).try_for_each(|at_ms| self.check_time(at_ms))?;
        filter.state.iter().try_for_each(|state| self.check_state(state, states))
    }

    pub(super) fn check_state(self, state: &String, states: &[String]) -> Result<(), DataError> {
        states.contains(state).then_some(()).ok_or_else(|| {
            let (ty, known) = (&self.grain.ty, states.join(", "));
            DataError::Invalid(format!("{ty} has no state {state:?} with history; there are: {known}"))
        })
    }

    fn check_time(self, at_ms: u64) -> Result<(), DataError> {
        if at_ms > self.now_ms + AHEAD_MS {
            return Err(DataError::Invalid("that time is in the future; check its time zone".into()));
        }
        if at_ms >= self.now_ms.saturating_sub(self.keep_ms) {
            return Ok(());
        }
        let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1000, "s")];
        let (unit_ms, unit) =
            units.into_iter().find(|(ms, _)| self.keep_ms.is_multiple_of(*ms)).unwrap_or((1, "ms"));
        Err(DataError::Invalid(format!(
            "that time is outside the retention: {} keeps its history for {}{unit}; choose a later time, or use a backup",
            self.grain.ty,
            self.keep_ms / unit_ms
        )))
    }

    fn unreadable(self) -> DataError {
        DataError::Refused(format!(
            "the history of {} is damaged or of a later build; upgrade its hosts",
            self.grain
        ))
    }
}

pub(super) fn backwards() -> DataError {
    DataError::Invalid("the span ends before it begins; swap its ends".into())
}
