//! How long things take: counted in fixed buckets, without locks, and read while others write.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

/// Upper bounds of the buckets, 1-2-5 a decade from a microsecond (an inline turn takes less) to ten
/// seconds (the default deadline); longer ones share a last bucket without a bound.
pub const BOUNDS: [Duration; 22] = {
    const fn us(n: u64) -> Duration {
        Duration::from_micros(n)
    }
    const fn ms(n: u64) -> Duration {
        Duration::from_millis(n)
    }
    [
        us(1),
        us(2),
        us(5),
        us(10),
        us(20),
        us(50),
        us(100),
        us(200),
        us(500),
        ms(1),
        ms(2),
        ms(5),
        ms(10),
        ms(20),
        ms(50),
        ms(100),
        ms(200),
        ms(500),
        ms(1_000),
        ms(2_000),
        ms(5_000),
        ms(10_000),
    ]
};

/// The same in nanoseconds.
const BOUNDS_NS: [u64; BOUNDS.len()] = {
    let (mut ns, mut n) = ([0; BOUNDS.len()], 0);
    while n < ns.len() {
        ns[n] = BOUNDS[n].as_secs() * 1_000_000_000 + BOUNDS[n].subsec_nanos() as u64;
        n += 1;
    }
    ns
};

/// [`BOUNDS`] and the bucket of everything longer.
pub const BUCKETS: usize = BOUNDS.len() + 1;

/// A histogram that many threads record into.
#[derive(Debug, Default)]
pub struct Histogram {
    counts: [AtomicU64; BUCKETS],
    sum_ns: AtomicU64,
}

impl Histogram {
    /// Counts one duration; one that is exactly a bound belongs to that bound's bucket.
    pub fn record(&self, took: Duration) {
        let ns = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        // Most are short: one look after the other finds those first.
        let bucket = BOUNDS_NS.iter().position(|bound| ns <= *bound).unwrap_or(BOUNDS.len());
        self.counts[bucket].fetch_add(1, Ordering::Relaxed);
        // Over after 584 years of sum.
        self.sum_ns.fetch_add(ns, Ordering::Relaxed);
    }

    /// What was recorded so far. Buckets and sum are read one after the other: what is recorded meanwhile
    /// may be in one and not yet in the other.
    pub fn read(&self) -> Distribution {
        Distribution {
            counts: std::array::from_fn(|n| self.counts[n].load(Ordering::Relaxed)),
            sum: Duration::from_nanos(self.sum_ns.load(Ordering::Relaxed)),
        }
    }
}

/// What a [`Histogram`] held at one moment.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Distribution {
    /// How many fell into each bucket; not cumulative.
    pub counts: [u64; BUCKETS],
    /// The sum of all recorded durations.
    pub sum: Duration,
}

impl Distribution {
    /// How many durations there are.
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// Adds what another part of the same histogram holds.
    pub fn add(&mut self, other: &Self) {
        self.counts.iter_mut().zip(other.counts).for_each(|(mine, theirs)| *mine += theirs);
        self.sum += other.sum;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_counted_in_the_first_bucket_whose_bound_it_does_not_exceed() {
        let bucket = |took| {
            let histogram = Histogram::default();
            histogram.record(took);
            let read = histogram.read();
            assert_eq!((read.count(), read.sum), (1, took));
            read.counts.iter().position(|n| *n == 1)
        };
        assert_eq!(bucket(Duration::ZERO), Some(0));
        assert_eq!(bucket(Duration::from_micros(1)), Some(0));
        assert_eq!(bucket(Duration::from_nanos(1_001)), Some(1));
        assert_eq!(bucket(Duration::from_millis(3)), Some(11));
        assert_eq!(bucket(Duration::from_secs(10)), Some(BUCKETS - 2));
        assert_eq!(bucket(Duration::from_secs(11)), Some(BUCKETS - 1));
    }

    #[test]
    fn the_bounds_rise_and_parts_add_up() {
        assert!(BOUNDS.is_sorted_by(|a, b| a < b));
        let (one, other) = (Histogram::default(), Histogram::default());
        one.record(Duration::from_millis(1));
        other.record(Duration::from_millis(1));
        other.record(Duration::from_secs(60));
        let mut all = one.read();
        all.add(&other.read());
        assert_eq!((all.count(), all.sum), (3, Duration::from_millis(60_002)));
    }
}
