//! What a group keeps for archives: the entries that they still need, within a bound (A1), and when entries were
//! applied. Pure. Nothing of it is stored, and a group without an archiver has none of it.

use std::collections::{BTreeMap, VecDeque};

/// An archiver that has said nothing for so long is gone.
const HOLD_MS: u64 = 3_600_000;
/// Further archives hold nothing.
const READERS: usize = 8;
/// The most log that is kept for archives. An entry takes 72 bytes of memory.
const HELD_BYTES: u64 = 1 << 30;
const HELD_ENTRIES: u64 = 1_000_000;
/// Entries within this time share a mark.
const MARK_MS: u64 = 10;
/// Beyond so many marks, the older ones get coarser.
const MARKS: usize = 65_536;

/// The entries up to `index` were applied by this time of the wall clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Mark {
    pub(crate) index: u64,
    pub(crate) at_ms: u64,
}

/// The holds of one group.
#[derive(Default)]
pub(super) struct Holds {
    /// By reader: the last entry that it has, and when it said so.
    readers: BTreeMap<u64, (u64, u64)>,
    marks: VecDeque<Mark>,
}

/// Whether so much log may stay for an archive. It takes at most as much disk as is spare beside it.
pub(super) fn fits(entries: u64, bytes: u64, spare_bytes: Option<u64>) -> bool {
    entries <= HELD_ENTRIES && bytes <= spare_bytes.map_or(HELD_BYTES, |spare| spare.min(HELD_BYTES))
}

impl Holds {
    /// `reader` has the entries up to `after`.
    pub(super) fn hold(&mut self, reader: u64, after: u64, now_ms: u64) {
        self.expire(now_ms);
        if self.readers.len() < READERS || self.readers.contains_key(&reader) {
            self.readers.insert(reader, (after, now_ms));
        }
        let needed = self.held(now_ms).min().unwrap_or(u64::MAX);
        self.marks.drain(..self.marks.partition_point(|mark| mark.index <= needed));
    }

    /// The last entry that each living reader has.
    pub(super) fn held(&mut self, now_ms: u64) -> impl Iterator<Item = u64> {
        self.expire(now_ms);
        self.readers.values().map(|(after, _)| *after)
    }

    pub(super) fn note_applied(&mut self, index: u64, now_ms: u64) {
        let last = self.marks.back().copied();
        if self.readers.is_empty() || last.is_some_and(|last| last.index >= index) {
            return;
        }
        let at_ms = last.map_or(now_ms, |last| last.at_ms.max(now_ms));
        if last.is_some_and(|last| last.at_ms / MARK_MS == at_ms / MARK_MS) {
            self.marks.pop_back();
        }
        if self.marks.len() == MARKS {
            let mut at = 0..;
            self.marks.retain(|_| at.next().is_some_and(|at| at >= MARKS / 2 || at % 2 == 1));
        }
        self.marks.push_back(Mark { index, at_ms });
    }

    /// The marks of the entries behind `after`. The last one is for `last`, which was applied by `now_ms`.
    pub(super) fn marks(&self, after: u64, last: u64, now_ms: u64) -> Vec<Mark> {
        let first_above = |index: u64| self.marks.partition_point(|mark| mark.index <= index);
        if last <= after {
            return Vec::new();
        }
        let end = first_above(last - 1);
        let at_ms = self.marks.get(end).map_or(now_ms, |mark| mark.at_ms);
        self.marks.range(first_above(after)..end).copied().chain([Mark { index: last, at_ms }]).collect()
    }

    fn expire(&mut self, now_ms: u64) {
        self.readers.retain(|_, (_, at_ms)| now_ms.saturating_sub(*at_ms) < HOLD_MS);
        if self.readers.is_empty() {
            self.marks = VecDeque::new();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a1_a_hold_is_bounded_by_time_size_and_the_spare_disk() {
        let mut holds = Holds::default();
        (0..100).for_each(|reader| holds.hold(reader, 7, 0));
        assert_eq!(holds.held(HOLD_MS - 1).count(), READERS);
        assert_eq!(holds.held(HOLD_MS).count(), 0);
        assert!(fits(HELD_ENTRIES, HELD_BYTES, None) && fits(1, 5, Some(5)));
        assert!(
            !fits(HELD_ENTRIES + 1, 1, None)
                && !fits(1, HELD_BYTES + 1, Some(u64::MAX))
                && !fits(1, 6, Some(5))
        );
    }

    #[test]
    fn a3_no_mark_is_earlier_than_its_entries() {
        let mut holds = Holds::default();
        holds.hold(1, 0, 0);
        let count = 3 * MARKS as u64;
        (1..=count).for_each(|index| holds.note_applied(index, index * 7));
        assert!(holds.marks.len() <= MARKS);
        for (after, last) in [(0, count), (5, 6), (count - 9, count - 4), (count, count + 3)] {
            let marks = holds.marks(after, last, (count + 3) * 7);
            assert!(marks.iter().all(|mark| mark.index > after && mark.at_ms >= mark.index * 7));
            assert!(marks.is_sorted_by(|a, b| a.index < b.index && a.at_ms <= b.at_ms));
            assert_eq!(marks.last().map(|mark| mark.index), Some(last));
        }
        assert!(holds.marks(count - 100, count, 0).iter().all(|mark| mark.at_ms < mark.index * 7 + MARK_MS));
    }
}
