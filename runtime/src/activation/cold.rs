//! The parts of an activation that most idle ones do not need: both queues, timers, spawned work and end guards.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
    task::Waker,
    time::Duration,
};

use bytes::Bytes;
use futures::future::AbortHandle;
use millet_commit::Commits;
use millet_core::{BootTime, ErrorKind, SessionId};
use millet_directory::HandedTo;
use tokio::sync::oneshot;

use super::{
    Activation, Batch,
    any_grain::{Fire, Work},
    mailbox::Mailbox,
    panics::drop_caught,
};
use crate::{
    EndReason,
    calling::{header::Header, message::Message, receipt::Receipt},
    collections::{
        timer_table::{TimerId, TimerTable},
        wheel::WheelKey,
    },
    time::rate::LateTicks,
    unwind::Panic,
};

/// The limit on one activation's unfinished spawned work, and on its timers. More are refused.
pub(crate) const OFF_TURN: usize = 1024;
/// The limit on queued `Look` items of one activation. Further operators are told that it is busy.
const LOOKERS: usize = 8;

/// Where an activation sends its states for an operator.
pub(crate) type Look = oneshot::Sender<Shown>;

/// The states of one activation, as they are shown to an operator.
#[derive(Default)]
pub(crate) struct Shown {
    /// Name and JSON of every state that can be shown.
    pub(crate) states: Vec<(&'static str, String)>,
    /// Why a state is not shown, and which states differ from the store.
    pub(crate) notes: Vec<String>,
}

impl Shown {
    /// No states, only the reason.
    pub(crate) fn note(text: &str) -> Self {
        Self { states: Vec::new(), notes: vec![text.to_owned()] }
    }
}

/// Held by each activation that must end. The receiver resolves when the last copy is dropped.
pub(crate) type EndGuard = Arc<oneshot::Sender<()>>;

/// An item of the system queue, which goes ahead of the mailbox.
pub(crate) enum System {
    /// A continuation of spawned work. That of a wait has the header of the call that it answers.
    Continue(Work, Option<Box<Header>>),
    /// Spawned work panicked.
    WorkPanicked(Panic),
    /// A timer is due.
    Tick(TimerId),
    /// Write-behind states are due.
    Flush,
    /// Ends the activation if it has still been idle for so many milliseconds.
    Collect(u32),
    /// Ends the activation, for this reason.
    End(EndReason, Option<EndGuard>),
    /// Ends the activation, and gives its lease to another session.
    Move(Destination),
    /// Shows the states to an operator.
    Look(Look),
    /// A transaction, an inbox or a request with an id needs the grain.
    Lend,
}

impl System {
    /// Whether it ends the activation only if that has nothing else to do.
    pub(crate) fn is_optional_end(&self) -> bool {
        matches!(self, Self::Collect(_) | Self::Move(Destination { is_optional: true, .. }))
    }

    /// Whether it is an end that may wait for spawned work.
    pub(crate) fn is_of_a_drain(&self) -> bool {
        matches!(
            self,
            Self::End(EndReason::Drain | EndReason::ShardMoved, _)
                | Self::Move(Destination { is_optional: false, .. })
        )
    }

    /// Whether it is a move that the grain has asked for.
    pub(crate) fn is_own_move(&self) -> bool {
        matches!(self, Self::Move(Destination { is_own: true, .. }))
    }

    /// Whether shared turns that cost it no time may begin before it.
    pub(crate) fn lets_readers_pass(&self) -> bool {
        matches!(self, Self::Continue(..) | Self::Tick(_) | Self::Flush | Self::Collect(_) | Self::Look(_))
    }

    pub(crate) fn is_result(&self) -> bool {
        matches!(self, Self::Continue(..))
    }

