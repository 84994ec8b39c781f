//! Requests with an id (G11). The answer is a row of the table `millet.requests`, in the commit of the request's turn.
//!
//! While the table has rows, one timed message to the grain itself is under way. Its turn removes those that have expired.

use std::{sync::Arc, time::Duration};

use crate::fields::{
    Owner,
    field::{StateOrTable as _, Visitor},
    loading,
    slots::Slot,
    staging::Undo,
    stored::panic_as_error,
};
use base64::{Engine as _, engine::general_purpose::STANDARD_NO_PAD as BASE64};
use millet_core::{
    BoxFuture, CallError, Envelope, ErrorKind, Outcome, PlatformError, limits, sabotage, store::MessageId,
};

use crate::{
    Active, Cause, Counter,
    errors::{fail, reason},
    loan::Loan,
    message::Message,
    rules::millis,
    state::{Record, RequestKey, Requests},
    wire::{Returned, decode, encode},
};

const SLOT: &str = "millet.requests";
/// The method of the message that removes expired rows.
pub(crate) const FORGET: &str = "(forget)";
/// The rows that one such message looks at.
const FORGET_ROWS: usize = 256;
/// The shortest time between two rounds of them.
const FORGET_PAUSE: Duration = Duration::from_secs(60);
/// An argument that names a request. In Base64 it fits into a row's key.
const ID_BYTES: usize = 512;
/// Repeats are rare, and come soon.
const CACHE_BYTES: usize = 4096;

/// The row whose time is that of the next round of forgetting.
const ROUND: RequestKey = (0, String::new());

/// What a method's own error means.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnRefusal {
    /// It is an answer like any other.
    Keep,
    /// It is an answer, and the turn's changes are taken back.
    Undo,
    /// The turn has failed.
    Fail,
}

enum Lookup {
    Unmarked,
    New(NewRequest),
    Answered(Outcome),
}

struct NewRequest {
    key: RequestKey,
    digest: u64,
}

impl Active {
    /// Runs a `#[once]` method outside of any transaction.
    pub(crate) fn call_once(&self, call: Envelope) -> BoxFuture<'static, Outcome> {
        let outcome = self.borrow(|loan| Box::pin(loan.call_once(call)));
        Box::pin(async { outcome.await.unwrap_or_else(fail) })
    }
}

