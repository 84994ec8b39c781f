//! What the grains of one type have done, method by method, and how long it took.
//!
//! Every turn is counted; one in [`TIMED`] of a method and thread is timed as well, with the clock reads
//! that the turn makes anyway: the one before its entry check and the one of its exit check.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use millet_core::{Distribution, GrainType, Histogram, Key, MethodId, MethodInfo};

use crate::metrics::{
    busiest::{Busiest, Recorder},
    errors::MethodErrors,
    pace::{LONG, Pace},
    stats::{Counter, RuntimeStats},
    stripe::{Apart, STRIPES, stripe},
};

/// The index of a stripe's histogram of waiting times.
const WAITED: usize = 0;
/// The index of a stripe's histogram of running times.
const RAN: usize = 1;
/// How many histograms come before those of the methods.
const COMMON: usize = 2;
/// Nanoseconds of a step.
const STEP_NS: u64 = 64;

/// One turn in this many is timed, per method and stripe, starting with the first. Timing costs four additions to shared
/// memory, and a method that matters is called often enough for a sample.
pub const TIMED: u64 = 16;
/// 2^32 divided by the golden ratio twice. Its multiples are spread evenly and have no short period (Fibonacci hashing).
/// Timing every 16th turn would time only one of eight grains that are called in turn.
const SPREAD: u64 = 0x61C8_8647;

/// How many counters fill the two cache lines of an `Apart`.
const LINE: usize = 16;

/// What grains of one type have done since the runtime's start.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct TypeFigures {
    /// The grain type that these figures count.
    pub ty: GrainType,
    /// Activations alive now.
    pub activations: u64,
    /// Grains in quarantine now.
    pub quarantined: u64,
    /// Activations that succeeded.
    pub activated: u64,
    /// Activations that failed.
    pub activations_failed: u64,
    /// Outputs that did not leave because their activation's lease had ended.
    pub fenced_outputs: u64,
    /// Calls whose deadline passed before their turn started.
    pub expired: u64,
    /// Calls refused by a full mailbox.
    pub overloaded: u64,
    /// Turns that panicked.
    pub panics: u64,
    /// Turns that ended with an error, the grain's own or the platform's. Panics are not included.
    pub errors: u64,
    /// Turns without a caller: timers, results of spawned work.
    pub background_turns: u64,
    /// From the arrival of a message here to the start of its turn; of the turns that were timed.
    pub waited: Distribution,
    /// From the start of a turn to its reply, saving included; of the turns that were timed.
    pub ran: Distribution,
    /// By method, in order of declaration.
    pub methods: Vec<MethodFigures>,
}

/// What one method has done.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct MethodFigures {
    /// The method's name, as declared.
    pub name: &'static str,
    /// Calls and tells whose turn started.
    pub calls: u64,
    /// Those that ended with an error or a panic.
    pub errors: u64,
    /// From the arrival of a message here to its reply; of the turns that were timed.
    pub latency: Distribution,
}

/// The counters and histograms of one grain type.
pub struct Meter {
    methods: &'static [MethodInfo],
    slots: Slots,
    /// A turn is timed if its number, times [`SPREAD`], has none of these bits.
    untimed_bits: u64,
    /// Lines of counters per stripe. They hold a counter per method, and one for background turns.
    lines: usize,
    /// By stripe, then by slot.
    turns: Box<[Apart<[AtomicU64; LINE]>]>,
    /// By stripe: what turns waited, how long they ran, then the latency of each method.
    times: Box<[Apart<Histogram>]>,
    /// By slot.
    paces: Box<[Pace]>,
    /// See [`TypeFigures::activated`].
    pub activated: Counter,
    /// See [`TypeFigures::activations_failed`].
    pub activations_failed: Counter,
    /// See [`TypeFigures::fenced_outputs`].
    pub fenced_outputs: Counter,
    /// See [`TypeFigures::expired`].
    pub expired: Counter,
    /// See [`TypeFigures::overloaded`].
    pub overloaded: Counter,
    /// See [`TypeFigures::panics`].
    pub panics: Counter,
    errors: Counter,
    /// By slot.
    method_errors: Box<[MethodErrors]>,
    busiest: Recorder,
}

