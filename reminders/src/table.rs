//! What one page of reminders stores, and on which page a reminder lies. Pure.
//!
//! A page's key is a 1 followed by the first hexadecimal digits of its reminders' hashes. A page that has once been full
//! takes no new reminders, so none is ever on two pages.

use std::ops::Range;

use millet_core::{GrainId, hash::grain_hash};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Reminders on one page.
const ROWS: usize = 32;
/// Levels of the tree.
const DEPTH: u32 = 14;
/// The keys of the pages at the top.
pub const ROOTS: Range<u64> = 0x10..0x20;

/// Names a reminder: its grain, and its name within that grain.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Id {
    pub grain: GrainId,
    pub name: String,
}

impl Id {
    /// The keys of the pages on which it may lie, from the top. Stored tables depend on this.
    pub fn path(&self) -> impl Iterator<Item = u64> + use<> {
        let hash = xxh3_64_with_seed(self.name.as_bytes(), grain_hash(&self.grain));
        (1..=DEPTH).map(move |level| 1 << (4 * level) | hash >> (64 - 4 * level))
    }
}

/// What to call, and when.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Entry {
    pub method: String,
    /// The call's encoded arguments, in base64.
    pub args: String,
    /// When it is due next, in milliseconds since 1970.
    pub due_ms: u64,
    pub every_ms: Option<u64>,
}

/// What one page stores: its reminders, and the pages below it.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Table {
    pub rows: Vec<(Id, Entry)>,
    /// The keys of the pages below that reminders were sent on to.
    pub children: Vec<u64>,
}

impl Table {
    /// Sets or removes a reminder on the page `key`. False if that is up to the next page of its path.
    pub fn change(&mut self, key: u64, id: Id, entry: Option<Entry>) -> bool {
        let next = id.path().find(|below| below >> 4 == key);
        let is_known = next.is_some_and(|next| self.children.contains(&next));
        match (self.rows.iter().position(|(other, _)| *other == id), entry) {
            (Some(at), Some(entry)) => self.rows[at].1 = entry,
            (Some(at), None) => drop(self.rows.remove(at)),
            (None, None) => return !is_known,
            (None, Some(entry)) if self.children.is_empty() && self.rows.len() < ROWS => {
                self.rows.push((id, entry))
            }
            (None, Some(_)) => {
                self.children.extend(next.filter(|_| !is_known));
                return false;
            }
        }
        true
    }

    /// The call for this row was answered. A reminder that was set anew meanwhile stays as it is.
    pub fn answered(&mut self, row: &(Id, Entry), now_ms: u64) {
        let Some(at) = self.rows.iter().position(|other| other == row) else { return };
        let entry = &mut self.rows[at].1;
        match entry.every_ms.filter(|every| *every > 0) {
            Some(every) => {
                let periods = now_ms.saturating_sub(entry.due_ms) / every + 1;
                entry.due_ms = entry.due_ms.saturating_add(periods.saturating_mul(every));
            }
            None => drop(self.rows.remove(at)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use millet_core::GrainType;

    use super::*;

    fn row(key: u64, due_ms: u64, every_ms: Option<u64>) -> (Id, Entry) {
        let id = Id { grain: GrainId::new(GrainType::new("Inn").unwrap(), key), name: "rent".into() };
        (id, Entry { method: "pay".into(), args: String::new(), due_ms, every_ms })
    }

    #[test]
    fn every_reminder_lies_on_one_small_page_that_is_reached_from_the_top() {
        let mut pages = BTreeMap::<u64, Table>::new();
        let mut change = |(id, entry): (Id, Entry), sets: bool| {
            let entry = sets.then_some(entry);
            assert!(id.path().any(|key| pages.entry(key).or_default().change(
                key,
                id.clone(),
                entry.clone()
            )));
        };
        (0..2_000).for_each(|key| change(row(key, 1, None), true));
        (0..1_000).for_each(|key| change(row(key, 1, None), false));
        (1_000..2_000).for_each(|key| change(row(key, 2, None), true));
        let (mut keys, mut found) = (ROOTS.collect::<Vec<_>>(), Vec::new());
        while let Some(key) = keys.pop() {
            assert!(pages[&key].rows.len() <= ROWS);
            keys.extend(&pages[&key].children);
            found.extend(pages[&key].rows.clone());
        }
        found.sort_by(|a, b| a.0.cmp(&b.0));
        assert_eq!(found, (1_000..2_000).map(|key| row(key, 2, None)).collect::<Vec<_>>());
    }

    #[test]
    fn a_period_keeps_its_rhythm_and_a_reminder_set_during_its_call_stays() {
        let mut table = Table {
            rows: vec![row(1, 100, Some(50)), row(2, 100, None), row(3, 900, None)],
            children: vec![],
        };
        for called in [row(1, 100, Some(50)), row(2, 100, None), row(3, 100, None)] {
            table.answered(&called, 320);
        }
        assert_eq!(table.rows, [row(1, 350, Some(50)), row(3, 900, None)]);
    }
}
