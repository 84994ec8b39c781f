//! The calls of a reference.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};

use millet_codec::json::named::skipped;
use millet_core::{
    BootTime, BoxFuture, CallError, MethodInfo, Outcome, PlatformError, marks::Marks, outcomes::CallOutcomes,
};

use super::{AnyRef, Target};
use crate::calling::{
    answer::{Answer, Receiver},
    binding::{Activate, NotDelivered},
    erased::{MethodFacts, MethodTable},
    hangup::Hangup,
    message::{FirstPoll, IntoBox as _, Message},
    origin::Gate,
    retrying,
    wait::{Local, hear},
    wire_reply::unanswered,
};

/// How a call has ended.
pub(crate) enum Ended {
    /// The caller's [`Receiver`] has the result.
    Value,
    /// The result is in wire form.
    Encoded(Outcome),
    /// The platform has failed it after it left.
    Failed(PlatformError),
    /// It has not left. The turn knows of that already.
    Refused(PlatformError),
}

/// A call that has been made. What waits is boxed, so that the future of every call stays small. It is no `async fn`,
/// because that would be compiled again in every crate that awaits it.
pub(crate) enum Call<'a> {
    /// It has ended on its caller's stack, with [`Ended::Value`].
    Answered,
    /// It waits on this node, or has ended in another way.
    Waits(BoxFuture<'a, Ended>),
    /// The directory routes it.
    Away(BoxFuture<'static, Outcome>),
}

impl Call<'_> {
    /// A call that has ended on its caller's stack. It uses budget as [`Call::Answered`] does.
    #[cold]
    fn ended(ended: Ended) -> Self {
        Self::Waits(Box::pin(async {
            tokio::task::coop::consume_budget().await;
            ended
        }))
    }
}

impl Future for Call<'_> {
    type Output = Ended;

    #[inline(always)]
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Ended> {
        match &mut *self {
            Self::Answered => poll_budget(cx).map(|()| Ended::Value),
            Self::Waits(ended) => ended.as_mut().poll(cx),
            Self::Away(outcome) => outcome.as_mut().poll(cx).map(Ended::Encoded),
        }
    }
}

/// A call that is answered on its caller's stack never waits. A loop of such calls would starve its thread's other tasks,
/// including timers and the session probe (R26). Yield only after delivery, or a later tell could overtake the call.
#[inline]
fn poll_budget(cx: &mut Context<'_>) -> Poll<()> {
    ready!(tokio::task::coop::poll_proceed(cx)).made_progress();
    Poll::Ready(())
}

