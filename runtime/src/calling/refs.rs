//! The typed reference to a grain. It erases a call's arguments, and gives the answer its type back. `any_ref` does the
//! rest, and is compiled once.

use std::{marker::PhantomData, ops::Deref, time::Duration};

use bytes::Bytes;
use millet_core::{CallError, ErrorKind, Key, PlatformError};

use super::{
    answer,
    any_ref::AnyRef,
    erased::{AnyValue, HasTable as _, place, take, wrong_type},
    header::Header,
    message::{LocalSender, Message, move_to_box},
    reply::AnyReply,
};
use crate::{Hosted, HostedMethod, Reply};

/// A reference to one grain of service `S`: what generated references wrap.
pub struct GrainRef<S: Hosted> {
    any: AnyRef,
    _service: PhantomData<fn() -> S>,
}

impl<S: Hosted> Clone for GrainRef<S> {
    fn clone(&self) -> Self {
        Self::of(self.any.clone())
    }
}

impl<S: Hosted> GrainRef<S> {
    /// `any` has the binding of `S`.
    #[inline(always)]
    pub(crate) fn of(any: AnyRef) -> Self {
        Self { any, _service: PhantomData }
    }

    /// Calls made through the result end after `d` (at most what is left to the turn they are made in). A time above
    /// the type's [`max_deadline`](crate::GrainOptions::max_deadline()) is cut, with a warning.
    #[must_use]
    pub fn with_deadline(self, d: Duration) -> Self {
        Self::of(self.any.with_deadline(d))
    }

    /// A typed reference that retries calls of `#[once]` and `#[idempotent]` methods after a lost answer or `Unavailable`,
    /// within the call's deadline and the node's budget. A circuit breaker fails them at once while the grain does not
    /// answer. Calls of other methods, calls within a transaction, and tells are sent once.
    #[must_use]
    pub fn with_retries(&self) -> S::Ref {
        Self::of(self.any.with_retries()).into()
    }

    /// Adds an entry to the request context of calls made through the result.
    #[must_use]
    pub fn with_context(self, name: impl Into<String>, value: impl Into<String>) -> Self {
        Self::of(self.any.with_context(name.into(), value.into()))
    }

    /// A reference for this turn and the work that it spawns: it has the turn's request context and the default deadline.
    /// Only the calls that the turn itself makes have its chain. In later turns it follows those, as [any kept reference](crate::Ctx::get) does.
    ///
    /// What it sends from an activation is still fenced by that activation's lease. In the turn of a message, a reminder
    /// or a `#[once]` method, its calls get that turn's ids.
    #[must_use]
    pub fn detached(self) -> Self {
        Self::of(self.any.detached())
    }

    /// The grain's key; `BadKey` if it is not one of this type's.
    pub fn key(&self) -> Result<&Key, PlatformError> {
        self.any.key()
    }

    /// Calls a method and waits for its end, at the latest at the deadline.
    ///
    /// # Errors
    /// Every kind of docs/errors.md except `Moved` and `Fenced`, which are followed. `Unknown` and
    /// `DeadlineExceeded` name what was in the way.
    ///
    /// Cancel safety: dropping the future abandons the reply; a turn that has started runs to its end.
    pub async fn call<M: HostedMethod<Service = S>>(
        &self,
        args: M::Args,
    ) -> Result<M::Res, CallError<M::Error>> {
        let (to, answer) = answer::channel::<Result<M::Res, M::Error>>();
        let ended = {
            let msg = M::into_msg(args, Reply { any: AnyReply::caller(to), method: PhantomData });
            let local = const { &local_sender::<M>(Some(bounce::<M>)) };
            let facts = &M::TABLE.facts;
            let mut message =
                Message { header: Header::BLANK, info: &facts.info, local: Some(local), msg: Some(msg) };
            self.any.call(facts, &mut message, &*answer)
        }
        .await;
        self.any.result(M::TABLE, ended, &answer)
    }

    /// A call that Millet makes for its node while a turn waits. It is not one of the turn's, and joins no transaction.
    #[doc(hidden)]
    pub async fn call_for_node<M: HostedMethod<Service = S>>(
        &self,
        args: M::Args,
    ) -> Result<M::Res, CallError<M::Error>> {
        let answer = Self::of(self.any.for_node()).call::<M>(args).await;
        if let Err(CallError::Platform(error)) = &answer {
            self.any.note_fault(error);
        }
        answer
    }

    /// Sends without waiting for a reply, at most once. `Ok` means that the tell was accepted here or is on its way. A
    /// later loss is counted and logged (R29). One sender's tells to one grain keep their order, unless a node fails. A
    /// later call may overtake a tell while the grain is found or moves.
    ///
    /// # Errors
    /// Why the tell was refused before it left. It will not run.
    #[inline]
    pub fn tell<M: HostedMethod<Service = S>>(&self, args: M::Args) -> Result<(), PlatformError> {
        // Only a mailbox of this node needs the weight.
        let heap_bytes = if self.any.has_host() { M::heap_bytes(&args) } else { 0 };
        let local = const { &local_sender::<M>(None) };
        let msg = M::into_msg(args, Reply { any: AnyReply::NOBODY, method: PhantomData });
        self.any.tell(Message::new(&M::TABLE.facts.info, Some(local), msg), heap_bytes)
    }
}

/// Gives typed references the options of a [`GrainRef`]: `node.get::<Account>(7).with_deadline(time).balance()`.
/// `millet::all` imports it. A grain's own method of the same name comes first.
// The methods take `&self`, because Rust would prefer one that takes `self` to the grain's own.
pub trait RefOptions: Sized {
    /// A copy with [`GrainRef::with_deadline`].
    #[must_use]
    fn with_deadline(&self, deadline: Duration) -> Self;

    /// A copy with [`GrainRef::with_context`].
    #[must_use]
    fn with_context(&self, name: impl Into<String>, value: impl Into<String>) -> Self;

    /// A copy that is [`GrainRef::detached`].
    #[must_use]
    fn detached(&self) -> Self;
}

impl<S: Hosted, R: Deref<Target = GrainRef<S>> + From<GrainRef<S>>> RefOptions for R {
    fn with_deadline(&self, deadline: Duration) -> Self {
        GrainRef::<S>::clone(self).with_deadline(deadline).into()
    }

    fn with_context(&self, name: impl Into<String>, value: impl Into<String>) -> Self {
        GrainRef::<S>::clone(self).with_context(name, value).into()
    }

    fn detached(&self) -> Self {
        GrainRef::<S>::clone(self).detached().into()
    }
}

const fn local_sender<M: HostedMethod>(bounce: Option<fn(Box<Message>, PlatformError)>) -> LocalSender {
    LocalSender {
        encode_args: encode_args::<M>,
        move_to_box: move_to_box::<<M::Service as Hosted>::Msg>,
        bounce,
    }
}

fn encode_args<M: HostedMethod>(msg: &mut AnyValue) -> Result<Bytes, ErrorKind> {
    let Ok((args, reply)) = M::from_msg(take(msg)) else { wrong_type() };
    reply.any.dismiss();
    M::encode_args(&args)
}

/// Takes the reply out of a message, and sends the rest back through it.
fn bounce<M: HostedMethod>(mut message: Box<Message>, error: PlatformError) {
    let msg = &mut message.msg;
    let Ok((args, reply)) = M::from_msg(take(msg)) else { wrong_type() };
    *place(msg) = Some(M::into_msg(args, Reply { any: AnyReply::NOBODY, method: PhantomData }));
    reply.any.give_back(message, error);
}
