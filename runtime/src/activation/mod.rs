//! One live grain: its mailbox with two lanes, its phase, and whether its outputs may leave.
//!
//! Idle, it is this object and the boxed grain: no task, no channel, no buffer. What it does while it
//! runs is `run`'s; how it begins and ends is `life`'s.

pub(crate) mod catalog;
pub(crate) mod cold;
pub(crate) mod failures;
pub(crate) mod fence;
pub(crate) mod host;
#[doc(hidden)]
pub mod mailbox;
pub(crate) mod off_turn;
pub(crate) mod onward;
pub(crate) mod panics;
pub mod phase;
pub(crate) mod reading;
pub(crate) mod trouble;

use std::{
    collections::VecDeque,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU8, AtomicU16, AtomicU32, AtomicU64, Ordering},
    },
    task::Waker,
};

use millet_core::{
    BootTime, Epoch, ErrorKind, GrainId, Grant, Key, MethodId, SessionLease, ShardId, store::Token,
};
use millet_directory::Claim;
use parking_lot::Mutex;

use crate::{
    Grain,
    calling::parcel::{FirstPoll, Head, Parcel},
    life::Remains,
    metrics::measure::Waited,
    turns::{run, run::Batch},
};
use cold::{Cold, EndGuard, System};
use host::Host;
use mailbox::Mailbox;
use phase::{Event, Illegal, Phase};

/// The right under which an activation lives, for ever (R12).
pub(crate) struct Born {
    pub(crate) session: Arc<SessionLease>,
    pub(crate) grant: Grant,
    pub(crate) shard: Option<ShardId>,
    pub(crate) number: u32,
}

impl Born {
    pub(crate) fn epoch(&self) -> Epoch {
        Epoch::of(self.grant, self.number)
    }
    pub(crate) fn token(&self) -> Token {
        Token { epoch: self.epoch(), session: self.session.id() }
    }
    pub(crate) fn claim(&self) -> Claim {
        Claim { session: self.session.clone(), grant: self.grant, shard: self.shard, previous: None }
    }
}

/// In this order: what senders write lies more than a cache line before what a run writes, so that a sender
/// and a run on two cores do not take the line from each other with every message.
#[repr(C)]
pub(crate) struct Activation<G: Grain> {
    pub(crate) inner: Mutex<Inner<G>>,
    pub(crate) key: Key,
    pub(crate) host: Arc<Host<G>>,
    pub(crate) born: OnceLock<Born>,
    /// The turn that started last: method id in the high half, when in the low (milliseconds since the
    /// runtime's start). Tells timed-out callers what was in their way.
    pub(crate) turn: AtomicU64,
    /// When it was last called, in milliseconds since the runtime's start.
    pub(crate) last_used: AtomicU32,
    pub(crate) flags: AtomicU8,
    /// Messages that the run has taken out of the queue and not started.
    pub(crate) taken: AtomicU16,
}

/// No turn is under way.
pub(crate) const BETWEEN: u64 = 0;

/// Something waits in the system lane.
pub(crate) const SYSTEM: u8 = 1;
/// Someone waits there who only looks: readers are not held up for that.
const LOOKS: u8 = 16;
pub(crate) struct Inner<G: Grain> {
    grain: Option<Box<G>>,
    pub(crate) queue: Mailbox<Parcel<G::Service>>,
    pub(crate) phase: Phase,
    /// Timers set so far, when `cold` was last let go of: a handle may be older than that, and is of none since.
    timers_set: u32,
    pub(crate) cold: Option<Box<Cold<G>>>,
}

impl<G: Grain> Inner<G> {
    pub(crate) fn cold(&mut self) -> &mut Cold<G> {
        self.cold.get_or_insert_with(|| Box::new(Cold::after(self.timers_set)))
    }
    #[inline]
    fn go(&mut self, event: Event) {
        match self.phase.step(event) {
            Ok(next) => self.phase = next,
            Err(illegal) => out_of_order(illegal),
        }
    }
    /// Wakes a run that waits among its readers.
    fn reader_wake(&mut self) -> Option<Waker> {
        self.cold.as_mut()?.reader_wake.take()
    }
    /// Everything that waits, in its order.
    fn take_waiting(&mut self) -> Batch<G> {
        let queue = self.queue.take();
        match self.cold.as_mut() {
            Some(cold) if !cold.laid_down.is_empty() => {
                let mut waiting = std::mem::take(&mut cold.laid_down);
                waiting.extend(queue);
                waiting
            }
            _ => queue.into(),
        }
    }
    fn has_laid_down(&self) -> bool {
        self.cold.as_ref().is_some_and(|c| !c.laid_down.is_empty())
    }
}

#[cold]
fn out_of_order(illegal: Illegal) {
    debug_assert!(false, "{illegal}");
    tracing::error!(%illegal, "activation phase");
}

/// Why a mailbox did not take a message, which comes back.
pub(crate) enum NotTaken<G: Grain> {
    /// The activation has ended: look again.
    Gone(Arc<Activation<G>>, Parcel<G::Service>),
    /// Its right has gone while its last turn still runs: the grain is elsewhere.
    Lost(Parcel<G::Service>),
    /// Its session is frozen (R4).
    Frozen(Parcel<G::Service>),
    /// The mailbox is full.
    Full(Arc<Activation<G>>, Parcel<G::Service>),
}

