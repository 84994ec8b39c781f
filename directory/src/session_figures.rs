//! Statistics of this node's sessions, counted from the keeper's events: renewals, freezes and ends.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use millet_core::BootTime;

/// Counted on the keeper's thread.
#[derive(Debug, Default)]
pub(crate) struct SessionCounters {
    renewals: AtomicU64,
    /// Nanoseconds of the boot clock; 0 before the first.
    renewed_ns: AtomicU64,
    freezes: AtomicU64,
    /// Since when it is frozen; 0 while it is not.
    frozen_ns: AtomicU64,
    /// All freezes that are over, together.
    froze_ns: AtomicU64,
    sessions: AtomicU64,
    /// When the newest began; 0 before the first.
    begun_ns: AtomicU64,
    ended: AtomicU64,
}

/// Statistics of this node's sessions since its start.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct SessionFigures {
    /// How many sessions have begun.
    pub sessions: u64,
    /// How long ago the newest one began; `None` before the first.
    pub age: Option<Duration>,
    /// Sessions that ended, by a leave too.
    pub ended: u64,
    /// Renewals that were answered.
    pub renewals: u64,
    /// How long ago the last one was heard of; `None` before the first.
    pub last_renewal: Option<Duration>,
    /// What is left of the session's validity; zero without a session, or while it is frozen.
    pub valid_for: Duration,
    /// How often a session was not renewed in time.
    pub freezes: u64,
    /// How long sessions were frozen, all times together, the one under way included.
    pub frozen: Duration,
}

impl SessionCounters {
    pub(crate) fn begun(&self, now: BootTime) {
        self.begun_ns.store(now.0.max(1), Ordering::Relaxed);
        self.sessions.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn renewed(&self, now: BootTime) {
        self.renewals.fetch_add(1, Ordering::Relaxed);
        self.renewed_ns.store(now.0.max(1), Ordering::Relaxed);
    }

    pub(crate) fn frozen(&self, now: BootTime) {
        self.freezes.fetch_add(1, Ordering::Relaxed);
        self.frozen_ns.store(now.0.max(1), Ordering::Relaxed);
    }

    /// Notes that the session has thawed or ended, and adds up how long it was frozen.
    pub(crate) fn no_longer_frozen(&self, now: BootTime) {
        let since = self.frozen_ns.swap(0, Ordering::Relaxed);
        if since > 0 {
            self.froze_ns.fetch_add(now.0.saturating_sub(since), Ordering::Relaxed);
        }
    }

    pub(crate) fn ended(&self, now: BootTime) {
        self.ended.fetch_add(1, Ordering::Relaxed);
        self.no_longer_frozen(now);
    }

    /// `valid_until`: of the session that there is.
    pub(crate) fn read(&self, now: BootTime, valid_until: Option<BootTime>) -> SessionFigures {
        let at = |field: &AtomicU64| Some(field.load(Ordering::Relaxed)).filter(|ns| *ns > 0).map(BootTime);
        let frozen_now = at(&self.frozen_ns).map_or(Duration::ZERO, |since| now.since(since));
        SessionFigures {
            sessions: self.sessions.load(Ordering::Relaxed),
            age: at(&self.begun_ns).map(|then| now.since(then)),
            ended: self.ended.load(Ordering::Relaxed),
            renewals: self.renewals.load(Ordering::Relaxed),
            last_renewal: at(&self.renewed_ns).map(|then| now.since(then)),
            valid_for: valid_until.map_or(Duration::ZERO, |until| until.since(now)),
            freezes: self.freezes.load(Ordering::Relaxed),
            frozen: Duration::from_nanos(self.froze_ns.load(Ordering::Relaxed)) + frozen_now,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_freeze_counts_while_it_lasts_and_after_it() {
        let at = |s: u64| BootTime(s * 1_000_000_000);
        let counters = SessionCounters::default();
        assert_eq!(counters.read(at(1), None), SessionFigures::default());
        counters.begun(at(9));
        counters.renewed(at(10));
        counters.frozen(at(20));
        let frozen = counters.read(at(23), Some(at(20)));
        assert_eq!(
            (frozen.freezes, frozen.frozen, frozen.valid_for),
            (1, Duration::from_secs(3), Duration::ZERO)
        );
        assert_eq!(frozen.last_renewal, Some(Duration::from_secs(13)));
        assert_eq!(frozen.age, Some(Duration::from_secs(14)));
        counters.renewed(at(25));
        counters.no_longer_frozen(at(25));
        counters.ended(at(30));
        let over = counters.read(at(40), Some(at(42)));
        assert_eq!((over.sessions, over.ended, over.renewals), (1, 1, 2));
        assert_eq!((over.frozen, over.valid_for), (Duration::from_secs(5), Duration::from_secs(2)));
    }
}
