//! Tells receivers that their inboxes have messages (T11). A wake that is lost only delays them until the next sweep.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use millet_core::{BoxFuture, CallError, GrainId, PlatformError, limits, map::HashMap, wait::Backoff};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::{Counter, Node};
use crate::{rules::members::Abort, wire::Kind};

/// A node remembers wakes up to this far ahead. Sweeps must come more often, and find the later messages in time.
pub const HORIZON: Duration = Duration::from_secs(60);
/// Wakes that a node has under way, and as many that wait for their time.
const WAKES: usize = 65_536;
/// While the receiver cannot be reached.
const BACKOFF: Backoff = Backoff::from_millis(20, 500);

pub(crate) struct Wakes {
    /// True if the grain has got a message since its wake left.
    under_way: Mutex<HashMap<GrainId, bool>>,
    /// The earliest time of each grain. The pass at that time finds the later messages.
    timed: Mutex<HashMap<GrainId, u64>>,
    timers: Arc<Semaphore>,
}

impl Default for Wakes {
    fn default() -> Self {
        Self { under_way: Mutex::default(), timed: Mutex::default(), timers: Arc::new(Semaphore::new(WAKES)) }
    }
}

impl Node {
    /// Wakes a grain at this time of the wall clock, unless that is beyond the [`HORIZON`].
    pub fn wake_at(self: &Arc<Self>, grain: &GrainId, at_ms: u64) {
        match Duration::from_millis(at_ms.saturating_sub(self.clock.wall_ms())) {
            Duration::ZERO => self.wake_soon(grain),
            wait if wait <= HORIZON => self.wake_later(grain, at_ms, wait),
            _ => {}
        }
    }

    /// Wakes a grain, with one try. `Ok` means that its activation has taken the inbox over.
    ///
    /// Cancel safety: may be dropped at any time.
    pub fn wake(&self, grain: &GrainId) -> BoxFuture<'static, Result<(), PlatformError>> {
        let answer =
            self.owners.call(Kind::Wake.to(grain, self.clock.boottime().after(limits::DEFAULT_DEADLINE)));
        Box::pin(async {
            if let Err(CallError::Platform(error)) = answer.await { Err(error) } else { Ok(()) }
        })
    }

    /// Has a grain moved to a host that serves this version, if there is one, and wakes it there (T15).
    pub(crate) fn wake_for_version(&self, grain: &GrainId, version: u32) {
        let wake = Kind::Wake.to(grain, self.clock.boottime().after(limits::DEFAULT_DEADLINE));
        let carried = self.owners.carry(wake, Some(version));
        self.spawner.spawn("wake", Box::pin(async { drop(carried.await) }));
    }

    fn wake_soon(self: &Arc<Self>, grain: &GrainId) {
        let mut under_way = self.wakes.under_way.lock();
        if under_way.len() >= WAKES && !under_way.contains_key(grain) {
            return self.count(Counter::WakesMissed, 1);
        }
        if under_way.insert(grain.clone(), true).is_none() {
            drop(under_way);
            self.spawner.spawn("wake", Box::pin(keep_waking(Arc::downgrade(self), grain.clone())));
        }
    }

    fn wake_later(self: &Arc<Self>, grain: &GrainId, at_ms: u64, wait: Duration) {
        let mut timed = self.wakes.timed.lock();
        if timed.get(grain).is_some_and(|earlier_ms| *earlier_ms <= at_ms) {
            return;
        }
        let Ok(permit) = self.wakes.timers.clone().try_acquire_owned() else {
            return self.count(Counter::WakesMissed, 1);
        };
        timed.insert(grain.clone(), at_ms);
        drop(timed);
        let (node, grain) = (Arc::downgrade(self), grain.clone());
        let timer = async move {
            tokio::time::sleep(wait).await;
            drop(permit);
            let Some(node) = node.upgrade() else { return };
            let mut timed = node.wakes.timed.lock();
            if timed.get(&grain) == Some(&at_ms) {
                timed.remove(&grain);
                drop(timed);
                node.wake_soon(&grain);
            }
        };
        self.spawner.spawn("wake-timer", Box::pin(timer));
    }

    /// Whether the grain needs another wake. If not, none is under way any more.
    fn needs_wake(&self, grain: &GrainId) -> bool {
        let mut under_way = self.wakes.under_way.lock();
        let is_needed = under_way.get_mut(grain).is_some_and(std::mem::take);
        if !is_needed {
            under_way.remove(grain);
        }
        is_needed
    }
}

async fn keep_waking(node: Weak<Node>, grain: GrainId) {
    while let Some(until) =
        node.upgrade().filter(|node| node.needs_wake(&grain)).map(|node| node.clock.boottime().after(HORIZON))
    {
        let mut backoff = BACKOFF;
        while let Some(wake) = node.upgrade().map(|node| node.wake(&grain)) {
            let (Err(error), Some(node)) = (wake.await, node.upgrade()) else { break };
            if matches!(Abort::of(&error), Abort::Final(_)) || node.clock.boottime() >= until {
                node.count(Counter::WakesMissed, 1);
                tracing::debug!(%grain, %error, "the receiver of a send was not woken; a sweep tries again");
                break;
            }
            drop(node);
            tokio::time::sleep(backoff.pause()).await;
        }
    }
}
