//! Runs that begin together: the calls of one frame.
//!
//! A task for each costs more than most of their turns. So one task polls them for the first time, one after the
//! other, and what has to wait after that gets a task of its own. A turn that blocks its thread holds up nobody, for
//! tokio lets other threads take every task that is ready but the one that a thread was given last. So there is always
//! a task to be taken that goes on with the others; and what a turn has woken by a message or an answer is pushed out of
//! that place. What it wakes by other means goes on when this thread gets to it.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    future::poll_fn,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use millet_core::{BoxFuture, limits, world::Spawner};
use parking_lot::Mutex;

/// Runs that nobody has polled.
type Runs = Mutex<VecDeque<BoxFuture<'static, ()>>>;

/// Fewer get a task each.
const WORTH_IT: usize = 4;

thread_local! {
    /// Whether a task was made ready on this thread during the current poll.
    static HAS_WOKEN: Cell<bool> = const { Cell::new(false) };
}

/// A turn has made a task ready that only this thread would take.
pub(crate) fn note_woken_task() {
    HAS_WOKEN.set(true);
}

/// Gathers runs. Dropped, it has them polled: they own their grains, so none may be lost, whatever panics meanwhile.
pub(crate) struct RunGroup<'a> {
    runs: RefCell<VecDeque<BoxFuture<'static, ()>>>,
    spawner: &'a Arc<dyn Spawner>,
}

impl<'a> RunGroup<'a> {
    pub(crate) fn new(spawner: &'a Arc<dyn Spawner>) -> Self {
        Self { runs: RefCell::default(), spawner }
    }
    pub(crate) fn add(&self, run: BoxFuture<'static, ()>) {
        self.runs.borrow_mut().push_back(run);
    }
}

impl Drop for RunGroup<'_> {
    fn drop(&mut self) {
        let runs = self.runs.take();
        if runs.len() < WORTH_IT {
            return runs.into_iter().for_each(|run| self.spawner.spawn("grain-run", run));
        }
        let runs = Arc::new(Mutex::new(runs));
        // In this order: others may take the first.
        self.spawner.spawn("grain-runs", Box::pin(stand_by(runs.clone(), self.spawner.clone())));
        self.spawner.spawn("grain-runs", Box::pin(work_off(runs, self.spawner.clone())));
    }
}

/// A thread that gets to this works off what is left, and leaves it to the next one to do the same.
async fn stand_by(runs: Arc<Runs>, spawner: Arc<dyn Spawner>) {
    while !runs.lock().is_empty() {
        spawner.spawn("grain-runs", Box::pin(work_off(runs.clone(), spawner.clone())));
        yield_once().await;
    }
}

async fn work_off(runs: Arc<Runs>, spawner: Arc<dyn Spawner>) {
    loop {
        for _ in 0..limits::TURN_BUDGET {
            let Some(mut run) = runs.lock().pop_front() else { return };
            // What this thread woke before it got here has had its turn.
            HAS_WOKEN.set(false);
            if run.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {
                spawner.spawn("grain-run", run);
                note_woken_task();
            }
            if HAS_WOKEN.take() && !runs.lock().is_empty() {
                spawner.share_woken();
            }
        }
        // What else this thread has to do comes first, then.
        yield_once().await;
    }
}

/// Lets other tasks of this worker go first. Unlike tokio's `yield_now`, any worker may go on with it.
pub(crate) async fn yield_once() {
    let mut asked = false;
    poll_fn(|cx| match std::mem::replace(&mut asked, true) {
        true => Poll::Ready(()),
        false => {
            cx.waker().wake_by_ref();
            Poll::Pending
        }
    })
    .await;
}