/// How long a timed message waited, in steps of 64 ns, plus one. Zero means not timed. Four bytes fit into `Header` and
/// cover four minutes, longer than any call waits.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Waited(u32);

impl Waited {
    pub(crate) const UNTIMED: Self = Self(0);

    /// Rounds down to a step.
    #[inline]
    pub fn of(waited: Duration) -> Self {
        let steps = waited.as_nanos() / u128::from(STEP_NS);
        Self(u32::try_from(steps).unwrap_or(u32::MAX).saturating_add(1))
    }

    /// `None` if the turn is not timed.
    #[inline]
    pub fn read(self) -> Option<Duration> {
        let steps = self.0.checked_sub(1)?;
        Some(Duration::from_nanos(u64::from(steps) * STEP_NS))
    }
}

impl Meter {
    /// For a type with these methods.
    pub fn new(methods: &'static [MethodInfo]) -> Self {
        let slots = Slots::new(methods);
        let lines = methods.len() / LINE + 1;
        let histograms = STRIPES * (COMMON + methods.len());
        Self {
            methods,
            slots,
            untimed_bits: (TIMED - 1) << (32 - TIMED.ilog2()),
            lines,
            turns: (0..STRIPES * lines).map(|_| Apart::default()).collect(),
            times: (0..histograms).map(|_| Apart::default()).collect(),
            paces: (0..=methods.len()).map(|_| Pace::new()).collect(),
            activated: Counter::default(),
            activations_failed: Counter::default(),
            fenced_outputs: Counter::default(),
            expired: Counter::default(),
            overloaded: Counter::default(),
            panics: Counter::default(),
            errors: Counter::default(),
            method_errors: methods.iter().map(|_| MethodErrors::default()).collect(),
            busiest: Recorder::default(),
        }
    }

    /// Times every turn if `is_on`.
    #[must_use]
    pub fn timing_all(self, is_on: bool) -> Self {
        if is_on { Self { untimed_bits: 0, ..self } } else { self }
    }

    /// Counts the start of a turn; true if it is to be timed.
    #[inline]
    pub fn turn(&self, method: MethodId) -> bool {
        let before = self.counter(stripe(), self.slots.of(method)).fetch_add(1, Ordering::Relaxed);
        before.wrapping_mul(SPREAD) & self.untimed_bits == 0
    }

    /// Whether the method may run on its caller's stack.
    #[inline]
    pub fn is_short(&self, method: MethodId) -> bool {
        self.paces[self.slots.of(method)].is_short()
    }

    /// Notes how long a turn ran before it ended or first waited.
    pub fn note_pace(&self, method: MethodId, took: Duration) {
        self.paces[self.slots.of(method)].note(took);
    }

    /// As `note_pace`, for a time that need not hold a turn at all.
    pub fn note_if_long(&self, method: MethodId, took: Duration) {
        if took > LONG {
            self.note_pace(method, took);
        }
    }

    /// Counts the start of a background turn.
    pub fn background(&self) {
        self.counter(stripe(), self.methods.len()).fetch_add(1, Ordering::Relaxed);
    }

    /// Records a timed turn at its exit check. `took` counts from the arrival of its message.
    #[cold]
    pub fn ended(&self, method: MethodId, waited: Duration, took: Duration) {
        let first = stripe() * (COMMON + self.methods.len());
        let time = |histogram: usize, took: Duration| self.times[first + histogram].0.record(took);
        time(WAITED, waited);
        time(RAN, took.saturating_sub(waited));
        let slot = self.slots.of(method);
        if slot < self.methods.len() {
            time(COMMON + slot, took);
        }
    }

    /// Counts a turn that has ended with an error. `text` is called only for the few that are kept.
    #[cold]
    pub fn note_error(&self, key: &Key, method: MethodId, text: &dyn Fn() -> String) {
        self.errors.add(1);
        self.note_failed_call(key, method, text);
    }

    /// Counts an error or a panic under its method.
    pub fn note_failed_call(&self, key: &Key, method: MethodId, text: &dyn Fn() -> String) {
        let slot = self.slots.of(method);
        if let Some(info) = self.methods.get(slot) {
            self.method_errors[slot].note(key, info.name, text);
        }
    }