    /// Whether it is the second turn of a later answer.
    pub(crate) fn is_answer(&self) -> bool {
        matches!(self, Self::Continue(_, Some(_)))
    }
}

/// Allocated on first use, so that idle activations stay small.
pub(crate) struct Cold {
    pub(crate) queue: Mailbox<Box<Message>>,
    pub(crate) system: VecDeque<System>,
    /// Messages that the run had taken and gave back when its turn began to wait. They go ahead of the mailbox.
    pub(crate) returned: Batch,
    pub(crate) reader_wake: Option<Waker>,
    pub(crate) work: HashMap<u32, Spawned>,
    pub(super) draining: Option<Box<Draining>>,
    pub(crate) timers: TimerTable<Timer>,
    next_id: u32,
    /// The stripe of the thread whose tells go first in a burst.
    pub(super) sender: usize,
    /// When write-behind states are saved next, and that timer's entry in the wheel.
    pub(crate) flush: Option<(BootTime, WheelKey)>,
    pub(crate) guards: Vec<EndGuard>,
    /// Of the tells that wait for the lease.
    pub(super) receipts: Vec<Arc<Receipt>>,
    /// It has taken over confirmed tells. Later ones must stay behind them, so it confirms them without a lease.
    pub(super) is_successor: bool,
    /// When a reference that belongs to no turn last made a call, during this run.
    pub(super) detached_call: Option<BootTime>,
    /// When the first of the shared turns that overlap now began, in milliseconds since the runtime's start.
    pub(super) readers_since: Option<u32>,
    pub(crate) no_work: Option<oneshot::Sender<()>>,
    /// Where its lease goes when it has ended.
    pub(crate) destination: Option<Destination>,
    pub(super) commits: Option<Arc<Commits>>,
}

/// One piece of spawned work.
pub(crate) struct Spawned {
    pub(crate) abort: AbortHandle,
    /// When it began. `None` if no drain waits for it.
    pub(super) awaited_since: Option<BootTime>,
    /// A caller waits for its result.
    pub(super) is_wait: bool,
}

/// What a drain has asked of an activation.
#[derive(Default)]
pub(crate) struct Draining {
    /// An end is on its way, and waits for work until then.
    pub(super) until: Option<BootTime>,
    /// The ends that wait.
    pub(super) put_aside: Vec<System>,
    /// The deadline for which a timer is set.
    pub(super) armed: Option<BootTime>,
    /// Its shard is wanted elsewhere until then. It may yet stay.
    pub(super) wanted_until: Option<BootTime>,
    /// Its code has been told that the node leaves.
    pub(super) knows_of_leave: bool,
}

pub(crate) struct Timer {
    /// `None` while its turn runs.
    pub(crate) fire: Option<Fire>,
    pub(crate) every: Option<Duration>,
    /// When it was to fire last, or is to fire next.
    pub(crate) due: BootTime,
    pub(crate) late: LateTicks,
    /// How many more times it fires; `None`: without end.
    pub(crate) left: Option<u32>,
    /// Its entry in the wheel.
    pub(crate) armed: Option<WheelKey>,
    /// Of a method timer.
    pub(crate) call: Option<Box<TimerCall>>,
}

impl Cold {
    pub(crate) fn after(timers_set: u32) -> Self {
        Self {
            queue: Mailbox::default(),
            system: VecDeque::new(),
            returned: Batch::new(),
            reader_wake: None,
            work: HashMap::new(),
            draining: None,
            timers: TimerTable::after(timers_set),
            next_id: 0,
            sender: 0,
            flush: None,
            guards: Vec::new(),
            receipts: Vec::new(),
            is_successor: false,
            detached_call: None,
            readers_since: None,
            no_work: None,
            destination: None,
            commits: None,
        }
    }
    pub(crate) fn fresh_id(&mut self) -> u32 {
        self.next_id = self.next_id.wrapping_add(1);
        self.next_id
    }
    /// Whether another `Look` fits. First drops those whose operator has stopped waiting.
    pub(crate) fn may_look(&mut self) -> bool {
        self.system.retain(|item| !matches!(item, System::Look(look) if look.is_closed()));
        self.system.iter().filter(|item| matches!(item, System::Look(_))).count() < LOOKERS
    }
    pub(crate) fn has_messages(&self) -> bool {
        !self.queue.is_empty() || !self.returned.is_empty()
    }
    pub(crate) fn is_empty(&self) -> bool {
        self.system.is_empty()
            && !self.has_messages()
            && self.work.is_empty()
            && self.draining.is_none()
            && self.timers.is_empty()
            && self.guards.is_empty()
            && self.flush.is_none()
            && self.no_work.is_none()
            && self.commits.is_none()
    }
}

/// What an ended activation leaves behind: end guards, and continuations that never ran.
pub(crate) struct Leftovers(pub(crate) Option<Box<Cold>>);

impl Leftovers {
    /// Answers the transactions and requests that have waited for the grain.
    pub(crate) fn refuse(&self, why: &ErrorKind) {
        self.0.iter().flat_map(|cold| &cold.commits).for_each(|commits| commits.close(why));
    }

    /// Drops the continuations first, then the guards, which signals the end.
    pub(crate) fn drop_caught(self, act: &Activation) {
        let Some(mut cold) = self.0 else { return };
        for item in cold.system.drain(..) {
            drop_caught(act, item);
        }
    }
}

/// The session that gets the lease when the activation has ended.
pub(crate) struct Destination {
    pub(crate) to: SessionId,
    /// The move only evens out load: a grain with spawned work stays.
    pub(crate) is_optional: bool,
    /// A call waits for a version that `to` serves: the grain goes only to a host with the same versions.
    pub(crate) is_for_version: bool,
    /// The grain has asked for the move: it gives its later answers first.
    pub(crate) is_own: bool,
    /// Receives the result of the handover. Dropped if the activation ends for another reason.
    pub(crate) told: oneshot::Sender<HandedTo>,
}

impl Activation {
    pub(crate) fn set_destination(&self, to: Destination) {
        self.inner.lock().cold().destination = Some(to);
    }
    /// Where it moves, and [`Destination::is_for_version`].
    pub(crate) fn destination(&self) -> Option<(SessionId, bool)> {
        self.inner.lock().cold.as_ref()?.destination.as_ref().map(|d| (d.to, d.is_for_version))
    }
    pub(crate) fn redirect(&self, to: SessionId) {
        self.inner.lock().cold().destination.iter_mut().for_each(|destination| destination.to = to);
    }
    pub(crate) fn take_destination(&self) -> Option<Destination> {
        self.inner.lock().cold.as_mut()?.destination.take()
    }
}

/// What a method timer calls.
pub(crate) struct TimerCall {
    pub(crate) name: String,
    pub(crate) method: u32,
    pub(crate) args: Bytes,
}
