//! Tells whether the grains' threads have fallen behind, so that work from outside can wait for them.
//!
//! The probe task (R26) queues with all other tasks. Enough busy connections would hold it up until the watchdog ends
//! the node. So they pause while it is overdue, and the queue drains.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use millet_core::{BootTime, BoxFuture};
use tokio::sync::Notify;

/// Between two probes of the async runtime.
pub(crate) const PROBE_EVERY: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub(crate) struct Backlog {
    /// When the next probe is overdue.
    overdue: AtomicU64,
    probed: Arc<Notify>,
}

impl Default for Backlog {
    fn default() -> Self {
        Self { overdue: AtomicU64::new(BootTime::NEVER.0), probed: Arc::default() }
    }
}

impl Backlog {
    pub(crate) fn probed(&self, now: BootTime) {
        self.release_until(now.after(2 * PROBE_EVERY));
    }

    /// No more probes will come.
    pub(crate) fn close(&self) {
        self.release_until(BootTime::NEVER);
    }

    #[inline]
    pub(crate) fn pause(&self, now: BootTime) -> Option<BoxFuture<'static, ()>> {
        let is_overdue = || now.0 > self.overdue.load(Ordering::SeqCst);
        let probed = is_overdue().then(|| self.probed.clone().notified_owned())?;
        // It may have run before this began to listen.
        is_overdue().then(|| Box::pin(probed) as _)
    }

    fn release_until(&self, overdue: BootTime) {
        self.overdue.store(overdue.0, Ordering::SeqCst);
        self.probed.notify_waiters();
    }
}
