//! What one page of reminders stores, and on which page a reminder lies. Pure.
//!
//! The pages form a hash trie with a fan-out of 16. A page's key is a 1 followed by the first hexadecimal digits of its
//! reminders' hashes. So a reminder with the hash `3a7…` lies on one page of this path:
//!
//! ```plain
//! 0x13 (a root) -> 0x13a -> 0x13a7 -> …
//! ```
//!
//! The first six digits depend on the grain alone, so listing a grain's reminders usually reads one path.
//!
//! Invariants:
//!
//! - A page that has once been full takes no new reminders, and reminders never move. So none is ever on two pages, and no
//!   change needs a commit over two of them.
//! - A reminder that is set anew gets a higher series: the page's level stands above its counter, and the reminder can only
//!   land on the same page or a lower one (R14).
//! - A child's `wake_ms` is a lower bound for all that is due in or below it. It may be too early, which saves writes.
//!
//! `portable` is a reminder's form in an export.

mod portable;

use std::ops::Range;

use millet_core::{Epoch, GrainId, GrainType, Grant, Key, hash::grain_hash};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub use self::portable::{LAST_ERA, Portable};
use crate::reminders::{
    nested::{ByCallee, SERIES_BITS},
    repeat::{Missed, Repeat, Timing},
    suspects::Suspects,
};

/// Reminders on one page.
const ROWS: usize = 32;
/// Levels of the tree.
const DEPTH: u32 = 14;
/// Down to this level the grain alone decides the page, so a list of its reminders reads one path. Below, names count too.
const BY_GRAIN: u32 = 6;
/// The keys of the pages at the top.
pub const ROOTS: Range<u64> = 0x10..0x20;
/// A time that does not come.
pub const NEVER: u64 = u64::MAX;
/// A child with something due within this time is stored as due at once. So pages that are in use cause their parents no
/// saves, and a restart reads them.
const SOON_MS: u64 = 600_000;

/// Names a reminder: its grain, and its name within that grain.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Id {
    /// The grain that has set it.
    pub grain: GrainId,
    /// Unique within that grain.
    pub name: String,
}

impl Id {
    /// The keys of the pages on which it may lie, from the top. Stored tables depend on this.
    pub fn path(&self) -> impl Iterator<Item = u64> + use<> {
        let (grain, of_name) = (grain_hash(&self.grain), u64::MAX >> (4 * BY_GRAIN));
        let hash = grain & !of_name | xxh3_64_with_seed(self.name.as_bytes(), grain) & of_name;
        (1..=DEPTH).map(move |level| 1 << (4 * level) | hash >> (64 - 4 * level))
    }

    /// The page of its path that follows the page `key`.
    pub fn below(&self, key: u64) -> Option<u64> {
        self.path().find(|below| parent(*below) == Some(key))
    }
}

/// The key of the page above.
pub fn parent(key: u64) -> Option<u64> {
    (key >= ROOTS.end).then_some(key >> 4)
}

fn level(key: u64) -> u32 {
    key.max(1).ilog2() / 4
}

/// What a reminder calls.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Call {
    pub method: String,
    /// The encoded arguments, in base64.
    pub args: String,
}

/// One reminder.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(from = "StoredRow", into = "StoredRow")]
pub struct Row {
    pub id: Id,
    pub call: Call,
    pub timing: Timing,
    /// Higher each time that the reminder is set or changed (R14).
    pub series: u64,
    /// The activation that did so last. Earlier ones are refused (R25).
    pub by: Epoch,
}

impl Row {
    /// Series and count.
    pub fn time(&self) -> (u64, u64) {
        (self.series, self.timing.count)
    }
}

/// A row as it is stored: a list, since the names of its fields would take twice as much room as their values. In order:
/// type, key, name; method, arguments; due, count, repeat, missed; series; generation, index and activation of `by`.
#[derive(Serialize, Deserialize)]
struct StoredRow(GrainType, Key, String, String, String, u64, u64, Repeat, Missed, u64, u32, u64, u32);

impl From<Row> for StoredRow {
    fn from(Row { id: Id { grain, name }, call, timing, series, by }: Row) -> Self {
        let (Timing { due_ms, count, repeat, missed }, Grant { generation, index }) = (timing, by.grant);
        let Call { method, args } = call;
        Self(
            grain.ty,
            grain.key,
            name,
            method,
            args,
            due_ms,
            count,
            repeat,
            missed,
            series,
            generation,
            index,
            by.activation,
        )
    }
}

impl From<StoredRow> for Row {
    fn from(row: StoredRow) -> Self {
        let StoredRow(
            ty,
            key,
            name,
            method,
            args,
            due_ms,
            count,
            repeat,
            missed,
            series,
            generation,
            index,
            number,
        ) = row;
        Self {
            id: Id { grain: GrainId { ty, key }, name },
            call: Call { method, args },
            timing: Timing { due_ms, count, repeat, missed },
            series,
            by: Epoch::of(Grant { generation, index }, number),
        }
    }
}

