//! Keeps tasks that block from taking a pool's last worker. It is on while the pool runs on its spare (`spare`).
//!
//! Before each poll, the thread hands its worker to another thread. Tasks of one name share a limit of threads, and a
//! grain's tasks are named for its type. A task waits between polls, never between an entry check and its turn (R12).

use std::{
    collections::BTreeMap,
    future::poll_fn,
    sync::{
        Arc,
        atomic::{AtomicU8, AtomicU64, Ordering},
    },
    task::{Context, Poll, ready},
};

use millet_core::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore};

/// The threads that tasks of one name can block; further tasks of that name wait. Tokio's 512 threads for blocking work
/// are enough for some thirty names.
pub(super) const THREADS_PER_NAME: usize = 16;

/// Bits of `Isolation::modes`, which every poll reads with one load.
const ISOLATES: u8 = 1;
const SHARES_NEXT: u8 = 2;

type Waiting = Option<BoxFuture<'static, Result<OwnedSemaphorePermit, AcquireError>>>;

/// Aligned, so that `modes` shares no cache line with a reference count.
#[derive(Debug, Default)]
#[repr(align(64))]
pub(super) struct Isolation {
    modes: AtomicU8,
    guarded: AtomicU64,
    /// Names are constants of the program, which bounds the map.
    threads: Mutex<BTreeMap<&'static str, Arc<Semaphore>>>,
    /// Each isolated poll holds a clone. [`Isolation::mark`] replaces it.
    polls: Mutex<Polls>,
}

/// The isolated polls that began between two marks.
#[derive(Clone, Debug, Default)]
pub(super) struct Polls(Arc<()>);

impl Polls {
    /// How many have not returned.
    pub(super) fn running(&self) -> usize {
        Arc::strong_count(&self.0) - 1
    }
}

impl Isolation {
    pub(super) fn is_on(&self) -> bool {
        self.modes.load(Ordering::Relaxed) & ISOLATES != 0
    }

    pub(super) fn switch(&self, on: bool) {
        self.set(ISOLATES, on);
    }

    /// Whether each poll first lets other workers steal the task that is next on its own. A worker may put a task from
    /// outside the pool ahead of one that a socket has just woken, and after long polls it does so every second time.
    pub(super) fn share_next(&self, on: bool) {
        self.set(SHARES_NEXT, on);
    }

    fn set(&self, mode: u8, on: bool) {
        match on {
            true => self.modes.fetch_or(mode, Ordering::Relaxed),
            false => self.modes.fetch_and(!mode, Ordering::Relaxed),
        };
    }

    /// The polls that began since the last call.
    pub(super) fn mark(&self) -> Polls {
        std::mem::take(&mut self.polls.lock())
    }

    /// How many polls have begun while one of the modes was on.
    pub(super) fn guarded_polls(&self) -> u64 {
        self.guarded.load(Ordering::Relaxed)
    }

    /// The names that have no thread left.
    pub(super) fn exhausted(&self) -> Vec<&'static str> {
        let threads = self.threads.lock();
        threads.iter().filter(|(_, free)| free.available_permits() == 0).map(|(name, _)| *name).collect()
    }

    /// Runs a task, with each poll isolated while this is on.
    pub(super) fn run(
        &self,
        name: &'static str,
        mut task: BoxFuture<'static, ()>,
    ) -> impl Future<Output = ()> {
        let mut waiting: Waiting = None;
        poll_fn(move |cx| match self.modes.load(Ordering::Relaxed) != 0 || waiting.is_some() {
            true => self.poll_guarded(name, &mut task, &mut waiting, cx),
            false => task.as_mut().poll(cx),
        })
    }

    #[cold]
    fn poll_guarded(
        &self,
        name: &'static str,
        task: &mut BoxFuture<'static, ()>,
        waiting: &mut Waiting,
        cx: &mut Context<'_>,
    ) -> Poll<()> {
        self.guarded.fetch_add(1, Ordering::Relaxed);
        if !self.is_on() && waiting.is_none() {
            drop(tokio::spawn(std::future::ready(())));
            return task.as_mut().poll(cx);
        }
        let permit = waiting.get_or_insert_with(|| Box::pin(self.threads_of(name).acquire_owned()));
        let _permit = ready!(permit.as_mut().poll(cx)).expect("the semaphore is never closed");
        *waiting = None;
        let _counted = self.polls.lock().clone();
        // A turn on this task's stack would block a thread under the wrong name.
        tokio::task::block_in_place(|| millet_core::inline::without_inline_turns(|| task.as_mut().poll(cx)))
    }

    fn threads_of(&self, name: &'static str) -> Arc<Semaphore> {
        self.threads.lock().entry(name).or_insert_with(|| Arc::new(Semaphore::new(THREADS_PER_NAME))).clone()
    }
}
