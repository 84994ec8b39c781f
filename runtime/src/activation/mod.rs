//! One live grain: its two queues, its phase, its flags and its lease.
//!
//! An idle activation is this object and the boxed grain: no task, no channel, no buffer. `turns` runs it, and
//! `lifecycle` starts and ends it.
//!
//! - The grain: `any_grain` and `any_ctx` are a grain and a turn's context without their Rust types. A new grain gets its
//!   states from a `source`, which hears their `layout`. It packs its `memory` when it migrates.
//! - Messages: `queues` and `burst` put them in a `mailbox`, `waiting` watches them during a long turn, and `refuse`
//!   answers those that will not run.
//! - Status: `phase`, `flags`, `activity` (the current turn), `limit` (stops it), `fence` (lease checks),
//!   `report` (what operators see).
//! - What an idle one lacks: `cold` holds it, `off_turn` runs timers, `work` has spawned work, `panics` answers panics.
//! - For other crates: `owner` (loading and saving), `commits` (sends and transactions).
//! - Per grain type: `host`, with its `options`, `catalog`, state `slots`, `orders`, `trouble` and
//!   `failures`.

pub(crate) mod activity;
pub(crate) mod any_ctx;
pub(crate) mod any_grain;
pub(crate) mod burst;
pub(crate) mod catalog;
pub(crate) mod cold;
mod commits;
pub(crate) mod failures;
pub(crate) mod fence;
pub(crate) mod flags;
pub(crate) mod host;
pub(crate) mod indexes;
pub(crate) mod layout;
pub(crate) mod limit;
pub(crate) mod memory;
pub(crate) mod off_turn;
pub(crate) mod options;
pub(crate) mod orders;
mod owner;
pub(crate) mod panics;
pub mod phase;
pub(crate) mod queues;
pub(crate) mod refuse;
pub(crate) mod report;
pub(crate) mod source;
pub(crate) mod trouble;
mod waiting;
pub(crate) mod work;

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicU16, AtomicU32, AtomicU64, Ordering},
    },
    task::Waker,
};

use any_grain::AnyGrain;
use cold::{Cold, EndGuard, Leftovers};
use flags::{Flag, Flags};
use host::Host;
pub(crate) use millet_commit::fields::slots;
use millet_core::{
    BoxFuture, Epoch, GrainId, Grant, Key, SessionLease, ShardId, store::Token, world::Spawner,
};
use millet_directory::Claim;
use once_cell::sync::OnceCell;
use parking_lot::Mutex;
use phase::{Event, Illegal, Phase};

use crate::{
    calling::{
        header::Header,
        message::{FirstPoll, Message},
    },
    collections::{mailbox, timer_table::TimerId},
};

/// How an activation's runs start. `turns` implements it, and this folder imports nothing from there.
pub(crate) trait Runs {
    /// Starts a run, which owns `grain` until both queues are empty. Without a grain, the run activates one.
    fn start_run(
        act: Arc<Self>,
        spawner: &dyn Spawner,
        grain: Option<Box<dyn AnyGrain>>,
        first: Option<Box<Message>>,
        poll: FirstPoll<'_>,
    );

    /// The run of a timer that has found its grain idle.
    fn timer_run(act: Arc<Self>, grain: Box<dyn AnyGrain>, timer: TimerId) -> BoxFuture<'static, ()>;
}

pub(crate) type Batch = VecDeque<Box<Message>>;

/// The lease of an activation. It never changes (R12).
pub(crate) struct Lease {
    pub(crate) session: Arc<SessionLease>,
    pub(crate) shard: Option<ShardId>,
    // The parts of an `Epoch`, which would take eight bytes more with its padding.
    index: u64,
    generation: u32,
    pub(crate) number: u32,
}

impl Lease {
    pub(crate) fn new(session: Arc<SessionLease>, grant: Grant, shard: Option<ShardId>, number: u32) -> Self {
        Self { session, shard, index: grant.index, generation: grant.generation, number }
    }
    pub(crate) fn grant(&self) -> Grant {
        Grant { generation: self.generation, index: self.index }
    }
    pub(crate) fn epoch(&self) -> Epoch {
        Epoch::of(self.grant(), self.number)
    }
    pub(crate) fn token(&self) -> Token {
        Token { epoch: self.epoch(), session: self.session.id() }
    }
    pub(crate) fn claim(&self) -> Claim {
        Claim { session: self.session.clone(), grant: self.grant(), shard: self.shard, previous: None }
    }
}

