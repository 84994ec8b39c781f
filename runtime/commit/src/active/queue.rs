//! A node's commit queue, behind one mutex. `save/queued.rs` and `transaction/handing.rs` fill it, and
//! `save/queue_driver.rs` empties it. Its rules are in `rules/queue.rs`.

use std::{
    cmp::Ordering,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use millet_core::store::Version;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;

use super::Active;
use crate::{
    history::journal::Recorded,
    rules::{
        Attempt,
        queue::{Queue, Ticket},
        route::Handed,
    },
};

/// The commits that the activations of one node count as stored, until they are.
#[derive(Default)]
pub struct CommitQueue(Mutex<Contents>);

#[derive(Default)]
pub(crate) struct Contents {
    pub(crate) stages: Queue<QueuedActivation, oneshot::Sender<CommitOutcome>>,
    /// By the number of their hold. A hold takes its offer back before it ends, so both sides agree on the outcome (Q5).
    pub(crate) offers: BTreeMap<u64, Offer>,
    /// The requests that are retried without a queue (Q9), the newer ones first. They outlive their first activation.
    pub(crate) refused: [BTreeSet<u128>; 2],
}

/// An activation in the queue, compared by identity.
#[derive(Clone)]
pub(crate) struct QueuedActivation(pub(crate) Active);

/// A held grain that the queue may free.
pub(crate) struct Offer {
    pub(crate) active: Active,
    pub(crate) attempt: Attempt,
    pub(crate) recorded: Option<Box<Recorded>>,
    pub(crate) taken: Option<(QueuePosition, Taken)>,
}

/// What the queue has taken of a held grain.
pub(crate) enum Taken {
    /// Its changes, which get these versions in their order.
    Kept(Vec<Version>),
    /// Only checks, because the transaction answers with its own error.
    Checked,
}

/// Where an activation's last commit is.
#[derive(Clone, Copy, Default)]
pub(crate) struct QueuePosition {
    pub(crate) ticket: Ticket,
    /// How many stages the activation was in with it.
    pub(crate) depth: usize,
}

/// The outcome of a transaction's commit in a queue.
pub(crate) struct CommitOutcome {
    pub(crate) handed: Handed,
    /// The released activations have passed the exit check (R12). They may end in order at any time after it.
    pub(crate) is_checked: bool,
}

impl CommitQueue {
    pub(super) fn lock(&self) -> MutexGuard<'_, Contents> {
        self.0.lock()
    }
}

impl From<Handed> for CommitOutcome {
    fn from(handed: Handed) -> Self {
        Self { handed, is_checked: false }
    }
}

impl Ord for QueuedActivation {
    fn cmp(&self, other: &Self) -> Ordering {
        Arc::as_ptr(&self.0.commits).cmp(&Arc::as_ptr(&other.0.commits))
    }
}

impl PartialOrd for QueuedActivation {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for QueuedActivation {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for QueuedActivation {}
