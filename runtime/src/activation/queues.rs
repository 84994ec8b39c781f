//! The two queues of an activation: the mailbox for messages, and the system queue, which goes first.
//!
//! Senders push, and are refused here when the mailbox is full. Only the run that owns the grain takes from the queues.

use std::{collections::VecDeque, sync::Arc, task::Waker};

use millet_core::ErrorKind;
use parking_lot::MutexGuard;

use super::{
    Activation, Batch, Inner, Runs as _,
    any_grain::AnyGrain,
    burst::BURST,
    cold::System,
    flags::Flag,
    host::Host,
    phase::{Event, Phase},
};
use crate::calling::message::{FirstPoll, Message};

/// Why a mailbox did not take a message. Each variant returns the message.
pub(crate) enum NotTaken {
    /// The activation has ended: look the grain up again.
    Gone(Arc<Activation>, Box<Message>),
    /// The lease has ended while the last turn still runs: the grain is elsewhere.
    Lost(Box<Message>),
    /// Its session is frozen (R4).
    Frozen(Box<Message>),
    /// The mailbox is full.
    Full(Arc<Activation>, Box<Message>),
    /// All mailboxes of the node together are, as the error says.
    OverBudget(Box<ErrorKind>, Box<Message>),
}

/// The result of [`Activation::refill`].
pub(crate) enum Next {
    /// The grain was put back; the run is over.
    Idle,
    /// There is more to do.
    More(Box<dyn AnyGrain>),
    /// Both queues are empty, but the run lingers.
    Nothing(Box<dyn AnyGrain>),
}

impl Activation {
    /// Takes a message: an idle activation starts a run with it, a busy one queues it. `host` is `self.host`.
    #[inline]
    pub(crate) fn push(
        self: Arc<Self>,
        host: &Host,
        mut message: Box<Message>,
        poll: FirstPoll<'_>,
    ) -> Result<(), NotTaken> {
        let grain = {
            let mut inner = self.inner.lock();
            match inner.phase {
                Phase::Gone => {
                    drop(inner);
                    return Err(NotTaken::Gone(self, message));
                }
                Phase::New => {
                    inner.go(Event::Called);
                    inner.defer_receipt(&message.header);
                    self.note_taken(1);
                    None
                }
                Phase::Idle => {
                    inner.go(Event::Woken);
                    inner.grain.take()
                }
                // Do not queue it behind a turn that may be long, only to send it elsewhere afterwards.
                Phase::Loading | Phase::Running | Phase::Draining if inner.is_lost => {
                    return Err(NotTaken::Lost(message));
                }
                Phase::Loading | Phase::Running | Phase::Draining if self.is_frozen_for(poll) => {
                    return Err(NotTaken::Frozen(message));
                }
                Phase::Claiming | Phase::Loading | Phase::Running | Phase::Draining => {
                    if inner.queued() >= host.options.mailbox {
                        drop(inner);
                        return Err(NotTaken::Full(self, message));
                    }
                    let count = message.header.weight.pays_for(inner.queued());
                    if count > 0 && !message.header.trail.is_charged() {
                        match host.deps.backlog.charge(count, message.bytes()) {
                            Ok(charge) => message.header.trail.keep_charge(charge),
                            Err(kind) => return Err(NotTaken::OverBudget(kind.into(), message)),
                        }
                    }
                    inner.defer_receipt(&message.header);
                    inner.cold().queue.append(message);
                    let (wake, queued) = (inner.reader_wake(), inner.queued());
                    let was_watched = std::mem::replace(&mut inner.is_watched, true);
                    drop(inner);
                    if !was_watched {
                        self.look_later();
                    }
                    if let Some(w) = wake {
                        w.wake();
                    }
                    if queued == BURST && self.is_waiting_for_a_thread() {
                        host.deps.spawner.share_woken();
                    }
                    return Ok(());
                }
            }
        };
        Activation::start_run(self, &*host.deps.spawner, grain, Some(message), poll);
        Ok(())
    }

    /// Takes the grain if the activation is idle: for a new run, or to end it.
    #[inline]
    pub(crate) fn take_idle(&self, event: Event) -> Option<Box<dyn AnyGrain>> {
        self.inner.lock().take_idle(event)
    }

    /// Puts an item into the system queue. False if the activation takes none: not begun, or ending.
    pub(crate) fn push_system(self: &Arc<Self>, item: System) -> bool {
        self.push_system_with(item, FirstPoll::Spawned)
    }

    /// As `push_system`; `poll` says how a new run gets its first poll.
    pub(crate) fn push_system_with(self: &Arc<Self>, item: System, poll: FirstPoll<'_>) -> bool {
        let flag = if matches!(item, System::Look(_)) { Flag::Look } else { Flag::System };
        let grain = {
            let mut inner = self.inner.lock();
            match inner.phase {
                Phase::New | Phase::Gone => return false,
                Phase::Draining => {
                    // It is ending already, so the guard waits for that end.
                    let System::End(_, Some(guard)) = item else { return false };
                    inner.cold().guards.push(guard);
                    return true;
                }
                // An activation that serves a call is not idle. One that only runs timers is.
                Phase::Claiming | Phase::Loading if matches!(item, System::Collect(_)) => return false,
                Phase::Running if matches!(item, System::Collect(_)) && self.is_called() => return false,
                Phase::Claiming | Phase::Loading | Phase::Running | Phase::Idle => {}
            }
            if flag == Flag::Look && !inner.cold().may_look() {
                return false;
            }
            inner.cold().system.push_back(item);
            self.flags.set(flag);
            if inner.phase != Phase::Idle {
                let wake = inner.reader_wake();
                drop(inner);
                if let Some(w) = wake {
                    w.wake();
                }
                return true;
            }
            inner.go(Event::Woken);
            inner.grain.take()
        };
        Activation::start_run(self.clone(), &*self.host.deps.spawner, grain, None, poll);
        true
    }

