//! Keeps a long turn from blocking the sockets. The worker that reads a call and runs its turn may be the only one that
//! polls them; tokio lets another take over only when it is woken. A wake-up per call costs a lone caller a quarter of
//! its time. So while lone calls arrive in quick succession, a task wakes a worker periodically instead.

use std::{
    future::ready,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use millet_core::{BootTime, world::Spawner};

/// The wake-up interval, and so the longest time for which a turn can block the sockets.
const INTERVAL: Duration = Duration::from_millis(4);

pub(super) struct WorkerWakeup {
    /// Threads that serve lanes and run turns.
    grains: Arc<dyn Spawner>,
    /// Threads that run no turns.
    io: Arc<dyn Spawner>,
    /// When the last lone call arrived; 0 while the wake-up task is not running.
    last: AtomicU64,
}

impl WorkerWakeup {
    pub(super) fn new(grains: Arc<dyn Spawner>, io: Arc<dyn Spawner>) -> Arc<Self> {
        Arc::new(Self { grains, io, last: AtomicU64::new(0) })
    }

    /// Schedules a wake-up for a lone call. False if the call `before` is too old: the reader must then wake a worker.
    pub(super) fn covers(self: &Arc<Self>, now: BootTime, before: BootTime) -> bool {
        if now.since(before) > INTERVAL {
            return false;
        }
        if self.last.swap(now.0.max(1), Ordering::AcqRel) == 0 {
            self.io.spawn("peer-relief", Box::pin(Self::wake(self.clone())));
        }
        true
    }

    /// The wake-up task. Ends after an interval without calls.
    async fn wake(self: Arc<Self>) {
        loop {
            let last = self.last.load(Ordering::Acquire);
            tokio::time::sleep(INTERVAL).await;
            self.grains.spawn("peer-relief", Box::pin(ready(())));
            if self.last.compare_exchange(last, 0, Ordering::AcqRel, Ordering::Acquire).is_ok() {
                return;
            }
        }
    }
}
