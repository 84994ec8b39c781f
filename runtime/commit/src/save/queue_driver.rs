//! Drives a node's commit queue (`rules/queue.rs`): writes each stage to the store, and reports the outcome to its
//! activations and transactions.
//!
//! A task starts when a stage becomes due. It goes on with one of the stages that were waiting for it, and spawns a task for
//! each of the others.

use std::sync::atomic::Ordering;

use millet_core::{limits, sabotage, store::StoreError};
use tokio::sync::oneshot;

use crate::{
    Active,
    active::queue::{CommitOutcome, QueuedActivation},
    rules::{
        group::Group,
        queue::{Stage, Ticket},
        route::Handed,
    },
};

type Transaction = oneshot::Sender<CommitOutcome>;

struct QueueDriver {
    /// Any activation of the node.
    active: Active,
    due: Option<Ticket>,
}

impl Active {
    /// Starts the task that stores a stage which has become due.
    pub(crate) fn spawn_queue_driver(&self, stage: Ticket) {
        let driver = QueueDriver { active: self.clone(), due: Some(stage) };
        self.node().spawner.spawn("commits", Box::pin(driver.run()));
    }
}

impl QueueDriver {
    async fn run(mut self) {
        while let Some((id, Stage { group, released, transactions })) = self.start() {
            if let Err(error) = store(group, &released).await {
                return self.fail(id, released, transactions, &error);
            }
            // Each output has its own exit check, which cannot wait for a frozen session.
            let is_checked = may_leave(&released).await;
            for transaction in transactions {
                drop(transaction.send(CommitOutcome { handed: Handed::Stored, is_checked }));
            }
            released.iter().for_each(|(QueuedActivation(active), last)| active.commits.note_stored(*last));
            let mut next = self.active.queue().stages.finish(id);
            self.due = next.pop();
            next.into_iter().for_each(|stage| self.active.spawn_queue_driver(stage));
        }
    }

    fn start(&mut self) -> Option<(Ticket, Stage<QueuedActivation, Transaction>)> {
        let id = self.due.take()?;
        let stage = self.active.queue().stages.start(id)?;
        self.due = Some(id);
        Some((id, stage))
    }

    fn fail(
        &mut self,
        id: Ticket,
        released: Vec<(QueuedActivation, Ticket)>,
        sent: Vec<Transaction>,
        error: &StoreError,
    ) {
        sabotage!(Q2, let released = {
            released.iter().for_each(|(QueuedActivation(active), last)| active.commits.note_stored(*last));
            Vec::new()
        });
        let (failed, behind) = self.remove(id, &released);
        // An activation of a later stage may be in another one, too, which is still under way.
        let stood_on = StoreError::Unknown(format!("a commit that it stood on has failed: {error}"));
        for active in failed {
            let was_sent = released.iter().any(|(own, _)| *own == active);
            active.0.note_failed(if was_sent { error } else { &stood_on });
        }
        let handed = match error {
            StoreError::Unknown(why) => Handed::Unknown(why.clone()),
            error => Handed::Refused(error.to_string()),
        };
        sent.into_iter().for_each(|transaction| drop(transaction.send(handed.clone().into())));
        for transaction in behind.into_iter().flat_map(|stage| stage.transactions) {
            let why = format!("an earlier commit of its grains has failed: {error}");
            drop(transaction.send(Handed::Dropped(why).into()));
        }
    }

    /// Takes a stage out of the queue, with those that depend on it. Returns the activations that fail now, and these stages.
    fn remove(
        &mut self,
        id: Ticket,
        released: &[(QueuedActivation, Ticket)],
    ) -> (Vec<QueuedActivation>, Vec<Stage<QueuedActivation, Transaction>>) {
        self.due = None;
        let mut queue = self.active.queue();
        let behind = queue.stages.fail(id);
        let all = released.iter().chain(behind.iter().flat_map(|stage| &stage.released));
        let failed = all
            .filter(|(QueuedActivation(active), _)| !active.commits.has_failed.swap(true, Ordering::Relaxed));
        (failed.map(|(active, _)| active.clone()).collect(), behind)
    }
}

/// The node has stopped, or an output has panicked. No later turn may count as stored, and the queue and its activations
/// must not keep each other in memory.
impl Drop for QueueDriver {
    fn drop(&mut self) {
        if let Some((id, stage)) = self.start() {
            let error = StoreError::Unknown("the task that stores it has ended".into());
            if std::thread::panicking() {
                return self.fail(id, stage.released, stage.transactions, &error);
            }
            // A node that has stopped answers nobody.
            self.remove(id, &stage.released);
        }
    }
}

async fn store(group: Group, released: &[(QueuedActivation, Ticket)]) -> Result<(), StoreError> {
    let ((QueuedActivation(first), _), others) = released.split_first().expect("a stage has an activation");
    let commit = group.into_commit()?;
    if !may_leave(others).await {
        return Err(StoreError::SessionEnded(first.owner().token().session));
    }
    first.store(&commit, first.owner().now().after(limits::DEFAULT_DEADLINE)).await
}

async fn may_leave(released: &[(QueuedActivation, Ticket)]) -> bool {
    let mut are_valid = true;
    for (QueuedActivation(active), _) in released {
        are_valid &= active.may_leave().await;
    }
    are_valid
}
