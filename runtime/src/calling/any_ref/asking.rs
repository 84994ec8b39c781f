//! The calls of a reference.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};

use millet_core::{BootTime, BoxFuture, CallError, Outcome, PlatformError, marks::Marks};
use millet_json::named::skipped;
use tokio::sync::oneshot::{Receiver, error::TryRecvError};

use super::{AnyRef, Target};
use crate::calling::{
    binding::{Activate, Binding, NotDelivered},
    erased::{Answer, AnyMsg, AnyResult, MethodTable},
    header::Header,
    message::{FirstPoll, Message, TakeReply},
    origin::Gate,
    reply::ToCaller,
    retrying,
    wait::{Heard, hear, too_late},
    wire_reply::unanswered,
};

/// A call that has been made. It is no `async fn`, because that would be compiled again in every crate that awaits it.
pub(crate) struct Call<'a> {
    from: &'a AnyRef,
    method: &'static MethodTable,
    stage: Stage<'a>,
}

/// What waits is boxed, so that the future of every call stays small.
enum Stage<'a> {
    /// It was refused before it left. `None` once the error is taken.
    Refused(Option<PlatformError>),
    /// It has ended on its caller's stack. `None` once the answer is taken.
    Ended(Option<Answer>),
    /// It waits on this node.
    Waits(BoxFuture<'a, Answer>),
    /// The directory routes it.
    Away(BoxFuture<'static, Outcome>),
}

// Nothing in it is pinned: an answer is only moved out.
impl Unpin for Call<'_> {}

impl Future for Call<'_> {
    type Output = Answer;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Answer> {
        const ONCE: &str = "a future is not polled after its end";
        let Self { from, method, stage } = &mut *self;
        let answer = match stage {
            Stage::Refused(error) => return Poll::Ready(Err(error.take().expect(ONCE).into())),
            Stage::Ended(answer) => {
                // A call that is answered on its caller's stack never waits. A loop of such calls would starve its
                // thread's other tasks, including timers and the session probe (R26). Yield only after delivery, or a
                // later tell could overtake the call.
                ready!(tokio::task::coop::poll_proceed(cx)).made_progress();
                answer.take().expect(ONCE)
            }
            Stage::Waits(answer) => ready!(answer.as_mut().poll(cx)),
            Stage::Away(outcome) => from.decode(method, ready!(outcome.as_mut().poll(cx))),
        };
        Poll::Ready(answer.map_err(|error| from.failed(method, error)))
    }
}

