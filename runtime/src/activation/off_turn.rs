//! What an activation has under way beside its turns: spawned work and timers. All of it ends with the
//! activation, which it holds weakly.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use millet_commit::transaction::Scope;
use millet_core::BootTime;
use serde::{Deserialize, Serialize};

use super::{
    Activation, Runs as _,
    any_grain::{AnyGrain, Fire},
    cold::{OFF_TURN, System, Timer, TimerCall},
    panics::drop_caught,
    phase::{Event, Phase},
};
use crate::{
    EndReason,
    calling::message::FirstPoll,
    collections::timer_table::TimerId,
    tasks::RunGroup,
    time::{
        driver::{Timed, What},
        rate::LateTicks,
    },
};

impl Activation {
    /// Stops timers and aborts spawned work. Drops timer callbacks without the lock: their `Drop` may call grains.
    pub(crate) fn stop_off_turn(&self) {
        let (timers, work) = {
            let mut inner = self.inner.lock();
            let Some(cold) = inner.cold.as_mut() else { return };
            (cold.timers.take_all(), cold.work.values().map(|work| work.abort.clone()).collect::<Vec<_>>())
        };
        for timer in timers {
            if let Some(armed) = timer.armed {
                self.host.deps.timers.cancel(armed);
            }
            drop_caught(self, timer.fire);
        }
        for w in work {
            w.abort();
        }
    }

    pub(crate) fn add_timer(
        self: &Arc<Self>,
        after: Duration,
        every: Option<Duration>,
        fire: Fire,
        call: Option<Box<TimerCall>>,
    ) -> Option<TimerId> {
        let due = self.host.deps.clock.boottime().after(after);
        let id = {
            let mut inner = self.inner.lock();
            if matches!(inner.phase, Phase::Draining | Phase::Gone) {
                return None;
            }
            let timers = &mut inner.cold().timers;
            if timers.len() >= OFF_TURN {
                return None;
            }
            timers.insert(Timer {
                fire: Some(fire),
                every,
                due,
                late: LateTicks::default(),
                left: every.is_none().then_some(1),
                armed: None,
                call,
            })
        };
        self.arm(id, due);
        Some(id)
    }

    fn arm(self: &Arc<Self>, id: TimerId, due: BootTime) {
        let weak = Arc::downgrade(self);
        let armed = self.host.deps.timers.at(due, weak, What::Tick(id));
        let mut inner = self.inner.lock();
        if let Some(timer) = inner.cold.as_mut().and_then(|c| c.timers.get_mut(id)) {
            timer.armed = Some(armed);
        } else {
            drop(inner);
            self.host.deps.timers.cancel(armed);
        }
    }

    /// Looks at every method timer.
    fn method_timers<T>(&self, mut see: impl FnMut(TimerId, &Timer, &TimerCall) -> Option<T>) -> Vec<T> {
        let inner = self.inner.lock();
        let timers = inner.cold.iter().flat_map(|cold| cold.timers.iter());
        timers.filter_map(|(id, timer)| see(id, timer, timer.call.as_ref()?)).collect()
    }

    pub(crate) fn timer_named(&self, name: &str) -> Option<TimerId> {
        self.method_timers(|id, _, call| (call.name == name).then_some(id)).pop()
    }

    pub(crate) fn cancel_method_timers(&self) {
        self.method_timers(|id, _, _| Some(id)).into_iter().for_each(|id| self.cancel_timer(id));
    }

    /// The method timers as they stand now, between two turns.
    pub(crate) fn pack_timers(&self) -> Vec<PackedTimer> {
        let now = self.host.deps.clock.boottime();
        self.method_timers(|_, timer, TimerCall { name, method, args }| {
            let (after, every, times, late) = (timer.due.since(now), timer.every, timer.left, timer.late);
            Some(PackedTimer {
                name: name.clone(),
                method: *method,
                args: args.clone(),
                after,
                every,
                times,
                late,
            })
        })
    }

    /// Takes an idle grain for the turn of a due timer.
    fn take_for_timer(&self) -> Option<Box<dyn AnyGrain>> {
        self.inner.lock().take_idle(Event::Woken)
    }

