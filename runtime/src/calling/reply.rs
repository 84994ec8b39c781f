//! Where the result of a call goes: to a caller in this process, to a connection, or nowhere.

use std::{marker::PhantomData, mem::ManuallyDrop};

use millet_core::{CallError, Method, Outcome, PlatformError};
use tokio::sync::oneshot;

use super::{
    erased::{Answer, AnyMsg, MethodTable, erase, typed},
    header::Header,
    wire_reply::WireReply,
};
use crate::{
    tasks::note_woken_task,
    unwind::{ORPHANS, TURNS},
};

/// Where the result of one call goes. Dropping it unanswered tells the caller `Unknown`; if that is
/// because its turn panics, the runtime answers `Panicked`.
pub struct Reply<M: Method> {
    pub(crate) any: AnyReply,
    _method: PhantomData<fn() -> M>,
}

impl<M: Method> Reply<M> {
    /// To a caller in this process.
    pub fn local(to: oneshot::Sender<Result<M::Res, CallError<M::Error>>>) -> Self {
        let send = move |answer| drop(to.send(typed(answer)));
        Self::of(AnyReply(ReplyTo::Local(Box::new(Box::new(send)))))
    }
    /// To a caller elsewhere.
    #[inline]
    pub fn wire(to: WireReply) -> Self {
        Self::of(AnyReply(ReplyTo::Wire(to)))
    }
    /// A reply that nobody waits for, as for a tell.
    #[inline]
    pub fn nobody() -> Self {
        Self::of(AnyReply::NOBODY)
    }
    #[inline(always)]
    pub(crate) fn of(any: AnyReply) -> Self {
        Self { any, _method: PhantomData }
    }

    /// Hands the result over. Only the runtime calls this, after the exit check.
    #[inline]
    pub fn send(self, result: Result<M::Res, CallError<M::Error>>) {
        self.any.send(MethodTable::of::<M>(), erase(result));
    }
}

/// A [`Reply`] without its method.
pub(crate) struct AnyReply(ReplyTo);

type SendAnswer = Box<dyn FnOnce(Answer) + Send + Sync>;

enum ReplyTo {
    /// A caller in this process that has a channel of its own. Boxed twice, to keep every message small.
    Local(Box<SendAnswer>),
    /// A reference of this process, which also takes its message back if the turn did not start.
    Caller(oneshot::Sender<ToCaller>),
    /// A caller elsewhere.
    Wire(WireReply),
    /// Nobody waits for a reply: the message is a tell.
    Nobody,
}

/// What a reference of this process receives. The value moves, nothing is encoded.
pub(crate) enum ToCaller {
    /// The call has ended.
    Done(Answer),
    /// The turn did not start: the caller resends the message through the directory.
    Back(Box<(AnyMsg, Header)>),
}

impl AnyReply {
    pub(crate) const NOBODY: Self = Self(ReplyTo::Nobody);

    /// The reply for a call through a reference, and where that reference hears it.
    #[inline(never)]
    pub(crate) fn channel() -> (Self, oneshot::Receiver<ToCaller>) {
        let (to, from) = oneshot::channel();
        (Self(ReplyTo::Caller(to)), from)
    }

    /// Sends an answer of `method`.
    pub(crate) fn send(self, method: &MethodTable, answer: Answer) {
        match self.into_inner() {
            ReplyTo::Wire(to) => to.send(method.encode(answer)),
            other => other.send_value(answer),
        }
    }

    /// As `send`, for an answer in wire form.
    pub(crate) fn send_encoded(self, method: &MethodTable, outcome: Outcome) {
        match self.into_inner() {
            ReplyTo::Wire(to) => to.send(outcome),
            other => other.send_value((method.decode_result)(outcome)),
        }
    }

    /// A reply that gives a caller elsewhere the method's value as the method's error.
    pub(crate) fn into_failing(self) -> Self {
        Self(match self.into_inner() {
            ReplyTo::Wire(to) => ReplyTo::Wire(to.into_failing()),
            other => other,
        })
    }

    /// Whether the reply has no receiver.
    #[inline]
    pub(crate) fn is_to_nobody(&self) -> bool {
        matches!(self.0, ReplyTo::Nobody)
    }

    pub(super) fn give_back(self, msg: AnyMsg, header: Header, error: PlatformError) {
        match self.into_inner() {
            ReplyTo::Caller(to) => drop(to.send(ToCaller::Back(Box::new((msg, header))))),
            other => other.fail(error),
        }
    }

    #[inline(always)]
    fn into_inner(self) -> ReplyTo {
        // What this leaves behind owns nothing.
        std::mem::replace(&mut ManuallyDrop::new(self).0, ReplyTo::Nobody)
    }

    /// Drops it unanswered. During a turn's panic it is kept instead, to be told of the panic.
    #[cold]
    fn abandon(&mut self) {
        let to = std::mem::replace(&mut self.0, ReplyTo::Nobody);
        if std::thread::panicking() && TURNS.get() > 0 {
            ORPHANS.with_borrow_mut(|orphans| orphans.push(Box::new(move |error| to.fail(error))));
        }
    }
}

impl ReplyTo {
    fn fail(self, error: PlatformError) {
        match self {
            Self::Wire(to) => to.send(Err(error.into())),
            other => other.send_value(Err(error.into())),
        }
    }

    #[inline(always)]
    fn send_value(self, answer: Answer) {
        // A caller that has gone away is no error: the turn ran all the same.
        match self {
            Self::Local(send) => {
                note_woken_task();
                send(answer);
            }
            Self::Caller(to) => {
                note_woken_task();
                drop(to.send(ToCaller::Done(answer)));
            }
            Self::Wire(_) => unreachable!("an answer for the wire is encoded"),
            Self::Nobody => {}
        }
    }
}

impl Drop for AnyReply {
    #[inline]
    fn drop(&mut self) {
        if !self.is_to_nobody() {
            self.abandon();
        }
    }
}
