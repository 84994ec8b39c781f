//! The contract between generated code and the runtime: message enums, replies, dispatch.
//!
//! Generated code is minimal and calls ordinary functions here. `stub-gen` emits, per service:
//! a marker type (`Service` + `Hosted`), one zero-size type per method (`Method`), a trait the user
//! implements, a message enum, a typed reference (`From<GrainRef<S>>`), and
//! `impl<G: PlayerGrain> Dispatch<G> for Player`.

pub(crate) mod detached;
pub(crate) mod origin;
pub(crate) mod parcel;
pub(crate) mod refs;
pub(crate) mod road;
#[doc(hidden)]
pub mod slot;

use std::{
    any::Any,
    cell::{Cell, RefCell},
    future::Future,
    panic::AssertUnwindSafe,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll},
};

use bytes::Bytes;
use millet_core::{CallError, ErrorKind, Method, MethodId, MethodInfo, Outcome, PlatformError, Service};
use millet_directory::Answers;
use tokio::sync::oneshot;

use crate::{Ctx, Grain, GrainRef, hosts::dispatch::unanswered, together::woke};

/// A service that this process can host: its mailbox carries `Msg`, a plain enum with one variant per
/// method, each holding the arguments and a [`Reply`]. Arguments above 128 bytes are boxed.
pub trait Hosted: Service {
    /// The message enum.
    type Msg: Send + 'static;
    /// The typed reference.
    type Ref: From<GrainRef<Self>> + Clone + Send + Sync + 'static;

    /// Builds a message from wire form. On failure the reply handle comes back beside the error, so
    /// that the caller gets an answer.
    fn decode(method: MethodId, args: Bytes, reply: WireReply) -> Result<Self::Msg, (ErrorKind, WireReply)>;
    /// Which method a message calls.
    fn info(msg: &Self::Msg) -> &'static MethodInfo;
    /// Puts a message back into wire form, for a grain that is elsewhere.
    ///
    /// # Errors
    /// `TooLarge`, as for any call.
    fn encode(msg: Self::Msg) -> Result<(MethodId, Bytes), ErrorKind>;
    /// Answers a message that will not run.
    fn reject(msg: Self::Msg, error: PlatformError);
}

/// Arguments and reply of a call, or the message if it is of another method.
pub type Unwrapped<M> = Result<(<M as Method>::Args, Reply<M>), <<M as Method>::Service as Hosted>::Msg>;

/// A method of a hosted service: how its message is put together and taken apart again.
pub trait HostedMethod: Method<Service: Hosted> {
    /// Wraps arguments and reply into the message enum.
    fn into_msg(args: Self::Args, reply: Reply<Self>) -> <Self::Service as Hosted>::Msg;
    /// Takes back what `into_msg` wrapped (for a resend elsewhere); the message itself if it is of
    /// another method.
    fn from_msg(msg: <Self::Service as Hosted>::Msg) -> Unwrapped<Self>;
}

/// Runs messages on a grain. Generated as `impl<G: PlayerGrain> Dispatch<G> for Player`, which the
/// orphan rule allows because the marker type is local.
pub trait Dispatch<G: Grain>: Hosted {
    /// An exclusive turn. Generated: `let r = g.add_gold(ctx, args).await; ctx.complete(g, reply, r).await`.
    fn write(g: &mut G, ctx: &Ctx<G>, msg: Self::Msg) -> impl Future<Output = ()> + Send;
    /// A shared turn. Generated: `let r = g.gold(ctx, args).await; ctx.complete_shared(reply, r).await`.
    fn read(g: &G, ctx: &Ctx<G>, msg: Self::Msg) -> impl Future<Output = ()> + Send;
}

/// Where an encoded outcome goes. Dropping it says `Unknown`.
pub struct WireReply(WireTo);

enum WireTo {
    /// Whoever waits for this one call.
    One(oneshot::Sender<Outcome>),
    /// A lane that has many under way, and the call's id there. Boxed: every local message has room for it.
    Lane(Box<(Arc<dyn Answers>, u64)>),
    /// Nobody, or nobody any more.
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

    /// Says how the call has ended.
    pub fn send(mut self, outcome: Outcome) {
        match std::mem::replace(&mut self.0, WireTo::Nobody) {
            // A caller that has gone away is no error: the turn ran all the same.
            WireTo::One(to) => drop(to.send(outcome)),
            WireTo::Lane(to) => answer(&to, outcome),
            WireTo::Nobody => {}
        }
    }
}

fn answer((lane, id): &(Arc<dyn Answers>, u64), outcome: Outcome) {
    if lane.answer(*id, outcome) {
        woke();
    }
}

