//! Early lock release: a node's queue takes a transaction's commit, and frees that node's grains before it is stored.
//!
//! A held grain registers an *offer* with the queue. The queue takes a commit only while all offers that it names are open,
//! and so at most once (Q5).

use std::sync::atomic::Ordering;

use bytes::Bytes;
use millet_core::{BoxFuture, ErrorKind, sabotage, store::Commit};
use tokio::sync::oneshot;

use crate::{
    Active,
    active::queue::{CommitOutcome, Contents, Offer, QueuePosition, QueuedActivation, Taken},
    history::journal::Recorded,
    rules::{Attempt, Verdict, queue::Added, route::Handed},
    wire::{HandOver, encode},
};

/// A hold's offer to the queue. Dropping this withdraws it.
pub(super) struct Offered {
    /// `None` once it is withdrawn.
    active: Option<Active>,
    number: u64,
}

impl Offered {
    pub(super) fn new(
        active: &Active,
        number: u64,
        attempt: Attempt,
        recorded: Option<Box<Recorded>>,
    ) -> Self {
        let offer = Offer { active: active.clone(), attempt, recorded, taken: None };
        active.queue().offers.insert(number, offer);
        Self { active: Some(active.clone()), number }
    }

    /// Gives the history's entry back, or says what the queue has taken.
    pub(super) fn withdraw(mut self) -> Result<Option<Box<Recorded>>, Taken> {
        let offer = self.remove().expect("only its hold removes an offer");
        offer.taken.map_or(Ok(offer.recorded), |(_, taken)| Err(taken))
    }

    fn remove(&mut self) -> Option<Offer> {
        let active = self.active.take()?;
        let offer = active.queue().offers.remove(&self.number)?;
        offer.taken.iter().for_each(|(place, _)| active.commits.note_staged(*place));
        sabotage!(Q5, {
            let stale = Offer { active: active.clone(), attempt: offer.attempt, recorded: None, taken: None };
            active.queue().offers.insert(self.number, stale)
        });
        Some(offer)
    }
}

impl Drop for Offered {
    fn drop(&mut self) {
        self.remove();
    }
}

impl Active {
    pub(crate) fn answer_hand_over(
        self,
        HandOver { attempt, holds, parts }: HandOver,
    ) -> BoxFuture<'static, Result<Bytes, ErrorKind>> {
        Box::pin(async move {
            Ok(encode(&match Commit::new(parts) {
                Ok(commit) => self.enqueue_commit(attempt, &holds, &commit).await.handed,
                Err(_) => Handed::Declined,
            }))
        })
    }

    /// Gives a commit to this node's queue, ends these holds, and waits for the store.
    pub(super) async fn enqueue_commit(
        &self,
        attempt: Attempt,
        holds: &[(u64, bool)],
        commit: &Commit,
    ) -> CommitOutcome {
        let may_be_stored = self.may_be_stored(commit);
        sabotage!(Q9, let may_be_stored = true);
        let (done, ended) = oneshot::channel();
        let taken = may_be_stored.then(|| self.queue().take(attempt, holds, commit, done)).flatten();
        let Some((added, released)) = taken else { return Handed::Declined.into() };
        if added.is_due {
            self.spawn_queue_driver(added.stage);
        }
        released.into_iter().for_each(|QueuedActivation(active)| active.decide(attempt, Verdict::Committed));
        ended.await.unwrap_or_else(|_| Handed::Unknown("its node has stopped".into()).into())
    }

    /// A refusal that can be foreseen must end no activation (Q9).
    fn may_be_stored(&self, commit: &Commit) -> bool {
        let (node, parts) = (self.node(), commit.parts());
        // Members of 0.1.1 refuse a wide commit. A node that has lost its database has another basis.
        !commit.is_wide()
            && parts.iter().all(|part| part.basis() == parts[0].basis())
            && !node.is_store_full()
            && commit.growing_budgets().into_iter().all(|(to, budget)| node.check_room(to, budget).is_ok())
    }

    /// Whether all that the attempt has seen here is stored. Only a grain that it still holds can say so: a version does
    /// not name its changes while later turns can share their commit.
    pub(crate) async fn settle(&self, attempt: Attempt) -> bool {
        self.commits.stored().await.is_ok() && self.state().lock.is_held_by(attempt)
    }
}

impl Contents {
    /// `None` unless the attempt has all these holds (Q5).
    fn take(
        &mut self,
        attempt: Attempt,
        holds: &[(u64, bool)],
        commit: &Commit,
        done: oneshot::Sender<CommitOutcome>,
    ) -> Option<(Added, Vec<QueuedActivation>)> {
        let is_open = |offer: &&Offer| {
            let has_failed = offer.active.commits.has_failed.load(Ordering::Relaxed);
            offer.attempt == attempt && offer.taken.is_none() && !has_failed
        };
        let offers = holds.iter().map(|(number, _)| self.offers.get(number).filter(is_open));
        let released: Vec<_> =
            offers.map(|offer| Some(QueuedActivation(offer?.active.clone()))).collect::<Option<_>>()?;
        if released.is_empty() || commit.parts().is_empty() {
            return None;
        }
        let added = self.stages.add(&released, commit.parts(), Some(done));
        for (&(number, is_kept), active) in holds.iter().zip(&released) {
            let (offer, grain) =
                (self.offers.get_mut(&number).expect("it was found"), active.0.owner().grain());
            let own = || added.changes(commit.parts()).filter(|(part, _)| *part.write().grain == grain);
            let recorded = offer.recorded.take().filter(|_| is_kept);
            if let Some(correction) = recorded.and_then(|recorded| recorded.accept(&Vec::from_iter(own()))) {
                self.stages.amend(&added, &correction);
            }
            let taken = if is_kept {
                Taken::Kept(own().map(|(_, version)| version).collect())
            } else {
                Taken::Checked
            };
            offer.taken =
                Some((QueuePosition { ticket: added.ticket, depth: self.stages.depth(active) }, taken));
        }
        Some((added, released))
    }
}
