//! Backpressure: remembers inboxes that have stayed full. A send to one fails in its turn, which costs less than a refused
//! commit.

use std::{
    sync::{Arc, Weak, atomic::Ordering},
    time::Duration,
};

use millet_core::{
    ErrorKind, GrainId,
    store::{Budget, Commit, MessageId, StoreError},
};

use super::Node;

/// How often a full inbox is read again.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// After this many reads, a commit tries again: messages other than the first may have left.
const MAX_POLLS: usize = 60;
/// The inboxes that a node remembers.
const INBOXES: usize = 256;
/// For this long after its last refusal for lack of room, the store itself counts as full.
const STORE_FULL: Duration = Duration::from_secs(10);

impl Node {
    pub(crate) fn is_store_full(&self) -> bool {
        self.clock.boottime().0 < self.store_full_until.load(Ordering::Relaxed)
    }

    pub(crate) fn check_room(&self, receiver: &GrainId, budget: Budget) -> Result<(), ErrorKind> {
        if !self.full.lock().contains(&(receiver.clone(), budget)) {
            return Ok(());
        }
        let kind = if budget == Budget::Timed { " for timed messages" } else { "" };
        let what = format!("the inbox of {receiver} has no room{kind}");
        Err(ErrorKind::Overloaded { retry_after: POLL_INTERVAL, what })
    }

    /// Notes the inbox or store that a commit was refused for, if that was the reason.
    pub(crate) fn note_refusal(self: &Arc<Self>, commit: &Commit, error: &StoreError) {
        // An older store has one budget for all messages.
        let is_meant = |(to, budget): &(&GrainId, Budget)| {
            [budget.refusal(to), StoreError::full_inbox(to)].contains(error)
        };
        let Some((grain, budget)) = commit.growing_budgets().into_iter().find(is_meant) else {
            if let StoreError::Full(_) = error {
                self.store_full_until.store(self.clock.boottime().after(STORE_FULL).0, Ordering::Relaxed);
            }
            return;
        };
        let mut full = self.full.lock();
        if full.len() < INBOXES && full.insert((grain.clone(), budget)) {
            drop(full);
            self.spawner.spawn(
                "full-inbox",
                Box::pin(forget_when_draining(Arc::downgrade(self), grain.clone(), budget)),
            );
        }
    }
}

async fn forget_when_draining(node: Weak<Node>, grain: GrainId, budget: Budget) {
    let first = first_message(&node, &grain).await;
    for _ in 0..MAX_POLLS {
        tokio::time::sleep(POLL_INTERVAL).await;
        if first.is_none() || first_message(&node, &grain).await != first {
            break;
        }
    }
    node.upgrade().inspect(|node| _ = node.full.lock().remove(&(grain, budget)));
}

async fn first_message(node: &Weak<Node>, grain: &GrainId) -> Option<MessageId> {
    let page = node.upgrade()?.read_inbox(grain, MessageId::default(), 1).await;
    Some(page.ok()?.items.first()?.id)
}
