//! The warning for slow turns. The runtime reports a turn's length wherever it has read the clock anyway.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use millet_core::{BootTime, GrainId};

/// The least time between two warnings for one grain type.
const QUIET: Duration = Duration::from_secs(10);

/// Warns of the slow turns of one grain type.
#[derive(Default)]
pub struct SlowTurns {
    limit_ns: AtomicU64,
    quiet_until_ns: AtomicU64,
    /// Slow turns that have ended without a warning since the last one.
    skipped: AtomicU64,
}

impl SlowTurns {
    /// A turn is slow from `limit` on. With `None`, none is.
    pub fn set_limit(&self, limit: Option<Duration>) {
        self.limit_ns
            .store(limit.and_then(|limit| limit.as_nanos().try_into().ok()).unwrap_or(u64::MAX), Relaxed);
    }

    /// Whether a turn of this length is to be reported.
    #[inline]
    pub fn is_slow(&self, took: Duration) -> bool {
        took >= Duration::from_nanos(self.limit_ns.load(Relaxed))
    }

    /// Reports a slow turn, which may still be `running`.
    pub fn report(&self, grain: &GrainId, method: &str, took: Duration, running: bool, now: BootTime) {
        let next = |until_ns| (now.0 >= until_ns).then(|| now.after(QUIET).0);
        if self.quiet_until_ns.try_update(Relaxed, Relaxed, next).is_err() {
            self.skipped.fetch_add(u64::from(!running), Relaxed);
            return;
        }
        let skipped = self.skipped.swap(0, Relaxed);
        tracing::warn!(target: "millet_runtime::turns", %grain, method, ?took, running, skipped, "slow turn (node.slow_turn_ms)");
    }
}
