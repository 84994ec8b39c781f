//! Runs the messages of one pass. Plain messages share commits. A retry or a `#[transaction]` method gets its own.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use millet_core::{
    AppError, CallError, Envelope, ErrorKind, MethodId, Outcome, PlatformError, Ran, sabotage,
    store::{MessageId, Outgoing, StoreError},
};
use parking_lot::Mutex;
use tokio::time::timeout;

use super::work::{Entry, Next, UNREADABLE, Work};
use crate::{
    Active, Cause,
    borrowed::BorrowedGrain,
    errors::reason,
    message::{FORGET, Message, Parked},
    once::OnRefusal,
    rules::{fault::Fault, plan::Step},
    save::undo::Undo,
    state::InboxProgress,
};

/// After this much time with messages, the grain's callers have a turn.
const BATCH_TIME: Duration = Duration::from_millis(20);
/// A sent transaction that takes longer waits for another grain. Other senders' messages go on meanwhile.
const SLOW: Duration = Duration::from_secs(1);
/// The slow transactions of one inbox. Further ones hold the inbox up.
const SLOW_AT_ONCE: usize = 64;

impl Active {
    /// Without a `progress`, nothing is left running.
    pub(super) async fn run_messages(
        &self,
        work: &Arc<Mutex<Work>>,
        mut progress: Option<&mut InboxProgress>,
    ) -> Result<(), ErrorKind> {
        loop {
            let Some(next) = work.lock().next(self) else { return Ok(()) };
            if next.is_transaction {
                Box::pin(self.transact_message(work, next, progress.as_deref_mut())).await?;
            } else {
                let (work, needs) = (work.clone(), next.entry.needs(&next.step));
                self.borrow(needs, |borrowed| Box::pin(async move { borrowed.batch(&work, next).await }))
                    .await??;
            }
        }
    }

    async fn transact_message(
        &self,
        work: &Mutex<Work>,
        next: Next,
        progress: Option<&mut InboxProgress>,
    ) -> Result<(), ErrorKind> {
        if self.state().dormant.is_some() {
            // An activation that fails is not the message's failure.
            self.borrow(next.entry.needs(&next.step), |_| Box::pin(async {})).await?;
        }
        let mut outcome = self.transact(self.call_of(&next), Some(next.entry.id));
        if let Ok(outcome) = timeout(SLOW, &mut outcome).await {
            return self.end_transaction(&mut work.lock(), &next, outcome);
        }
        let progress = progress.filter(|progress| progress.slow.len() < SLOW_AT_ONCE);
        let Some((progress, no_order)) =
            progress.zip(self.commits.slow_messages.clone().try_read_owned().ok())
        else {
            let outcome = outcome.await;
            return self.end_transaction(&mut work.lock(), &next, outcome);
        };
        progress.slow.insert(next.entry.id, next.entry.message.from.clone());
        work.lock().pass.stays(next.entry.id, &next.entry.message.from);
        let active = self.clone();
        let rest = async move {
            let (outcome, mut progress, _no_order) =
                (outcome.await, active.commits.inbox.lock().await, no_order);
            let mut work = Work::begin(&active, active.node().clock.wall_ms());
            // After an error the commit is stored, or the activation ends and the next one fences it.
            drop(active.end_transaction(&mut work, &next, outcome));
            progress.slow.remove(&next.entry.id);
            work.pass.look_again(0);
            work.end(&active);
        };
        self.node().spawner.spawn("sent-transaction", Box::pin(rest));
        Ok(())
    }

    fn end_transaction(&self, work: &mut Work, next: &Next, outcome: Outcome) -> Result<(), ErrorKind> {
        self.forget_sender(&next.entry.message);
        match outcome {
            Ok(_) => work.taken(self, next),
            Err(CallError::Platform(error)) if error.ran() == Ran::Unknown || error.kind().is_followed() => {
                return Err(error.into_parts().0);
            }
            Err(CallError::Platform(error)) => {
                work.failed(self, next, Fault::of_error(&error), error.to_string())
            }
            Err(error) => work.failed(self, next, Fault::Own, describe(error)),
        }
        Ok(())
    }

    fn call_of(&self, Next { entry, step, within, .. }: &Next) -> Envelope {
        let deadline = self.owner().now().after(*within);
        let may_have_failed = *step == Step::Retry || self.state().deaths.has(entry.id);
        self.note_sender(&entry.message);
        entry.message.to_call(&self.owner().grain(), may_have_failed, deadline)
    }
}

