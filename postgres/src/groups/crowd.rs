//! The linger of the group commit: under high concurrency, a lane waits briefly for more operations.
//!
//! A statement's fixed cost equals that of about fifteen saves in it. Callers that were answered together return one by
//! one, and would each cause a small statement. So a lane waits for 7/8 of its *share*: the recent peak of callers,
//! divided by the number of lanes. With 100 callers and 2 lanes it waits for 44 operations, or until `MAX_LINGER`.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// A lane lingers only if its share of the callers is at least this.
const SMALLEST_SHARE: usize = 8;
/// It never waits for more operations than this.
const LARGEST_SHARE: usize = 64;
/// The longest wait. Tokio's timers add up to a millisecond.
const MAX_LINGER: Duration = Duration::from_millis(1);

/// Counts the callers of one queue, and decides how long a lane waits for them.
pub(super) struct Linger {
    lane_count: usize,
    counts: Mutex<Counts>,
    is_complete: Notify,
}

#[derive(Default)]
struct Counts {
    /// Callers that wait for an answer.
    in_flight: usize,
    /// The peak of `in_flight` since the last group began, and during the group before.
    peaks: [usize; 2],
    /// How many more operations the lingering lane wants. Only the last of them wakes it.
    missing: usize,
}

/// Counts a caller until it is dropped.
pub(super) struct CallerGuard<'a>(&'a Linger);

impl Linger {
    pub(super) fn new(lane_count: usize) -> Self {
        Self { lane_count, counts: Mutex::default(), is_complete: Notify::new() }
    }

    /// Counts a caller whose operation is in the queue.
    pub(super) fn add_caller(&self) -> CallerGuard<'_> {
        let mut counts = self.counts.lock();
        counts.in_flight += 1;
        counts.peaks[0] = counts.peaks[0].max(counts.in_flight);
        if counts.missing == 1 {
            self.is_complete.notify_waiters();
        }
        counts.missing = counts.missing.saturating_sub(1);
        CallerGuard(self)
    }

    /// Waits until the queue has most of one lane's share of the callers. One lane calls it at a time.
    pub(super) async fn wait_for_group(&self, queued: impl FnOnce() -> usize) {
        let is_complete = self.is_complete.notified();
        let missing = {
            let mut counts = self.counts.lock();
            debug_assert!(counts.in_flight <= counts.peaks[0], "the peak covers the current callers");
            let share = (counts.peaks[0].max(counts.peaks[1]) / self.lane_count).min(LARGEST_SHARE);
            counts.peaks = [counts.in_flight, counts.peaks[0]];
            // Another lane may have taken a little more than its share.
            counts.missing =
                if share < SMALLEST_SHARE { 0 } else { (share - share / 8).saturating_sub(queued()) };
            counts.missing
        };
        if missing > 0 {
            let _may_time_out = tokio::time::timeout(MAX_LINGER, is_complete).await;
        }
    }
}

impl Drop for CallerGuard<'_> {
    fn drop(&mut self) {
        self.0.counts.lock().in_flight -= 1;
    }
}