/// A page below.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Child {
    pub key: u64,
    /// Nothing in it or below it is due earlier.
    pub wake_ms: u64,
}

/// What a grain asks for one of its reminders.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Change {
    Set(Call, Timing),
    Reschedule(Timing),
    Cancel,
}

impl Change {
    pub fn due_ms(&self) -> u64 {
        match self {
            Self::Set(_, timing) | Self::Reschedule(timing) => timing.due_ms,
            Self::Cancel => NEVER,
        }
    }
}

/// What goes with a [`Change`] that sets times. The first builds with reminders send none of it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Terms {
    /// The version of the interface that the call was written for; `None` for the first.
    pub version: Option<u32>,
    /// The method's own error counts as a failure.
    pub repeats_errors: bool,
    /// The first time counts from now, so it does not tell whether the schedule is the one that is set.
    pub is_relative: bool,
}

/// Which reminders an operator means.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Wanted {
    /// `None`: of all types.
    pub ty: Option<GrainType>,
    /// Grains of that type; empty: all.
    pub keys: Vec<Key>,
    /// `None`: of any name.
    pub name: Option<String>,
}

impl Wanted {
    fn grains(&self) -> Vec<Id> {
        let id =
            |key: &Key| Some(Id { grain: GrainId::new(self.ty.clone()?, key.clone()), name: String::new() });
        self.keys.iter().filter_map(id).collect()
    }

    pub(crate) fn roots(&self) -> Vec<u64> {
        ROOTS.rev().filter(|root| self.may_lie_below(*root)).collect()
    }

    /// Whether the page `key`, or one below it, may have such reminders.
    pub(crate) fn may_lie_below(&self, key: u64) -> bool {
        let grains = self.grains();
        grains.is_empty() || level(key) > BY_GRAIN || grains.iter().any(|id| id.path().any(|own| own == key))
    }

    pub(crate) fn matches(&self, Id { grain, name }: &Id) -> bool {
        self.ty.as_ref().is_none_or(|ty| *ty == grain.ty)
            && (self.keys.is_empty() || self.keys.contains(&grain.key))
            && self.name.as_ref().is_none_or(|wanted| wanted == name)
    }
}

/// A page's answer to a [`Change`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Changed {
    Done,
    NotFound,
    /// Ask the next page of the path.
    Below,
    /// A later activation of the grain has set this reminder.
    Fenced,
}

/// What one page stores.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Table {
    pub rows: Vec<Row>,
    pub children: Vec<Child>,
    /// Series that this page has begun. The highest bits are its [era](Self::era).
    series: u64,
    /// Series, version and `repeats_errors` of the rows that have either. Not in the rows: builds without this skip a
    /// field, but fail on a longer row.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    terms: Vec<(u64, Option<u32>, bool)>,
    #[serde(default, skip_serializing_if = "ByCallee::is_empty")]
    pub by_callee: ByCallee,
    #[serde(default, skip_serializing_if = "Suspects::is_empty")]
    pub suspects: Suspects<Id>,
    /// The series of the imported rows, each with the one that it had in the cluster that set it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    imported: Vec<(u64, u64)>,
}

impl Table {
    pub fn row(&self, id: &Id) -> Option<&Row> {
        self.rows.iter().find(|row| row.id == *id)
    }

    pub fn terms(&self, series: u64) -> Terms {
        let stored = self.terms.iter().find(|(of, ..)| *of == series);
        stored
            .map(|&(_, version, repeats_errors)| Terms { version, repeats_errors, is_relative: false })
            .unwrap_or_default()
    }

    pub fn forget_version(&mut self, series: u64) {
        self.terms.iter_mut().filter(|(of, ..)| *of == series).for_each(|(_, version, _)| *version = None);
    }

    /// Forgets what it has beside the rows that are gone.
    fn prune(&mut self) {
        self.imported.retain(|(series, _)| self.rows.iter().any(|row| row.series == *series));
        self.by_callee.prune(self.rows.iter().map(Row::time));
        self.suspects.prune(|id| self.rows.iter().find(|row| row.id == *id).map(|row| row.series));
    }

    /// As [`change`](Self::change). A reminder that is set again with the same call and times stays as it is, with the
    /// calls that it owes.
    pub fn change_on(
        &mut self,
        key: u64,
        id: Id,
        by: Epoch,
        change: Change,
        mut terms: Terms,
        now_ms: u64,
    ) -> Changed {
        if let (Change::Reschedule(_), Some(row)) = (&change, self.row(&id)) {
            terms.version = self.terms(row.series).version;
        }
        let is_same = |row: &&mut Row| {
            matches!(&change, Change::Set(call, timing) if row.id == id && row.by <= by && row.call == *call
                && row.timing.goes_on_as(timing, terms.is_relative, now_ms))
        };
        let changed = match self.rows.iter_mut().find(is_same) {
            Some(row) => {
                row.by = by;
                Changed::Done
            }
            None => self.change(key, id.clone(), by, change, now_ms),
        };
        if changed == Changed::Done {
            self.prune();
            let series = self.row(&id).map(|row| row.series);
            self.terms
                .retain(|(of, ..)| Some(*of) != series && self.rows.iter().any(|row| row.series == *of));
            let is_plain = terms.version.is_none() && !terms.repeats_errors;
            self.terms.extend(
                series.filter(|_| !is_plain).map(|series| (series, terms.version, terms.repeats_errors)),
            );
        }
        changed
    }

