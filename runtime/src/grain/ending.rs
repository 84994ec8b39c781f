//! The end of a turn: save, check that the output may leave, reply. Generated code comes here through `complete`.

use std::{
    pin::Pin,
    task::{Context, Poll},
};

use bytes::Bytes;
use futures::FutureExt as _;
use millet_commit::fields::Owner as _;
use millet_commit::{Cause, Commits, Origin};
use millet_core::{
    BootTime, BoxFuture, CallError, Envelope, ErrorKind, GrainId, MethodId, MethodInfo, PlatformError,
    Sender, causes::Causes, passed,
};

use crate::{
    activation::{
        Activation,
        any_ctx::{AnyCtx, Note},
        any_grain::AnyGrain,
        flags::Flag,
        panics::run_caught,
    },
    calling::{erased::MethodFacts, header::Header, reply::AnyReply},
    checks::LeaseStatus,
    hooks::End,
    metrics::pace::LONG,
    state::{fields, save_policy},
    tasks::DEPTH,
    unwind::caught_now,
};

/// The end of a turn. Ready at once if nothing needs saving and the lease is valid.
#[must_use = "the turn ends when this has ended"]
pub struct Ending<'a>(pub(super) Option<BoxFuture<'a, ()>>);

impl Future for Ending<'_> {
    type Output = ();

    #[inline]
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().map_or(Poll::Ready(()), |ending| ending.as_mut().poll(cx))
    }
}

/// What a method has returned, without its type.
pub(super) trait Returned: Send {
    fn send(self: Box<Self>, to: AnyReply);
    /// The method's own error, as the console shows it.
    fn error_text(&self) -> Option<String>;
}

/// How a turn has ended.
pub(super) type Answer = Result<Box<dyn Returned>, CallError<Box<dyn Returned>>>;

/// A reply, and the method whose answer it takes.
pub(super) struct Replying {
    pub(super) to: AnyReply,
    pub(super) facts: &'static MethodFacts,
}

impl Replying {
    fn send(self, answer: Answer) {
        match answer {
            Ok(returned) | Err(CallError::App(returned)) => {
                let is_marked = self.facts.is_transaction;
                returned.send(if is_marked { self.to.into_checked(self.facts) } else { self.to });
            }
            Err(CallError::Platform(error)) => self.to.fail(error),
        }
    }
}

