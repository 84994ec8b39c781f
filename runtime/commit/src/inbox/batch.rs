//! Runs the messages of one pass. Plain ones share commits. One for a `#[transaction]` method has its own.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use crate::fields::staging::Undo;
use bytes::Bytes;
use millet_core::{
    AppError, CallError, ErrorKind, MethodId, Ran, limits, sabotage,
    store::{MessageId, Outgoing, StoreError},
};
use parking_lot::Mutex;

use crate::{
    Active, Cause, Counter,
    errors::reason,
    loan::Loan,
    message::{Message, Parked},
    once::{FORGET, OnRefusal},
    rules::plan::{Pass, Step},
};

/// After so much time with messages, the grain's callers have a turn.
const BATCH_TIME: Duration = Duration::from_millis(20);
/// Stands for the method of a message that this build cannot read.
pub(super) const UNREADABLE: &str = "(unreadable)";

/// A pass, with the messages that it has not come to.
pub(super) struct Work {
    pub(super) pass: Pass,
    pub(super) left: VecDeque<(MessageId, Message)>,
    pub(super) has_taken: bool,
}

impl Active {
    pub(super) async fn work_off(&self, work: &Arc<Mutex<Work>>) -> Result<(), ErrorKind> {
        loop {
            let Some(next) = work.lock().next(self) else { return Ok(()) };
            if next.is_transaction {
                Box::pin(self.transact_message(work, next)).await?;
            } else {
                let work = work.clone();
                self.borrow(|loan| Box::pin(async move { loan.batch(&work, next).await })).await??;
            }
        }
    }

    async fn transact_message(&self, work: &Mutex<Work>, next: Next) -> Result<(), ErrorKind> {
        let call =
            next.message.to_call(&self.owner().grain(), self.owner().now().after(limits::DEFAULT_DEADLINE));
        match self.transact(call, Some(next.id)).await {
            Ok(_) => work.lock().taken(next.id),
            Err(CallError::Platform(error)) if error.ran() == Ran::Unknown || error.kind().is_followed() => {
                return Err(error.into_parts().0);
            }
            Err(error) => work.lock().failed(self, &next, &describe(error)),
        }
        Ok(())
    }
}

/// A message that does not stay.
struct Next {
    id: MessageId,
    message: Message,
    step: Step,
    is_transaction: bool,
}

impl Work {
    fn next(&mut self, active: &Active) -> Option<Next> {
        loop {
            let (id, message) = self.left.pop_front()?;
            let (step, method) =
                (self.pass.step(id, &message.from), active.resident.method(MethodId::of(&message.method)));
            let (step, is_transaction) = match (step, method) {
                (Step::Skip, _) => continue,
                (step @ Step::Park(_), _) => (step, false),
                (step, Some((_, marks))) => (step, marks.transaction.is_some()),
                (step, None) if message.method == FORGET => (step, false),
                (_, None) if self.pass.waits_for_method(id, &message.from) => {
                    if message.method == UNREADABLE {
                        // Any later message may be its sender's.
                        self.left.clear();
                    }
                    continue;
                }
                (_, None) => {
                    (Step::Park(format!("the receiver's build has no method `{}`", message.method)), false)
                }
            };
            return Some(Next { id, message, step, is_transaction });
        }
    }

    /// The next message, if it can share a commit.
    fn next_in_batch(&mut self, active: &Active) -> Option<Next> {
        let next = self.next(active)?;
        if next.step == Step::Run && !next.is_transaction {
            return Some(next);
        }
        self.left.push_front((next.id, next.message));
        None
    }

    fn taken(&mut self, id: MessageId) {
        self.pass.taken(id);
        self.has_taken = true;
    }

    fn failed(&mut self, active: &Active, Next { id, message, .. }: &Next, why: &str) {
        let (grain, from) = (active.owner().grain(), &message.from);
        tracing::debug!(%grain, %from, method = message.method, why, "the turn of a message has failed");
        active.node().count(Counter::MessageFailures, 1);
        self.pass.failed(*id, from, why, active.node().clock.wall_ms());
    }
}