/// A sender writes only to the lock at its beginning, and a turn only to the fields at its end. What lies between keeps
/// them a cache line apart, with an allocator that aligns to 32 bytes. Otherwise a sender and a run on two cores would
/// contend for a line with every message.
#[repr(C)]
pub(crate) struct Activation {
    pub(crate) inner: Mutex<Inner>,
    pub(crate) key: Key,
    pub(crate) host: Arc<Host>,
    /// Not std's `OnceLock`, which takes 90 instructions to be made with a value.
    pub(crate) lease: OnceCell<Lease>,
    pub(crate) flags: Flags,
    /// See [`Fence::escaped_origins`](crate::calling::origin::Fence::escaped_origins). It fills the padding before `turn`.
    escaped_origins: AtomicU32,
    /// The turn that started last: its method id in the high half, its start in the low half (milliseconds since the
    /// runtime's start). Tells timed-out callers what blocked them.
    pub(crate) turn: AtomicU64,
    /// When it was last called, in milliseconds since the runtime's start.
    pub(crate) last_used: AtomicU32,
    /// Messages that the run has taken out of the queue and not started.
    pub(crate) taken: AtomicU16,
}

pub(crate) struct Inner {
    grain: Option<Box<dyn AnyGrain>>,
    pub(crate) phase: Phase,
    /// A copy of [`Flag::Lost`], in the senders' cache line.
    is_lost: bool,
    /// A timer is set to look at the messages that wait.
    is_watched: bool,
    /// How many timers had been set when `cold` was last dropped. Keeps an old handle from matching a new timer.
    timers_set: u32,
    pub(crate) cold: Option<Box<Cold>>,
    /// Wakes a run whose turn waits, so that it can stop that turn. In `cold`, it would cost most such turns an allocation.
    turn_wake: Option<Waker>,
}

impl Activation {
    pub(crate) fn new(key: Key, host: Arc<Host>) -> Self {
        Self {
            key,
            host,
            lease: OnceCell::new(),
            turn: AtomicU64::new(0),
            last_used: AtomicU32::new(0),
            flags: Flags::default(),
            escaped_origins: AtomicU32::new(0),
            taken: AtomicU16::new(0),
            inner: Mutex::new(Inner {
                grain: None,
                phase: Phase::New,
                is_lost: false,
                is_watched: false,
                timers_set: 0,
                cold: None,
                turn_wake: None,
            }),
        }
    }

    /// An activation that starts without a first message.
    pub(crate) fn called(key: Key, host: Arc<Host>) -> Self {
        let next = Self::new(key, host);
        next.go(Event::Called);
        next
    }

    /// An activation that has its lease from the start. Its run holds the first message.
    #[inline]
    pub(crate) fn claimed(key: Key, host: Arc<Host>, lease: Lease) -> Self {
        let mut next = Self { lease: OnceCell::with_value(lease), ..Self::new(key, host) };
        next.inner.get_mut().go(Event::Called);
        next.inner.get_mut().go(Event::Claimed);
        next.note_taken(1);
        next
    }

    /// The next activation of the same grain, with what waited for the last one.
    pub(crate) fn successor(of: &Self, waiting: Batch) -> Self {
        let next = Self::called(of.key.clone(), of.host.clone());
        let mut inner = next.inner.lock();
        let cold = inner.cold();
        cold.is_successor = waiting.iter().any(|message| message.header.one_way);
        cold.queue = Vec::from(waiting).into();
        drop(inner);
        next
    }

    pub(crate) fn id(&self) -> GrainId {
        GrainId::new(self.host.ty.clone(), self.key.clone())
    }

    /// Whether it has been unused for `idle_ms`, with nothing queued or spawned. Called by the run that holds the grain.
    pub(crate) fn may_be_collected(&self, now_ms: u32, idle_ms: u32) -> bool {
        let inner = self.inner.lock();
        inner.cold.as_ref().is_none_or(|c| !c.has_messages() && c.work.is_empty() && c.system.is_empty())
            && now_ms.wrapping_sub(self.last_used.load(Ordering::Relaxed)) >= idle_ms
    }

