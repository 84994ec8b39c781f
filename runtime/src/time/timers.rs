//! The one task that drives the runtime's timer wheel: 10 ms ticks of the boot clock.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use millet_core::{BootTime, Clock, world::Spawner};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::{slab::SlabKey, wheel::Wheel};
use crate::tasks::{RunGroup, yield_once};

const TICK_NS: u64 = 10_000_000;
/// The task looks at the clock at least this often: a machine may have slept.
const LONGEST_SLEEP: Duration = Duration::from_secs(1);
/// So many are told, and have their turns, before the next are.
const AT_ONCE: usize = 64;

/// Who is told that something is due. It does little then: others wait to be told.
pub(crate) trait Timed: Send + Sync {
    /// `what` was armed, and is due. Runs that begin do so with the `others` of this tick.
    fn due(self: Arc<Self>, what: What, others: &RunGroup<'_>);
}

/// What a timer is for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum What {
    /// A timer that a grain has set.
    Tick(SlabKey),
    /// Write-behind states are to be saved.
    Flush,
    /// Idle activations are to be looked for.
    Sweep,
}

/// An entry of the wheel.
type Alarm = (Weak<dyn Timed>, What);

pub(crate) struct Timers {
    clock: Arc<dyn Clock>,
    spawner: Arc<dyn Spawner>,
    wheel: Mutex<Wheel<Alarm>>,
    wake: Arc<Notify>,
}

impl Timers {
    pub(crate) fn new(clock: Arc<dyn Clock>, spawner: Arc<dyn Spawner>) -> Arc<Self> {
        let wheel = Mutex::new(Wheel::new(clock.boottime().0 / TICK_NS));
        Arc::new(Self { clock, spawner, wheel, wake: Arc::new(Notify::new()) })
    }

    /// Starts the task; it ends when the last other owner of `self` is gone.
    pub(crate) fn start(self: &Arc<Self>) {
        self.spawner.spawn("timer-wheel", Box::pin(drive(Arc::downgrade(self), self.wake.clone())));
    }

    /// Tells `whom` of `what` at the first tick that is not before `at`, if it is still there.
    pub(crate) fn at(&self, at: BootTime, whom: Weak<dyn Timed>, what: What) -> SlabKey {
        let (id, first) = {
            let mut wheel = self.wheel.lock();
            let before = wheel.next_tick();
            let id = wheel.insert(at.0.div_ceil(TICK_NS), (whom, what));
            (id, wheel.next_tick() != before)
        };
        if first {
            self.wake.notify_one();
            // The turn that arms it may be a long one.
            self.spawner.share_woken();
        }
        id
    }

    /// Tells `whom` of `what` after `d`.
    pub(crate) fn after(&self, d: Duration, whom: Weak<dyn Timed>, what: What) -> SlabKey {
        self.at(self.clock.boottime().after(d), whom, what)
    }

    pub(crate) fn cancel(&self, id: SlabKey) {
        let whom = self.wheel.lock().cancel(id);
        drop(whom);
    }

    /// What is due now, and how long until there is more to look for.
    fn due(&self) -> (Vec<Alarm>, Duration) {
        let now = self.clock.boottime().0;
        let (due, next) = {
            let mut wheel = self.wheel.lock();
            (wheel.advance(now / TICK_NS), wheel.next_tick())
        };
        let wait = next.map_or(LONGEST_SLEEP, |t| Duration::from_nanos((t * TICK_NS).saturating_sub(now)));
        (due, wait.min(LONGEST_SLEEP))
    }

    fn tell(&self, due: impl Iterator<Item = Alarm>) {
        let others = RunGroup::new(&self.spawner);
        for (whom, what) in due {
            if let Some(whom) = whom.upgrade() {
                whom.due(what, &others);
            }
        }
    }
}

impl Drop for Timers {
    fn drop(&mut self) {
        self.wake.notify_one();
    }
}

async fn drive(timers: Weak<Timers>, wake: Arc<Notify>) {
    while let Some((due, wait)) = timers.upgrade().map(|t| t.due()) {
        if due.is_empty() {
            tokio::select! {
                () = tokio::time::sleep(wait) => {}
                () = wake.notified() => {}
            }
        }
        let mut due = due.into_iter().peekable();
        while due.peek().is_some() {
            let Some(timers) = timers.upgrade() else { return };
            timers.tell(due.by_ref().take(AT_ONCE));
            drop(timers);
            // Their turns come first, while what they need is still in the processor's cache.
            yield_once().await;
        }
    }
}
