//! Polls runs that start together, such as the calls of one frame.
//!
//! A task per run costs more than most turns. So one task gives each run its first poll, and only a run that is pending
//! afterwards gets its own task.
//!
//! A turn that blocks its thread must not hold up the others. Tokio lets other threads steal every ready task except the
//! one woken last (the LIFO slot). So a stealable task always stands by to poll the remaining runs, and a task that a
//! message or reply woke is pushed out of the slot. A task woken by other means waits for this thread.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    sync::Arc,
    task::{Context, Waker},
};

pub(crate) use millet_core::inline::DEPTH;
use millet_core::{BoxFuture, limits, wait::yield_once, world::Spawner};
use parking_lot::Mutex;

/// A run, and the name of its grain's type. Its task has that name, by which a node limits the threads that it blocks.
type Run = (&'static str, BoxFuture<'static, ()>);
/// Runs that wait for their first poll.
type Runs = Mutex<VecDeque<Run>>;

/// The runs of a smaller group get a task each.
const MIN_GROUP: usize = 4;

thread_local! {
    /// Whether a task was made ready on this thread during the current poll.
    static HAS_WOKEN: Cell<bool> = const { Cell::new(false) };
}

/// Notes that a turn woke a task that other threads cannot steal.
pub(crate) fn note_woken_task() {
    HAS_WOKEN.set(true);
}

/// Runs `work`. Every run that it starts gets a task of its own, and none is polled on this stack.
pub fn without_inline_turns<T>(work: impl FnOnce() -> T) -> T {
    millet_core::inline::without_inline_turns(work)
}

/// Whether a task is polled within [`without_inline_turns`]. A node does that while turns block its threads.
pub(crate) fn is_isolated() -> bool {
    DEPTH.get() >= limits::INLINE_DEPTH
}

/// Collects runs and has them polled when it is dropped. Runs own their grains, so even a panic must not lose one.
pub(crate) struct RunGroup<'a> {
    runs: RefCell<VecDeque<Run>>,
    spawner: &'a Arc<dyn Spawner>,
}

impl<'a> RunGroup<'a> {
    pub(crate) fn new(spawner: &'a Arc<dyn Spawner>) -> Self {
        Self { runs: RefCell::default(), spawner }
    }
    pub(crate) fn add(&self, name: &'static str, run: BoxFuture<'static, ()>) {
        self.runs.borrow_mut().push_back((name, run));
    }
}

impl Drop for RunGroup<'_> {
    fn drop(&mut self) {
        let runs = self.runs.take();
        if runs.len() < MIN_GROUP {
            return runs.into_iter().for_each(|(name, run)| self.spawner.spawn(name, run));
        }
        let runs = Arc::new(Mutex::new(runs));
        // The order matters: other threads can steal only the first task.
        self.spawner.spawn("grain-runs", Box::pin(stand_by(runs.clone(), self.spawner.clone())));
        self.spawner.spawn("grain-runs", Box::pin(work_off(runs, self.spawner.clone())));
    }
}

/// The stealable task. Each poll spawns a worker for the remaining runs, and yields so that the next thread can too.
async fn stand_by(runs: Arc<Runs>, spawner: Arc<dyn Spawner>) {
    while !runs.lock().is_empty() {
        spawner.spawn("grain-runs", Box::pin(work_off(runs.clone(), spawner.clone())));
        yield_once().await;
    }
}

async fn work_off(runs: Arc<Runs>, spawner: Arc<dyn Spawner>) {
    loop {
        if is_isolated() {
            let runs = std::mem::take(&mut *runs.lock());
            return runs.into_iter().for_each(|(name, run)| spawner.spawn(name, run));
        }
        for _ in 0..limits::TURN_BUDGET {
            let Some((name, mut run)) = runs.lock().pop_front() else { return };
            // Tasks woken before this poll have run or been shared already.
            HAS_WOKEN.set(false);
            if run.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {
                spawner.spawn(name, run);
                note_woken_task();
            }
            if HAS_WOKEN.take() && !runs.lock().is_empty() {
                spawner.share_woken();
            }
        }
        // The budget is used up: let this thread's other tasks run.
        yield_once().await;
    }
}