    /// Notes the grain of a call that is timed, or was long.
    pub fn note_grain(&self, key: &Key, method: MethodId, took: Duration, is_timed: bool) {
        let Some(mut busiest) = self.busiest.own() else { return };
        if is_timed {
            busiest.count(key, if self.untimed_bits == 0 { 1 } else { TIMED });
        }
        if took > LONG {
            busiest.time(key, self.methods.get(self.slots.of(method)).map_or("", |info| info.name), took);
        }
    }

    /// The hot and slow grains, and some errors, since the last call. The first call starts their recording.
    pub fn take_busiest(&self) -> Busiest {
        let failed = self.method_errors.iter().flat_map(MethodErrors::take).collect();
        Busiest { failed, ..self.busiest.take() }
    }

    /// Adds this type's counts to the runtime's totals.
    pub fn add_to(&self, stats: &mut RuntimeStats) {
        let turns = self.turns.iter().flat_map(|line| &line.0).map(|n| n.load(Ordering::Relaxed));
        stats.turns += turns.sum::<u64>();
        stats.activated += self.activated.get();
        stats.activations_failed += self.activations_failed.get();
        stats.fenced_outputs += self.fenced_outputs.get();
        stats.expired += self.expired.get();
        stats.overloaded += self.overloaded.get();
        stats.panics += self.panics.get();
    }

    /// All figures of this type. The host supplies `activations` and `quarantined`.
    pub fn read(&self, ty: &GrainType, activations: u64, quarantined: u64) -> TypeFigures {
        let methods = self.methods.iter().enumerate().map(|(slot, info)| MethodFigures {
            name: info.name,
            calls: self.turns_of(slot),
            errors: self.method_errors[slot].count.get(),
            latency: self.time(COMMON + slot),
        });
        TypeFigures {
            ty: ty.clone(),
            activations,
            quarantined,
            activated: self.activated.get(),
            activations_failed: self.activations_failed.get(),
            fenced_outputs: self.fenced_outputs.get(),
            expired: self.expired.get(),
            overloaded: self.overloaded.get(),
            panics: self.panics.get(),
            errors: self.errors.get(),
            background_turns: self.turns_of(self.methods.len()),
            waited: self.time(WAITED),
            ran: self.time(RAN),
            methods: methods.collect(),
        }
    }

    fn turns_of(&self, slot: usize) -> u64 {
        (0..STRIPES).map(|stripe| self.counter(stripe, slot).load(Ordering::Relaxed)).sum()
    }

    #[inline]
    fn counter(&self, stripe: usize, slot: usize) -> &AtomicU64 {
        &self.turns[stripe * self.lines + slot / LINE].0[slot % LINE]
    }

    fn time(&self, histogram: usize) -> Distribution {
        let mut all = Distribution::default();
        for stripe in 0..STRIPES {
            all.add(&self.times[stripe * (COMMON + self.methods.len()) + histogram].0.read());
        }
        all
    }
}

/// Maps a method id to its slot. The hash table is at most half full, so linear probing ends quickly.
struct Slots {
    /// Empty entries hold `none`, the slot after the last method's.
    table: Box<[(MethodId, usize)]>,
    none: usize,
}

impl Slots {
    fn new(methods: &[MethodInfo]) -> Self {
        let (none, size) = (methods.len(), (2 * methods.len()).next_power_of_two().max(2));
        let mut table = vec![(MethodId(0), none); size].into_boxed_slice();
        for (slot, info) in methods.iter().enumerate() {
            let mut at = info.id.0 as usize & (size - 1);
            while table[at].1 != none {
                at = (at + 1) & (size - 1);
            }
            table[at] = (info.id, slot);
        }
        Self { table, none }
    }

