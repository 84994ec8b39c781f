//! The two lanes of an activation: the mailbox for messages, and the system lane, which goes first.
//!
//! Senders push, and are refused here when the mailbox is full. The run that owns the grain takes.

use std::{collections::VecDeque, sync::Arc, task::Waker};

use millet_core::ErrorKind;

use super::{
    Activation, Batch, Inner, Runnable,
    cold::{Cold, System},
    flags::Flag,
    host::Host,
    phase::{Event, Phase},
};
use crate::calling::message::{FirstPoll, Message, calls_of};

/// Why a mailbox did not take a message, which comes back.
pub(crate) enum NotTaken<G: Runnable> {
    /// The activation has ended: look again.
    Gone(Arc<Activation<G>>, Message<G::Service>),
    /// Its right has gone while its last turn still runs: the grain is elsewhere.
    Lost(Message<G::Service>),
    /// Its session is frozen (R4).
    Frozen(Message<G::Service>),
    /// The mailbox is full.
    Full(Arc<Activation<G>>, Message<G::Service>),
}

/// What is left when both lanes were looked at.
pub(crate) enum Next<G: Runnable> {
    /// The grain was put back; the run is over.
    Idle,
    /// There is more to do.
    More(Box<G>),
    /// There is nothing at the moment.
    Nothing(Box<G>),
}

impl<G: Runnable> Activation<G> {
    /// Takes a message: an idle activation starts to run with it, a busy one queues it. `host` is its own.
    #[inline]
    pub(crate) fn push(
        self: Arc<Self>,
        host: &Host<G>,
        message: Message<G::Service>,
        poll: FirstPoll<'_>,
    ) -> Result<(), NotTaken<G>> {
        let grain = {
            let mut inner = self.inner.lock();
            match inner.phase {
                Phase::Gone => {
                    drop(inner);
                    return Err(NotTaken::Gone(self, message));
                }
                Phase::New => {
                    inner.go(Event::Called);
                    self.note_taken(1);
                    None
                }
                Phase::Idle => {
                    inner.go(Event::Woken);
                    inner.grain.take()
                }
                // It would wait for something that may last, and then go elsewhere.
                Phase::Loading | Phase::Running | Phase::Draining if self.flags.has(Flag::Lost) => {
                    return Err(NotTaken::Lost(message));
                }
                Phase::Loading | Phase::Running | Phase::Draining if self.is_frozen_for(poll) => {
                    return Err(NotTaken::Frozen(message));
                }
                Phase::Claiming | Phase::Loading | Phase::Running | Phase::Draining => {
                    if let Err(message) = inner.queue.push(message, host.options.mailbox) {
                        drop(inner);
                        return Err(NotTaken::Full(self, message));
                    }
                    let wake = inner.reader_wake();
                    drop(inner);
                    if let Some(w) = wake {
                        w.wake();
                    }
                    return Ok(());
                }
            }
        };
        G::start_run(self, &*host.deps.spawner, grain, Some(message), poll);
        Ok(())
    }

    /// Puts an item into the system lane. False if the activation takes none: not begun, or ending.
    pub(crate) fn push_system(self: &Arc<Self>, item: System<G>) -> bool {
        self.push_system_with(item, FirstPoll::Spawned)
    }

