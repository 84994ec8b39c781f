//! Writes a room's new messages to its idle members in one loop, without waking their tasks.
//!
//! The loop waits for no member (C5). It wakes the task of one that is busy, or whose socket does not take the write.

use std::sync::Arc;

use super::{hub::Hub, inbox::Inbox};
use crate::link::Now;

/// Members of one task. A larger room uses several threads.
const BATCH: usize = 512;
/// Writes before the task yields. Tokio's budget makes sockets refuse after 128.
const WRITES_AT_ONCE: usize = 64;

/// Members that are marked as queued. A connection is in one batch at most, which bounds the batches.
struct Batch(Vec<Arc<Inbox>>);

/// Serves the members for which [`Inbox::enqueue`] has returned true.
pub(super) fn start(hub: &Arc<Hub>, mut members: Vec<Arc<Inbox>>) {
    while !members.is_empty() {
        let batch = Batch(members.split_off(members.len().saturating_sub(BATCH)));
        hub.deps.spawner.spawn("fan-out", Box::pin(batch.run(hub.clone())));
    }
}

impl Batch {
    async fn run(mut self, hub: Arc<Hub>) {
        loop {
            let now = hub.now();
            if let Some(backlog) = hub.vitals.backlog(now.boot) {
                backlog.await;
                continue;
            }
            let rest = self.0.len().saturating_sub(WRITES_AT_ONCE);
            prefetch(&self.0[rest..], now);
            // Code runs much slower right after a system call, so all writes are made before the first is sent.
            for inbox in &self.0[rest..] {
                // Before the read, so that a message which comes during the write queues the member again.
                inbox.dequeue();
                inbox.step_or_wake(|connection| connection.prepare(now));
            }
            for inbox in &self.0[rest..] {
                inbox.step_or_wake(|connection| connection.send(now));
            }
            self.0.truncate(rest);
            if rest == 0 {
                return;
            }
            tokio::task::yield_now().await;
        }
    }
}

/// Takes all locks first, so that the cache misses of several connections overlap.
fn prefetch(members: &[Arc<Inbox>], now: Now) {
    members.iter().for_each(Inbox::prefetch);
    let locked = Vec::from_iter(members.iter().map(|inbox| inbox.connection.try_lock()));
    locked.iter().flatten().filter_map(|slot| slot.as_deref()).for_each(|it| it.prefetch(now));
}

impl Drop for Batch {
    /// After a panic, the remaining members serve themselves.
    fn drop(&mut self) {
        for inbox in &self.0 {
            inbox.dequeue();
            inbox.waker.wake();
        }
    }
}
