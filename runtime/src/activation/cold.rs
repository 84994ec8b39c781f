//! What an activation has beside its mailbox and its turns, and most idle ones do not have: the system lane, timers,
//! spawned work, those who wait for its end.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
    task::Waker,
    time::Duration,
};

use futures::future::AbortHandle;
use millet_core::{BootTime, BoxFuture, SessionId};
use millet_directory::HandedTo;
use tokio::sync::oneshot;

use super::{Activation, Batch, Runnable, panics::drop_caught};
use crate::{
    EndReason,
    time::slab::{Slab, SlabKey},
    unwind::Panic,
};

/// Who looks at the states of a grain.
pub(crate) type Look = oneshot::Sender<Shown>;

/// The states of one activation, as they are shown to an operator.
#[derive(Default)]
pub(crate) struct Shown {
    /// Name and JSON of every state that can be shown.
    pub(crate) states: Vec<(&'static str, String)>,
    /// What cannot, and why; what differs from the store.
    pub(crate) notes: Vec<String>,
}

/// Work spawned by one activation and not finished, and timers it has; more are refused.
pub(crate) const OFF_TURN: usize = 1024;

/// Held by whoever ends; when all copies are dropped, the one who waits knows.
pub(crate) type EndGuard = Arc<oneshot::Sender<()>>;

/// The system lane: goes ahead of the user lane.
pub(crate) enum System<G: Runnable> {
    /// A continuation of spawned work.
    Continue(G::Work),
    /// Spawned work panicked.
    WorkPanicked(Panic),
    /// A timer is due.
    Tick(SlabKey),
    /// Write-behind states are due.
    Flush,
    /// End it if nobody has used it since.
    Collect,
    /// Ends the activation, for this reason.
    End(EndReason, Option<EndGuard>),
    /// End it, and give its lease to another session.
    Move(Destination),
    /// Show its states.
    Look(Look),
}

/// Who looks at one activation at a time; more are told that it is busy.
const LOOKERS: usize = 8;

/// What most idle activations do not have.
pub(crate) struct Cold<G: Runnable> {
    pub(crate) system: VecDeque<System<G>>,
    /// Messages that the run had taken out of the mailbox when its turn began to wait. They go ahead of those there.
    pub(crate) returned: Batch<G>,
    pub(crate) reader_wake: Option<Waker>,
    pub(crate) work: HashMap<u32, AbortHandle>,
    pub(crate) timers: Slab<Timer<G>>,
    next_id: u32,
    /// When write-behind states are saved next, and what will see to it.
    pub(crate) flush: Option<(BootTime, SlabKey)>,
    pub(crate) guards: Vec<EndGuard>,
    pub(crate) no_work: Option<oneshot::Sender<()>>,
    /// Where its lease goes when it has ended.
    pub(crate) destination: Option<Destination>,
}

pub(crate) struct Timer<G: Runnable> {
    /// `None` while its turn runs.
    pub(crate) fire: Option<G::Fire>,
    pub(crate) every: Option<Duration>,
    /// Its entry in the wheel.
    pub(crate) armed: Option<SlabKey>,
}

impl<G: Runnable> Cold<G> {
    pub(crate) fn after(timers_set: u32) -> Self {
        Self {
            system: VecDeque::new(),
            returned: Batch::<G>::new(),
            reader_wake: None,
            work: HashMap::new(),
            timers: Slab::after(timers_set),
            next_id: 0,
            flush: None,
            guards: Vec::new(),
            no_work: None,
            destination: None,
        }
    }
    pub(crate) fn fresh_id(&mut self) -> u32 {
        self.next_id = self.next_id.wrapping_add(1);
        self.next_id
    }
    /// Whether one more may look; those who do not wait any more make room.
    pub(crate) fn may_look(&mut self) -> bool {
        self.system.retain(|item| !matches!(item, System::Look(look) if look.is_closed()));
        self.system.iter().filter(|item| matches!(item, System::Look(_))).count() < LOOKERS
    }
    pub(crate) fn is_empty(&self) -> bool {
        self.system.is_empty()
            && self.returned.is_empty()
            && self.work.is_empty()
            && self.timers.is_empty()
            && self.guards.is_empty()
            && self.flush.is_none()
            && self.no_work.is_none()
    }
}

/// What an ended activation leaves behind: the guards of those who wait for its end, continuations that
/// never ran.
pub(crate) struct Leftovers<G: Runnable>(pub(crate) Option<Box<Cold<G>>>);

impl<G: Runnable> Leftovers<G> {
    /// Continuations first; then those who wait hear of the end.
    pub(crate) fn drop_caught(self, act: &Activation<G>) {
        let Some(mut cold) = self.0 else { return };
        for item in cold.system.drain(..) {
            drop_caught(act, item);
        }
    }
}

/// Where the lease of an activation goes when it has ended, and who hears of it.
pub(crate) struct Destination {
    pub(crate) to: SessionId,
    /// Gets what will be known of the lease. Dropped where the activation ends in another way.
    pub(crate) told: oneshot::Sender<BoxFuture<'static, HandedTo>>,
}

impl<G: Runnable> Activation<G> {
    pub(crate) fn set_destination(&self, to: Destination) {
        self.inner.lock().cold().destination = Some(to);
    }
    pub(crate) fn take_destination(&self) -> Option<Destination> {
        self.inner.lock().cold.as_mut()?.destination.take()
    }
}