    /// What a due timer runs; `None` if it was cancelled meanwhile.
    pub(crate) fn timer_due(&self, id: TimerId) -> Option<DueTimer> {
        let mut inner = self.inner.lock();
        let timers = &mut inner.cold.as_mut()?.timers;
        let timer = timers.get_mut(id)?;
        timer.armed = None;
        let (fire, every) = (timer.fire.take()?, timer.every);
        timer.left = timer.left.map(|left| left.saturating_sub(1));
        if timer.left == Some(0) {
            timers.remove(id);
        }
        Some(DueTimer { fire, every })
    }

    /// Arms a periodic timer again after its turn, so that it has one firing at a time. Returns the callback if the timer will
    /// not fire again.
    pub(crate) fn rearm(self: &Arc<Self>, id: TimerId, due: DueTimer) -> Option<Fire> {
        let Some(every) = due.every else { return Some(due.fire) };
        let now = self.host.deps.clock.boottime();
        let mut inner = self.inner.lock();
        let Some(timer) = inner.cold.as_mut().and_then(|c| c.timers.get_mut(id)) else {
            return Some(due.fire);
        };
        timer.fire = Some(due.fire);
        timer.due = timer.late.next(timer.due, every, now);
        let next = timer.due;
        drop(inner);
        self.arm(id, next);
        None
    }

    /// Schedules a flush of write-behind states within `after`, unless an earlier one is scheduled.
    pub(crate) fn arm_flush(self: &Arc<Self>, after: Duration) {
        let (timers, due) = (&self.host.deps.timers, self.host.deps.clock.boottime().after(after));
        if self.inner.lock().cold().flush.is_some_and(|(armed, _)| armed <= due) {
            return;
        }
        let weak = Arc::downgrade(self);
        let armed = timers.at(due, weak, What::Flush);
        let later = self.inner.lock().cold().flush.replace((due, armed));
        if let Some((_, later)) = later {
            timers.cancel(later);
        }
    }

    pub(crate) fn flush_fired(&self) {
        if let Some(cold) = self.inner.lock().cold.as_mut() {
            cold.flush = None;
        }
    }
}

/// A method timer in an image.
#[derive(Serialize, Deserialize)]
pub(crate) struct PackedTimer {
    pub(crate) name: String,
    pub(crate) method: u32,
    pub(crate) args: Bytes,
    pub(crate) after: Duration,
    pub(crate) every: Option<Duration>,
    pub(crate) times: Option<u32>,
    #[serde(default)]
    pub(crate) late: LateTicks,
}

/// A timer whose turn is to run.
pub(crate) struct DueTimer {
    pub(crate) fire: Fire,
    every: Option<Duration>,
}

impl Timed for Activation {
    fn due(self: Arc<Self>, what: What, others: &RunGroup<'_>) {
        let item = match what {
            What::Tick(id) => match self.take_for_timer() {
                Some(grain) => {
                    return others.add(self.host.grain.service.name, Self::timer_run(self, grain, id));
                }
                None => System::Tick(id),
            },
            What::Flush => System::Flush,
            What::Waiting => return self.look_at_waiting(others),
            What::WorkDeadline => return self.queue_ends_again(),
            What::LeaveOver => System::End(EndReason::ShardMoved, None),
            What::Sweep => return,
        };
        self.push_system_with(item, FirstPoll::With(others));
    }
}

/// What a timer's handle does.
impl Activation {
    /// The transaction that the calling code is a turn of.
    pub(crate) fn scope(&self) -> Option<Arc<Scope>> {
        self.commits()?.scope()
    }

    pub(crate) fn cancel_timer(&self, id: TimerId) {
        let timer = self.inner.lock().cold.as_mut().and_then(|c| c.timers.remove(id));
        if let Some(armed) = timer.as_ref().and_then(|t| t.armed) {
            self.host.deps.timers.cancel(armed);
        }
    }

    /// Lowers how many more times it fires to `most`, if that is given. Returns the number; `None`: without end.
    pub(crate) fn times_left(&self, id: TimerId, most: Option<u32>) -> Option<u32> {
        let mut inner = self.inner.lock();
        let Some(timer) = inner.cold.as_mut().and_then(|c| c.timers.get_mut(id)) else { return Some(0) };
        timer.left = timer.left.into_iter().chain(most).min();
        timer.left
    }

    pub(crate) fn set_late_ticks(&self, id: TimerId, late: LateTicks) {
        if let Some(timer) = self.inner.lock().cold.as_mut().and_then(|c| c.timers.get_mut(id)) {
            timer.late = late;
        }
    }
}
