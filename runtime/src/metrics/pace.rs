//! Whether a method's turns are short enough to run on their caller's stack.
//!
//! That saves a local call two task switches. But a caller whose stack runs a turn cannot see its deadline, or start its
//! next call. So a method must earn it with short turns, and a long one takes it away for a time in proportion.

use std::{
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

/// A turn that computes or blocks for longer than this is long.
pub const LONG: Duration = Duration::from_millis(1);
/// The short turns that a method owes at first. A long turn adds one for each [`STEP_US`] that it took.
const SHORT_TURNS: u32 = 64;
const STEP_US: u128 = 100;

/// How many short turns a method still owes.
pub(crate) struct Pace(AtomicU32);

impl Pace {
    pub(crate) fn new() -> Self {
        Self(AtomicU32::new(SHORT_TURNS))
    }

    #[inline]
    pub(crate) fn is_short(&self) -> bool {
        self.0.load(Ordering::Relaxed) == 0
    }

    /// Notes how long a turn ran without waiting.
    pub(crate) fn note(&self, took: Duration) {
        if took > LONG {
            let steps = u32::try_from(took.as_micros() / STEP_US).unwrap_or(u32::MAX);
            self.0.fetch_max(steps.saturating_add(SHORT_TURNS), Ordering::Relaxed);
        } else {
            // An error means that it owes none.
            let _ = self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, |owed| owed.checked_sub(1));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn g5_a_long_turn_is_paid_for_with_short_ones() {
        let pace = Pace::new();
        let owed = || std::iter::from_fn(|| (!pace.is_short()).then(|| pace.note(LONG))).count();
        assert_eq!(owed(), 64);
        pace.note(Duration::from_secs(2));
        assert_eq!(owed(), 64 + 20_000);
    }
}
