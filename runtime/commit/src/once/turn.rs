//! Runs one turn on a borrowed grain, for a `#[once]` call, a message or a transaction. If the method is `#[once]`, it
//! replays the stored answer, or adds the new answer to the turn's changes.

use std::sync::Arc;

use base64::{Engine as _, engine::general_purpose::STANDARD_NO_PAD as BASE64};
use millet_core::{
    BoxFuture, CallError, Envelope, ErrorKind, MethodId, Outcome, PlatformError, RequestId,
    causes::Condition, marks::Fingerprint, sabotage,
};
use tokio::sync::oneshot;

use super::players::Player;
use crate::{
    Active, Cause, Counter, Finished, Retry,
    borrowed::{BorrowedGrain, Needs},
    errors::{fail, reason, unanswered},
    fields::stored::panic_as_error,
    rules::{
        fault::{AbortReason, Fault},
        ids,
    },
    save::{
        self,
        encode::{Due, Encoded},
        store::TURN,
        undo::Undo,
    },
    state::{Record, Refused, RequestKey},
    tries::not_answered,
    wire::{Returned, decode, encode},
};

/// The most bytes of an idempotency key. In Base64 it fits into a row's key.
const ID_BYTES: usize = 512;

/// How a turn treats an error that its method returns.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnRefusal {
    /// It is an answer like any other.
    Keep,
    /// It is an answer, and the turn's changes are rolled back.
    Undo,
    /// The turn has failed.
    Fail,
}

/// A call of a `#[once]` method, or one that begins a transaction and may be retried.
struct Request {
    name: &'static str,
    is_transaction: bool,
    /// The method lacks `#[once]`. Only the answer of a transaction that has changed something is stored.
    is_implied: bool,
    key: RequestKey,
    digest: u64,
    /// That of its turn.
    id: RequestId,
    retry: Arc<Retry>,
    /// Whose bound it counts towards. Stored work is never refused for that.
    player: Option<Player>,
}

impl Active {
    /// Runs a `#[once]` method outside of any transaction.
    pub(crate) fn call_once(&self, call: Envelope) -> BoxFuture<'static, Outcome> {
        let answer = self.borrow(Needs::Grain, |borrowed| Box::pin(borrowed.call_once(call)));
        Box::pin(async { answer.await.map_err(PlatformError::new)?.await })
    }

    /// The outcome, once all that is staged now is stored (Q1).
    fn answer_when_stored(self, outcome: Outcome) -> BoxFuture<'static, Outcome> {
        let (resident, (done, stored)) = (self.resident.clone(), oneshot::channel());
        // The activation may end in order right after its outputs, so the exit check is one of them (R12).
        self.commits.when_stored(Box::new(move |stored| {
            drop(done.send(stored.map(|()| resident.may_write_now()).map_err(Clone::clone)));
        }));
        Box::pin(async move {
            sabotage!(Q1Once, return outcome);
            match (stored.await.unwrap_or_else(|_| Err(unanswered())), &outcome) {
                // No method has run, and the call goes to the next activation.
                (_, Err(CallError::Platform(error))) if error.kind().is_followed() => outcome,
                (Err(why), _) => fail(why),
                (Ok(true), _) | (_, Err(CallError::Platform(_))) => outcome,
                (Ok(false), _) => self.checked(outcome).await,
            }
        })
    }
}

