//! Works an inbox off. An activation that was woken answers for its inbox: if it ends early, its node wakes the next one.

use std::{collections::BTreeSet, sync::Arc};

use crate::fields::writing::answered;
use millet_core::{
    ErrorKind, GrainId, limits,
    store::{Incoming, MessageId, Page},
};
use parking_lot::Mutex;

use super::batch::{UNREADABLE, Work};
use crate::{
    Active, Node,
    message::Message,
    rules::plan::{Failures, Pass},
    state::Driver,
};

/// So many pages of messages that stay can be passed. A full inbox of small messages has ten.
const PAGES: usize = 16;
/// Before the wake that follows an interrupted pass.
const PAUSE_MS: u64 = 200;
/// The inboxes with failures that a node remembers. Beyond them, tries are counted from the start again.
const FAILING_INBOXES: usize = 16_384;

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
            if let Err(error) = self.passes(&grain).await {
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

    /// Passes over the first page, and over later ones while all messages stay.
    async fn passes(&self, grain: &GrainId) -> Result<(), ErrorKind> {
        let (_reading, mut start) = (self.commits.inbox.lock().await, MessageId::default());
        for _ in 0..PAGES {
            let page = self.read_inbox(start).await?;
            let Some(blocked) = self.senders_before(start).await? else { break };
            let now_ms = self.node().clock.wall_ms();
            let rest = following(&page).filter(|rest| rest.due_ms <= now_ms);
            let has_taken = self.pass(grain, start, page, blocked, now_ms).await?;
            let Some(rest) = rest else { break };
            if has_taken {
                self.state().driver.is_woken = true;
                break;
            }
            start = rest;
        }
        Ok(())
    }

    /// `None` if one of these messages cannot be read.
    async fn senders_before(&self, end: MessageId) -> Result<Option<BTreeSet<GrainId>>, ErrorKind> {
        let (mut senders, mut rest) = (BTreeSet::new(), Some(MessageId::default()));
        while let Some(start) = rest.filter(|start| *start < end) {
            let page = self.read_inbox(start).await?;
            for stored in page.items.iter().filter(|stored| stored.id < end) {
                let Some(message) = Message::decode(&stored.body) else { return Ok(None) };
                senders.insert(message.from);
            }
            rest = following(&page);
        }
        Ok(Some(senders))
    }

    /// Returns whether a message has left.
    async fn pass(
        &self,
        grain: &GrainId,
        start: MessageId,
        page: Page<Incoming>,
        blocked: BTreeSet<GrainId>,
        now_ms: u64,
    ) -> Result<bool, ErrorKind> {
        let (node, ids) = (self.node(), Vec::from_iter(page.items.iter().map(|message| message.id)));
        let mut failures = node.failures.lock().get(grain).cloned().unwrap_or_default();
        failures.keep_to(start, &ids, page.has_more);
        let pass = Pass::new(failures, blocked, self.resident.settings().message_tries, now_ms);
        // The first message that is not due says when to look again.
        let due_count = ids.partition_point(|id| id.due_ms <= now_ms);
        let left = page.items.into_iter().take(due_count + 1).map(|Incoming { id, body }| {
            (id, Message::decode(&body).unwrap_or_else(|| Message::new(grain.clone(), UNREADABLE, body, 0)))
        });
        let work = Arc::new(Mutex::new(Work { pass, left: left.collect(), has_taken: false }));
        let ended = self.work_off(&work).await;
        let (failures, next_ms) = work.lock().pass.clone().end();
        remember(node, grain, failures);
        next_ms.into_iter().for_each(|at_ms| node.wake_at(grain, at_ms));
        ended.map(|()| work.lock().has_taken)
    }
}

/// Where the next page begins, if there is one.
fn following(page: &Page<Incoming>) -> Option<MessageId> {
    let last = page.items.last().filter(|_| page.has_more)?.id;
    Some(MessageId { number: last.number + 1, ..last })
}

fn remember(node: &Node, grain: &GrainId, failures: Failures) {
    let mut failing = node.failures.lock();
    failing.remove(grain);
    if !failures.is_empty() {
        if failing.len() >= FAILING_INBOXES {
            failing.pop_last();
        }
        failing.insert(grain.clone(), failures);
    }
}