/// What is left when both lanes were looked at.
pub(crate) enum Next<G: Grain> {
    /// The grain was put back; the run is over.
    Idle,
    /// There is more to do.
    More(Box<G>),
    /// There is nothing at the moment.
    Nothing(Box<G>),
}

impl<G: Grain> Activation<G> {
    pub(crate) fn new(key: Key, host: Arc<Host<G>>) -> Self {
        Self {
            key,
            host,
            born: OnceLock::new(),
            turn: AtomicU64::new(0),
            last_used: AtomicU32::new(0),
            flags: AtomicU8::new(0),
            taken: AtomicU16::new(0),
            inner: Mutex::new(Inner {
                grain: None,
                queue: Mailbox::default(),
                phase: Phase::New,
                timers_set: 0,
                cold: None,
            }),
        }
    }

    /// One that is to begin though nobody has called it.
    pub(crate) fn called(key: Key, host: Arc<Host<G>>) -> Self {
        let next = Self::new(key, host);
        next.go(Event::Called);
        next
    }

    /// The next activation of the same grain, with what waited for the last one.
    pub(crate) fn successor(of: &Self, waiting: Batch<G>) -> Self {
        let next = Self::called(of.key.clone(), of.host.clone());
        next.inner.lock().queue = Vec::from(waiting).into();
        next
    }

    pub(crate) fn id(&self) -> GrainId {
        GrainId::new(self.host.ty.clone(), self.key.clone())
    }