impl AnyRef {
    /// Makes the call in `msg`, whose reply goes to `answer`.
    pub(in crate::calling) fn call(
        &self,
        method: &'static MethodTable,
        msg: AnyMsg,
        take_reply: TakeReply,
        answer: Receiver<ToCaller>,
    ) -> Call<'_> {
        let call = |stage| Call { from: self, method, stage };
        let to = match self.target() {
            Ok(to) => to,
            Err(error) => return call(Stage::Refused(Some(error))),
        };
        if let Some(host) = &self.binding.host {
            host.prefetch(to.key);
        }
        let now = self.binding.deps.clock.boottime();
        let (request, deadline, trail) = match self.prepare(to, &method.info, now, false) {
            Ok(prepared) => prepared,
            Err(error) => {
                self.note_failed(&error);
                return call(Stage::Refused(Some(error)));
            }
        };
        let header = Header::local(request, now, deadline, trail, false);
        let message = Message { header, msg, take_reply: Some(take_reply) };
        call(match self.leaves_now() && !self.retries(method) {
            true => self.send(to, method, message, answer, now),
            false => Stage::Waits(Box::pin(self.send_when_valid(to, method, message, answer))),
        })
    }

    #[inline(always)]
    fn retries(&self, method: &MethodTable) -> bool {
        self.has_retries && (method.is_idempotent_read || (method.is_repeatable)())
    }

    /// Tells the caller's turn of an error, and names the grain in it.
    #[cold]
    fn failed(&self, method: &MethodTable, error: CallError<AnyResult>) -> CallError<AnyResult> {
        let (to, method) = (self.target().expect("the call has left"), &method.info);
        match &error {
            CallError::Platform(error) => self.note_failed(error),
            CallError::App(_) => {
                let is_safe = !method.shared && self.binding.service.marks_of(method.id) != Marks::default();
                let running = self.origin.as_ref().and_then(|origin| origin.running());
                running.inspect(|running| running.note_refusal((to.ty, to.key, method.id), is_safe));
            }
        }
        error.at(&to.id())
    }

    #[cold]
    fn note_failed(&self, error: &PlatformError) {
        self.origin.iter().for_each(|origin| origin.note_failed(error));
    }

    /// Delivers a call. If the method's turns are short, an idle grain that is active here runs on this stack until its
    /// turn first waits.
    #[inline(always)]
    fn send<'a>(
        &'a self,
        to: Target<'a>,
        method: &'static MethodTable,
        message: Message,
        mut answer: Receiver<ToCaller>,
        now: BootTime,
    ) -> Stage<'a> {
        let Some(host) = &self.binding.host else {
            return self.send_elsewhere(to, message.msg, message.header);
        };
        let deadline = message.header.deadline;
        let delivered = match self.is_apart {
            false => host.ask(to.key, message, now),
            true => host.deliver(to.key, message, FirstPoll::Apart(now), Activate::IfPreferred),
        };
        let refusal = match delivered.map(|()| answer.try_recv()) {
            Ok(Ok(ToCaller::Done(answer))) => return Stage::Ended(Some(answer)),
            Ok(Ok(ToCaller::Back(back))) => return self.send_elsewhere(to, back.0, back.1),
            Ok(Err(TryRecvError::Empty)) => {
                host.note_delivery(method.info.id, now);
                return Stage::Waits(Box::pin(self.answered_later(to, method, answer, deadline, now)));
            }
            Ok(Err(TryRecvError::Closed)) => unanswered(),
            Err(back) => match *back {
                (NotDelivered::Elsewhere, message) => {
                    return self.send_elsewhere(to, message.msg, message.header);
                }
                (NotDelivered::Refused(kind), _) => kind,
            },
        };
        Stage::Ended(Some(Err(PlatformError::new(refusal).into())))
    }

    /// Sends the call of an activation whose session is frozen or whose commit is under way, once it may leave. In a
    /// transaction, the call joins. Also sends every call that has retries.
    async fn send_when_valid(
        &self,
        to: Target<'_>,
        method: &'static MethodTable,
        mut message: Message,
        answer: Receiver<ToCaller>,
    ) -> Answer {
        let deps = &self.binding.deps;
        if let Some(Gate::Transaction(scope)) = self.origin.as_ref().and_then(|origin| origin.gate()) {
            let call =
                self.envelope(to, &mut message.msg, &message.header).map_err(|kind| to.refused(kind))?;
            return self.decode(method, scope.call(call).await);
        }
        if let Some(origin) = &self.origin
            && !origin.leave(message.header.deadline).await
        {
            return Err(self.fenced().into());
        }
        if self.retries(method) {
            let call =
                self.envelope(to, &mut message.msg, &message.header).map_err(|kind| to.refused(kind))?;
            return self
                .decode(method, retrying::call(deps, self.origin.as_deref(), method.info.name, call).await);
        }
        self.ended(method, self.send(to, method, message, answer, deps.clock.boottime())).await
    }

    /// Waits for the answer of a grain that is here, or was when it was called.
    async fn answered_later(
        &self,
        to: Target<'_>,
        method: &'static MethodTable,
        mut answer: Receiver<ToCaller>,
        deadline: BootTime,
        pushed: BootTime,
    ) -> Answer {
        let heard = match hear(&self.binding.deps, &mut answer, deadline).await {
            Heard::Answer(answer) => Ok(answer),
            Heard::Nothing => Err(unanswered()),
            Heard::Late => {
                let blocker = || self.binding.host.as_ref().and_then(|host| host.blocker(to.key));
                too_late(&mut answer, blocker, pushed)
            }
        };
        match heard {
            Ok(ToCaller::Done(answer)) => answer,
            Ok(ToCaller::Back(back)) => self.ended(method, self.send_elsewhere(to, back.0, back.1)).await,
            Err(kind) => Err(PlatformError::new(kind).into()),
        }
    }

    /// Sends the call through the directory, which enforces its deadline.
    #[inline(never)]
    fn send_elsewhere(&self, to: Target<'_>, mut msg: AnyMsg, header: Header) -> Stage<'static> {
        match self.envelope(to, &mut msg, &header) {
            Ok(envelope) => Stage::Away(self.binding.deps.call_away(envelope)),
            Err(kind) => Stage::Ended(Some(Err(to.refused(kind).into()))),
        }
    }

    /// The answer of a call that was sent after a wait.
    async fn ended(&self, method: &MethodTable, stage: Stage<'_>) -> Answer {
        match stage {
            Stage::Ended(Some(answer)) => answer,
            Stage::Waits(answer) => answer.await,
            Stage::Away(outcome) => self.decode(method, outcome.await),
            Stage::Ended(None) | Stage::Refused(_) => unreachable!("it has just been sent"),
        }
    }

    /// Counts a result with fields that this build does not know (G12).
    #[inline]
    fn decode(&self, method: &MethodTable, outcome: Outcome) -> Answer {
        let Binding { deps, service, .. } = &*self.binding;
        let report = |fields| deps.commits.drops().note_skipped(service.name, method.info.name, fields);
        skipped::during(|| (method.decode_result)(outcome), report)
    }
}
