//! Computes what a grain had: reads its values, and undoes its entries on them, the newest first.
//!
//! The grain may change meanwhile. So the head is read before and after the values. An entry between those two heads is
//! undone only on a value that it has made, which its hash tells. Every older entry must fit (H3).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use millet_core::store::{Page, RowRange, TableHeader};
use millet_runtime::commit::history::{Entry, Head, Position, read_rows};

use super::{
    entries::{History, backwards},
    query::{PastValue, PastValues, Point},
};
use crate::data::{difference::Changed, error::DataError, line, stores::Place, token};

/// The bytes of one table's changed rows that a difference may read.
const READ_BYTES: usize = 64 * 1024 * 1024;
/// The other grains, and the changes with a receipt, that a restore names.
const OTHERS: usize = 1000;

/// A state's name, with the key of a row if it is a table.
type Item = (String, Option<Bytes>);
type Values = BTreeMap<Item, Option<Bytes>>;

/// The entries of a grain after a point.
pub(crate) struct Past<'a> {
    history: History<'a>,
    point: Point,
    head: Head,
    /// The newest first.
    entries: Vec<(Position, Entry)>,
}

impl History<'_> {
    /// `states`, or `only` one of them.
    pub(crate) fn choose(self, states: Vec<String>, only: Option<String>) -> Result<Vec<String>, DataError> {
        only.iter().try_for_each(|state| self.check_state(state, &states))?;
        Ok(only.map_or(states, |state| vec![state]))
    }
}

impl<'a> Past<'a> {
    pub(crate) async fn read(history: History<'a>, point: Point) -> Result<Self, DataError> {
        let head = history.head().await?;
        history.check_point(&head, point)?;
        Ok(Self { history, point, entries: history.since(&head, point).await?, head })
    }

    pub(crate) fn last_change(&self) -> u64 {
        self.head.next - 1
    }

    /// The grains that have shared a transaction or send with one of these changes (H5). A message stays, or stays
    /// used up, also if it is the grain's own, a reminder's or a topic's.
    pub(crate) fn others(&self) -> Vec<String> {
        let (own, mut others) = (self.history.grain.to_string(), BTreeSet::new());
        for (_, entry) in &self.entries {
            // A coordinator of 0.1.1 names no partners.
            let callers =
                entry.causes.iter().flat_map(|cause| &cause.caller).filter(|_| entry.transaction.is_some());
            let senders = entry.causes.iter().flat_map(|cause| &cause.sender);
            // The partners of a restore count only if they went back too, which `milletctl` finds out.
            let partners = entry.partners.iter().filter(|_| entry.transaction.is_some()).chain(callers);
            others.extend(partners.filter(|other| **other != own && !other.starts_with("millet.")));
            others.extend(entry.receivers.iter().chain(senders));
        }
        others.into_iter().take(OTHERS).cloned().collect()
    }

    /// The states beyond `known` that have changed, up to a point or to now.
    pub(crate) fn changed_except(&self, known: &[String], to: Option<Point>) -> BTreeSet<String> {
        let between = self.entries.iter().filter(|(at, _)| !to.is_some_and(|to| to.is_before(*at)));
        between
            .flat_map(|(_, entry)| entry.states())
            .filter(|state| !known.contains(state))
            .cloned()
            .collect()
    }

    /// The changes of `restored` states that have come with something that stays: a stored answer, or a change of a
    /// `kept` state. To undo a purchase whose receipt stays loses what was paid for (H5).
    pub(crate) fn with_receipts(&self, restored: &[String], kept: &[String]) -> Vec<u64> {
        let has =
            |entry: &Entry, states: &[String]| entry.states().iter().any(|state| states.contains(state));
        let tied = self
            .entries
            .iter()
            .rev()
            .filter(|(_, entry)| has(entry, restored) && (entry.has_receipt || has(entry, kept)));
        tied.map(|(position, _)| position.number).take(OTHERS).collect()
    }

    /// The next of these sorted states as it was, or a page of its rows.
    pub(crate) async fn show(&self, states: &[String], token: &str) -> Result<PastValues, DataError> {
        let (from, after): Item = token::decode(token)?.unwrap_or_default();
        let [state, rest @ ..] = &states[states.partition_point(|state| *state < from)..] else {
            return Ok(PastValues::default());
        };
        let (mut values, mut end) = (Values::new(), None);
        if self.read_state(state, &mut values).await? {
            let mut range = RowRange::all(self.history.grain, state);
            after.iter().for_each(|key| range.skip_past(key));
            let page = self.history.store.rows(range).await?.rows;
            end = page.items.last().filter(|_| page.has_more).map(|(key, _)| key.clone());
            values.extend(page.items.into_iter().map(|(key, json)| ((state.clone(), Some(key)), Some(json))));
        }
        let is_read = |(name, row): &Item| {
            name == state && (after.is_none() || *row > after) && (end.is_none() || *row <= end)
        };
        self.undo_latest(&mut values, std::slice::from_ref(state), &is_read).await?;
        self.undo(&mut values, &self.entries, &is_read)?;
        let stored = values.into_iter().filter_map(|(item, json)| Some((item, json?)));
        let size = |((_, row), json): &(Item, Bytes)| row.as_ref().map_or(0, Bytes::len) + json.len();
        let page = Page::first(stored, usize::MAX, size);
        let next = match page.items.last().filter(|_| page.has_more) {
            Some((last, _)) => Some(last.clone()),
            None if end.is_some() => Some((state.clone(), end)),
            None => rest.first().map(|next| (next.clone(), None)),
        };
        let shown = page.items.into_iter().map(|((state, row), json)| PastValue {
            state,
            row: row.map(|key| line::row_key(&key).1).unwrap_or_default(),
            json: String::from_utf8_lossy(&json).into(),
        });
        Ok(PastValues {
            values: shown.collect(),
            token: next.as_ref().map(token::encode).unwrap_or_default(),
        })
    }