impl BorrowedGrain<'_> {
    /// Returns the answer, for which a hot grain does not wait.
    async fn call_once(mut self, call: Envelope) -> BoxFuture<'static, Outcome> {
        let settings = self.active.resident.settings();
        let outcome = self.stage_once(call, settings.is_hot).await;
        let answer = self.active.clone().answer_when_stored(outcome);
        // Near the limit of open calls, further ones wait in the mailbox instead of being refused.
        if settings.is_hot && self.active.state().open_calls < settings.waiting_calls / 2 {
            return answer;
        }
        Box::pin(std::future::ready(answer.await))
    }

    async fn stage_once(&mut self, call: Envelope, is_hot: bool) -> Outcome {
        let undo = if is_hot { self.begin_ahead().await } else { self.begin().await };
        let mut undo = undo.map_err(PlatformError::new)?;
        // A reminder that is repeated after an error takes effect once only if the failed tries leave nothing.
        let is_repeated = |retry: Retry| retry.reruns_refusals && retry.work == Some(call.request);
        let refusal =
            if Retry::of(&call.context).is_some_and(is_repeated) { OnRefusal::Undo } else { OnRefusal::Keep };
        let (outcome, _) = self.turn(call, Cause::Call, &undo, refusal).await;
        if let Err(CallError::Platform(_)) = outcome {
            self.restore(&undo);
            return outcome;
        }
        self.stage(&mut undo, Default::default()).await.map_err(not_saved)?;
        outcome
    }

    /// Runs a method, unless its request has a stored answer. The changes of a failed turn stay for the caller. If stored
    /// work has led to the turn, it also says whose fault a failure is.
    pub(crate) async fn turn(
        &mut self,
        call: Envelope,
        cause: Cause,
        undo: &Undo,
        refusal: OnRefusal,
    ) -> (Outcome, Fault) {
        let retry = Retry::of(&call.context).map(Arc::new);
        let (method, may_be_stored_by_caller) = (call.method, retry.is_some());
        let is_below_once = cause == Cause::Call && retry.as_ref().is_some_and(|retry| retry.is_below_once);
        let request = match self.request_of(&call, cause, &retry) {
            Ok(request) => request,
            Err(why) => return (fail(why), Fault::Own),
        };
        let (id, retry) =
            request.as_ref().map_or((call.request, retry), |once| (once.id, Some(once.retry.clone())));
        let running = retry.map(|retry| self.active.node().begin_try(call.target.clone(), id, Some(retry)));
        let work = running.as_ref().filter(|running| running.is_of_stored_work());
        let note = |error: &PlatformError| work.iter().for_each(|work| work.note(Fault::of_error(error)));
        let turn = async {
            if let Some(request) = &request
                && let Some(outcome) = Box::pin(self.look_up(request, cause)).await.inspect_err(note)?
            {
                return self.lent.replay(&call, cause, outcome);
            }
            let noted = self.active.cause_of(&call, cause);
            let Finished { outcome, has_failed, has_failed_send } =
                self.lent.run(call, cause, running.clone()).await;
            if let Some(noted) = noted.filter(|_| !self.lent.is_broken()) {
                self.active.clone().note_cause(&mut self.fields(), *noted);
            }
            if matches!((&outcome, refusal), (Err(CallError::Platform(_)), _) | (Err(_), OnRefusal::Fail)) {
                return outcome;
            }
            // Whatever error the method has made of a failure of the platform, it is no answer.
            let failure = running.as_ref().filter(|_| has_failed).and_then(|running| running.failure());
            if let Some(fault) = failure.filter(|_| is_below_once) {
                return fail(self.hidden_failure(method, fault));
            }
            if let (Some(fault), Some(request)) = (failure, &request)
                && fault != Fault::Own
                && !request.is_transaction
                && (may_be_stored_by_caller || (!has_failed_send && self.has_changed(undo)))
            {
                return fail(not_answered(request.name, fault));
            }
            let is_lost = (failure.is_some() && request.is_some()) || (has_failed && has_failed_send);
            // A joined call cannot be rolled back alone. Its error after a change aborts the transaction (T5).
            if (is_lost && cause != Cause::Joined) || (has_failed && refusal == OnRefusal::Undo) {
                self.restore(undo);
            }
            if self.lent.is_broken() {
                return fail(ErrorKind::Unknown { why: "the activation has ended in this turn".into() });
            }
            if let Some(request) = request.filter(|_| !is_lost)
                && (!request.is_implied || (!has_failed && self.may_commit_changes()))
            {
                let is_void = has_failed
                    && work.is_some_and(|work| {
                        refusal == OnRefusal::Undo || !(work.has_effects() || self.has_changed(undo))
                    });
                let has_effects = || running.as_ref().is_some_and(|running| running.has_effects());
                let refused = has_failed.then(|| self.refused(&request, has_effects()));
                let stored = Box::pin(self.remember(*request, &outcome, refused, is_void)).await;
                stored.inspect_err(note).map_err(|error| not_saved(error.into_parts().0))?;
            }
            outcome
        };
        (turn.await, work.map_or(Fault::Own, |work| work.fault()))
    }

    /// What a `#[once]` turn hears in place of the error that a marked method has made of a failure.
    fn hidden_failure(&self, method: MethodId, fault: Fault) -> PlatformError {
        let (name, marks) = self.active.resident.method(method).unwrap_or_default();
        if marks.transaction.is_none() {
            return not_answered(name, fault);
        }
        // `Unknown` would make the coordinator run it again.
        AbortReason::new(fault, format!("`{name}` returned an error after a failure")).into_error()
    }

    /// `None` if the call has no answer to store.
    fn request_of(
        &self,
        call: &Envelope,
        cause: Cause,
        retry: &Option<Arc<Retry>>,
    ) -> Result<Option<Box<Request>>, ErrorKind> {
        let resident = &self.active.resident;
        let Some((name, marks)) = resident.method(call.method) else { return Ok(None) };
        let (is_transaction, is_implied) = (marks.transaction.is_some(), marks.once.is_none());
        let fingerprint = if !is_implied {
            let fingerprint = panic_as_error(|| Ok(resident.fingerprint(call.method, call.args.clone())));
            fingerprint.map_err(|_| ErrorKind::BadArgument { why: "reading it panicked".into() })??
        } else if is_transaction
            && cause == Cause::Call
            && retry.as_deref().is_some_and(Retry::keeps_its_id)
            && !resident.is_idempotent(call.method)
        {
            Fingerprint { id: None, digest: ids::digest_in_any_order(&call.args) }
        } else {
            return Ok(None);
        };
        let own = || Retry::default().by_position(resident.node().owners.has_old_nodes());
        let mut retry = retry.as_deref().cloned().unwrap_or_else(own);
        retry.is_below_once |= !is_implied;
        let retry = Arc::new(retry);
        let argument = fingerprint.id.as_ref().filter(|_| !retry.is_by_position);
        sabotage!(T13, let argument = None);
        let id =
            argument.map_or(call.request, |argument| ids::of_argument(&call.target, call.method, argument));
        let named = fingerprint.id.unwrap_or_else(|| call.request.0.to_be_bytes().into());
        if !(1..=ID_BYTES).contains(&named.len()) {
            let why =
                format!("the id of a request to `{name}` has 1 to {ID_BYTES} bytes, not {}", named.len());
            return Err(ErrorKind::BadArgument { why });
        }
        let (key, player) =
            ((call.method.0, BASE64.encode(named)), Player::of(call).filter(|_| retry.work.is_none()));
        Ok(Some(Box::new(Request {
            name,
            is_transaction,
            is_implied,
            key,
            digest: fingerprint.digest,
            id,
            retry,
            player,
        })))
    }

    /// Finds the stored answer of a request.
    async fn look_up(&mut self, request: &Request, cause: Cause) -> Result<Option<Outcome>, PlatformError> {
        let (Request { name, key, retry, .. }, now_ms, kept_ms) = (request, self.now_ms(), self.kept_ms());
        self.filter_requests(cause).await?;
        let found = self.requests().await?.get(key).await?;
        sabotage!(G11, let found = None);
        let is_own =
            found.as_ref().is_some_and(|record| record.work.is_some() && record.work == retry.work_name());
        let Some(record) = found.filter(|record| record.until_ms > now_ms || is_own) else {
            if let Some(player) = request.player {
                self.admit(player).await?;
            }
            return Ok(None);
        };
        if is_own && record.is_void && retry.reruns_refusals {
            return Ok(None);
        }
        if record.digest != request.digest {
            // A message becomes a dead letter. Other work would be refused until the answer expires.
            if request.is_implied && retry.inbox.is_none() {
                let grain = self.active.owner().grain();
                tracing::warn!(%grain, method = name, "a retry has other arguments, so its transaction runs again");
                return Ok(None);
            }
            let why =
                format!("`{name}` was called with this id and other arguments; give each request its own id");
            return Err(
                PlatformError::new(ErrorKind::BadArgument { why }).with_condition(Condition::RequestIdReused)
            );
        }
        self.active.node().count(Counter::Replayed, 1);
        let answer = BASE64.decode(&record.answer).ok().and_then(|bytes| decode::<Returned>(&bytes).ok());
        let answer = answer.map(|answer| match answer {
            Returned::Value(error) if record.is_err && cause == Cause::Message => Returned::Error(error),
            answer => answer,
        });
        // No inbox shows that a reminder still needs the answer, but its retries do.
        if is_own && retry.inbox.is_none() && record.until_ms.saturating_sub(now_ms) < kept_ms / 2 {
            let renewed = Record { until_ms: now_ms.saturating_add(kept_ms), ..record };
            self.requests().await?.insert(key.clone(), renewed).await?;
        }
        let unreadable =
            || fail(ErrorKind::Unknown { why: "the request's stored answer cannot be read".into() });
        Ok(Some(answer.map_or_else(unreadable, Returned::into_outcome)))
    }

    /// A refused transaction keeps nothing of its calls.
    fn refused(&self, request: &Request, has_effects: bool) -> Box<Refused> {
        let (build, has_effects) =
            (self.active.resident.build_name().into(), has_effects && !request.is_transaction);
        Box::new(Refused { method: request.name.into(), build, at_ms: self.now_ms(), has_effects })
    }

    /// Adds the answer to the turn's changes.
    async fn remember(
        &mut self,
        request: Request,
        outcome: &Outcome,
        refused: Option<Box<Refused>>,
        is_void: bool,
    ) -> Result<(), PlatformError> {
        let answer = Returned::of(outcome).map(|answer| BASE64.encode(encode(&answer))).unwrap_or_default();
        let until_ms = self.now_ms().saturating_add(self.kept_ms());
        let record = Record {
            until_ms,
            digest: request.digest,
            answer,
            work: request.retry.work_name(),
            is_err: refused.is_some() && outcome.is_ok(),
            is_void,
            refused,
        };
        if let Some(player) = request.player {
            self.charge(player, &request.key, &record).await?;
        }
        self.requests().await?.insert(request.key, record).await?;
        self.forget_after(until_ms).await
    }

    /// Whether the running transaction may have changed this grain or another. It encodes nothing.
    fn may_commit_changes(&mut self) -> bool {
        let mut is_dirty = false;
        self.lent.visit(&mut |field| is_dirty |= field.dirty());
        let commits = &self.active.commits;
        is_dirty || commits.has_sent() || commits.scope().is_some_and(|scope| scope.has_changed_others())
    }

    fn has_changed(&mut self, undo: &Undo) -> bool {
        let staged = save::encode::encode(&mut self.fields(), Due::Since(undo), None, &[]);
        !self.active.state().sent.0.is_empty()
            || staged.map_or(true, |staged| staged.iter().any(Encoded::is_change))
    }
}

/// The method has run, and may have called others.
fn not_saved(error: ErrorKind) -> PlatformError {
    ErrorKind::Unknown { why: format!("{TURN} was not saved: {}", reason(error)) }.into()
}
