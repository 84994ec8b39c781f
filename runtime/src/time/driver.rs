//! The one task that drives the runtime's timer wheel: ticks of 1 ms of the boot clock.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use millet_core::{BootTime, Clock, wait::yield_once, world::Spawner};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::{
    collections::{
        timer_table::TimerId,
        wheel::{Wheel, WheelKey},
    },
    tasks::RunGroup,
};

const TICK_NS: u64 = 1_000_000;
/// The task looks at the clock at least this often: a machine may have slept.
const LONGEST_SLEEP: Duration = Duration::from_secs(1);
/// How many due timers fire, and run their turns, before the next ones.
const AT_ONCE: usize = 64;

/// The owner of a timer. `due` must be quick, because other timers wait for it.
pub(crate) trait Timed: Send + Sync {
    /// Called when `what` is due. A run that it starts joins `others`.
    fn due(self: Arc<Self>, what: What, others: &RunGroup<'_>);
}

/// What a timer is for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum What {
    /// A timer that a grain has set.
    Tick(TimerId),
    /// Write-behind states are to be saved.
    Flush,
    /// Time to look for idle activations.
    Sweep,
    /// Time to look at the messages that wait for an activation.
    Waiting,
    /// A drain waits no longer for spawned work.
    WorkDeadline,
    /// An activation that was told of its node's leave is still there.
    LeaveOver,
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

    /// Notifies `owner` of `what` at the first tick at or after `at`, if `owner` still exists.
    pub(crate) fn at(&self, at: BootTime, owner: Weak<dyn Timed>, what: What) -> WheelKey {
        let (id, first) = {
            let mut wheel = self.wheel.lock();
            let before = wheel.next_tick();
            let id = wheel.insert(at.0.div_ceil(TICK_NS), (owner, what));
            (id, wheel.next_tick() != before)
        };
        if first {
            self.wake.notify_one();
            // Let another thread take the timer task: the turn that arms the timer may be long.
            self.spawner.share_woken();
        }
        id
    }

    /// Notifies `owner` of `what` after `d`.
    pub(crate) fn after(&self, d: Duration, owner: Weak<dyn Timed>, what: What) -> WheelKey {
        self.at(self.clock.boottime().after(d), owner, what)
    }

    pub(crate) fn cancel(&self, id: WheelKey) {
        let owner = self.wheel.lock().cancel(id);
        drop(owner);
    }

    /// The due timers, and how long to sleep before the next check.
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
        for (owner, what) in due {
            if let Some(owner) = owner.upgrade() {
                owner.due(what, &others);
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
