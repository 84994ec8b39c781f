//! The longest deadline of each grain type, and the report of one that is longer (W5).
//!
//! Released programs ask for any time and get a minute. So a longer deadline is cut, with a warning, and not refused.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use millet_core::limits;

/// The first cut is logged, and then one in so many.
const WARN_EVERY: u64 = 1024;

/// What the types that a node knows allow.
pub(crate) struct Deadlines {
    longest: BTreeMap<&'static str, Duration>,
    /// How many were longer.
    pub(crate) cuts: AtomicU64,
}

impl Deadlines {
    pub(crate) fn new(types: impl Iterator<Item = (&'static str, Duration)>) -> Self {
        Self { longest: types.collect(), cuts: AtomicU64::new(0) }
    }

    /// The time that a call of this type gets.
    #[inline]
    pub(crate) fn allow(&self, ty: &str, wanted: Duration) -> Duration {
        if wanted <= limits::MAX_DEADLINE { wanted } else { self.allow_long(ty, wanted) }
    }

    #[cold]
    fn allow_long(&self, ty: &str, wanted: Duration) -> Duration {
        let allowed = self.longest.get(ty).copied().unwrap_or(limits::MAX_DEADLINE);
        if wanted > allowed && self.cuts.fetch_add(1, Relaxed).is_multiple_of(WARN_EVERY) {
            tracing::warn!(
                ty,
                ?wanted,
                ?allowed,
                "a deadline is cut; ask for less, or give the type `GrainOptions::max_deadline` and register it on this node"
            );
        }
        wanted.min(allowed)
    }
}