    /// The same, where others begin, too.
    pub(crate) fn push_system_with(self: &Arc<Self>, item: System<G>, poll: FirstPoll<'_>) -> bool {
        let flag = if matches!(item, System::Look(_)) { Flag::Look } else { Flag::System };
        let grain = {
            let mut inner = self.inner.lock();
            match inner.phase {
                Phase::New | Phase::Gone => return false,
                Phase::Draining => {
                    // It ends already: who waits for the end waits for this one.
                    let System::End(_, Some(guard)) = item else { return false };
                    inner.cold().guards.push(guard);
                    return true;
                }
                // A called one is not idle; it need not be told. One that has timers is, also while they are due.
                Phase::Claiming | Phase::Loading if matches!(item, System::Collect) => return false,
                Phase::Running if matches!(item, System::Collect) && self.is_called() => return false,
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
        G::start_run(self.clone(), &*self.host.deps.spawner, grain, None, poll);
        true
    }

    /// Takes what waits in the system lane, at most `limit`.
    pub(crate) fn take_system(&self, limit: usize) -> VecDeque<System<G>> {
        let mut inner = self.inner.lock();
        let waiting = inner.cold.as_mut().map(|c| &mut c.system);
        if let Some(waiting) = waiting.filter(|w| w.len() > limit) {
            return waiting.drain(..limit).collect();
        }
        self.flags.clear_system_work();
        inner.cold.as_mut().map(|c| std::mem::take(&mut c.system)).unwrap_or_default()
    }

    /// After a turn that came alone: puts the grain back, unless there is more to do.
    #[inline]
    pub(crate) fn rest(&self, grain: Box<G>) -> Option<Box<G>> {
        let mut inner = self.inner.lock();
        if !inner.queue.is_empty() || !self.flags.is_empty() || inner.cold.is_some() {
            return Some(grain);
        }
        drop(inner.queue.take());
        inner.grain = Some(grain);
        inner.go(Event::Emptied);
        None
    }

    /// Fills `batch`, which is empty, with what has gathered, or puts the grain back if nothing has. Who would
    /// `linger` keeps the grain.
    pub(crate) fn refill(&self, grain: Box<G>, batch: &mut Batch<G>, linger: bool) -> Next<G> {
        let mut old_waker = None;
        let mut inner = self.inner.lock();
        if let Some(cold) = inner.cold.as_mut()
            && !cold.returned.is_empty()
        {
            std::mem::swap(&mut cold.returned, batch);
            return Next::More(grain);
        }
        if inner.queue.is_empty() {
            if self.flags.has_system_work() {
                return Next::More(grain);
            }
            if linger {
                return Next::Nothing(grain);
            }
            drop(inner.queue.take());
            if let Some(cold) = inner.cold.take_if(|c| c.is_empty()) {
                inner.timers_set = cold.timers.turns();
            }
            if let Some(cold) = inner.cold.as_mut() {
                // It has timers, and may have them for long.
                cold.returned = Batch::<G>::new();
                old_waker = cold.reader_wake.take();
            }
            inner.grain = Some(grain);
            inner.go(Event::Emptied);
            drop(inner);
            drop(old_waker);
            return Next::Idle;
        }
        inner.queue.swap(batch, self.host.options.mailbox);
        Next::More(grain)
    }

    /// Where others can reach it, the run lays down what it has taken out of the mailbox while it waits for a turn:
    /// if the right to the grain goes meanwhile, that goes elsewhere at once. [`Self::refill`] gives it back.
    pub(crate) fn return_to_mailbox(&self, batch: &mut Batch<G>) {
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
        // Whoever took the right away has looked here already, or will.
        if self.flags.has(Flag::Lost) {
            self.refuse_waiting();
        }
    }

    /// For an activation whose right has gone: what waits goes elsewhere.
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

    /// Readers wait here for more readers: takes those that may join from what was laid down and from the queue, or
    /// leaves a waker.
    pub(crate) fn more_readers(
        &self,
        waker: &Waker,
        take: impl FnOnce(&mut Batch<G>, &mut Vec<Message<G::Service>>) -> Vec<Message<G::Service>>,
    ) -> Vec<Message<G::Service>> {
        let mut inner = self.inner.lock();
        let Inner { queue, cold, timers_set, .. } = &mut *inner;
        let cold = cold.get_or_insert_with(|| Box::new(Cold::after(*timers_set)));
        let taken = take(&mut cold.returned, queue.waiting());
        self.note_taken(cold.returned.len());
        if taken.is_empty() {
            cold.reader_wake = Some(waker.clone());
        }
        taken
    }

    pub(crate) fn no_more_readers(&self) {
        let wake = self.inner.lock().reader_wake();
        drop(wake);
    }
}

impl<G: Runnable> Activation<G> {
    /// The calls that wait for their turn, where others than the run can reach them.
    pub(crate) fn take_calls(&self) -> Vec<Message<G::Service>> {
        let mut inner = self.inner.lock();
        let Inner { queue, cold, .. } = &mut *inner;
        match cold.as_mut().filter(|cold| !cold.returned.is_empty()) {
            None => calls_of(&mut VecDeque::new(), queue.waiting()),
            Some(cold) => {
                let calls = calls_of(&mut cold.returned, queue.waiting());
                self.note_taken(cold.returned.len());
                calls
            }
        }
    }
}