    /// Whether the page `key` has nothing to do with this reminder but to send it on.
    pub fn sends_on(&self, key: u64, id: &Id) -> bool {
        self.rows.iter().all(|row| row.id != *id)
            && id.below(key).is_some_and(|key| self.child(key).is_some())
    }

    /// Carries a change out on the page `key`.
    pub fn change(&mut self, key: u64, id: Id, by: Epoch, change: Change, now_ms: u64) -> Changed {
        if self.sends_on(key, &id) {
            return Changed::Below;
        }
        let at = self.rows.iter().position(|row| row.id == id);
        let (call, timing) = match (at, change) {
            (Some(at), _) if self.rows[at].by > by => return Changed::Fenced,
            (Some(at), Change::Cancel) => {
                self.rows.remove(at);
                return Changed::Done;
            }
            (Some(at), Change::Reschedule(timing)) => (self.rows[at].call.clone(), timing),
            (None, Change::Cancel | Change::Reschedule(_)) => return Changed::NotFound,
            (None, Change::Set(_, timing)) if !self.children.is_empty() || self.rows.len() >= ROWS => {
                debug_assert!(
                    id.below(key).is_none_or(|key| self.child(key).is_none()),
                    "a child is listed once"
                );
                self.children
                    .extend(id.below(key).map(|key| Child { key, wake_ms: early(timing.due_ms, now_ms) }));
                return Changed::Below;
            }
            (_, Change::Set(call, timing)) => (call, timing),
        };
        debug_assert!(at.is_some() || self.children.is_empty(), "a page with children takes no new reminder");
        debug_assert!(at.is_some() || self.rows.len() < ROWS, "a full page takes no new reminder");
        // A reminder that is set anew lies on the same page or a lower one, so its series rises either way.
        self.series += 1;
        let series = u64::from(level(key)) << SERIES_BITS | self.series;
        self.rows.retain(|row| row.id != id);
        // The table is a fresh clone, whose room `push` would double.
        self.rows.reserve_exact(1);
        self.rows.push(Row { id, call, timing, series, by });
        Changed::Done
    }

    /// One time of a series is dealt with, and `next` comes after it. A reminder that was set anew meanwhile stays as it is.
    pub fn advance(&mut self, series: u64, next: Option<Timing>) {
        let Some(at) = self.rows.iter().position(|row| row.series == series) else { return };
        match next {
            Some(next) => self.rows[at].timing = next,
            None => {
                self.rows.remove(at);
                self.terms.retain(|(of, ..)| *of != series);
            }
        }
        self.prune();
    }

    /// A grain's reminders on the page `key`, and the children that may have more.
    pub fn of_grain(&self, key: u64, grain: GrainId) -> (Vec<Row>, Vec<u64>) {
        let rows = self.rows.iter().filter(|row| row.id.grain == grain).cloned().collect();
        let below = Id { grain, name: String::new() }.below(key);
        let children = self.children.iter().map(|child| child.key);
        (rows, children.filter(|child| level(key) >= BY_GRAIN || Some(*child) == below).collect())
    }

    pub fn child(&self, key: u64) -> Option<Child> {
        self.children.iter().copied().find(|child| child.key == key)
    }

    /// What to store for a child that has something due at `due_ms`; `None` if it is woken in time already.
    pub fn lowered(&self, key: u64, due_ms: u64, now_ms: u64) -> Option<Child> {
        (self.child(key)?.wake_ms > due_ms).then(|| Child { key, wake_ms: early(due_ms, now_ms) })
    }

    /// What to store for a child that has nothing due before `next_ms`; `None` if that is not worth a save.
    pub fn raised(&self, key: u64, next_ms: u64, now_ms: u64) -> Option<Child> {
        (self.child(key)?.wake_ms < next_ms && next_ms > now_ms + SOON_MS)
            .then_some(Child { key, wake_ms: next_ms })
    }

    pub fn put(&mut self, child: Child) {
        self.children.iter_mut().filter(|old| old.key == child.key).for_each(|old| *old = child);
    }
}

/// Half of the way to `due_ms`: most later reminders then need no save of the parent.
fn early(due_ms: u64, now_ms: u64) -> u64 {
    if due_ms > now_ms + SOON_MS { now_ms.midpoint(due_ms) } else { 0 }
}

#[cfg(test)]
pub mod tests;