impl AnyRef {
    /// Makes the call in `message`, whose reply goes to `answer`.
    pub(in crate::calling) fn call<'a>(
        &'a self,
        method: &MethodFacts,
        message: &mut Message,
        answer: &'a Receiver,
    ) -> Call<'a> {
        let to = match self.target() {
            Ok(to) => to,
            Err(error) => return Call::ended(Ended::Refused(error)),
        };
        if let Some(host) = &self.binding.host {
            host.prefetch(to.key);
        }
        let now = self.binding.deps.clock.boottime();
        match self.prepare(to, &method.info, now, false) {
            Ok((request, deadline, trail)) => message.header.fill(request, now, deadline, trail),
            Err(error) => {
                self.note_failed(&error);
                return Call::ended(Ended::Refused(error));
            }
        }
        let has_retries = self.has_retries && (method.is_idempotent_read || (method.is_repeatable)());
        match self.leaves_now() && !has_retries {
            true => self.send(to, message, answer, now),
            false => Call::Waits(Box::pin(self.send_when_valid(to, message.into_box(), answer, has_retries))),
        }
    }

    /// The result of a call that has ended. This is compiled for each type of result.
    #[inline]
    pub(in crate::calling) fn result<T: 'static, E: 'static>(
        &self,
        method: &MethodTable<T, E>,
        ended: Ended,
        answer: &Receiver<Option<Result<T, E>>>,
    ) -> Result<T, CallError<E>> {
        if !matches!(ended, Ended::Value) {
            return self.other_result(method, ended);
        }
        // It owns nothing, and its drop code would be a call.
        std::mem::forget(ended);
        match answer.take() {
            Ok(value) => Ok(value),
            Err(error) => {
                self.note_refusal(&method.facts.info);
                Err(CallError::App(error))
            }
        }
    }

    /// As `result`, where the caller's channel has none. Kept apart, so that `result` is short enough to be inlined.
    #[inline(never)]
    fn other_result<T, E>(&self, method: &MethodTable<T, E>, ended: Ended) -> Result<T, CallError<E>> {
        let info = &method.facts.info;
        let error = match ended {
            Ended::Value => unreachable!("`result` takes a value"),
            Ended::Encoded(outcome) => {
                self.count(&outcome);
                let report = |fields| self.note_skipped(info, fields);
                match skipped::during(|| (method.decode_result)(outcome), report) {
                    Ok(value) => return Ok(value),
                    Err(error) => error,
                }
            }
            Ended::Failed(error) => CallError::Platform(self.counted(error)),
            Ended::Refused(error) => return Err(CallError::Platform(self.counted(error))),
        };
        Err(match error {
            CallError::App(error) => {
                self.note_refusal(info);
                CallError::App(error)
            }
            CallError::Platform(error) => CallError::Platform(self.failed(error)),
        })
    }

    #[inline(never)]
    fn count(&self, outcome: &Outcome) {
        self.outcomes().note(self.binding.service.name, outcome);
    }

    #[cold]
    fn counted(&self, error: PlatformError) -> PlatformError {
        self.outcomes().note_failure(self.binding.service.name, error.kind());
        error
    }

    fn outcomes(&self) -> &CallOutcomes {
        &self.binding.deps.counters.outcomes[crate::stripe::stripe()]
    }

    /// Counts a result with fields that this build does not know (G12).
    #[cold]
    fn note_skipped(&self, method: &MethodInfo, fields: std::collections::BTreeSet<String>) {
        self.binding.deps.commits.drops().note_skipped(self.binding.service.name, method.name, fields);
    }

    #[cold]
    fn note_refusal(&self, method: &MethodInfo) {
        let is_safe = !method.shared && self.binding.service.marks_of(method.id) != Marks::default();
        let running = self.origin.as_ref().and_then(|origin| origin.running());
        if let (Some(running), Ok(to)) = (running, self.target()) {
            running.note_refusal((to.ty, to.key, method.id), is_safe);
        }
    }

    /// Tells the caller's turn of the error, and names the grain in it.
    #[cold]
    fn failed(&self, error: PlatformError) -> PlatformError {
        self.note_failed(&error);
        error.at(&self.target().expect("the call has left").id())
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
        message: &mut Message,
        answer: &'a Receiver,
        now: BootTime,
    ) -> Call<'a> {
        let Some(host) = &self.binding.host else { return self.send_elsewhere(to, message) };
        if self.binding.is_cancellable && message.header.trail.hangup().is_none() {
            return self.send_cancellable(to, message, answer, now);
        }
        let (method, deadline) = (message.info.id, message.header.deadline);
        let delivered = match self.is_apart {
            false => host.ask(to.key, message, now),
            true => host
                .deliver(to.key, message.into_box(), FirstPoll::Apart(now), Activate::IfPreferred)
                .map_err(|(why, message)| (why, Some(message))),
        };
        match delivered.map(|()| answer.answer()) {
            Ok(Some(Answer::Value)) => Call::Answered,
            Ok(Some(other)) => self.answered(to, other),
            Ok(None) => {
                host.note_delivery(method, now);
                Call::Waits(Box::pin(self.answered_later(to, answer, (now, deadline))))
            }
            Err((NotDelivered::Elsewhere, mut boxed)) => {
                self.send_elsewhere(to, boxed.as_deref_mut().unwrap_or(message))
            }
            Err((NotDelivered::Refused(kind), _)) => Call::ended(Ended::Failed((*kind).into())),
        }
    }

    /// As `send`. The grain learns when the returned future is dropped.
    #[cold]
    #[inline(never)]
    fn send_cancellable<'a>(
        &'a self,
        to: Target<'a>,
        message: &mut Message,
        answer: &'a Receiver,
        now: BootTime,
    ) -> Call<'a> {
        let (hangup, presence) = Hangup::new();
        message.header.trail.keep_hangup(hangup);
        let call = self.send(to, message, answer, now);
        Call::Waits(Box::pin(async move {
            let _presence = presence;
            call.await
        }))
    }

    /// What follows from an answer.
    #[inline(never)]
    fn answered(&self, to: Target<'_>, answer: Answer) -> Call<'static> {
        match answer {
            Answer::Value => Call::Answered,
            Answer::Encoded(outcome) => Call::ended(Ended::Encoded(*outcome)),
            Answer::Failed(error) => Call::ended(Ended::Failed(error)),
            Answer::Dropped => Call::ended(Ended::Failed(unanswered().into())),
            Answer::Back(mut message) => self.send_elsewhere(to, &mut message),
        }
    }

    /// Sends the call of an activation whose session is frozen or whose commit is under way, once it may leave. In a
    /// transaction, the call joins. Also sends every call that has retries.
    async fn send_when_valid(
        &self,
        to: Target<'_>,
        mut message: Box<Message>,
        answer: &Receiver,
        has_retries: bool,
    ) -> Ended {
        if let Some(Gate::Transaction(scope)) = self.origin.as_ref().and_then(|origin| origin.gate()) {
            return match self.envelope(to, &mut message) {
                Ok(call) => Ended::Encoded(scope.call(call).await),
                Err(kind) => Ended::Failed(to.refused(kind)),
            };
        }
        if let Some(origin) = &self.origin
            && !origin.leave(message.header.deadline).await
        {
            return Ended::Failed(self.fenced());
        }
        let deps = &self.binding.deps;
        if !has_retries {
            return self.send(to, &mut message, answer, deps.clock.boottime()).await;
        }
        match self.envelope(to, &mut message) {
            Ok(call) => {
                Ended::Encoded(retrying::call(deps, self.origin.as_deref(), message.info.name, call).await)
            }
            Err(kind) => Ended::Failed(to.refused(kind)),
        }
    }

    /// Waits for the answer of a grain that is here, or was when it was called.
    async fn answered_later(&self, to: Target<'_>, answer: &Receiver, times: (BootTime, BootTime)) -> Ended {
        let blocker = || self.binding.host.as_ref().and_then(|host| host.blocker(to.key));
        match hear(&self.binding.deps, &mut Local(answer), times, blocker).await {
            Ok(answer) => self.answered(to, answer).await,
            Err(kind) => Ended::Failed(kind.into()),
        }
    }

    /// Sends the call through the directory, which enforces its deadline.
    #[inline(never)]
    fn send_elsewhere(&self, to: Target<'_>, message: &mut Message) -> Call<'static> {
        match self.envelope(to, message) {
            Ok(envelope) => Call::Away(self.binding.deps.call_away(envelope)),
            Err(kind) => Call::ended(Ended::Failed(to.refused(kind))),
        }
    }
}
