//! Threads that read rows into the engine's cache before they are needed. One thread applies, and one answers loads.
//! Alone, each would wait for the disk once for every grain of a batch.

use std::sync::{Arc, Once, Weak};

use bytes::Bytes;
use millet_core::world::Threads;
use parking_lot::{Condvar, Mutex};

use super::Engine;

const THREAD_COUNT: usize = 4;
/// A thread is woken for so many keys. With fewer, the caller is done as soon.
const KEYS_PER_THREAD: usize = 3;
/// Further keys are left to the caller.
const QUEUE_KEYS: usize = 1024;

/// Its threads start with the first batch, and end with this value.
pub(super) struct ReadAhead {
    queue: Arc<Queue>,
    start: Once,
}

struct Queue {
    engine: Weak<dyn Engine>,
    /// `None` once it is closed.
    keys: Mutex<Option<Vec<Bytes>>>,
    changed: Condvar,
}

impl ReadAhead {
    pub(super) fn new(engine: &Arc<dyn Engine>) -> Self {
        let (engine, keys) = (Arc::downgrade(engine), Mutex::new(Some(Vec::new())));
        Self { queue: Arc::new(Queue { engine, keys, changed: Condvar::new() }), start: Once::new() }
    }

    /// The threads begin at the last key, because the caller begins at the first.
    pub(super) fn request(&self, keys: Vec<Bytes>, threads: &dyn Threads) {
        let wake_count = (keys.len() / KEYS_PER_THREAD).min(THREAD_COUNT);
        if wake_count == 0 {
            return;
        }
        if let Some(queued) = &mut *self.queue.keys.lock() {
            queued.extend(keys.into_iter().skip(1).take(QUEUE_KEYS - queued.len()));
        }
        self.start.call_once(|| (0..THREAD_COUNT).for_each(|_| self.spawn(threads)));
        for _ in 0..wake_count {
            self.queue.changed.notify_one();
        }
    }

    fn spawn(&self, threads: &dyn Threads) {
        let queue = Arc::clone(&self.queue);
        let body = move || {
            while let (Some(key), Some(engine)) = (queue.next_key(), queue.engine.upgrade()) {
                // The engine remembers a failure, and reports it to its next caller.
                drop(engine.get(&key));
            }
        };
        if let Err(error) = threads.spawn("read-ahead", Box::new(body)) {
            tracing::warn!(%error, "a thread did not start, so the state engine reads fewer rows at once");
        }
    }
}

impl Queue {
    fn next_key(&self) -> Option<Bytes> {
        let mut keys = self.keys.lock();
        self.changed.wait_while(&mut keys, |keys| keys.as_ref().is_some_and(Vec::is_empty));
        keys.as_mut()?.pop()
    }
}

impl Drop for ReadAhead {
    fn drop(&mut self) {
        *self.queue.keys.lock() = None;
        self.queue.changed.notify_all();
    }
}
