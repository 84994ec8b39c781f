//! Where the result of a call goes: to a caller in this process, to a connection, or nowhere.

use std::{marker::PhantomData, mem::ManuallyDrop};

use millet_core::{CallError, Method, Outcome, PlatformError};
use tokio::sync::oneshot;

use super::{
    answer::{self, Answer},
    erased::{AnyValue, HasTable as _, MethodFacts, MethodTable, take},
    message::Message,
    stored::checked_result,
    wire_reply::WireReply,
};
use crate::{
    tasks::note_woken_task,
    unwind::{ORPHANS, running_code},
};

/// Where the result of one call goes. Dropping it unanswered tells the caller `Unknown`; if that is
/// because its turn panics, the runtime answers `Panicked`.
pub struct Reply<M: Method> {
    pub(crate) any: AnyReply,
    pub(crate) method: PhantomData<fn() -> M>,
}

impl<M: Method> Reply<M> {
    /// To a caller in this process.
    pub fn local(to: oneshot::Sender<Result<M::Res, CallError<M::Error>>>) -> Self {
        let send = move |given: Given<'_>| {
            note_woken_task();
            drop(to.send(match given {
                Given::Value(value) => take::<Result<_, _>>(value).map_err(CallError::App),
                Given::Encoded(outcome) => M::decode_result(outcome),
                Given::Failed(error) => Err(error.into()),
            }));
        };
        Self { any: AnyReply(ReplyTo::Local(Box::new(Box::new(send)))), method: PhantomData }
    }
    /// To a caller elsewhere.
    #[inline]
    pub fn wire(to: WireReply) -> Self {
        Self { any: AnyReply(ReplyTo::Wire(to)), method: PhantomData }
    }
    /// A reply that nobody waits for, as for a tell.
    #[inline]
    pub fn nobody() -> Self {
        Self { any: AnyReply::NOBODY, method: PhantomData }
    }

    /// Hands the result over. Only the runtime calls this, after the exit check.
    #[inline]
    pub fn send(self, result: Result<M::Res, CallError<M::Error>>) {
        self.any.send_or_fail(M::TABLE, result);
    }

    /// Answers with an error of the platform. Unlike `send`, it compiles nothing for the method's result. It is not a
    /// method, which would hide one of that name in a user's trait.
    #[doc(hidden)]
    #[inline]
    pub fn fail(reply: Self, error: PlatformError) {
        reply.any.fail(error);
    }
}

/// A [`Reply`] without its method.
pub(crate) struct AnyReply(ReplyTo);

enum ReplyTo {
    /// A caller in this process that has a channel of its own. Boxed twice, to keep every message small.
    Local(Box<Give>),
    /// A reference of this process: the value moves, nothing is encoded.
    Caller(answer::Sender),
    /// A caller elsewhere.
    Wire(WireReply),
    /// Nobody waits for a reply: the message is a tell.
    Nobody,
}

type Give = Box<dyn FnOnce(Given<'_>) + Send + Sync>;

/// An answer for [`Reply::local`].
enum Given<'a> {
    Value(&'a mut AnyValue),
    Encoded(Outcome),
    Failed(PlatformError),
}

impl AnyReply {
    pub(crate) const NOBODY: Self = Self(ReplyTo::Nobody);

    #[inline(always)]
    pub(super) fn caller(to: answer::Sender) -> Self {
        Self(ReplyTo::Caller(to))
    }

    pub(crate) fn wire(to: WireReply) -> Self {
        Self(ReplyTo::Wire(to))
    }

    /// Sends what `method` has returned.
    #[inline(always)]
    pub(crate) fn send<T: Send + 'static, E: Send + 'static>(
        self,
        method: &MethodTable<T, E>,
        result: Result<T, E>,
    ) {
        match self.into_inner() {
            ReplyTo::Local(give) => give(Given::Value(&mut Some(result))),
            ReplyTo::Caller(to) => to.send_value(result),
            ReplyTo::Wire(to) => to.send((method.encode_result)(result)),
            ReplyTo::Nobody => {}
        }
    }

    /// As `send`, for a result that may be an error of the platform.
    fn send_or_fail<T: Send + 'static, E: Send + 'static>(
        self,
        method: &MethodTable<T, E>,
        result: Result<T, CallError<E>>,
    ) {
        let result = match result {
            Ok(value) => Ok(value),
            Err(CallError::App(error)) => Err(error),
            Err(CallError::Platform(error)) => return self.fail(error),
        };
        self.send(method, result);
    }

    /// As `send`, for a result in wire form.
    pub(crate) fn send_encoded(self, outcome: Outcome) {
        match self.into_inner() {
            ReplyTo::Local(give) => give(Given::Encoded(outcome)),
            ReplyTo::Caller(mut to) => to.send(Answer::Encoded(Box::new(outcome))),
            ReplyTo::Wire(to) => to.send(outcome),
            ReplyTo::Nobody => {}
        }
    }

    /// Answers with an error of the platform.
    pub(crate) fn fail(self, error: PlatformError) {
        match self.into_inner() {
            ReplyTo::Local(give) => give(Given::Failed(error)),
            ReplyTo::Caller(mut to) => to.send(Answer::Failed(error)),
            ReplyTo::Wire(to) => to.send(Err(error.into())),
            ReplyTo::Nobody => {}
        }
    }

    /// A reply that gives a caller elsewhere the method's value as the method's error.
    pub(crate) fn into_failing(self) -> Self {
        Self(match self.into_inner() {
            ReplyTo::Wire(to) => ReplyTo::Wire(to.into_failing()),
            other => other,
        })
    }

    /// For the result of a marked method, which `millet-commit` gets in wire form before it commits the turn.
    #[inline(never)]
    pub(crate) fn into_checked(self, method: &'static MethodFacts) -> Self {
        Self(match self.into_inner() {
            ReplyTo::Wire(to) => ReplyTo::Wire(to.mapped(move |encoded| checked_result(method, encoded))),
            other => other,
        })
    }

    /// Whether the reply has no receiver.
    #[inline]
    pub(crate) fn is_to_nobody(&self) -> bool {
        matches!(self.0, ReplyTo::Nobody)
    }

    /// Drops the reply of a message that leaves in wire form. Its caller gets the answer from the directory.
    pub(super) fn dismiss(self) {
        if let ReplyTo::Caller(to) = self.into_inner() {
            to.dismiss();
        }
    }

    pub(super) fn give_back(self, message: Box<Message>, error: PlatformError) {
        match self.into_inner() {
            ReplyTo::Caller(mut to) => to.send(Answer::Back(message)),
            other => Self(other).fail(error),
        }
    }

    #[inline(always)]
    fn into_inner(self) -> ReplyTo {
        // What this leaves behind owns nothing.
        std::mem::replace(&mut ManuallyDrop::new(self).0, ReplyTo::Nobody)
    }

    /// Drops it unanswered. During a turn's panic it is kept instead, to be told of the panic.
    #[inline(never)]
    fn abandon(&mut self) {
        let to = std::mem::replace(&mut self.0, ReplyTo::Nobody);
        if std::thread::panicking() && running_code().is_some() {
            let orphan = move |error| Self(to).fail(error);
            ORPHANS.with_borrow_mut(|orphans| orphans.push(Box::new(orphan)));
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
