//! What a grain holds of one of its timers.

use std::sync::{Arc, Weak};

use crate::{activation::Activation, collections::timer_table::TimerId, time::rate::LateTicks};

/// A timer of an activation. Dropping the handle leaves it running; it ends with the activation. In a
/// transaction, changes of a timer take effect with the commit.
pub struct TimerHandle(Option<(Weak<Activation>, TimerId)>);

impl TimerHandle {
    pub(super) fn of(act: &Arc<Activation>, id: Option<TimerId>) -> Self {
        Self(id.map(|id| (Arc::downgrade(act), id)))
    }

    /// Stops the timer. A firing that is already queued does not run.
    pub fn cancel(self) {
        self.change(|owner, id| owner.cancel_timer(id));
    }

    /// Ends the timer after at most so many more firings: `ctx.timer(…).times(5)`.
    pub fn times(self, times: u32) -> Self {
        self.change(move |owner, id| match times {
            0 => owner.cancel_timer(id),
            _ => drop(owner.times_left(id, Some(times))),
        });
        self
    }

    /// Says what becomes of ticks that are overdue; without this, [`LateTicks::CatchUp`].
    pub fn late_ticks(self, late: LateTicks) -> Self {
        self.change(move |owner, id| owner.set_late_ticks(id, late));
        self
    }

    /// How many firings are still to begin: 0 in the turn of the last one. `None`: it fires until it is cancelled.
    pub fn times_left(&self) -> Option<u32> {
        self.live().map_or(Some(0), |(owner, id)| owner.times_left(id, None))
    }

    fn change(&self, change: impl FnOnce(&Activation, TimerId) + Send + 'static) {
        let Some((owner, id)) = self.live() else { return };
        let Some(scope) = owner.scope() else { return change(&owner, id) };
        let owner = Arc::downgrade(&owner);
        scope.on_commit(Box::new(move || owner.upgrade().map_or((), |owner| change(&owner, id))));
    }

    fn live(&self) -> Option<(Arc<Activation>, TimerId)> {
        self.0.as_ref().and_then(|(owner, id)| Some((owner.upgrade()?, *id)))
    }

    /// False if the timer was refused: the activation has too many, or is ending.
    pub fn is_set(&self) -> bool {
        self.0.is_some()
    }
}
