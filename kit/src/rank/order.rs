//! Slots in the order of their positions: short sorted runs, and a Fenwick tree of their lengths. Pure.
//! A run holds no positions, so an entry takes four bytes here. The caller looks them up.
//!
//! A load only distributes the slots to long runs, as a sample sort does. Each is sorted and split at its first use.

use std::{future::poll_fn, hint::select_unpredictable, mem::replace, ops::Range, task::Poll};

use super::{bucket::UNRANKED, tree::Position};

/// A run splits at this length, which `count_ahead` searches in three rounds. Two neighbours with half as many together merge.
const RUN_SLOTS: usize = 512;
/// A load samples one of so many slots.
const SAMPLE_SLOTS: u32 = 256;
/// Samples for each run of a load. Shorter runs would be too many for the processor's cache.
const RUN_SAMPLES: usize = 24;
/// A load searches the runs of so many entries together.
const BATCH_ENTRIES: usize = 64;
/// A [`Guide`] has about so many cells for each run.
const RUN_CELLS: u64 = 8;
/// Slots that a load distributes without letting other grains run.
const YIELD_SLOTS: u32 = 1 << 15;

#[derive(Default)]
pub(super) struct Order {
    /// None is empty. One with `RUN_SLOTS` or more is not sorted yet.
    runs: Vec<Vec<u32>>,
    /// For each run, a position that none of its entries is behind, and that all later entries are behind.
    bounds: Vec<i128>,
    /// Item `n` is the sum of the lengths of the runs `n & (n + 1)..=n`.
    sums: Vec<u32>,
}

/// Narrows a load's search to the runs that can hold a score. Its cells have equal widths on the [`log_scale`].
struct Guide {
    lowest: i64,
    highest: i64,
    shift: u32,
    /// The first run of each cell. That is also the last run of the cell before.
    first_runs: Vec<u32>,
}

impl Guide {
    /// `bounds` lacks that of the last run.
    fn new(bounds: &[i128]) -> Self {
        let [lowest, highest] = [bounds.first(), bounds.last()].map(|end| end.copied().map_or(0, log_scale));
        let span = highest.abs_diff(lowest);
        let shift = (span / (RUN_CELLS * bounds.len() as u64 + 1)).next_power_of_two().ilog2();
        let guide = Self { lowest, highest, shift, first_runs: Vec::new() };
        let first_run = |cell| bounds.partition_point(|bound| guide.cell(*bound) < cell) as u32;
        Self { first_runs: (0..=guide.cell(i128::MAX) + 1).map(first_run).collect(), ..guide }
    }

    fn cell(&self, position: i128) -> usize {
        ((log_scale(position).clamp(self.lowest, self.highest) - self.lowest) >> self.shift) as usize
    }

    fn runs_for(&self, position: i128) -> Range<usize> {
        let cell = self.cell(position);
        self.first_runs[cell] as usize..self.first_runs[cell + 1] as usize + 1
    }
}

impl Order {
    /// Orders the slots that are not `UNRANKED`.
    pub async fn of(slot_count: u32, position_of: impl Fn(u32) -> Position) -> Self {
        let bounds = sampled_bounds(slot_count, &position_of);
        let guide = Guide::new(&bounds[..bounds.len() - 1]);
        let capacity = slot_count as usize / bounds.len() * 4 / 3;
        let mut runs = Vec::from_iter(bounds.iter().map(|_| Vec::with_capacity(capacity)));
        for first in (0..slot_count).step_by(YIELD_SLOTS as usize) {
            if first > 0 {
                yield_now().await;
            }
            distribute(
                first..slot_count.min(first.saturating_add(YIELD_SLOTS)),
                &position_of,
                &bounds,
                &guide,
                &mut runs,
            );
        }
        for run in runs.iter_mut().filter(|run| run.len() < RUN_SLOTS) {
            run.sort_unstable_by_key(|slot| position_of(*slot));
        }
        let (runs, bounds) = runs.into_iter().zip(bounds).filter(|(run, _)| !run.is_empty()).unzip();
        let mut order = Self { runs, bounds, sums: Vec::new() };
        order.recount();
        order
    }

    pub fn entry_count(&self) -> u64 {
        self.count_before(self.runs.len())
    }

    /// The number of entries before this one.
    pub fn index_of(&mut self, slot: u32, position_of: impl Fn(u32) -> Position) -> u64 {
        let (run, at) = self.locate(slot, position_of);
        self.count_before(run) + at as u64
    }

    /// The slots after the first `skip`.
    pub fn after(
        &mut self,
        mut skip: u64,
        position_of: impl Fn(u32) -> Position,
    ) -> impl Iterator<Item = u32> {
        let mut run = 0;
        for step in (0..=self.sums.len().max(1).ilog2()).rev().map(|bit| 1_usize << bit) {
            if let Some(&sum) = self.sums.get(run + step - 1).filter(|sum| u64::from(**sum) <= skip) {
                (run, skip) = (run + step, skip - u64::from(sum));
            }
        }
        std::iter::from_fn(move || {
            loop {
                let slots = self.runs.get(run)?;
                if slots.len() >= RUN_SLOTS {
                    self.sort(run, &position_of);
                } else if let Some(slot) = slots.get(skip as usize) {
                    skip += 1;
                    return Some(*slot);
                } else {
                    (run, skip) = (run + 1, skip - slots.len() as u64);
                }
            }
        })
    }

