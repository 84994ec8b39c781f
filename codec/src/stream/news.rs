//! Long polling: holds back the answers of readers that have caught up.
//!
//! Their turns have ended, and the held answer only says "call again". It reveals nothing of the grain's state, so it needs
//! no exit check.

use std::{fmt, sync::Arc, time::Duration};

use millet_core::BoxFuture;
use parking_lot::Mutex;

/// The longest time that an answer is held back. It also bounds how long a reader that has left stays listed.
pub(crate) const LONG_POLL: Duration = Duration::from_secs(2);
/// The readers that wait at one [`News`]. Further ones poll.
const READERS: usize = 16_384;

/// Wakes the readers that [`Page::wait`](crate::stream::Page::wait) has left waiting. A field of the grain; it is not stored.
#[derive(Default, Debug)]
pub struct News(pub(crate) Waiters);

impl News {
    /// Lets all waiting readers call again. Call it in the turn that adds items: they see these once they are stored.
    pub fn announce(&mut self) {
        self.0.wake();
    }
}

#[derive(Clone, Default)]
pub(crate) struct Waiters(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    answers: Vec<Box<dyn FnOnce() + Send>>,
    /// One timer serves all readers.
    has_timer: bool,
}

impl Waiters {
    /// Keeps `reply` for `answer`, or gives it back. `spawn` runs a future until the activation ends.
    pub(crate) fn add<R: Send + 'static>(
        &self,
        reply: R,
        answer: impl FnOnce(R) + Send + 'static,
        spawn: impl FnOnce(BoxFuture<'static, ()>),
    ) -> Option<R> {
        let had_timer = std::mem::replace(&mut self.0.lock().has_timer, true);
        if !had_timer {
            let timer = Timer(self.clone());
            spawn(Box::pin(async move {
                tokio::time::sleep(LONG_POLL).await;
                drop(timer);
            }));
        }
        let mut state = self.0.lock();
        if !state.has_timer || state.answers.len() >= READERS {
            return Some(reply);
        }
        state.answers.push(Box::new(move || answer(reply)));
        None
    }

    fn wake(&self) {
        let answers = std::mem::take(&mut self.0.lock().answers);
        answers.into_iter().for_each(|answer| answer());
    }
}

impl fmt::Debug for Waiters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} readers", self.0.lock().answers.len())
    }
}

/// Wakes the readers when it is dropped: after its time, or with the activation.
struct Timer(Waiters);

impl Drop for Timer {
    fn drop(&mut self) {
        self.0.0.lock().has_timer = false;
        self.0.wake();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readers_wait_only_within_the_limit_and_while_a_timer_lives() {
        let (waiting, reply, mut timers) = (Waiters::default(), Arc::new(()), Vec::new());
        assert!(waiting.add(reply.clone(), drop, drop).is_some(), "the timer was refused");
        let refused = (0..=READERS).filter_map(|_| waiting.add(reply.clone(), drop, |t| timers.push(t)));
        assert_eq!((refused.count(), timers.len(), Arc::strong_count(&reply)), (1, 1, READERS + 1));
        drop(timers);
        assert_eq!(Arc::strong_count(&reply), 1);
    }
}
