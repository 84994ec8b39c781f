//! One node's calls of the last 15 minutes, in steps. Pure.
//!
//! Steps end at multiples of [`STEP_MS`] on the wall clock, so that those of different nodes can be added.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use millet_core::{GrainId, GrainType};
use millet_proto::{
    admin::{HotGrain, MethodError, SlowGrain},
    wire::{InspectActivityResponse, inspect_activity_response::Tally},
};

use super::type_in;
use crate::service::inspect::name_of;

pub(super) const STEP_MS: u32 = 5000;
/// The steps of a report. They take about 50 KB for each type that is called.
const STEPS: usize = 180;
/// The steps of a minute.
pub(super) const MINUTE: usize = 12;
/// The length of the lists of hot and slow grains.
pub(super) const LISTED: usize = 20;
/// The errors that are kept of one method.
const ERRORS: usize = 8;
/// Nodes poll this type even when they are idle. So its calls show only under its own name, and not in the totals.
const POLLED: &str = "millet.Reminders";

/// What a node reads at the end of a step.
#[derive(Default)]
pub(super) struct Reading {
    /// Since the node's start. In a recorded step: of that step, and without idle types.
    pub(super) tallies: BTreeMap<GrainType, Tally>,
    /// The same by method. It is kept for a minute.
    pub(super) methods: BTreeMap<(GrainType, &'static str), Tally>,
    /// Some errors since the last reading, the newest of a method first.
    pub(super) errors: Vec<MethodError>,
    /// Calls since the last reading.
    pub(super) hot: Vec<(GrainId, u64)>,
    /// The slowest calls since the last reading, with their methods.
    pub(super) slow: Vec<(GrainId, (Duration, &'static str))>,
}

/// The recorded steps.
#[derive(Default)]
pub(in crate::service) struct History {
    totals: Option<BTreeMap<GrainType, Tally>>,
    method_totals: BTreeMap<(GrainType, &'static str), Tally>,
    /// The newest first.
    errors: Vec<MethodError>,
    /// Each with its end; the newest first.
    steps: VecDeque<(u64, Reading)>,
}

impl History {
    /// Ends a step. The first reading only sets the counts from which the first step begins.
    pub(super) fn record(&mut self, end_ms: u64, mut reading: Reading) {
        let method_totals = std::mem::replace(&mut self.method_totals, reading.methods.clone());
        let Some(totals) = self.totals.replace(reading.tallies.clone()) else { return };
        subtract(&mut reading.tallies, &totals);
        subtract(&mut reading.methods, &method_totals);
        let errors = std::mem::take(&mut reading.errors).into_iter();
        self.errors.extend(errors.map(|error| MethodError { time_ms: end_ms, ..error }));
        self.errors.retain(|error| end_ms.abs_diff(error.time_ms) < STEPS as u64 * u64::from(STEP_MS));
        keep_newest(&mut self.errors);
        self.steps.push_front((end_ms, reading));
        // One more, because a report may end before the newest step.
        self.steps.truncate(STEPS + 1);
        if let Some((_, old)) = self.steps.get_mut(MINUTE + 1) {
            (old.hot, old.slow, old.methods) = Default::default();
        }
    }

    /// The steps up to `end_ms`, of the type `only` or, if that is empty, of all.
    pub(super) fn report(&self, only: &str, end_ms: u64) -> InspectActivityResponse {
        let is_wanted = |ty: &GrainType| only.is_empty() || ty.as_str() == only;
        let is_listed = |ty: &GrainType| ty.as_str() == only || (only.is_empty() && ty.as_str() != POLLED);
        let mut report = InspectActivityResponse::default();
        let (mut hot, mut slow) = (BTreeMap::<_, u64>::new(), BTreeMap::new());
        for (ended_ms, step) in &self.steps {
            let age =
                end_ms.checked_sub(*ended_ms).and_then(|ms| usize::try_from(ms / u64::from(STEP_MS)).ok());
            let Some(age) = age.filter(|age| *age < STEPS) else { continue };
            let sum = entry(&mut report.steps, age);
            for (ty, tally) in step.tallies.iter().filter(|(ty, _)| is_wanted(ty)) {
                if is_listed(ty) {
                    add(sum, tally);
                } else {
                    sum.errors += tally.errors;
                }
                let of_type = report.types.entry(ty.to_string()).or_default();
                *entry(&mut of_type.calls, age) += tally.calls;
                if age < MINUTE {
                    add(of_type.last_minute.get_or_insert_default(), tally);
                }
            }
            for ((_, method), tally) in
                step.methods.iter().filter(|((ty, _), _)| age < MINUTE && ty.as_str() == only)
            {
                add(report.methods.entry((*method).to_owned()).or_default(), tally);
            }
            for (grain, calls) in step.hot.iter().filter(|(grain, _)| age < MINUTE && is_listed(&grain.ty)) {
                *hot.entry(grain).or_default() += calls;
            }
            for (grain, call) in step.slow.iter().filter(|(grain, _)| age < MINUTE && is_listed(&grain.ty)) {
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
        report.errors.extend(self.errors.iter().filter(|error| type_in(&error.name) == only).cloned());
        report
    }
}

/// Sorts errors, the newest first, and keeps [`ERRORS`] of each method. Equal errors of one grain are kept once.
pub(super) fn keep_newest(errors: &mut Vec<MethodError>) {
    errors.sort_by_key(|error| Reverse(error.time_ms));
    let mut by_method = BTreeMap::<_, Vec<_>>::new();
    errors.retain(|error| {
        let kept = by_method.entry((type_in(&error.name).to_owned(), error.method.clone())).or_default();
        let this = (error.name.clone(), error.text.clone());
        let is_kept = kept.len() < ERRORS && !kept.contains(&this);
        if is_kept {
            kept.push(this);
        }
        is_kept
    });
}

/// Leaves what was counted since `before`, without the entries that were idle.
fn subtract<K: Ord>(tallies: &mut BTreeMap<K, Tally>, before: &BTreeMap<K, Tally>) {
    tallies.retain(|key, tally| {
        if let Some(before) = before.get(key) {
            combine(tally, before, u64::saturating_sub);
        }
        tally.calls > 0 || tally.errors > 0 || tally.latency.iter().any(|count| *count > 0)
    });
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
            let reading = Reading {
                tallies: [(ty.clone(), tally(n))].into(),
                methods: [((ty.clone(), "work"), tally(n))].into(),
                errors: Vec::new(),
                hot: vec![(grain, 10)],
                slow,
            };
            history.record(n * 5000, reading);
        }
        assert_eq!(history.steps.len(), STEPS + 1);
        let report = history.report("", 499 * 5000);
        assert_eq!(report.steps, vec![tally(1); STEPS]);
        assert_eq!(report.types["t.T"].last_minute, Some(tally(12)));
        assert_eq!((report.hot[0].calls_per_second, report.slow[0].took_ms), (2.0, 512_000.0));
        assert!(report.methods.is_empty());
        assert_eq!(history.report("t.T", 499 * 5000).methods["work"], tally(12));
        let other = history.report("t.Other", 499 * 5000);
        assert!(other.types.is_empty() && other.hot.is_empty() && other.slow.is_empty());
        assert_eq!(history.report("", u64::MAX), InspectActivityResponse::default());
    }

    #[test]
    fn a_rare_error_outlasts_a_flood_of_another_method_but_not_15_minutes() {
        let (ty, mut history) = (GrainType::new("t.T").unwrap(), History::default());
        for n in 0..100 {
            let name = Some(name_of(&GrainId::new(ty.clone(), Key::Int(n))));
            let method = if n == 1 { "rare" } else { "often" }.into();
            let errors = vec![MethodError { name, method, ..MethodError::default() }; 2];
            history.record(n * 5000, Reading { errors, ..Reading::default() });
        }
        let steps = history.report("t.T", 0).errors.into_iter().map(|error| error.time_ms / 5000);
        assert_eq!(Vec::from_iter(steps), [99, 98, 97, 96, 95, 94, 93, 92, 1]);
        assert!(history.report("t.Other", 0).errors.is_empty());
        history.record(279 * 5000, Reading::default());
        assert!(history.errors.is_empty());
    }

    #[test]
    fn an_idle_node_shows_no_calls() {
        let (ty, mut history) = (GrainType::new(POLLED).unwrap(), History::default());
        for n in 0..2 {
            let tallies = [(ty.clone(), Tally { calls: 80 * n, errors: n, latency: Vec::new() })].into();
            let hot = vec![(GrainId::new(ty.clone(), Key::Int(0)), 16)];
            history.record(n * 5000, Reading { tallies, hot, ..Reading::default() });
        }
        let (all, own) = (history.report("", 5000), history.report(POLLED, 5000));
        assert_eq!((all.steps[0].calls, all.steps[0].errors, all.hot.len()), (0, 1, 0));
        assert_eq!((own.steps[0].calls, own.hot.len()), (80, 1));
    }
}