    /// Takes a message: an idle activation starts to run with it, a busy one queues it. `host` is its own.
    #[inline]
    pub(crate) fn push(
        self: Arc<Self>,
        host: &Host<G>,
        parcel: Parcel<G::Service>,
        poll: FirstPoll<'_>,
    ) -> Result<(), NotTaken<G>> {
        let grain = {
            let mut inner = self.inner.lock();
            match inner.phase {
                Phase::Gone => {
                    drop(inner);
                    return Err(NotTaken::Gone(self, parcel));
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
                Phase::Loading | Phase::Running | Phase::Draining if self.is_lost() => {
                    return Err(NotTaken::Lost(parcel));
                }
                Phase::Loading | Phase::Running | Phase::Draining if self.is_frozen_for(poll) => {
                    return Err(NotTaken::Frozen(parcel));
                }
                Phase::Claiming | Phase::Loading | Phase::Running | Phase::Draining => {
                    if let Err(parcel) = inner.queue.push(parcel, host.options.mailbox) {
                        drop(inner);
                        return Err(NotTaken::Full(self, parcel));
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
        run::start(self, &*host.deps.spawner, grain, Some(parcel), poll);
        Ok(())
    }

    /// Puts an item into the system lane. False if the activation takes none: not begun, or ending.
    pub(crate) fn push_system(self: &Arc<Self>, item: System<G>) -> bool {
        self.push_system_with(item, FirstPoll::Spawned)
    }

    /// The same, where others begin, too.
    pub(crate) fn push_system_with(self: &Arc<Self>, item: System<G>, poll: FirstPoll<'_>) -> bool {
        let flag = if matches!(item, System::Look(_)) { LOOKS } else { SYSTEM };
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
            if flag == LOOKS && !inner.cold().may_look() {
                return false;
            }
            inner.cold().system.push_back(item);
            self.flags.fetch_or(flag, Ordering::Release);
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
        run::start(self.clone(), &*self.host.deps.spawner, grain, None, poll);
        true
    }

    // ------------------------------------------------------------ for the run that owns the grain

    /// Nothing but calls is to be done, and nothing keeps it from them.
    #[inline]
    pub(crate) fn has_nothing_else(&self) -> bool {
        self.flags.load(Ordering::Acquire) == 0
    }

    pub(crate) fn has_system(&self) -> bool {
        self.flags.load(Ordering::Acquire) & (SYSTEM | LOOKS) != 0
    }

    /// No reader joins those under way: what waits in the system lane goes first.
    pub(crate) fn holds_readers_up(&self) -> bool {
        self.flags.load(Ordering::Acquire) & SYSTEM != 0
    }

    /// Takes what waits in the system lane, at most `limit`.
    pub(crate) fn take_system(&self, limit: usize) -> VecDeque<System<G>> {
        let mut inner = self.inner.lock();
        let waiting = inner.cold.as_mut().map(|c| &mut c.system);
        if let Some(waiting) = waiting.filter(|w| w.len() > limit) {
            return waiting.drain(..limit).collect();
        }
        self.flags.fetch_and(!(SYSTEM | LOOKS), Ordering::AcqRel);
        inner.cold.as_mut().map(|c| std::mem::take(&mut c.system)).unwrap_or_default()
    }

    /// After a turn that came alone: puts the grain back, unless there is more to do.
    #[inline]
    pub(crate) fn rest(&self, grain: Box<G>) -> Option<Box<G>> {
        let mut inner = self.inner.lock();
        if !inner.queue.is_empty() || !self.has_nothing_else() || inner.cold.is_some() {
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
            && !cold.laid_down.is_empty()
        {
            std::mem::swap(&mut cold.laid_down, batch);
            return Next::More(grain);
        }
        if inner.queue.is_empty() {
            if self.has_system() {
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
                cold.laid_down = Batch::<G>::new();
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
    pub(crate) fn lay_down(&self, batch: &mut Batch<G>) {
        if batch.is_empty() {
            return;
        }
        {
            let mut inner = self.inner.lock();
            let laid_down = &mut inner.cold().laid_down;
            batch.append(laid_down);
            std::mem::swap(laid_down, batch);
            self.note_taken(laid_down.len());
        }
        // Whoever took the right away has looked here already, or will.
        if self.is_lost() {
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
        for parcel in waiting {
            self.refuse(parcel, ErrorKind::Fenced);
        }
    }

    /// Readers wait here for more readers: takes those that may join from what was laid down and from the queue, or
    /// leaves a waker.
    pub(crate) fn more_readers(
        &self,
        waker: &Waker,
        take: impl FnOnce(&mut Batch<G>, &mut Vec<Parcel<G::Service>>) -> Vec<Parcel<G::Service>>,
    ) -> Vec<Parcel<G::Service>> {
        let mut inner = self.inner.lock();
        let Inner { queue, cold, timers_set, .. } = &mut *inner;
        let cold = cold.get_or_insert_with(|| Box::new(Cold::after(*timers_set)));
        let taken = take(&mut cold.laid_down, queue.waiting());
        self.note_taken(cold.laid_down.len());
        if taken.is_empty() {
            cold.reader_wake = Some(waker.clone());
        }
        taken
    }

    pub(crate) fn no_more_readers(&self) {
        let wake = self.inner.lock().reader_wake();
        drop(wake);
    }

    /// Notes that the turn of a message starts; some are timed.
    #[inline]
    pub(crate) fn mark_turn(&self, method: MethodId, head: &mut Head, now: BootTime) {
        let ms = self.host.deps.ms(now);
        self.turn.store((u64::from(method.0) << 32) | u64::from(ms), Ordering::Release);
        self.last_used.store(ms, Ordering::Relaxed);
        if self.host.meter.turn(method) {
            head.waited = Waited::of(now.since(head.sent));
        }
    }

    /// The turn under way was called for.
    fn is_called(&self) -> bool {
        self.turn.load(Ordering::Acquire) >> 32 != 0
    }

    /// Notes that a turn starts that nobody called for.
    pub(crate) fn mark_background(&self, now: BootTime) {
        self.turn.store(u64::from(self.host.deps.ms(now)), Ordering::Release);
        self.host.meter.background();
    }

    /// Notes that a turn has ended, before the clock is read for the next: a caller that still sees the
    /// old turn after its deadline knows that its own will not start.
    #[inline]
    pub(crate) fn between_turns(&self) {
        self.turn.store(BETWEEN, Ordering::SeqCst);
    }

    /// Nobody has called it for `idle_ms`, as far as can be seen without its lock.
    pub(crate) fn is_idle_since(&self, now_ms: u32, idle_ms: u32) -> bool {
        now_ms.wrapping_sub(self.last_used.load(Ordering::Relaxed)) >= idle_ms
    }

    /// As a run sees it while it holds the grain: has it been unused for so long, with no work under way?
    pub(crate) fn may_be_collected(&self, now_ms: u32, idle_ms: u32) -> bool {
        let inner = self.inner.lock();
        inner.queue.is_empty()
            && !inner.has_laid_down()
            && inner.cold.as_ref().is_none_or(|c| c.work.is_empty() && c.system.is_empty())
            && now_ms.wrapping_sub(self.last_used.load(Ordering::Relaxed)) >= idle_ms
    }

    pub(crate) fn touch(&self, now: BootTime) {
        self.last_used.store(self.host.deps.ms(now), Ordering::Relaxed);
    }

    pub(crate) fn go(&self, event: Event) {
        self.inner.lock().go(event);
    }

    /// The last step: nothing is taken any more. Returns what was waiting, and what is to be let go of
    /// without a lock: users' closures may have a `Drop` of their own.
    pub(crate) fn close(&self, event: Event) -> (Batch<G>, Remains<G>) {
        let mut inner = self.inner.lock();
        inner.go(event);
        (inner.take_waiting(), Remains(inner.cold.take()))
    }

    pub(crate) fn keep_guard(&self, guard: Option<EndGuard>) {
        if let Some(guard) = guard {
            self.inner.lock().cold().guards.push(guard);
        }
    }

    /// Takes the grain of an idle activation whose right has gone; its queue is empty then. With it goes
    /// everything else.
    pub(crate) fn seize_idle(&self) -> Option<Box<G>> {
        let mut inner = self.inner.lock();
        if inner.phase != Phase::Idle {
            return None;
        }
        inner.go(Event::Ending);
        inner.grain.take()
    }
}
