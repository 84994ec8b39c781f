//! Keeps a node from using a grain's lease after it has given that lease up (R1, R30). Pure.
//!
//! Acquires and releases travel separately, so the metadata store can apply them in either order. An acquire of a lease
//! that the session already holds returns the same grant. Together, that could give a grain two owners:
//!
//! ```plain
//! node   queues Release(grant 5); an Acquire of the same grain is in flight
//! store  applies the Acquire first: Granted(5)
//! store  applies the Release, and grants 6 to another node
//! node   receives Granted(5), and must not use it
//! ```
//!
//! So the book keeps a high-water mark for each grain: the highest grant given up. A *hand-back* is a release or a
//! move.
//!
//! Invariants:
//!
//! - The mark is set before the hand-back is sent. A grant at or below it becomes `Retry`.
//! - The mark stays until the hand-back is answered, and every acquire that was sent before that answer has ended.
//! - The book has only grains with a request in flight, however many the node hosts. A held lease is recorded by its
//!   activation's claim alone. If the node has lost track of one, the next acquire adopts its grant (R30).

use std::collections::{BTreeMap, BTreeSet};

use millet_core::{
    GrainId, Grant, SessionId,
    lease::{Acquired, MetaError},
    sabotage,
};

/// Names one acquire under way.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct AcquireId(u64);

/// The lease book of the current session.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct LeaseBook {
    session: Option<SessionId>,
    grains: BTreeMap<GrainId, Pending>,
    counter: u64,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Pending {
    /// The highest grant given up: it and everything below is dead here.
    given_up: Option<Grant>,
    /// Releases and moves not yet answered.
    hand_backs: u32,
    acquires: BTreeSet<u64>,
    /// Acquires below this were sent before the last hand-back was answered.
    barrier: u64,
}

impl LeaseBook {
    /// A session begins, or (with `None`) the current one has ended: whatever was under way belonged to
    /// the old one, and a new session's grants are all higher.
    pub fn session(&mut self, session: Option<SessionId>) {
        *self = Self { session, grains: BTreeMap::new(), counter: self.counter };
    }

    /// Clears the book of a session that has ended. A late call leaves the next session's book alone.
    pub fn ended(&mut self, session: SessionId) {
        if self.session == Some(session) {
            self.session(None);
        }
    }

    /// An acquire is about to be sent for the current session.
    pub fn acquire_sent(&mut self, grain: &GrainId) -> AcquireId {
        self.counter += 1;
        let id = self.counter;
        self.pending(grain).acquires.insert(id);
        AcquireId(id)
    }

    /// Checks the answer to an acquire that was sent under `session`. A grant that was given up here becomes `Retry`
    /// (R1): only a grant that this returns may be used.
    pub fn acquire_answered(
        &mut self,
        grain: &GrainId,
        id: AcquireId,
        session: SessionId,
        answer: Acquired,
    ) -> Result<Acquired, MetaError> {
        if self.session != Some(session) {
            return Err(MetaError::SessionNotAlive(session));
        }
        let given_up = self.grains.get(grain).and_then(|p| p.given_up);
        sabotage!(R1, let given_up = None);
        self.acquire_ended(grain, id);
        match answer {
            Acquired::Granted(grant) if given_up.is_some_and(|mark| grant <= mark) => Ok(Acquired::Retry),
            Acquired::Granted(_) | Acquired::Held(_) | Acquired::Retry => Ok(answer),
        }
    }

    /// An acquire ended without an answer, and none can come any more. If the store applies it all the
    /// same, the next acquire adopts the grant (R30).
    pub fn acquire_ended(&mut self, grain: &GrainId, id: AcquireId) {
        if let Some(pending) = self.grains.get_mut(grain) {
            pending.acquires.remove(&id.0);
            self.forget_if_settled(grain);
        }
    }

    /// A release or move of `grant` is queued: from here on the grant is dead on this node (R1). False:
    /// the grant is of another session or given up already, nothing is to be sent.
    pub fn give_up(&mut self, grain: &GrainId, session: SessionId, grant: Grant) -> bool {
        if self.session != Some(session) {
            return false;
        }
        let pending = self.pending(grain);
        if pending.given_up.is_some_and(|mark| grant <= mark) {
            return false;
        }
        pending.given_up = Some(grant);
        pending.hand_backs += 1;
        true
    }

    /// A release or move was answered (or its session is over).
    pub fn hand_back_answered(&mut self, grain: &GrainId, session: SessionId) {
        if self.session != Some(session) {
            return;
        }
        let barrier = self.counter + 1;
        if let Some(pending) = self.grains.get_mut(grain) {
            pending.hand_backs = pending.hand_backs.saturating_sub(1);
            pending.barrier = barrier;
            self.forget_if_settled(grain);
        }
    }

    /// Whether an unanswered hand-back makes an acquire pointless for now.
    pub fn is_handing_back(&self, grain: &GrainId) -> bool {
        sabotage!(R1, return false);
        self.grains.get(grain).is_some_and(|p| p.hand_backs > 0)
    }

    /// Hand-backs not yet answered.
    pub fn hand_backs(&self) -> usize {
        self.grains.values().filter(|p| p.hand_backs > 0).count()
    }

    fn pending(&mut self, grain: &GrainId) -> &mut Pending {
        self.grains.entry(grain.clone()).or_default()
    }

    /// The mark is kept until the hand-back and every acquire sent before its answer are answered.
    fn forget_if_settled(&mut self, grain: &GrainId) {
        let Some(p) = self.grains.get_mut(grain) else { return };
        debug_assert!(p.hand_backs == 0 || p.given_up.is_some(), "the mark outlives its hand-backs");
        debug_assert!(p.barrier <= self.counter + 1, "the next acquire is not below the barrier");
        if p.hand_backs == 0 && p.acquires.first().is_none_or(|oldest| *oldest >= p.barrier) {
            p.given_up = None;
        }
        if p.given_up.is_none() && p.acquires.is_empty() {
            self.grains.remove(grain);
        }
    }
}