impl AnyCtx {
    /// Ends an exclusive turn. `is_dirty`: it has something to save.
    pub(super) fn end_exclusive<'a>(
        &'a self,
        g: &'a mut dyn AnyGrain,
        is_dirty: bool,
        reply: Replying,
        answer: Answer,
    ) -> Ending<'a> {
        let has_changed = is_dirty || (matches!(answer, Err(CallError::Platform(_))) && self.has_unsaved(g));
        let answer = self.as_heard(&reply, answer, has_changed);
        if !self.act.flags.is_plain() || is_dirty {
            return Ending(Some(Box::pin(self.save_and_reply(g, reply, answer))));
        }
        self.reply(reply, answer)
    }

    /// Whether a `manual` state has a change. This turn may have made it, and a retry would make it again.
    #[cold]
    fn has_unsaved(&self, g: &mut dyn AnyGrain) -> bool {
        run_caught(&self.act, "persist", || fields::dirty_count(g)) != Some(0)
    }

    /// Ends a shared turn.
    pub(super) fn end_shared(&self, reply: Replying, answer: Answer) -> Ending<'_> {
        let answer = self.as_heard(&reply, answer, false);
        self.reply_when_stored(reply, answer)
    }

    /// Notes that the method has failed, although its answer is a value.
    pub(super) fn note_err(&self, reply: AnyReply, method: &MethodInfo) -> AnyReply {
        self.note(Note::Failed);
        if let Some(error) = self.hidden_failure(&reply, method) {
            // `Unknown` promises nothing, so it need not wait for the turn's save.
            reply.fail(error);
            return AnyReply::NOBODY;
        }
        if self.is_stored_work() { reply.into_failing() } else { reply }
    }

    /// Gives the call of a marked method to `millet-commit`.
    pub(super) fn hand_over(&self, args: Result<Bytes, ErrorKind>, reply: Replying) {
        match args {
            Ok(args) => self.hand_over_encoded(args, reply),
            Err(kind) => self.answer(reply, Err(self.error(kind))),
        }
    }

    /// What the caller hears of an answer. Only an error that comes from a failure of the platform is changed.
    #[inline(always)]
    fn as_heard(&self, reply: &Replying, answer: Answer, is_dirty: bool) -> Answer {
        match answer {
            Ok(_) => answer,
            Err(CallError::App(_)) => match self.hidden_failure(&reply.to, &reply.facts.info) {
                Some(error) => Err(error.into()),
                None => answer,
            },
            Err(CallError::Platform(error)) => Err(self.passed_on(error, is_dirty).into()),
        }
    }

    /// What replaces the own error of a plain turn that a `#[once]` turn waits for (G11).
    #[cold]
    fn hidden_failure(&self, to: &AnyReply, method: &MethodInfo) -> Option<PlatformError> {
        let running = self.running().filter(|_| !self.is_lent() && !to.is_to_nobody())?;
        Some(running.hidden_failure(method.name)?.at(&self.act.id()))
    }

    #[cold]
    fn passed_on(&self, error: PlatformError, is_dirty: bool) -> PlatformError {
        if self.in_transaction() {
            return error;
        }
        let heard = passed::as_heard(error, &self.act.id(), is_dirty || self.has_acted());
        match (heard.kind(), self.running().filter(|running| running.is_of_stored_work())) {
            (ErrorKind::Unknown { why }, Some(running)) if self.lent_for != Some(Cause::Message) => {
                let fault = running.fault();
                let error = PlatformError::new(ErrorKind::Unknown { why: fault.named_in(why.clone()) })
                    .with_causes(Causes::new(Some(fault), heard.causes().condition));
                error.at(heard.grain().unwrap_or(&self.act.id()))
            }
            _ => heard,
        }
    }

    async fn save_and_reply(&self, g: &mut dyn AnyGrain, reply: Replying, answer: Answer) {
        self.note(Note::Storing);
        let method = &reply.facts.info;
        if self.act.flags.has(Flag::SaveFailed) {
            let why = "a save of this turn failed; its state is loaded again".into();
            return self.answer(reply, Err(self.error(ErrorKind::Unknown { why })));
        }
        if self.is_lent() {
            self.stopwatch(method.id)(&self.act);
            // An error of the platform is counted where the call was handed over.
            return reply.send(answer.map_err(|error| match error {
                CallError::App(_) => self.counted(method, error),
                CallError::Platform(_) => error,
            }));
        }
        let is_discarded = self.has(Note::SendFailed) && (answer.is_err() || self.has(Note::Failed));
        if !is_discarded {
            self.note_cause(g, method.name);
        }
        if is_discarded {
            Box::pin(save_policy::discard_turn(&self.act, g)).await;
        } else if let Err(kind) = save_policy::end_turn(&self.act, g, self.header.deadline).await {
            // The turn ran and some of its states may be stored, so the error must not say that it did not run (R13).
            let why = match kind {
                ErrorKind::Unknown { why } => why,
                kind => format!("a save of this turn failed: {kind}"),
            };
            return self.answer(reply, Err(self.error(ErrorKind::Unknown { why })));
        }
        self.reply_when_stored(reply, answer).await;
    }

    #[inline(always)]
    fn reply_when_stored(&self, reply: Replying, answer: Answer) -> Ending<'_> {
        match self.act.commits().filter(|commits| commits.holds_outputs()) {
            None => self.reply(reply, answer),
            Some(commits) => {
                let method = &reply.facts.info;
                let answer = answer.map_err(|error| self.counted(method, error));
                self.hold(
                    &commits,
                    method,
                    End::of(&answer),
                    Box::new(|error| reply.send(error.map_or(answer, |error| Err(error.into())))),
                )
            }
        }
    }

    /// Ends the turn of a hot grain. `reply` runs after the commit and the exit check, with the error if either fails.
    #[cold]
    fn hold(
        &self,
        commits: &Commits,
        method: &MethodInfo,
        end: End,
        reply: Box<dyn FnOnce(Option<PlatformError>) + Send>,
    ) -> Ending<'_> {
        let (act, timer, hooked) = (self.act.clone(), self.stopwatch(method.id), self.hooked().cloned());
        act.warn_if_slow(method.name, act.now());
        let method = method.id;
        commits.when_stored(Box::new(move |stored| {
            timer(&act);
            let error =
                stored.err().cloned().or_else(|| (!act.may_write_now()).then(|| output_dropped(&act.id())));
            // The turn's own error is counted already.
            if let (Some(kind), End::Done) = (&error, &end) {
                act.host.meter.note_error(&act.key, method, &|| kind.to_string());
            }
            let end = error.as_ref().map_or(end, End::from);
            run_caught(&act, "drop", || reply(error.map(|kind| PlatformError::new(kind).at(&act.id()))));
            hooked.inspect(|turn| turn.end(&end));
        }));
        Ending(commits.is_crowded().then(|| commits.stored().map(drop).boxed()))
    }

    /// Records the latency of this call, if it is timed, when it is answered.
    fn stopwatch(&self, method: MethodId) -> impl FnOnce(&Activation) + Send + use<> {
        let (waited, sent) = (self.header.waited.read(), self.header.sent);
        move |act| {
            let took = act.now().since(sent);
            act.host.meter.note_grain(&act.key, method, took, waited.is_some());
            if let Some(waited) = waited {
                act.host.meter.ended(method, waited, took);
            }
        }
    }

    fn hand_over_encoded(&self, args: Bytes, reply: Replying) {
        let method = reply.facts.info.id;
        let Header { request, deadline, one_way, is_routed, ref trail, .. } = self.header;
        let (chain, context) = (trail.chain().clone(), trail.wire_context());
        let (target, sender) =
            (self.act.id(), Some(Sender { session: self.lease().session.id(), epoch: None }));
        let call = Envelope {
            target,
            method,
            args,
            request,
            deadline,
            chain,
            sender,
            grant: None,
            one_way: false,
            context,
        };
        let origin = match (self.act.is_called(), is_routed && !one_way) {
            (false, _) => Origin::Timer,
            (true, true) => Origin::Routed,
            (true, false) => Origin::Local,
        };
        let marks = self.act.host.grain.service.marks_of(method);
        let outcome = self.act.active().take_over_from(call, marks, origin);
        let (act, timer, hooked) = (self.act.clone(), self.stopwatch(method), self.hooked().cloned());
        let answer = outcome.map(move |outcome| {
            timer(&act);
            let end = End::of(&outcome);
            if let Err(CallError::Platform(error)) = &outcome
                && !error.kind().is_followed()
            {
                act.host.meter.note_error(&act.key, method, &|| error.to_string());
            }
            match outcome {
                Err(CallError::Platform(error)) if origin == Origin::Timer && error.kind().is_followed() => {}
                Err(CallError::Platform(_)) if one_way => act.host.deps.note_end(&act.id(), outcome),
                outcome => reply.to.send_encoded(outcome.map_err(|error| error.at(&act.id()))),
            }
            hooked.inspect(|turn| turn.end(&end));
        });
        self.act.host.deps.spawner.spawn("marked-call", Box::pin(answer));
    }

    #[inline(always)]
    fn reply(&self, reply: Replying, answer: Answer) -> Ending<'_> {
        if self.leaves_at_once(&reply.to, &reply.facts.info) {
            let method = &reply.facts.info;
            reply.send(answer.map_err(|error| self.counted(method, error)));
            return Ending(None);
        }
        self.reply_later(reply, answer)
    }

    /// Replies to a turn that has not passed [`Self::leaves_at_once`].
    #[cold]
    pub(super) fn reply_later(&self, reply: Replying, answer: Answer) -> Ending<'_> {
        Ending(Some(Box::pin(self.wait_and_reply(reply, answer))))
    }

    /// The exit check, with a fresh clock read (R12). A tell has no reply to check, so it reads the clock only if its
    /// turn is timed. A turn with hooks ends in `wait_and_reply`.
    #[inline(always)]
    pub(super) fn leaves_at_once(&self, reply: &AnyReply, method: &MethodInfo) -> bool {
        let is_timed = self.header.waited.read().is_some();
        if !is_timed && reply.is_to_nobody() {
            return true;
        }
        let now = self.act.host.deps.clock.boottime();
        if is_timed || now > self.header.sent.after(LONG) {
            self.note_time(method, now);
            if is_timed && self.act.host.hooks.is_some() {
                return false;
            }
        }
        self.act.lease_status_at(now) == LeaseStatus::Valid
    }

    /// Records a turn that is timed, or was long.
    #[inline(never)]
    fn note_time(&self, method: &MethodInfo, now: BootTime) {
        let (meter, took) = (&self.act.host.meter, now.since(self.header.sent));
        meter.note_grain(&self.act.key, method.id, took, self.header.waited.read().is_some());
        if took > LONG {
            self.act.warn_if_slow(method.name, now);
            if DEPTH.get() > 0 {
                meter.note_pace(method.id, took);
            }
        }
        if let Some(waited) = self.header.waited.read() {
            meter.ended(method.id, waited, took);
        }
    }

    /// Waits for a valid lease and replies. Answers `Unknown` if the lease ends or the deadline passes first.
    async fn wait_and_reply(&self, reply: Replying, answer: Answer) {
        self.note(Note::Storing);
        let answer = if self.act.may_leave(self.header.deadline).await {
            answer
        } else {
            Err(self.error(output_dropped(&self.act.id())))
        };
        self.answer(reply, answer);
    }

    /// Replies, and then tells the hooks: no code of theirs runs between the exit check and the reply.
    fn answer(&self, reply: Replying, answer: Answer) {
        let answer = answer.map_err(|error| self.counted(&reply.facts.info, error));
        let Some(turn) = self.hooked() else { return reply.send(answer) };
        let end = End::of(&answer);
        reply.send(answer);
        turn.end(&end);
    }

    /// Counts the error of a turn. It takes the error by value, so that a result need not be put in memory for it.
    #[cold]
    #[inline(never)]
    fn counted(
        &self,
        method: &MethodInfo,
        error: CallError<Box<dyn Returned>>,
    ) -> CallError<Box<dyn Returned>> {
        self.act.host.meter.note_error(&self.act.key, method.id, &|| match &error {
            CallError::App(own) => caught_now(|| own.error_text())
                .ok()
                .flatten()
                .unwrap_or_else(|| "the method's own error".into()),
            CallError::Platform(error) => error.to_string(),
        });
        error
    }

    fn error(&self, kind: ErrorKind) -> CallError<Box<dyn Returned>> {
        CallError::Platform(PlatformError::new(kind).at(&self.act.id()))
    }
}

fn output_dropped(grain: &GrainId) -> ErrorKind {
    ErrorKind::Unknown {
        why: format!("the lease of {grain} ended while the turn ran; its output was dropped"),
    }
}