impl BorrowedGrain<'_> {
    /// Runs `first` and the messages that can share its commits, and waits for these.
    async fn batch(mut self, work: &Mutex<Work>, first: Next) -> Result<(), ErrorKind> {
        let (active, mut undo) = (self.active.clone(), self.begin().await?);
        let (until, mut next, mut staged) = (active.owner().now().after(BATCH_TIME), Some(first), Vec::new());
        while let Some(message) = next {
            let may_share = message.shares();
            match self.take(&message, &mut undo).await {
                Ok(()) => staged.push(message),
                Err(_) if active.owner().has_ended() || active.state().pipeline.failure.is_some() => break,
                Err((fault, why)) => work.lock().failed(&active, &message, fault, why),
            }
            let goes_on = may_share
                && !self.lent.is_broken()
                && active.owner().now() < until
                && !active.commits.is_crowded();
            next = goes_on.then(|| work.lock().next_in_batch(&active)).flatten();
        }
        let stored = active.commits.stored().await;
        let failure = active.state().pipeline.failure.clone();
        let mut work = work.lock();
        match (failure.as_deref().map(|error| (error, fault_of(error))), &staged[..]) {
            (None, _) => staged.iter().for_each(|message| work.taken(&active, message)),
            (Some((error, Some(fault))), [one]) => work.failed(&active, one, fault, error.to_string()),
            (Some((_, Some(_))), _) => staged.iter().for_each(|message| work.pass.suspect(message.entry.id)),
            (Some((_, None)), _) => {}
        }
        let has_ended = self.lent.is_broken() || active.owner().has_ended();
        stored.and(if has_ended { Err(ErrorKind::Fenced) } else { Ok(()) })
    }

    /// Stages the message's effect with its removal (T10), or rolls its turn back (T12).
    async fn take(&mut self, next: &Next, undo: &mut Undo) -> Result<(), (Fault, String)> {
        let (Entry { id, message }, failure) =
            (&next.entry, |error: ErrorKind| fault_and_reason(error.into()));
        let ran = match &next.step {
            Step::Park(why) => {
                let (to, body) = (self.active.owner().grain(), parked(&self.active, message, why));
                self.active.state().sent.0.push(Outgoing { to, due_ms: MessageId::NEVER_MS, body });
                Ok(())
            }
            _ if message.method == FORGET => {
                Box::pin(self.forget(&message.args)).await.map_err(fault_and_reason)
            }
            _ => {
                let (outcome, fault) =
                    self.turn(self.active.call_of(next), Cause::Message, undo, OnRefusal::Fail).await;
                self.active.forget_sender(message);
                outcome.map(drop).map_err(|error| (fault, describe(error)))
            }
        };
        let ran = ran.inspect_err(|_| self.restore(undo));
        sabotage!(T12, let ran = Ok(()));
        ran?;
        sabotage!(T10, {
            self.stage(undo, Default::default()).await.map_err(failure)?;
            self.active.commits.stored().await.map_err(failure)?
        });
        self.stage(undo, vec![*id].into()).await.map_err(failure)
    }
}

fn fault_and_reason(error: PlatformError) -> (Fault, String) {
    (Fault::of_error(&error), reason(error.into_parts().0))
}

/// `None` unless the store has refused a commit for what it holds.
fn fault_of(error: &StoreError) -> Option<Fault> {
    match error {
        StoreError::Full(_) => Some(Fault::Blocked),
        StoreError::Invalid(_) | StoreError::TooLarge { .. } => Some(Fault::Own),
        _ => None,
    }
}

fn parked(active: &Active, message: &Message, why: &str) -> Bytes {
    if message.method == UNREADABLE {
        return message.args.clone();
    }
    let can_read = |args| active.resident.check_arguments(MethodId::of(&message.method), args).is_ok();
    let unread = active.node().parts.get().and_then(|parts| parts.unread(message, &can_read));
    let parked = Some(Parked { at_ms: active.node().clock.wall_ms(), why: why.to_owned() });
    Message { parked, unread, ..message.clone() }.encode()
}

/// A turn's error, for an operator.
fn describe(error: CallError<AppError>) -> String {
    match &error {
        CallError::App(AppError::Encoded(bytes)) => crate::wire::decode::<serde_json::Value>(bytes)
            .map_or_else(|_| error.to_string(), |json| format!("refused: {json}")),
        CallError::App(_) | CallError::Platform(_) => error.to_string(),
    }
}
