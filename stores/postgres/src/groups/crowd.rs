//! Lets a group wait for company when a queue has many callers. A statement costs as much as fifteen saves in it, and
//! callers that were answered together come back one by one.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// A group waits only if its share of the callers is at least this.
const SMALLEST_SHARE: usize = 8;
/// It never waits for more operations than this.
const LARGEST_SHARE: usize = 64;
/// The longest wait. Tokio's timers add up to a millisecond.
const LINGER: Duration = Duration::from_millis(1);

/// The callers of one queue.
pub(super) struct Crowd {
    lane_count: usize,
    counts: Mutex<Counts>,
    is_complete: Notify,
}

#[derive(Default)]
struct Counts {
    present: usize,
    /// The most that were present since the last group began, and during the group before.
    peaks: [usize; 2],
    /// How many more the waiting group wants. Only the last of them wakes it.
    missing: usize,
}

/// A caller that waits for its answer.
pub(super) struct Present<'a>(&'a Crowd);

impl Crowd {
    pub(super) fn new(lane_count: usize) -> Self {
        Self { lane_count, counts: Mutex::default(), is_complete: Notify::new() }
    }

    /// Counts a caller whose operation is in the queue.
    pub(super) fn join(&self) -> Present<'_> {
        let mut counts = self.counts.lock();
        counts.present += 1;
        counts.peaks[0] = counts.peaks[0].max(counts.present);
        if counts.missing == 1 {
            self.is_complete.notify_waiters();
        }
        counts.missing = counts.missing.saturating_sub(1);
        Present(self)
    }

    /// Waits until the queue has most of one lane's share of the callers. One lane calls it at a time.
    pub(super) async fn gather(&self, queued: impl FnOnce() -> usize) {
        let is_complete = self.is_complete.notified();
        let missing = {
            let mut counts = self.counts.lock();
            let share = (counts.peaks[0].max(counts.peaks[1]) / self.lane_count).min(LARGEST_SHARE);
            counts.peaks = [counts.present, counts.peaks[0]];
            // Another lane may have taken a little more than its share.
            counts.missing =
                if share < SMALLEST_SHARE { 0 } else { (share - share / 8).saturating_sub(queued()) };
            counts.missing
        };
        if missing > 0 {
            let _may_stay_away = tokio::time::timeout(LINGER, is_complete).await;
        }
    }
}

impl Drop for Present<'_> {
    fn drop(&mut self) {
        self.0.counts.lock().present -= 1;
    }
}