    /// What has changed in these states from the point on, up to another or to now.
    pub(crate) async fn changes(
        &self,
        mut states: Vec<String>,
        to: Option<Point>,
    ) -> Result<Vec<Changed>, DataError> {
        if let (Point::Time(from), Some(Point::Time(to))) | (Point::Before(from), Some(Point::Before(to))) =
            (self.point, to)
            && from > to
        {
            return Err(backwards());
        }
        to.into_iter().try_for_each(|to| self.history.check_point(&self.head, to))?;
        let later_count = self.entries.partition_point(|(at, _)| to.is_some_and(|to| to.is_before(*at)));
        let (later, between) = self.entries.split_at(later_count);
        if let Some(Point::Before(_)) = to {
            // Between two numbers, a gap has a number too. So a later gap in another state does not matter.
            states.retain(|state| between.iter().any(|(_, entry)| entry.states().contains(state)));
        }
        let undos =
            between.iter().flat_map(|(_, entry)| &entry.undo).filter(|undo| states.contains(&undo.state));
        let touched = BTreeSet::from_iter(undos.map(|undo| (undo.state.clone(), undo.row())));
        let (mut values, is_read) =
            (self.read_items(&states, &touched).await?, |item: &Item| touched.contains(item));
        self.undo_latest(&mut values, &states, &is_read).await?;
        self.undo(&mut values, later, &is_read)?;
        let mut new = values.clone();
        self.undo(&mut values, between, &is_read)?;
        let changed = values.into_iter().map(|(item, old)| {
            let (new, (name, row)) = (new.remove(&item).flatten(), item);
            Changed { place: Place::in_default(&name), row, old, new }
        });
        Ok(changed.filter(|one| one.old != one.new).collect())
    }

    /// Adds the value of a plain state. True if it is a table with rows.
    async fn read_state(&self, state: &str, values: &mut Values) -> Result<bool, DataError> {
        let value = self.history.store.look(self.history.grain, state).await?.value;
        let header = value.as_deref().and_then(TableHeader::decode);
        values.extend(header.is_none().then(|| ((state.into(), None), value)));
        Ok(matches!(header, Some(TableHeader::Rows(1..))))
    }

    async fn read_items(&self, states: &[String], items: &BTreeSet<Item>) -> Result<Values, DataError> {
        let (mut values, History { store, grain, .. }) = (Values::new(), self.history);
        for state in states {
            if self.read_state(state, &mut values).await? {
                let keys = Vec::from_iter(
                    items.iter().filter(|(name, _)| name == state).filter_map(|(_, row)| row.clone()),
                );
                let rows = read_rows(store, RowRange::all(grain, state), &keys, READ_BYTES).await?.ok_or_else(|| {
                    DataError::Refused(format!("the changed rows of {state:?} have over {READ_BYTES} bytes; choose a shorter span"))
                })?;
                values.extend(rows.into_iter().map(|(key, json)| ((state.clone(), Some(key)), Some(json))));
            }
        }
        Ok(values)
    }

    /// Makes values that were just read those of the head. Fails if one of `states` has a gap after the point.
    async fn undo_latest(
        &self,
        values: &mut Values,
        states: &[String],
        is_read: &(dyn Fn(&Item) -> bool + Sync),
    ) -> Result<(), DataError> {
        let (history, grain) = (self.history, self.history.grain);
        let open = history.open_gap(&self.head, states).await?.map(|gap| (Position::default(), gap));
        let head = history.head().await?;
        history.check_point(&head, self.point)?;
        let latest = history.since(&head, Point::Before(self.head.next)).await?;
        if self.head.next + latest.len() as u64 != head.next {
            return Err(DataError::Interrupted(format!(
                "the history of {grain} was cut while it was read; try again"
            )));
        }
        for (Position { number, .. }, entry) in open.iter().chain(&latest).chain(&self.entries) {
            let Some(state) = entry.gaps.iter().find(|state| states.contains(state)) else { continue };
            let why = match entry.unrecorded_since_ms {
                Some(_) => "was written without history",
                None => "had a change that was too large to keep",
            };
            let advice = match number {
                0 => "no change was recorded since".into(),
                _ => format!("the earliest that is known is --before {}", number + 1),
            };
            return Err(DataError::Refused(format!(
                "the history of {grain} has a gap: {state:?} {why}; {advice}, and a backup may have more"
            )));
        }
        undo_fitting(values, &latest, is_read);
        Ok(())
    }

    fn undo(
        &self,
        values: &mut Values,
        entries: &[(Position, Entry)],
        is_read: &dyn Fn(&Item) -> bool,
    ) -> Result<(), DataError> {
        undo_fitting(values, entries, is_read).map_or(Ok(()), |(number, state)| {
            Err(DataError::Refused(format!(
                "the history of {} has a gap: {state:?} was edited in the store after change {number}; use a backup",
                self.history.grain
            )))
        })
    }
}

/// Returns the number and the state of the first change that has not fitted.
fn undo_fitting<'a>(
    values: &mut Values,
    entries: &'a [(Position, Entry)],
    is_read: &dyn Fn(&Item) -> bool,
) -> Option<(u64, &'a str)> {
    let mut misfit = None;
    for (position, entry) in entries {
        for undo in &entry.undo {
            let item = (undo.state.clone(), undo.row());
            if is_read(&item) && !undo.apply(values.entry(item).or_default()) {
                misfit.get_or_insert((position.number, undo.state.as_str()));
            }
        }
    }
    misfit
}