impl Loan<'_> {
    /// Runs `first` and the messages that can share its commits, and waits for these.
    async fn batch(mut self, work: &Mutex<Work>, first: Next) -> Result<(), ErrorKind> {
        let (active, mut undo) = (self.active.clone(), self.begin().await?);
        let (until, mut next, mut staged) = (active.owner().now().after(BATCH_TIME), Some(first), Vec::new());
        while let Some(message) = next {
            let may_share = message.step == Step::Run;
            match self.take(&message, &mut undo).await {
                Ok(()) => staged.push(message),
                Err(_) if active.owner().has_ended() || active.state().pipeline.failure.is_some() => break,
                Err(why) => work.lock().failed(&active, &message, &why),
            }
            let goes_on = may_share
                && !self.lent.is_broken()
                && active.owner().now() < until
                && !active.commits.is_crowded();
            next = goes_on.then(|| work.lock().next_in_batch(&active)).flatten();
        }
        let stored = active.commits.stored().await;
        let (failure, mut work) = (active.state().pipeline.failure.clone(), work.lock());
        match (failure.as_deref(), &staged[..]) {
            (None, _) => staged.iter().for_each(|message| note_taken(&active, &mut work, message)),
            (Some(error), [one]) if is_of_content(error) => work.failed(&active, one, &error.to_string()),
            (Some(error), _) if is_of_content(error) => {
                staged.iter().for_each(|message| work.pass.suspect(message.id))
            }
            (Some(_), _) => {}
        }
        stored.and(if self.lent.is_broken() || active.owner().has_ended() {
            Err(ErrorKind::Fenced)
        } else {
            Ok(())
        })
    }

    /// Stages the message's effect with its removal (T10), or takes its turn back (T12).
    async fn take(&mut self, Next { id, message, step, .. }: &Next, undo: &mut Undo) -> Result<(), String> {
        let (grain, now) = (self.active.owner().grain(), self.active.owner().now());
        let ran = match step {
            Step::Park(why) => {
                let body = parked(message, why, self.active.node().clock.wall_ms());
                self.active.state().sent.0.push(Outgoing { to: grain, due_ms: MessageId::NEVER_MS, body });
                Ok(())
            }
            _ if message.method == FORGET => {
                Box::pin(self.forget(&message.args)).await.map_err(CallError::Platform)
            }
            _ => {
                let call = message.to_call(&grain, now.after(limits::DEFAULT_DEADLINE));
                self.turn(call, Cause::Message, undo, OnRefusal::Fail).await.map(drop)
            }
        };
        let ran = ran.inspect_err(|_| self.restore(undo));
        sabotage!(T12, let ran = Ok(()));
        ran.map_err(describe)?;
        sabotage!(T10, {
            self.stage(undo, Vec::new()).await.map_err(reason)?;
            self.active.commits.stored().await.map_err(reason)?
        });
        self.stage(undo, vec![*id]).await.map_err(reason)
    }
}

/// Whether the store has refused a commit for what it holds.
fn is_of_content(error: &StoreError) -> bool {
    matches!(error, StoreError::Full(_) | StoreError::Invalid(_) | StoreError::TooLarge { .. })
}

fn note_taken(active: &Active, work: &mut Work, Next { id, message, step, .. }: &Next) {
    work.taken(*id);
    if let Step::Park(why) = step {
        active.node().count(Counter::Parked, 1);
        let (grain, from, method) = (active.owner().grain(), &message.from, &message.method);
        tracing::warn!(%grain, %from, method, why, "a message was parked; see `milletctl inbox list`");
    }
}

fn parked(message: &Message, why: &str, at_ms: u64) -> Bytes {
    match message.method == UNREADABLE {
        true => message.args.clone(),
        false => Message { parked: Some(Parked { at_ms, why: why.to_owned() }), ..message.clone() }.encode(),
    }
}

/// A turn's error, for an operator.
fn describe(error: CallError<AppError>) -> String {
    match &error {
        CallError::App(AppError::Encoded(bytes)) => crate::wire::decode::<serde_json::Value>(bytes)
            .map_or_else(|_| error.to_string(), |json| format!("refused: {json}")),
        CallError::App(_) | CallError::Platform(_) => error.to_string(),
    }
}