    /// The slot of a method, or `none` if the service has no such method.
    #[inline]
    fn of(&self, method: MethodId) -> usize {
        // Its length is a power of two.
        let mask = self.table.len() - 1;
        let mut at = method.0 as usize;
        loop {
            let (id, slot) = self.table[at & mask];
            if id == method || slot == self.none {
                return slot;
            }
            at = at.wrapping_add(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn method(name: &'static str) -> MethodInfo {
        MethodInfo { name, id: MethodId::of(name), shared: false, idempotent: false }
    }
    const THREE: [MethodInfo; 3] = [method("Add"), method("Take"), method("Total")];
    const NAMES: [&str; 40] = [
        "a0", "a1", "a2", "a3", "a4", "a5", "a6", "a7", "a8", "a9", "b0", "b1", "b2", "b3", "b4", "b5", "b6",
        "b7", "b8", "b9", "c0", "c1", "c2", "c3", "c4", "c5", "c6", "c7", "c8", "c9", "d0", "d1", "d2", "d3",
        "d4", "d5", "d6", "d7", "d8", "d9",
    ];

    fn read(meter: &Meter) -> TypeFigures {
        meter.read(&GrainType::new("t.T").expect("a good name"), 0, 0)
    }

    /// Every turn is counted under its method; of one in sixteen the times are kept.
    #[test]
    fn turns_are_counted_and_one_in_sixteen_is_timed() {
        let meter = Meter::new(&THREE);
        for _ in 0..33 {
            if meter.turn(THREE[1].id) {
                let waited = Waited::of(Duration::from_micros(32)).read().expect("timed");
                meter.ended(THREE[1].id, waited, Duration::from_micros(100));
            }
        }
        meter.background();
        let figures = read(&meter);
        let calls: Vec<_> = figures.methods.iter().map(|m| (m.name, m.calls, m.latency.count())).collect();
        assert_eq!(calls, [("Add", 0, 0), ("Take", 33, 3), ("Total", 0, 0)]);
        let mut stats = RuntimeStats::default();
        meter.add_to(&mut stats);
        assert_eq!((figures.background_turns, stats.turns), (1, 34));
        let micros = |d: &Distribution| (d.count(), d.sum.as_micros());
        assert_eq!(micros(&figures.waited), (3, 96));
        assert_eq!(micros(&figures.ran), (3, 204));
        assert_eq!(micros(&figures.methods[1].latency), (3, 300));
    }

    #[test]
    fn grains_that_are_called_in_turn_are_rated_alike() {
        let (meter, mut rated) = (Meter::new(&THREE), [0; 8]);
        meter.take_busiest();
        for _step in 0..12 {
            for key in (0..400).map(|n| Key::Int(n % 8)) {
                meter.note_grain(&key, THREE[0].id, Duration::ZERO, meter.turn(THREE[0].id));
            }
            let hot = meter.take_busiest().hot;
            for (n, calls) in (0..).zip(&mut rated) {
                *calls += hot.iter().find(|hot| hot.key == Key::Int(n)).map_or(0, |hot| hot.calls);
            }
        }
        assert!(rated.iter().all(|calls| (540..=660).contains(calls)), "each had 600: {rated:?}");
    }

    #[test]
    fn a_wait_is_kept_in_four_bytes_to_64_nanoseconds() {
        assert_eq!(Waited::default().read(), None);
        for ns in [0, 64, 1_000_000, 60_000_000_000] {
            let wait = Duration::from_nanos(ns);
            let read = Waited::of(wait + Duration::from_nanos(63)).read().expect("timed");
            assert!(read >= wait && read < wait + Duration::from_nanos(64), "{read:?} for {wait:?}");
        }
        assert!(Waited::of(Duration::from_secs(3600)).read() > Some(Duration::from_secs(240)));
    }

    /// However many methods there are, each has a place of its own.
    #[test]
    fn every_method_has_a_place_of_its_own() {
        let many: &'static [MethodInfo] = NAMES.map(method).to_vec().leak();
        for methods in [&many[..1], &many[..15], &many[..16], &many[..17], many] {
            let meter = Meter::new(methods);
            for (n, info) in methods.iter().enumerate() {
                for _ in 0..=n {
                    meter.turn(info.id);
                }
            }
            let figures = read(&meter);
            let calls: Vec<u64> = figures.methods.iter().map(|m| m.calls).collect();
            assert_eq!(calls, (1..=methods.len() as u64).collect::<Vec<_>>());
            meter.turn(MethodId(7));
            assert_eq!(read(&meter).background_turns, 1, "a method of no service");
        }
    }
}
