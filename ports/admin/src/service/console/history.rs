//! One node's calls of the last 15 minutes, in steps. Pure.
//!
//! Steps end at multiples of [`STEP_MS`] on the wall clock, so that those of different nodes can be added.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use millet_core::{GrainId, GrainType};
use millet_proto::{
    admin::{HotGrain, SlowGrain},
    wire::{InspectActivityResponse, inspect_activity_response::Tally},
};

use crate::service::inspect::name_of;

pub(super) const STEP_MS: u32 = 5000;
/// The steps of a report. They take about 50 KB for each type that is called.
const STEPS: usize = 180;
/// The steps of a minute.
pub(super) const MINUTE: usize = 12;
/// The length of the lists of hot and slow grains.
pub(super) const LISTED: usize = 20;

/// What a node reads at the end of a step.
#[derive(Default)]
pub(super) struct Reading {
    /// Since the node's start. In a recorded step: of that step, and without idle types.
    pub(super) tallies: BTreeMap<GrainType, Tally>,
    /// Calls since the last reading.
    pub(super) hot: Vec<(GrainId, u64)>,
    /// The slowest calls since the last reading, with their methods.
    pub(super) slow: Vec<(GrainId, (Duration, &'static str))>,
}

/// The recorded steps.
#[derive(Default)]
pub(in crate::service) struct History {
    totals: Option<BTreeMap<GrainType, Tally>>,
    /// Each with its end; the newest first.
    steps: VecDeque<(u64, Reading)>,
}

impl History {
    /// Ends a step. The first reading only sets the counts from which the first step begins.
    pub(super) fn record(&mut self, end_ms: u64, mut reading: Reading) {
        let Some(totals) = self.totals.replace(reading.tallies.clone()) else { return };
        reading.tallies.retain(|ty, tally| {
            if let Some(before) = totals.get(ty) {
                combine(tally, before, u64::saturating_sub);
            }
            tally.calls > 0 || tally.errors > 0 || tally.latency.iter().any(|count| *count > 0)
        });
        self.steps.push_front((end_ms, reading));
        // One more, because a report may end before the newest step.
        self.steps.truncate(STEPS + 1);
        if let Some((_, old)) = self.steps.get_mut(MINUTE + 1) {
            (old.hot, old.slow) = Default::default();
        }
    }

    /// The steps up to `end_ms`, of the type `only` or, if that is empty, of all.
    pub(super) fn report(&self, only: &str, end_ms: u64) -> InspectActivityResponse {
        let is_wanted = |ty: &GrainType| only.is_empty() || ty.as_str() == only;
        let mut report = InspectActivityResponse::default();
        let (mut hot, mut slow) = (BTreeMap::<_, u64>::new(), BTreeMap::new());
        for (ended_ms, step) in &self.steps {
            let age =
                end_ms.checked_sub(*ended_ms).and_then(|ms| usize::try_from(ms / u64::from(STEP_MS)).ok());
            let Some(age) = age.filter(|age| *age < STEPS) else { continue };
            let sum = entry(&mut report.steps, age);
            for (ty, tally) in step.tallies.iter().filter(|(ty, _)| is_wanted(ty)) {
                add(sum, tally);
                let of_type = report.types.entry(ty.to_string()).or_default();
                *entry(&mut of_type.calls, age) += tally.calls;
                if age < MINUTE {
                    add(of_type.last_minute.get_or_insert_default(), tally);
                }
            }
            for (grain, calls) in step.hot.iter().filter(|(grain, _)| age < MINUTE && is_wanted(&grain.ty)) {
                *hot.entry(grain).or_default() += calls;
            }
            for (grain, call) in step.slow.iter().filter(|(grain, _)| age < MINUTE && is_wanted(&grain.ty)) {
                let slowest = slow.entry(grain).or_insert(call);
                *slowest = call.max(*slowest);
            }
        }
        let steps = report.steps.len().min(MINUTE);
        report.hot.extend(greatest(hot).map(|(grain, calls)| HotGrain {
            name: Some(name_of(grain)),
            calls_per_second: per_second(calls, steps),
            ..HotGrain::default()
        }));
        report.slow.extend(greatest(slow).map(|(grain, &(took, method))| SlowGrain {
            name: Some(name_of(grain)),
            method: method.into(),
            took_ms: took.as_secs_f64() * 1e3,
            ..SlowGrain::default()
        }));
        report
    }
}

pub(super) fn per_second(count: u64, steps: usize) -> f64 {
    count as f64 * 1e3 / f64::from(STEP_MS) / steps.max(1) as f64
}

pub(super) fn add(sum: &mut Tally, more: &Tally) {
    combine(sum, more, u64::saturating_add);
}

/// The item at `index`. The list grows to have it.
pub(super) fn entry<T: Default>(list: &mut Vec<T>, index: usize) -> &mut T {
    list.resize_with(list.len().max(index + 1), T::default);
    &mut list[index]
}

fn combine(own: &mut Tally, other: &Tally, by: fn(u64, u64) -> u64) {
    (own.calls, own.errors) = (by(own.calls, other.calls), by(own.errors, other.errors));
    own.latency.resize(own.latency.len().max(other.latency.len()), 0);
    own.latency.iter_mut().zip(&other.latency).for_each(|(own, other)| *own = by(*own, *other));
}

fn greatest<K, V: Ord>(values: BTreeMap<K, V>) -> impl Iterator<Item = (K, V)> {
    let mut values = Vec::from_iter(values);
    values.sort_by(|a, b| b.1.cmp(&a.1));
    values.into_iter().take(LISTED)
}

#[cfg(test)]
mod tests {
    use millet_core::Key;

    use super::*;

    #[test]
    fn a_report_has_the_differences_of_15_minutes_and_the_grains_of_one() {
        let (ty, mut history) = (GrainType::new("t.T").unwrap(), History::default());
        let tally = |n| Tally { calls: 10 * n, errors: n, latency: vec![0, n] };
        for n in 100..=500 {
            let grain = GrainId::new(ty.clone(), Key::Int(7));
            let slow = vec![(grain.clone(), (Duration::from_secs(1000 - n), "work"))];
            let reading = Reading { tallies: [(ty.clone(), tally(n))].into(), hot: vec![(grain, 10)], slow };
            history.record(n * 5000, reading);
        }
        assert_eq!(history.steps.len(), STEPS + 1);
        let report = history.report("", 499 * 5000);
        assert_eq!(report.steps, vec![tally(1); STEPS]);
        assert_eq!(report.types["t.T"].last_minute, Some(tally(12)));
        assert_eq!((report.hot[0].calls_per_second, report.slow[0].took_ms), (2.0, 512_000.0));
        let other = history.report("t.Other", 499 * 5000);
        assert!(other.types.is_empty() && other.hot.is_empty() && other.slow.is_empty());
        assert_eq!(history.report("", u64::MAX), InspectActivityResponse::default());
    }
}