    /// Takes what waits in the system queue, at most `limit`.
    pub(crate) fn take_system(&self, limit: usize) -> VecDeque<System> {
        let mut inner = self.inner.lock();
        let waiting = inner.cold.as_mut().map(|c| &mut c.system);
        if let Some(waiting) = waiting.filter(|w| w.len() > limit) {
            return waiting.drain(..limit).collect();
        }
        self.flags.clear_system_work();
        inner.cold.as_mut().map(|c| std::mem::take(&mut c.system)).unwrap_or_default()
    }

    /// After a run's first turn: puts the grain back, or returns it if there is more to do.
    #[inline(always)]
    pub(crate) fn rest(&self, grain: Box<dyn AnyGrain>) -> Option<Box<dyn AnyGrain>> {
        let inner = self.inner.lock();
        if !self.flags.is_empty() || inner.cold.as_ref().is_some_and(|cold| cold.has_messages()) {
            return Some(grain);
        }
        Self::put_back(inner, grain);
        None
    }

    /// Ends a run that has emptied both queues.
    #[inline(always)]
    fn put_back(mut inner: MutexGuard<'_, Inner>, grain: Box<dyn AnyGrain>) {
        let old_waker = if inner.cold.is_some() { inner.shrink() } else { None };
        inner.turn_wake = None;
        // The run had the grain, so the place is empty. An assignment would call its drop code.
        let empty = inner.grain.replace(grain);
        debug_assert!(empty.is_none(), "an activation has one grain");
        std::mem::forget(empty);
        inner.go(Event::Emptied);
        drop(inner);
        drop(old_waker);
    }

    /// Fills the empty `batch` with waiting messages. If there are none, puts the grain back, unless `linger` is set.
    pub(crate) fn refill(&self, grain: Box<dyn AnyGrain>, batch: &mut Batch, linger: bool) -> Next {
        let mut inner = self.inner.lock();
        if let Some(cold) = inner.cold.as_mut().filter(|cold| cold.has_messages()) {
            if cold.returned.is_empty() {
                cold.queue.swap(batch, self.host.options.mailbox);
            } else {
                std::mem::swap(&mut cold.returned, batch);
            }
            return Next::More(grain);
        }
        if self.flags.has_system_work() {
            return Next::More(grain);
        }
        if linger {
            return Next::Nothing(grain);
        }
        Self::put_back(inner, grain);
        Next::Idle
    }

    /// Gives the run's batch back while a turn waits, so that the messages can be sent elsewhere at once if the lease
    /// ends. [`Self::refill`] takes them again.
    pub(crate) fn return_to_mailbox(&self, batch: &mut Batch) {
        if batch.is_empty() {
            return;
        }
        {
            let mut inner = self.inner.lock();
            let returned = &mut inner.cold().returned;
            batch.append(returned);
            std::mem::swap(returned, batch);
            self.note_taken(returned.len());
        }
        // The task that revoked the lease may have emptied the mailbox before these came back.
        if self.flags.has(Flag::Lost) {
            self.refuse_waiting();
        }
    }

    /// Sends waiting messages elsewhere, after the lease has ended.
    pub(crate) fn refuse_waiting(&self) {
        let waiting = {
            let mut inner = self.inner.lock();
            self.note_taken(0);
            inner.take_waiting()
        };
        for message in waiting {
            self.refuse(message, ErrorKind::Fenced);
        }
    }

    /// Takes the returned and queued messages that `take` picks. If it picks none, registers `waker` for the next one.
    pub(crate) fn more_readers(
        &self,
        waker: &Waker,
        take: impl FnOnce(&mut Batch, &mut Vec<Box<Message>>) -> Vec<Box<Message>>,
    ) -> Vec<Box<Message>> {
        let mut inner = self.inner.lock();
        let cold = inner.cold();
        let taken = take(&mut cold.returned, cold.queue.waiting());
        self.note_taken(cold.returned.len());
        if taken.is_empty() {
            cold.reader_wake = Some(waker.clone());
        }
        taken
    }

    /// Whether all that waits in the system queue lets shared turns pass.
    pub(crate) fn may_readers_pass(&self) -> bool {
        self.inner.lock().cold.iter().flat_map(|cold| &cold.system).all(System::lets_readers_pass)
    }

    pub(crate) fn no_more_readers(&self) {
        let mut inner = self.inner.lock();
        inner.cold().readers_since = None;
        let wake = inner.reader_wake();
        drop(inner);
        drop(wake);
    }
}
