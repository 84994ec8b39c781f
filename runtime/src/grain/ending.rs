//! The end of a turn, as generated code calls it: save, check that the output may leave, reply.

use std::{
    pin::Pin,
    task::{Context, Poll},
};

use millet_core::{BoxFuture, CallError, ErrorKind, Method, PlatformError, passed};

use crate::{
    Ctx, Grain, Reply, activation::flags::Flag, checks::LeaseStatus, metrics::pace::LONG, state::saving,
    tasks::DEPTH,
};

type Answer<M> = Result<<M as Method>::Res, CallError<<M as Method>::Error>>;

/// The end of a turn. Ready at once if nothing needs saving and the lease is valid.
#[must_use = "the turn ends when this has ended"]
pub struct Ending<'a>(Option<BoxFuture<'a, ()>>);

impl Future for Ending<'_> {
    type Output = ();

    #[inline]
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().map_or(Poll::Ready(()), |ending| ending.as_mut().poll(cx))
    }
}

impl<G: Grain> Ctx<G> {
    /// Ends an exclusive turn: saves what it changed, checks that its output may leave, replies. Called by
    /// generated code, which waits for the result.
    ///
    /// Cancel safety: runs inside the turn, which is never dropped half-way.
    #[inline]
    pub fn complete<'a, M: Method>(
        &'a self,
        g: &'a mut G,
        reply: Reply<M>,
        result: Result<M::Res, M::Error>,
    ) -> Ending<'a> {
        if self.act.flags.has(Flag::SaveFailed) || saving::is_dirty(g) {
            return Ending(Some(Box::pin(self.save_and_reply(g, reply, result.map_err(CallError::App)))));
        }
        self.complete_shared(reply, result)
    }

    /// As [`complete`](Self::complete), for a method that may pass on an error of the platform.
    ///
    /// Cancel safety: the same.
    pub fn complete_passing<'a, M: Method>(
        &'a self,
        g: &'a mut G,
        reply: Reply<M>,
        answer: Answer<M>,
    ) -> Ending<'a> {
        let is_dirty = saving::is_dirty(g);
        let answer = self.as_heard::<M>(answer, is_dirty);
        if self.act.flags.has(Flag::SaveFailed) || is_dirty {
            return Ending(Some(Box::pin(self.save_and_reply(g, reply, answer))));
        }
        self.reply(reply, answer)
    }

    /// As [`complete_shared`](Self::complete_shared), for a method that may pass on an error of the platform.
    pub fn complete_shared_passing<M: Method>(&self, reply: Reply<M>, answer: Answer<M>) -> Ending<'_> {
        self.reply(reply, self.as_heard::<M>(answer, false))
    }

    fn as_heard<M: Method>(&self, answer: Answer<M>, is_dirty: bool) -> Answer<M> {
        let Err(CallError::Platform(error)) = answer else { return answer };
        Err(passed::as_heard(error, &self.grain(), is_dirty || self.has_acted()).into())
    }

    async fn save_and_reply<M: Method>(&self, g: &mut G, reply: Reply<M>, answer: Answer<M>) {
        if self.act.flags.has(Flag::SaveFailed) {
            let why = "a save of this turn failed; its state is loaded again".into();
            return reply.send(Err(self.error(ErrorKind::Unknown { why })));
        }
        if let Err(kind) = saving::settle(&self.act, g, self.header.deadline).await {
            // The turn ran and some of its states may be stored, so the error must not say that it did not run (R13).
            let why = match kind {
                ErrorKind::Unknown { why } => why,
                kind => format!("a save of this turn failed: {kind}"),
            };
            return reply.send(Err(self.error(ErrorKind::Unknown { why })));
        }
        self.reply(reply, answer).await;
    }

    /// Ends a shared turn: checks that its output may leave, replies. Called by generated code, which waits
    /// for the result.
    #[inline(always)]
    pub fn complete_shared<M: Method>(
        &self,
        reply: Reply<M>,
        result: Result<M::Res, M::Error>,
    ) -> Ending<'_> {
        self.reply(reply, result.map_err(CallError::App))
    }

    #[inline(always)]
    fn reply<M: Method>(&self, reply: Reply<M>, answer: Answer<M>) -> Ending<'_> {
        if self.leaves_at_once(&reply) {
            reply.send(answer);
            return Ending(None);
        }
        Ending(Some(Box::pin(self.wait_and_reply(reply, answer))))
    }

    /// The exit check, with a fresh clock read (R12). A tell has no reply to check, so it reads the clock only if its
    /// turn is timed.
    #[inline]
    fn leaves_at_once<M: Method>(&self, reply: &Reply<M>) -> bool {
        let waited = self.header.waited.read();
        if waited.is_none() && reply.is_to_nobody() {
            return true;
        }
        let now = self.act.host.deps.clock.boottime();
        if let Some(waited) = waited {
            self.act.host.meter.ended(M::INFO.id, waited, now.since(self.header.sent));
        }
        if now > self.header.sent.after(LONG) && DEPTH.get() > 0 {
            self.act.host.meter.note_pace(M::INFO.id, now.since(self.header.sent));
        }
        self.act.lease_status_at(now) == LeaseStatus::Valid
    }

    /// Waits for a valid lease and replies. Answers `Unknown` if the lease ends or the deadline passes first.
    async fn wait_and_reply<M: Method>(&self, reply: Reply<M>, answer: Answer<M>) {
        reply.send(if self.act.may_leave(self.header.deadline).await {
            answer
        } else {
            let why =
                format!("the lease of {} ended while the turn ran; its output was dropped", self.act.id());
            Err(self.error(ErrorKind::Unknown { why }))
        });
    }

    fn error<E>(&self, kind: ErrorKind) -> CallError<E> {
        CallError::Platform(PlatformError::new(kind).at(&self.act.id()))
    }
}