    pub fn insert(&mut self, slot: u32, position_of: impl Fn(u32) -> Position) {
        let position = wide(position_of(slot));
        let Some(last) = self.bounds.last_mut() else {
            *self = Self { runs: vec![vec![slot]], bounds: vec![position], sums: vec![1] };
            return;
        };
        *last = position.max(*last);
        let run = self.sorted_run_for(position, &position_of);
        let slots = &mut self.runs[run];
        slots.insert(count_ahead(slots, |other| wide(position_of(other)) < position), slot);
        if slots.len() < RUN_SLOTS {
            return self.add(run, 1);
        }
        let behind = slots.split_off(RUN_SLOTS / 2);
        self.bounds.insert(run, wide(position_of(slots[slots.len() - 1])));
        self.runs.insert(run + 1, behind);
        self.recount();
    }

    /// The slot must still have its position.
    pub fn remove(&mut self, slot: u32, position_of: impl Fn(u32) -> Position) {
        let (run, at) = self.locate(slot, position_of);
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

    fn sorted_run_for(&mut self, position: i128, position_of: impl Fn(u32) -> Position) -> usize {
        loop {
            let run = self.bounds.partition_point(|bound| *bound < position);
            if self.runs[run].len() < RUN_SLOTS {
                return run;
            }
            self.sort(run, &position_of);
        }
    }

    /// Replaces a long run with sorted ones. The last of them keeps its bound.
    #[cold]
    fn sort(&mut self, run: usize, position_of: impl Fn(u32) -> Position) {
        let mut entries = Vec::from_iter(self.runs[run].iter().map(|slot| (position_of(*slot), *slot)));
        entries.sort_unstable_by_key(|(position, _)| wide(*position));
        let pieces = entries.chunks(RUN_SLOTS * 3 / 4);
        let bounds = pieces.clone().map(|piece| wide(piece[piece.len() - 1].0));
        self.bounds.splice(run..run, bounds.take(pieces.len() - 1));
        let runs = pieces.map(|piece| {
            let mut slots = Vec::with_capacity(piece.len() * 4 / 3);
            slots.extend(piece.iter().map(|(_, slot)| slot));
            slots
        });
        self.runs.splice(run..=run, runs);
        self.recount();
    }

    /// Scans the run, since each step of a binary search would miss the processor's cache.
    fn locate(&mut self, slot: u32, position_of: impl Fn(u32) -> Position) -> (usize, usize) {
        let run = self.sorted_run_for(wide(position_of(slot)), position_of);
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

/// Bounds for runs of similar lengths. No position is behind the last.
fn sampled_bounds(slot_count: u32, position_of: impl Fn(u32) -> Position) -> Vec<i128> {
    // A fixed stride could follow a pattern in imported scores.
    let pick = |n: u32| n * SAMPLE_SLOTS + (n.wrapping_mul(0x9E37_79B9) >> 16) % SAMPLE_SLOTS;
    let sample = (0..slot_count / SAMPLE_SLOTS).map(pick).map(position_of);
    let mut sample = Vec::from_iter(sample.filter(|position| *position != UNRANKED).map(wide));
    sample.sort_unstable();
    sample.iter().copied().step_by(RUN_SAMPLES).skip(1).chain([i128::MAX]).collect()
}

/// Appends each ranked slot to its run. The binary searches of a batch advance together, so that their steps overlap.
fn distribute(
    slots: Range<u32>,
    position_of: impl Fn(u32) -> Position,
    bounds: &[i128],
    guide: &Guide,
    runs: &mut [Vec<u32>],
) {
    let mut batch = Vec::with_capacity(BATCH_ENTRIES);
    for first in slots.clone().step_by(BATCH_ENTRIES) {
        let mut candidates = 1;
        for slot in (first..slots.end).take(BATCH_ENTRIES) {
            let position = wide(position_of(slot));
            if position != wide(UNRANKED) {
                let possible = guide.runs_for(position);
                candidates = candidates.max(possible.len());
                batch.push((position, slot, possible.start));
            }
        }
        batch.iter_mut().for_each(|(.., run)| *run = (bounds.len() - candidates).min(*run));
        while candidates > 1 {
            let half = candidates / 2;
            for (position, _, run) in &mut batch {
                *run = select_unpredictable(bounds[*run + half - 1] < *position, *run + half, *run);
            }
            candidates -= half;
        }
        batch.drain(..).for_each(|(_, slot, run)| runs[run].push(slot));
    }
}

/// Grows as the logarithm of the score does, and never falls. Most boards have many low scores and a few high ones.
fn log_scale(position: i128) -> i64 {
    let score = (position >> 64) as i64;
    (score as f64).abs().to_bits().saturating_sub(0.5_f64.to_bits()).cast_signed() * score.signum()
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
