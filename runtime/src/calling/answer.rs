//! Where a caller of this process gets its answer: a channel for one value, whose type only its two ends know.
//!
//! It is no `oneshot` of tokio, because all of that is compiled again for each type of result. Here only a few short
//! functions are generic. Waiting, errors and the message that comes back are compiled once.

use std::{
    any::Any,
    mem::ManuallyDrop,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Waker},
};

use millet_core::{Outcome, PlatformError};
use parking_lot::Mutex;

use super::{erased::wrong_type, message::Message};
use crate::tasks::note_woken_task;

/// What a caller gets.
pub(crate) enum Answer {
    /// The method has returned. [`Receiver::take`] has its result.
    Value,
    /// The method's result, in wire form.
    Encoded(Box<Outcome>),
    /// The platform has failed the call.
    Failed(PlatformError),
    /// The reply was dropped without an answer.
    Dropped,
    /// The turn did not start: the caller resends the message through the directory.
    Back(Box<Message>),
}

/// The caller's end. Waiting needs no type, and takes a `&Receiver`.
pub(crate) struct Receiver<T: ?Sized = dyn Send> {
    /// The result is in `value`. Most calls end at once, and their callers see that without the lock.
    has_value: AtomicBool,
    state: Mutex<State<T>>,
}

struct State<T: ?Sized = dyn Send> {
    /// Any answer but [`Answer::Value`].
    other: Option<Answer>,
    waker: Option<Waker>,
    value: T,
}

/// A channel for a result of type `T`.
#[inline(always)]
pub(crate) fn channel<T: Send + 'static>() -> (Sender, Arc<Receiver<Option<T>>>) {
    let state = Mutex::new(State { other: None, waker: None, value: None::<T> });
    let shared = Arc::new(Receiver { has_value: AtomicBool::new(false), state });
    (Sender(Some(shared.clone())), shared)
}

/// The end that answers. If it is dropped, the caller hears [`Answer::Dropped`].
pub(crate) struct Sender(Option<Arc<dyn AnyReceiver>>);

/// A [`Receiver`] that can get its type back.
trait AnyReceiver: Any + Send + Sync {
    fn untyped(&self) -> &Receiver;
}

impl<T: Send + 'static> AnyReceiver for Receiver<Option<T>> {
    fn untyped(&self) -> &Receiver {
        self
    }
}

impl Sender {
    /// Sends the result. A caller that has gone away is no error: the turn ran all the same.
    #[inline(always)]
    pub(crate) fn send_value<T: 'static>(self, value: T) {
        // What this leaves behind owns nothing.
        let Some(shared) = ManuallyDrop::new(self).0.take() else { return };
        let Some(receiver) = <dyn Any>::downcast_ref::<Receiver<Option<T>>>(&*shared) else { wrong_type() };
        let mut state = receiver.state.lock();
        state.value = Some(value);
        receiver.has_value.store(true, Ordering::Release);
        let waker = state.waker.take();
        drop(state);
        wake(waker);
    }

    /// Sends any other answer. Only the first counts.
    pub(crate) fn send(&mut self, answer: Answer) {
        let Some(shared) = self.0.take() else { return };
        let mut state = shared.untyped().state.lock();
        state.other = Some(answer);
        let waker = state.waker.take();
        drop(state);
        wake(waker);
    }

    /// Sends nothing, because nobody listens any more.
    pub(super) fn dismiss(mut self) {
        self.0 = None;
    }
}

impl Drop for Sender {
    #[inline]
    fn drop(&mut self) {
        if self.0.is_some() {
            self.send(Answer::Dropped);
        }
    }
}

#[inline(always)]
fn wake(waker: Option<Waker>) {
    if let Some(waker) = waker {
        note_woken_task();
        waker.wake();
    }
}

impl Receiver {
    /// The answer, if it has come.
    #[inline(always)]
    pub(crate) fn answer(&self) -> Option<Answer> {
        if self.has_value.load(Ordering::Acquire) { Some(Answer::Value) } else { self.look(None) }
    }

    /// The answer; or `Pending`, and the task is woken when it comes.
    pub(crate) fn poll(&self, cx: &mut Context<'_>) -> Poll<Answer> {
        self.look(Some(cx.waker())).map_or(Poll::Pending, Poll::Ready)
    }

    fn look(&self, waker: Option<&Waker>) -> Option<Answer> {
        let mut state = self.state.lock();
        if self.has_value.load(Ordering::Acquire) {
            return Some(Answer::Value);
        }
        if let (None, Some(waker)) = (&state.other, waker) {
            state.waker = Some(waker.clone());
        }
        state.other.take()
    }
}

impl<T> Receiver<Option<T>> {
    /// The result, after [`Answer::Value`].
    #[inline(always)]
    pub(crate) fn take(&self) -> T {
        let Some(value) = self.state.lock().value.take() else { wrong_type() };
        value
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use millet_core::ErrorKind;

    use super::*;

    #[test]
    fn a_caller_that_waits_is_woken_by_a_value_from_another_thread() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        for n in 0..2_000_u32 {
            let (sender, receiver) = channel::<u32>();
            let sending = std::thread::spawn(move || sender.send_value(n));
            assert!(matches!(
                runtime.block_on(poll_fn(|cx| <Receiver>::poll(&*receiver, cx))),
                Answer::Value
            ));
            assert_eq!(receiver.take(), n);
            sending.join().unwrap();
        }
    }

    #[test]
    fn an_error_is_heard_only_after_it_is_sent() {
        let (mut sender, receiver) = channel::<u32>();
        assert!(<Receiver>::answer(&*receiver).is_none());
        sender.send(Answer::Failed(ErrorKind::Fenced.into()));
        assert!(matches!(<Receiver>::answer(&*receiver), Some(Answer::Failed(_))));
    }

    #[test]
    fn a_caller_hears_that_its_reply_was_dropped() {
        let (sender, receiver) = channel::<u32>();
        drop(sender);
        assert!(matches!(<Receiver>::answer(&*receiver), Some(Answer::Dropped)));
    }

    #[test]
    fn a_result_that_nobody_takes_is_dropped() {
        let ((sender, receiver), result) = (channel::<Arc<()>>(), Arc::new(()));
        drop(receiver);
        sender.send_value(result.clone());
        assert_eq!(Arc::strong_count(&result), 1);
    }
}
