//! Where the outcome of a call in wire form goes: to a connection, to one receiver, or nowhere.

use std::sync::Arc;

use millet_core::{AppError, CallError, ErrorKind, Outcome, PlatformError};
use millet_directory::Answers;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::{
    tasks::note_woken_task,
    unwind::{ORPHANS, running_code},
};

/// Where an encoded outcome goes. If it is dropped unanswered, the caller gets `Unknown`.
pub struct WireReply(WireTo);

enum WireTo {
    /// A receiver that waits for this call only.
    One(oneshot::Sender<Outcome>),
    /// A connection with many calls in flight, and this call's id on it. Boxed, to keep local messages small.
    Lane(Box<(Arc<dyn Answers>, u64)>),
    /// A tell, or a reply that has been sent.
    Nobody,
}

impl From<oneshot::Sender<Outcome>> for WireReply {
    fn from(to: oneshot::Sender<Outcome>) -> Self {
        Self(WireTo::One(to))
    }
}

impl WireReply {
    pub(crate) fn lane(to: &Arc<dyn Answers>, id: u64) -> Self {
        Self(WireTo::Lane(Box::new((to.clone(), id))))
    }
    pub(crate) fn nobody() -> Self {
        Self(WireTo::Nobody)
    }

    /// A reply that sends a value as the method's error.
    pub(super) fn into_failing(self) -> Self {
        self.mapped(|outcome| outcome.and_then(|value| Err(CallError::App(AppError::Encoded(value)))))
    }

    /// A reply that sends what `map` makes of the outcome.
    pub(super) fn mapped(self, map: impl Fn(Outcome) -> Outcome + Send + Sync + 'static) -> Self {
        Self(WireTo::Lane(Box::new((Arc::new(Mapped(Mutex::new(self), map)), 0))))
    }

    /// Sends the outcome of the call.
    pub fn send(mut self, outcome: Outcome) {
        match std::mem::replace(&mut self.0, WireTo::Nobody) {
            // A caller that has gone away is no error: the turn ran all the same.
            WireTo::One(to) => drop(to.send(outcome)),
            WireTo::Lane(to) => answer(&to, outcome),
            WireTo::Nobody => {}
        }
    }
}

struct Mapped<F>(Mutex<WireReply>, F);

impl<F: Fn(Outcome) -> Outcome + Send + Sync + 'static> Answers for Mapped<F> {
    fn answer(&self, _: u64, outcome: Outcome) -> bool {
        let to = std::mem::replace(&mut *self.0.lock(), WireReply::nobody());
        to.send((self.1)(outcome));
        false
    }
}

fn answer((lane, id): &(Arc<dyn Answers>, u64), outcome: Outcome) {
    if lane.answer(*id, outcome) {
        note_woken_task();
    }
}

impl Drop for WireReply {
    fn drop(&mut self) {
        // The receiver of `One` notices the dropped sender by itself.
        if let WireTo::Lane(to) = std::mem::replace(&mut self.0, WireTo::Nobody) {
            let say = move |error: PlatformError| answer(&to, Err(error.into()));
            match std::thread::panicking() && running_code().is_some() {
                true => ORPHANS.with_borrow_mut(|o| o.push(Box::new(say))),
                false => say(unanswered().into()),
            }
        }
    }
}

pub(crate) fn unanswered() -> ErrorKind {
    ErrorKind::Unknown { why: "the activation ended without an answer".into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It is in every message, and moves with it.
    #[test]
    fn a_reply_takes_two_words() {
        assert_eq!(size_of::<WireReply>(), 2 * size_of::<usize>());
    }
}