impl Loan<'_> {
    async fn call_once(mut self, call: Envelope) -> Outcome {
        let mut undo = self.begin().await.map_err(PlatformError::new)?;
        let outcome = self.turn(call, Cause::Call, &undo, OnRefusal::Keep).await;
        if let Err(CallError::Platform(_)) = outcome {
            self.restore(&undo);
            return outcome;
        }
        if let Err(error) = self.stage(&mut undo, Vec::new()).await {
            return fail(ErrorKind::Unknown {
                why: format!("the turn's commit was not saved: {}", reason(error)),
            });
        }
        self.active.commits.stored().await.map_err(PlatformError::new)?;
        self.active.checked(outcome).await
    }

    /// Runs a method, unless its request has a stored answer. The changes of a failed turn stay for the caller.
    pub(crate) async fn turn(
        &mut self,
        call: Envelope,
        cause: Cause,
        undo: &Undo,
        refusal: OnRefusal,
    ) -> Outcome {
        let request = match self.look_up(&call).await? {
            Lookup::Answered(outcome) => return self.lent.replay(&call, cause, outcome),
            Lookup::New(request) => Some(request),
            Lookup::Unmarked => None,
        };
        let outcome = self.lent.run(call, cause).await;
        match (&outcome, refusal) {
            (Err(CallError::Platform(_)), _) | (Err(_), OnRefusal::Fail) => return outcome,
            (Err(_), OnRefusal::Undo) => self.restore(undo),
            (Ok(_), _) | (Err(_), OnRefusal::Keep) => {}
        }
        if self.lent.is_broken() {
            return fail(ErrorKind::Unknown { why: "the activation has ended in this turn".into() });
        }
        if let Some(request) = request {
            self.remember(request, &outcome).await?;
        }
        outcome
    }

    /// Finds the stored answer of a call.
    async fn look_up(&mut self, call: &Envelope) -> Result<Lookup, PlatformError> {
        let resident = &self.active.resident;
        let Some((name, _)) = resident.method(call.method).filter(|(_, marks)| marks.once.is_some()) else {
            return Ok(Lookup::Unmarked);
        };
        let fingerprint = panic_as_error(|| Ok(resident.fingerprint(call.method, call.args.clone())));
        let fingerprint =
            fingerprint.map_err(|_| ErrorKind::BadArgument { why: "reading it panicked".into() })??;
        let id = fingerprint.id.unwrap_or_else(|| call.request.0.to_be_bytes().into());
        if !(1..=ID_BYTES).contains(&id.len()) {
            let why = format!("the id of a request to `{name}` has 1 to {ID_BYTES} bytes, not {}", id.len());
            return Err(ErrorKind::BadArgument { why }.into());
        }
        let (key, now_ms) = ((call.method.0, BASE64.encode(id)), self.active.node().clock.wall_ms());
        let found = Box::pin(async { self.requests().await?.get(&key).await }).await?;
        sabotage!(G11, let found = None);
        let Some(record) = found.filter(|record| record.until_ms > now_ms) else {
            return Ok(Lookup::New(NewRequest { key, digest: fingerprint.digest }));
        };
        if record.digest != fingerprint.digest {
            let why =
                format!("`{name}` was called with this id and other arguments; give each request its own id");
            return Err(ErrorKind::BadArgument { why }.into());
        }
        self.active.node().count(Counter::Replayed, 1);
        let answer = BASE64.decode(record.answer).ok().and_then(|bytes| decode::<Returned>(&bytes).ok());
        let unreadable =
            || fail(ErrorKind::Unknown { why: "the request's stored answer cannot be read".into() });
        Ok(Lookup::Answered(answer.map_or_else(unreadable, Returned::into_outcome)))
    }

    /// Adds the answer to the turn's changes.
    fn remember(
        &mut self,
        request: NewRequest,
        outcome: &Outcome,
    ) -> BoxFuture<'_, Result<(), PlatformError>> {
        let answer = Returned::of(outcome).map(|answer| BASE64.encode(encode(&answer))).unwrap_or_default();
        let (now_ms, kept) =
            (self.active.node().clock.wall_ms(), self.active.resident.settings().requests_kept);
        let record = Record { until_ms: now_ms.saturating_add(millis(kept)), digest: request.digest, answer };
        let remembered = async move {
            let requests = self.requests().await?;
            requests.insert(request.key, record).await?;
            // A round that is long overdue has lost its message, to an import or an operator.
            let overdue_ms = now_ms.saturating_sub(millis(kept.max(FORGET_PAUSE)));
            match requests.get(&ROUND).await? {
                Some(round) if round.until_ms > overdue_ms => Ok(()),
                Some(_) | None => self.plan_round().await,
            }
        };
        // The method has run, and may have called others.
        let unknown =
            |error| ErrorKind::Unknown { why: format!("the turn's commit was not saved: {error}") }.into();
        Box::pin(async move { remembered.await.map_err(unknown) })
    }

    /// The turn of a [`FORGET`] message.
    pub(crate) async fn forget(&mut self, args: &[u8]) -> Result<(), PlatformError> {
        let (round_ms, start): (u64, RequestKey) = decode(args)?;
        let now_ms = self.active.node().clock.wall_ms();
        let requests = self.requests().await?;
        if requests.get(&ROUND).await?.is_none_or(|round| round.until_ms != round_ms) {
            return Ok(());
        }
        let mut rows = requests.range(start.., FORGET_ROWS + 1).await?;
        let rest = if rows.len() > FORGET_ROWS { rows.pop() } else { None };
        rows.retain(|(key, record)| *key != ROUND && record.until_ms <= now_ms);
        requests.remove_all(rows.into_iter().map(|(key, _)| key)).await?;
        match rest {
            Some((start, _)) => self.send_forget(round_ms, start, 0),
            None if requests.len() > 1 => self.plan_round().await,
            None => requests.remove(&ROUND).await.map(drop),
        }
    }

    async fn plan_round(&mut self) -> Result<(), PlatformError> {
        let pause = self.active.resident.settings().requests_kept.max(FORGET_PAUSE);
        let until_ms = self.active.node().clock.wall_ms().saturating_add(millis(pause));
        if until_ms >= MessageId::NEVER_MS {
            return Ok(());
        }
        self.requests().await?.insert(ROUND, Record { until_ms, ..Record::default() }).await?;
        self.send_forget(until_ms, ROUND, until_ms)
    }

    fn send_forget(&self, round_ms: u64, start: RequestKey, due_ms: u64) -> Result<(), PlatformError> {
        let (grain, now_ms) = (self.active.owner().grain(), self.active.node().clock.wall_ms());
        let message = Message::new(grain.clone(), FORGET, encode(&(round_ms, start)), now_ms);
        Ok(self.active.send(grain, due_ms, &message)?)
    }

    /// The table. Its first use opens it, also for a sharded grain, which fences every earlier writer.
    async fn requests(&mut self) -> Result<&mut Requests, ErrorKind> {
        let table = match self.requests.take() {
            Some(table) => table,
            None => Box::pin(open(&self.active)).await.inspect_err(|why| self.active.end_if_fenced(why))?,
        };
        Ok(self.requests.insert(table))
    }
}

async fn open(active: &Active) -> Result<Box<Requests>, ErrorKind> {
    let slot = Slot::new(SLOT, active.node().store().map_err(|why| ErrorKind::Aborted { why })?.clone());
    let mut table = Box::new(Requests::in_slot(slot.clone()).cache_bytes(CACHE_BYTES));
    let fields = &mut |see: Visitor<'_>| see(table.as_state_or_table());
    let owner: Arc<dyn Owner> = active.resident.clone();
    loading::load(&*owner, fields, &[slot], true, owner.now().after(limits::DEFAULT_DEADLINE)).await?;
    loading::load_tables(owner, fields).await?;
    Ok(table)
}
