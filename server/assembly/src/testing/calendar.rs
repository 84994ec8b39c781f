//! The wall clock of a test's cluster.

use std::time::{Duration, SystemTime};

use futures::future::join_all;
use millet_core::{Clock as _, GrainId, store::MessageId};
use millet_system_grains::reminders::PageService;

use super::{Cluster, PATIENCE, pass};

/// So much time passes between two looks at the reminders, for their calls.
const STEP: Duration = Duration::from_millis(50);

impl Cluster {
    /// The nodes' wall clock, as `ctx.now()` reads it.
    pub fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_millis(self.clock.wall_ms())
    }

    /// Lets `time` pass on the calendar: the wall clock jumps from one reminder or timed send to the next, and each
    /// arrives at its time. So a day costs only what these do. Timers, deadlines and idle times do not jump; [`pass`]
    /// moves those too.
    pub async fn skip(&self, time: Duration) {
        let end_ms = self.clock.wall_ms().saturating_add(millis(time));
        let mut from_ms = 0;
        loop {
            let due_ms = self.next_reminder_ms().await.min(self.next_message_ms(from_ms, end_ms).await);
            // A call that never ends stays due.
            let last_ms = if due_ms > end_ms { end_ms } else { end_ms.saturating_add(millis(PATIENCE)) };
            if self.clock.wall_ms() >= last_ms {
                return;
            }
            self.clock.skip_to(due_ms.min(end_ms));
            from_ms = self.wake_receivers().await + 1;
            pass(STEP).await;
        }
    }

    /// Wakes the grains that have a message due now, and returns that time.
    async fn wake_receivers(&self) -> u64 {
        let now_ms = self.clock.wall_ms();
        for grain in self.receivers(now_ms).await {
            self.running().next().inspect(|node| node.runtime().commits().wake_at(&grain, now_ms));
        }
        now_ms
    }

    /// When the first message from `from_ms` on is due. It may miss those after `end_ms`.
    async fn next_message_ms(&self, from_ms: u64, end_ms: u64) -> u64 {
        let (from, mut next_ms) = (MessageId { due_ms: from_ms, number: 0 }, u64::MAX);
        for grain in self.receivers(end_ms).await {
            let page = self.faults.store.inbox(&grain, from, 1).await.expect("the store can be read");
            next_ms = page.items.iter().map(|message| message.id.due_ms).fold(next_ms, u64::min);
        }
        next_ms
    }

    async fn receivers(&self, due_ms: u64) -> Vec<GrainId> {
        let mut all = Vec::new();
        loop {
            let page =
                self.faults.store.due(due_ms, all.last(), usize::MAX).await.expect("the store can be read");
            all.extend(page.items);
            if !page.has_more {
                return all;
            }
        }
    }

    /// Begins the calls that are due, and returns by when the pages want to be woken again.
    async fn next_reminder_ms(&self) -> u64 {
        let Some(node) = self.running().find(|node| node.runtime().hosts::<PageService>()) else {
            return u64::MAX;
        };
        let wake = async |root: GrainId| node.get::<PageService>(root.key).wake().await.unwrap_or(0);
        join_all(millet_system_grains::reminders::roots().map(wake))
            .await
            .into_iter()
            .min()
            .unwrap_or(u64::MAX)
    }
}

pub(super) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