impl Drop for WireReply {
    fn drop(&mut self) {
        // Whoever waits for one sees by itself that nothing comes.
        if let WireTo::Lane(to) = std::mem::replace(&mut self.0, WireTo::Nobody) {
            let say = move |error: PlatformError| answer(&to, Err(error.into()));
            match std::thread::panicking() && TURNS.get() > 0 {
                true => ORPHANS.with_borrow_mut(|o| o.push(Box::new(say))),
                false => say(unanswered().into()),
            }
        }
    }
}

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

/// What a local caller hears.
pub(crate) enum Answer<M: Method> {
    /// The call has ended.
    Done(Result<M::Res, CallError<M::Error>>),
    /// The turn did not start, and the grain is to be looked for elsewhere.
    Back(M::Args),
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
    pub fn send(mut self, result: Result<M::Res, CallError<M::Error>>) {
        self.take().send(result);
    }

    /// Whether anybody hears it.
    #[inline]
    pub(crate) fn is_to_nobody(&self) -> bool {
        matches!(self.0, ReplyTo::Nobody)
    }

    fn give_back(mut self, args: M::Args, error: PlatformError) {
        match self.take() {
            ReplyTo::Caller(to) => drop(to.send(Answer::Back(args))),
            other => other.send(Err(error.into())),
        }
    }

    fn take(&mut self) -> ReplyTo<M> {
        std::mem::replace(&mut self.0, ReplyTo::Nobody)
    }
}

impl<M: Method> ReplyTo<M> {
    fn send(self, result: Result<M::Res, CallError<M::Error>>) {
        // A caller that has gone away is no error: the turn ran all the same.
        match self {
            Self::Local(to) => {
                woke();
                drop(to.send(result));
            }
            Self::Caller(to) => {
                woke();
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

/// Answers a message of a local caller that will not run: `Moved` and `Fenced` give the arguments back,
/// so that the caller takes the road to wherever the grain is now.
pub(crate) fn bounce<M: HostedMethod>(msg: <M::Service as Hosted>::Msg, error: PlatformError) {
    if !error.kind().is_followed() {
        return <M::Service as Hosted>::reject(msg, error);
    }
    match M::from_msg(msg) {
        Ok((args, reply)) => reply.give_back(args, error),
        Err(msg) => <M::Service as Hosted>::reject(msg, error),
    }
}

/// A reply whose turn panicked.
pub(crate) type Orphan = Box<dyn FnOnce(PlatformError) + Send>;

thread_local! {
    /// How many polls of turns are on this thread's stack.
    static TURNS: Cell<u32> = const { Cell::new(0) };
    /// Replies dropped by a panic that unwinds through a turn, until the turn's `catch_unwind` takes them.
    static ORPHANS: RefCell<Vec<Orphan>> = const { RefCell::new(Vec::new()) };
}

impl<M: Method> Drop for Reply<M> {
    fn drop(&mut self) {
        let to = self.take();
        if matches!(to, ReplyTo::Nobody) || !std::thread::panicking() || TURNS.get() == 0 {
            return;
        }
        ORPHANS.with_borrow_mut(|o| o.push(Box::new(move |e| to.send(Err(e.into())))));
    }
}

/// A turn that panicked: what it said, and the callers it left without an answer.
pub(crate) struct Panic {
    pub(crate) payload: Box<dyn Any + Send>,
    pub(crate) orphans: Vec<Orphan>,
}

/// Runs user code: a panic becomes a value.
pub(crate) async fn caught<T>(work: impl Future<Output = T>) -> Result<T, Panic> {
    Caught(pin!(work)).await
}

/// As [`caught`], for a future that lies where it is pinned: nothing is moved or kept twice.
pub(crate) struct Caught<'a, F>(pub(crate) Pin<&'a mut F>);

impl<F: Future> Future for Caught<'_, F> {
    type Output = Result<F::Output, Panic>;

    #[inline]
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match caught_now(|| self.0.as_mut().poll(cx)) {
            Ok(Poll::Pending) => Poll::Pending,
            Ok(Poll::Ready(done)) => Poll::Ready(Ok(done)),
            Err(panic) => Poll::Ready(Err(panic)),
        }
    }
}

/// As [`caught`], for code that is no future.
pub(crate) fn caught_now<T>(work: impl FnOnce() -> T) -> Result<T, Panic> {
    TURNS.set(TURNS.get() + 1);
    let done = std::panic::catch_unwind(AssertUnwindSafe(work));
    TURNS.set(TURNS.get() - 1);
    done.map_err(|payload| Panic { payload, orphans: ORPHANS.take() })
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
