//! Lends a grain to `millet-commit`, which decides what becomes of each turn's changes and answer.

use std::sync::Arc;

use futures::TryFutureExt as _;
use millet_codec::json::named::skipped;
use millet_commit::{
    Cause, Finished, Lent, Try,
    fields::{Owner as _, field::Visitor},
};
use millet_core::{BoxFuture, Envelope, ErrorKind, Outcome, PlatformError, marks::OnceMark};
use tokio::sync::oneshot;

use super::{
    around::Around,
    turn::{ExclusiveTurn, ended, may_start, write},
};
use crate::{
    EndReason,
    activation::{
        Activation,
        any_ctx::{AnyCtx, Note},
        any_grain::AnyGrain,
        flags::Flag,
        panics::answer_panic,
    },
    calling::{
        header::{Header, Trail},
        wire_reply::unanswered,
    },
    hooks::{End, Turn, run::HookedTurn},
    state::{fields, save_policy},
    unwind::{caught, caught_now},
};

/// Runs the oldest work that waits for the grain. `has_more`: the run has taken further system work. An error ends the
/// activation.
pub(super) fn lend<'a>(
    act: &'a Arc<Activation>,
    g: &'a mut dyn AnyGrain,
    has_more: bool,
) -> BoxFuture<'a, Result<(), EndReason>> {
    Box::pin(async move {
        may_start(act).await?;
        let mut lent = LentGrain { act, g, has_more, has_panicked: false };
        let served = caught(async {
            act.active().serve(&mut lent).await;
            save_policy::arm_purge(act, lent.g);
        });
        if let Err(panic) = served.await {
            // A transaction may have its changes (T2).
            act.mark_write_in_doubt();
            answer_panic(act, panic, "persist");
            lent.has_panicked = true;
        }
        ended(act, lent.has_panicked).map_or(Ok(()), Err)
    })
}

struct LentGrain<'a> {
    act: &'a Arc<Activation>,
    g: &'a mut dyn AnyGrain,
    has_more: bool,
    has_panicked: bool,
}

impl LentGrain<'_> {
    /// The hooks have seen a call in the mailbox already, and hear its end when it is answered.
    fn ask_hooks(&self, call: &Envelope, cause: Cause) -> Result<Option<HookedTurn>, PlatformError> {
        let (hooks, cause) = match (&self.act.host.hooks, cause) {
            (None, _) | (_, Cause::Call) => return Ok(None),
            (Some(hooks), Cause::Joined) => (hooks, crate::hooks::Cause::Joined),
            (Some(hooks), Cause::Message) => (hooks, crate::hooks::Cause::Message),
        };
        let method = self.act.host.method(call.method).map_or("", |info| info.name);
        let turn = Turn::new(
            self.act.id(),
            method,
            cause,
            call.request,
            Trail::from_wire(Default::default(), &call.context).context().cloned(),
        );
        Ok(Some(hooks.before(turn)?))
    }

    /// The activation goes on showing this turn until the loan ends: to others, the grain is busy with it.
    async fn turn(
        &mut self,
        call: Envelope,
        cause: Cause,
        running: Option<Arc<Try>>,
    ) -> Result<Finished, PlatformError> {
        let act = self.act;
        let now = may_start(act).await.map_err(|_| ErrorKind::Fenced)?;
        if now >= call.deadline {
            return Err(ErrorKind::DeadlineExceeded { blocker: None }.into());
        }
        let hooked = self.ask_hooks(&call, cause)?;
        let Envelope { method, args, request, deadline, chain, context, .. } = call;
        let mut header =
            Header { deadline, trail: Trail::from_wire(chain, &context), ..Header::background(now, request) };
        match cause {
            Cause::Call => act.show_turn(method, now),
            Cause::Joined | Cause::Message => _ = act.mark_turn(method, &mut header, now),
        }
        let name = act.host.method(method).map_or("", |info| info.name);
        let around = Around::of(act, &mut header, name, running);
        let (ctx, (reply, mut answer)) = (AnyCtx::lent(act.clone(), header, cause), oneshot::channel());
        let service = act.host.grain.service;
        if service.marks_of(method).once == Some(OnceMark::ByArgument) {
            ctx.note(Note::NamedByArgument);
        }
        let report = |fields| act.host.deps.commits.drops().note_skipped(act.host.ty.as_str(), name, fields);
        let outcome =
            match caught_now(|| skipped::during(|| (service.decode)(method, args, reply.into()), report)) {
                Ok(Ok(message)) => {
                    let (ctx, mut method) = (&ctx, write(&ctx, self.g, message));
                    self.has_panicked |=
                        ExclusiveTurn { ctx, method: method.as_mut(), around: around.as_deref(), name }.await;
                    answer.try_recv().map_err(|_| match ctx.has(Note::Stopped) {
                        // It has stored nothing. An unknown outcome would use up none of a message's tries.
                        true => ErrorKind::Panicked { id: 0 },
                        false => unanswered(),
                    })
                }
                Ok(Err((kind, _))) => Err(kind),
                Err(panic) => Err(ErrorKind::BadArgument { why: panic.in_hook("Deserialize") }),
            };
        let outcome = outcome.unwrap_or_else(|kind| Err(PlatformError::new(kind).into()));
        act.warn_if_slow(name, act.now());
        hooked.inspect(|turn| turn.end(&End::of(&outcome)));
        let has_failed = outcome.is_err() || ctx.has(Note::Failed);
        Ok(Finished { outcome, has_failed, has_failed_send: ctx.has(Note::SendFailed) })
    }
}

impl Lent for LentGrain<'_> {
    fn visit(&mut self, see: Visitor<'_>) {
        fields::visit(self.g, see);
    }

    fn run(&mut self, call: Envelope, cause: Cause, running: Option<Arc<Try>>) -> BoxFuture<'_, Finished> {
        Box::pin(self.turn(call, cause, running).unwrap_or_else(|error| Err(error.into()).into()))
    }

    fn replay(&mut self, call: &Envelope, cause: Cause, stored: Outcome) -> Outcome {
        self.ask_hooks(call, cause)?.inspect(|turn| turn.end(&End::of(&stored)));
        stored
    }

    fn flush(&mut self) -> BoxFuture<'_, Result<(), ErrorKind>> {
        if self.g.is_dirty() {
            Box::pin(save_policy::flush(self.act, self.g))
        } else {
            Box::pin(async { Ok(()) })
        }
    }

    fn is_wanted(&self) -> bool {
        self.has_more || self.act.is_wanted()
    }

    fn is_broken(&self) -> bool {
        self.has_panicked || self.act.flags.has(Flag::SaveFailed)
    }
}