    /// Has it end after the turn that runs. If `activate` could do that, no activation would get to the waiting calls.
    pub(crate) fn end_after_turn(&self) {
        let is_running = self.inner.lock().phase == Phase::Running;
        self.flags.set(if is_running { Flag::EndAfterTurn } else { Flag::EndWhenIdle });
    }

    pub(crate) fn go(&self, event: Event) {
        self.inner.lock().go(event);
    }

    /// Ends the phase `Claiming`, and confirms the tells that waited for the lease.
    pub(crate) fn note_claimed(&self) {
        let mut inner = self.inner.lock();
        inner.go(Event::Claimed);
        let receipts = inner.cold.as_mut().map(|cold| std::mem::take(&mut cold.receipts));
        drop(inner);
        receipts.into_iter().flatten().for_each(|receipt| receipt.confirm());
    }

    /// The last transition: no message is accepted afterwards. Returns the waiting messages and the leftovers. Drop those
    /// without a lock: users' closures may have their own `Drop`.
    pub(crate) fn close(&self, event: Event) -> (Batch, Leftovers) {
        let mut inner = self.inner.lock();
        inner.go(event);
        (inner.take_waiting(), Leftovers(inner.cold.take()))
    }

    pub(crate) fn keep_guard(&self, guard: Option<EndGuard>) {
        if let Some(guard) = guard {
            self.inner.lock().cold().guards.push(guard);
        }
    }
}

impl Inner {
    pub(crate) fn cold(&mut self) -> &mut Cold {
        self.cold.get_or_insert_with(|| Box::new(Cold::after(self.timers_set)))
    }
    #[inline]
    fn go(&mut self, event: Event) {
        match self.phase.step(event) {
            Ok(next) => self.phase = next,
            Err(illegal) => out_of_order(illegal),
        }
    }
    /// Keeps the receipt of a tell that arrives before the lease.
    #[inline]
    fn defer_receipt(&mut self, header: &Header) {
        if let Some(receipt) =
            header.trail.receipt().filter(|_| self.phase == Phase::Claiming && !self.cold().is_successor)
        {
            receipt.defer();
            self.cold().receipts.push(receipt.clone());
        }
    }
    /// Takes the waker of a run that waits for more messages.
    fn reader_wake(&mut self) -> Option<Waker> {
        self.cold.as_mut()?.reader_wake.take()
    }
    /// Everything that waits, in its order.
    fn take_waiting(&mut self) -> Batch {
        let Some(cold) = self.cold.as_mut() else { return Batch::new() };
        let queue = cold.queue.take();
        if cold.returned.is_empty() {
            return queue.into();
        }
        let mut waiting = std::mem::take(&mut cold.returned);
        waiting.extend(queue);
        waiting
    }
    /// Frees what only a run needs: timers may keep `cold` alive for long. Returns a waker to drop without the lock.
    fn shrink(&mut self) -> Option<Waker> {
        let waker = self.reader_wake();
        if let Some(cold) = self.cold.take_if(|cold| cold.is_empty()) {
            self.timers_set = cold.timers.inserted();
        }
        if let Some(cold) = self.cold.as_mut() {
            (cold.queue, cold.returned) = Default::default();
        }
        waker
    }
    #[inline]
    fn take_idle(&mut self, event: Event) -> Option<Box<dyn AnyGrain>> {
        if self.phase != Phase::Idle {
            return None;
        }
        self.go(event);
        self.grain.take()
    }
    /// How many messages are in the mailbox.
    fn queued(&self) -> usize {
        self.cold.as_ref().map_or(0, |cold| cold.queue.len())
    }
}

#[cold]
fn out_of_order(illegal: Illegal) {
    debug_assert!(false, "{illegal}");
    tracing::error!(%illegal, "activation phase");
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With the counts of its `Arc`, it fills a block of mimalloc. The next size would add 32 bytes to every idle grain.
    #[test]
    fn an_activation_fits_into_160_bytes() {
        assert!(2 * size_of::<usize>() + size_of::<Activation>() <= 160);
    }
}
