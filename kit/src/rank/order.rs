//! Slots in the order of their positions: short sorted runs, and a Fenwick tree of their lengths. Pure.
//! A run holds no positions, so an entry takes four bytes here. The caller looks them up.

use std::{future::poll_fn, mem::replace, task::Poll};

use super::tree::Position;

/// A run splits at this length, which `count_ahead` searches in three rounds. Two neighbours with half as many together merge.
const RUN_SLOTS: usize = 512;
/// Entries that are sorted without letting other grains run.
const SORT_ENTRIES: usize = 16 * RUN_SLOTS;

#[derive(Default)]
pub(super) struct Order {
    /// None is empty.
    runs: Vec<Vec<u32>>,
    /// For each run, a position that none of its entries is behind, and that all later entries are behind.
    bounds: Vec<Position>,
    /// Item `n` is the sum of the lengths of the runs `n & (n + 1)..=n`.
    sums: Vec<u32>,
}

/// A position and its slot. It has no padding, because a load holds one for each entry.
#[repr(Rust, packed(4))]
pub(super) struct SortKey(pub Position, pub u32);

impl Order {
    /// Sorts in pieces, and yields the thread between them.
    pub async fn of(mut keys: Vec<SortKey>) -> Self {
        let (mut order, mut pieces) = (Self::default(), vec![&mut keys[..]]);
        while let Some(piece) = pieces.pop() {
            if piece.len() > SORT_ENTRIES {
                let middle = piece.len() / 2;
                piece.select_nth_unstable_by_key(middle, |key| wide(key.0));
                let (ahead, behind) = piece.split_at_mut(middle);
                pieces.extend([behind, ahead]);
                yield_now().await;
                continue;
            }
            piece.sort_unstable_by_key(|key| wide(key.0));
            for keys in piece.chunks(RUN_SLOTS * 3 / 4) {
                let mut run = Vec::with_capacity(keys.len() * 4 / 3);
                run.extend(keys.iter().map(|key| key.1));
                order.runs.push(run);
                order.bounds.push(keys[keys.len() - 1].0);
            }
        }
        order.recount();
        order
    }

    pub fn entry_count(&self) -> u64 {
        self.count_before(self.runs.len())
    }

    pub fn last(&self) -> Option<u32> {
        self.runs.last()?.last().copied()
    }

    /// The number of entries before this one.
    pub fn index_of(&self, slot: u32, position: Position) -> u64 {
        let (run, at) = self.locate(slot, position);
        self.count_before(run) + at as u64
    }

    /// The slots after the first `skip`.
    pub fn after(&self, mut skip: u64) -> impl Iterator<Item = u32> {
        let mut run = 0;
        for step in (0..=self.sums.len().max(1).ilog2()).rev().map(|bit| 1_usize << bit) {
            if let Some(&sum) = self.sums.get(run + step - 1).filter(|sum| u64::from(**sum) <= skip) {
                (run, skip) = (run + step, skip - u64::from(sum));
            }
        }
        self.runs[run..].iter().flatten().copied().skip(skip as usize)
    }

    pub fn insert(&mut self, slot: u32, position_of: impl Fn(u32) -> Position) {
        let position = position_of(slot);
        let Some(last) = self.bounds.last_mut() else {
            *self = Self { runs: vec![vec![slot]], bounds: vec![position], sums: vec![1] };
            return;
        };
        *last = position.max(*last);
        let run = self.run_for(position);
        let slots = &mut self.runs[run];
        slots.insert(count_ahead(slots, |other| wide(position_of(other)) < wide(position)), slot);
        if slots.len() < RUN_SLOTS {
            return self.add(run, 1);
        }
        let behind = slots.split_off(RUN_SLOTS / 2);
        self.bounds.insert(run, position_of(slots[slots.len() - 1]));
        self.runs.insert(run + 1, behind);
        self.recount();
    }

    pub fn remove(&mut self, slot: u32, position: Position) {
        let (run, at) = self.locate(slot, position);
        self.runs[run].remove(at);
        let is_small = |pair: &[Vec<u32>]| pair[0].len() + pair[1].len() <= RUN_SLOTS / 2;
        let can_merge = |first: &usize| self.runs.get(*first..first + 2).is_some_and(is_small);
        if self.runs[run].is_empty() {
            self.runs.remove(run);
            self.bounds.remove(run);
        } else if let Some(first) = (run.saturating_sub(1)..=run).find(can_merge) {
            let behind = self.runs.remove(first + 1);
            self.runs[first].extend(behind);
            self.bounds.remove(first);
        } else {
            return self.add(run, -1);
        }
        self.recount();
    }

    fn run_for(&self, position: Position) -> usize {
        self.bounds.partition_point(|bound| *bound < position)
    }

    /// Scans the run, since each step of a binary search would miss the processor's cache.
    fn locate(&self, slot: u32, position: Position) -> (usize, usize) {
        let run = self.run_for(position);
        (run, self.runs[run].iter().position(|other| *other == slot).expect("the slot has this position"))
    }

    fn count_before(&self, mut run: usize) -> u64 {
        let mut count = 0;
        while run > 0 {
            count += u64::from(self.sums[run - 1]);
            run &= run - 1;
        }
        count
    }

    fn add(&mut self, mut run: usize, change: i32) {
        while let Some(sum) = self.sums.get_mut(run) {
            *sum = sum.wrapping_add_signed(change);
            run |= run + 1;
        }
    }

    fn recount(&mut self) {
        self.sums.clear();
        self.sums.extend(self.runs.iter().map(|run| run.len() as u32));
        for run in 0..self.sums.len() {
            let sum = self.sums[run];
            if let Some(above) = self.sums.get_mut(run | (run + 1)) {
                *above += sum;
            }
        }
    }
}

/// The same order in one number, which is compared without a branch.
fn wide((score, update): Position) -> i128 {
    (i128::from(score) << 64) | i128::from(update)
}

/// As `partition_point`, with seven probes in each round. Their cache misses overlap.
fn count_ahead(run: &[u32], is_ahead: impl Fn(u32) -> bool) -> usize {
    [RUN_SLOTS / 8, RUN_SLOTS / 64, 1].into_iter().fold(0, |count, stride| {
        let probes = (1..8).filter_map(|n| run.get(count + n * stride - 1));
        count + stride * probes.map(|slot| usize::from(is_ahead(*slot))).sum::<usize>()
    })
}

pub(super) async fn yield_now() {
    let mut has_yielded = false;
    poll_fn(|cx| {
        if replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
