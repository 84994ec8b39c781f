//! Works an inbox off. An activation that was woken answers for its inbox: if it ends early, its node wakes the next one.

use std::{collections::VecDeque, sync::Arc};

use bytes::Bytes;
use millet_core::{
    AppError, CallError, ErrorKind, GrainId, MethodId, Ran, limits, sabotage,
    store::{Incoming, MessageId, Outgoing, Page, StoreError},
};
use millet_table::{staging::Undo, writing::answered};
use parking_lot::Mutex;

use super::{
    Message, Parked,
    plan::{Pass, Step},
};
use crate::{
    Active, Cause, Counter,
    loan::{Loan, OnRefusal},
    once::FORGET,
    pipeline::reason,
};

/// After so much time with messages, the grain's callers have a turn.
const BATCH_TIME: std::time::Duration = std::time::Duration::from_millis(20);
/// Before the wake that follows an interrupted pass.
const PAUSE_MS: u64 = 200;
/// The inboxes with failures that a node remembers. Beyond them, tries are counted from the start again.
const FAILING_INBOXES: usize = 16_384;
/// Stands for the method of a message that this build cannot read.
const UNREADABLE: &str = "(unreadable)";

#[derive(Default)]
pub(crate) struct Driver {
    is_running: bool,
    is_woken: bool,
}

/// A pass, with the messages that it has not come to.
struct Work {
    pass: Pass,
    left: VecDeque<(MessageId, Message)>,
    has_taken: bool,
}

impl Active {
    pub(crate) async fn wake(self) -> Result<(), ErrorKind> {
        self.take_inbox_over().await?;
        let earlier =
            std::mem::replace(&mut self.state().driver, Driver { is_running: true, is_woken: true });
        if !earlier.is_running {
            self.node().spawner.spawn("inbox", Box::pin(self.clone().drive()));
        }
        Ok(())
    }

    /// After this, no earlier activation can take a message.
    pub(super) async fn take_inbox_over(&self) -> Result<(), ErrorKind> {
        if self.state().inbox_version.is_some() {
            return if self.owner().has_ended() { Err(ErrorKind::Fenced) } else { Ok(()) };
        }
        self.borrow(|loan| Box::pin(async move { loan.active.open_inbox().await.map(drop) })).await?
    }

    pub(super) async fn read_inbox(&self, from: MessageId) -> Result<Page<Incoming>, ErrorKind> {
        let (grain, unavailable) = (self.owner().grain(), |what| ErrorKind::Unavailable { what });
        let store = self.node().store().map_err(unavailable)?;
        let page = answered(async { store.inbox(&grain, from, limits::PAGE_ITEMS).await }).await;
        page.map_err(|error| unavailable(format!("the inbox cannot be read: {error}")))
    }

    async fn drive(self) {
        let (node, grain) = (self.node(), self.owner().grain());
        while self.was_woken() {
            if let Err(error) = self.pass(&grain).await {
                tracing::debug!(%grain, %error, "a pass over an inbox was interrupted");
                self.state().driver = Driver::default();
                return node.wake_at(&grain, node.clock.wall_ms() + PAUSE_MS);
            }
        }
    }

    fn was_woken(&self) -> bool {
        let driver = &mut self.state().driver;
        driver.is_running = std::mem::take(&mut driver.is_woken);
        driver.is_running
    }

    async fn pass(&self, grain: &GrainId) -> Result<(), ErrorKind> {
        let (node, _reading) = (self.node(), self.commits.inbox.lock().await);
        let Page { items, has_more } = self.read_inbox(MessageId::default()).await?;
        let ids: Vec<_> = items.iter().map(|message| message.id).collect();
        let failures = node.failures.lock().get(grain).cloned().unwrap_or_default();
        let now_ms = node.clock.wall_ms();
        let pass = Pass::new(failures, &ids, self.resident.settings().message_tries, now_ms);
        // The first message that is not due says when to look again.
        let due_count = ids.partition_point(|id| id.due_ms <= now_ms);
        let left = items.into_iter().take(due_count + 1).map(|Incoming { id, body }| {
            (id, Message::decode(&body).unwrap_or_else(|| Message::new(grain.clone(), UNREADABLE, body, 0)))
        });
        let work = Arc::new(Mutex::new(Work { pass, left: left.collect(), has_taken: false }));
        let ended = self.work_off(&work).await;
        let work = work.lock();
        let (failures, next_ms) = work.pass.clone().end();
        let mut failing = node.failures.lock();
        failing.remove(grain);
        if !failures.is_empty() {
            if failing.len() >= FAILING_INBOXES {
                failing.pop_last();
            }
            failing.insert(grain.clone(), failures);
        }
        drop(failing);
        self.state().driver.is_woken |= has_more && work.has_taken && due_count == ids.len();
        next_ms.into_iter().for_each(|at_ms| node.wake_at(grain, at_ms));
        ended
    }

    async fn work_off(&self, work: &Arc<Mutex<Work>>) -> Result<(), ErrorKind> {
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
                (_, None) if self.pass.waits_for_method(id, &message.from, message.sent_ms) => continue,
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
            (Some(error @ StoreError::Full(_)), [one]) => work.failed(&active, one, &error.to_string()),
            (Some(StoreError::Full(_)), _) => staged.iter().for_each(|message| work.pass.suspect(message.id)),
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
