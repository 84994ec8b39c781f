//! Where the result of a call goes: to a caller in this process, to a connection, or nowhere.

use std::mem::ManuallyDrop;

use millet_core::{CallError, Method, Outcome, PlatformError};
use tokio::sync::oneshot;

use super::{message::Header, wire_reply::WireReply};
use crate::{
    tasks::note_woken_task,
    unwind::{ORPHANS, TURNS},
};

/// Where the result of one call goes. Dropping it unanswered tells the caller `Unknown`; if that is
/// because its turn panics, the runtime answers `Panicked`.
pub struct Reply<M: Method>(ReplyTo<M>);

enum ReplyTo<M: Method> {
    /// A caller in this process: the value moves, nothing is encoded.
    Local(oneshot::Sender<Result<M::Res, CallError<M::Error>>>),
    /// A reference of this process, which also takes its arguments back if the turn did not start.
    Caller(oneshot::Sender<Answer<M>>),
    /// A caller elsewhere.
    Wire(WireReply),
    /// Nobody waits for a reply: the message is a tell.
    Nobody,
}

/// What a local caller receives.
pub(crate) enum Answer<M: Method> {
    /// The call has ended.
    Done(Result<M::Res, CallError<M::Error>>),
    /// The turn did not start: the caller resends the arguments through the directory.
    Back(Box<(M::Args, Header)>),
}

impl<M: Method> Reply<M> {
    /// To a caller in this process.
    pub fn local(to: oneshot::Sender<Result<M::Res, CallError<M::Error>>>) -> Self {
        Self(ReplyTo::Local(to))
    }
    /// To a caller elsewhere.
    pub fn wire(to: WireReply) -> Self {
        Self(ReplyTo::Wire(to))
    }
    /// A reply that nobody waits for, as for a tell.
    pub fn nobody() -> Self {
        Self(ReplyTo::Nobody)
    }
    pub(crate) fn caller(to: oneshot::Sender<Answer<M>>) -> Self {
        Self(ReplyTo::Caller(to))
    }

    /// Hands the result over. Only the runtime calls this, after the exit check.
    #[inline]
    pub fn send(self, result: Result<M::Res, CallError<M::Error>>) {
        // What `take` leaves behind owns nothing.
        let mut reply = ManuallyDrop::new(self);
        if !reply.is_to_nobody() {
            reply.take().send(result);
        }
    }

    /// As `send`, for a result in wire form.
    pub(crate) fn send_encoded(mut self, outcome: Outcome) {
        match self.take() {
            ReplyTo::Wire(to) => to.send(outcome),
            other => other.send(M::decode_result(outcome)),
        }
    }

    /// A reply that gives a caller elsewhere the method's value as the method's error.
    pub(crate) fn into_failing(mut self) -> Self {
        Self(match self.take() {
            ReplyTo::Wire(to) => ReplyTo::Wire(to.into_failing()),
            other => other,
        })
    }

    /// Whether the reply has no receiver.
    #[inline]
    pub(crate) fn is_to_nobody(&self) -> bool {
        matches!(self.0, ReplyTo::Nobody)
    }

    pub(super) fn give_back(mut self, args: M::Args, header: Header, error: PlatformError) {
        match self.take() {
            ReplyTo::Caller(to) => drop(to.send(Answer::Back(Box::new((args, header))))),
            other => other.send(Err(error.into())),
        }
    }

    fn take(&mut self) -> ReplyTo<M> {
        std::mem::replace(&mut self.0, ReplyTo::Nobody)
    }
}

impl<M: Method> ReplyTo<M> {
    /// Drops it unanswered. During a turn's panic it is kept instead, to be told of the panic.
    #[cold]
    fn abandon(self) {
        if std::thread::panicking() && TURNS.get() > 0 {
            ORPHANS.with_borrow_mut(|o| o.push(Box::new(move |e| self.send(Err(e.into())))));
        }
    }

    #[inline]
    fn send(self, result: Result<M::Res, CallError<M::Error>>) {
        // A caller that has gone away is no error: the turn ran all the same.
        match self {
            Self::Local(to) => {
                note_woken_task();
                drop(to.send(result));
            }
            Self::Caller(to) => {
                note_woken_task();
                drop(to.send(Answer::Done(result)));
            }
            Self::Wire(to) => to.send(match result {
                Ok(v) => M::encode_result(Ok(v)),
                Err(CallError::App(e)) => M::encode_result(Err(e)),
                Err(CallError::Platform(p)) => Err(CallError::Platform(p)),
            }),
            Self::Nobody => {}
        }
    }
}

impl<M: Method> Drop for Reply<M> {
    #[inline]
    fn drop(&mut self) {
        if !self.is_to_nobody() {
            self.take().abandon();
        }
    }
}
