//! This node's side of the shard hand-over: which shards it holds, and which it has given up for good (R8, R1). Pure.
//!
//! A shard is a lease on many grains, which the metadata leader assigns and revokes. The old owner must stop before the
//! new one starts. So a move has two phases: the leader revokes, and the owner acknowledges when the shard's
//! activations have ended.
//!
//! ```plain
//! the shard's row    stage     effect
//! Assigned(grant 5)  Opening   Open: raise the shard's floor in the state store, which fences earlier owners
//!                    Open      grains may be activated
//! Revoking(grant 5)  Closing   Close: end the activations
//!                    -         Ack(grant 5, given up)
//! ```
//!
//! If the activations outlast the revoke bound, the ack says "refused", and the shard is open again.
//!
//! Invariants:
//!
//! - A shard is open only after its floor is raised (R2).
//! - An ack names its grant, so a delayed copy cannot release a later one (R8).
//! - A grant that was given up never opens again, whatever a stale row says (R1).
//! - If the store takes an open shard away, its activations end before a later grant of it opens here.
//! - The end of the session drops all shards.

use std::collections::BTreeMap;

use millet_core::{GrainType, Grant, SessionId, ShardId, model::ShardState, sabotage};

use crate::metadata::ShardAck;

/// Names one shard: its grain type and its number.
pub type ShardKey = (GrainType, ShardId);

/// The stage of a shard that is assigned to this node.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Stage {
    /// `open_shard` is under way: nothing runs yet.
    Opening,
    /// Grains may be activated.
    Open,
    /// Activations are ending; nothing new starts.
    Closing,
}

/// What the driver has to do, in this order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ShardEffect {
    /// Raise the shard's floor in the state store, then report to [`ShardBook::opened`].
    Open {
        /// The shard to open.
        key: ShardKey,
        /// The grant under which the shard is assigned here.
        grant: Grant,
        /// The session that the shard is assigned to.
        session: SessionId,
    },
    /// End every activation of the shard within the revoke bound, then report to [`ShardBook::closed`].
    Close {
        /// The shard to close.
        key: ShardKey,
        /// The grant being given up.
        grant: Grant,
    },
    /// Send the ack until it is answered. Its grant is dead here from now on (R1).
    Ack(ShardAck),
}

/// The shards of the current session.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct ShardBook {
    session: Option<SessionId>,
    slots: BTreeMap<ShardKey, Slot>,
    /// Highest grant given up per shard; kept until the session ends (R1).
    given_up: BTreeMap<ShardKey, Grant>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Slot {
    stage: Stage,
    grant: Grant,
    /// Closing because the store took the grant away, not because it asked for it: nothing is acked.
    taken: bool,
}

impl ShardBook {
    /// A session begins, or (with `None`) has ended: it owns nothing, and has given nothing up.
    pub fn session(&mut self, session: Option<SessionId>) {
        *self = Self { session, ..Self::default() };
    }

    /// Clears the book of a session that has ended. A late call leaves the next session's book alone.
    pub fn ended(&mut self, session: SessionId) {
        if self.session == Some(session) {
            self.session(None);
        }
    }

    /// A shard's stage on this node, and its grant.
    pub fn stage(&self, key: &ShardKey) -> Option<(Stage, Grant)> {
        self.slots.get(key).map(|s| (s.stage, s.grant))
    }

    /// As [`ShardBook::stage`], for a shard that was computed from a key in this generation of its type. In another
    /// generation the same number stands for other keys (D6).
    #[inline]
    pub fn stage_in(&self, key: &ShardKey, generation: u32) -> Option<(Stage, Grant)> {
        sabotage!(D6Claim, return self.stage(key));
        self.stage(key).filter(|(_, grant)| grant.generation == generation)
    }

    /// Every shard here, with its stage.
    pub fn all(&self) -> impl Iterator<Item = (&ShardKey, Stage, Grant)> {
        self.slots.iter().map(|(key, slot)| (key, slot.stage, slot.grant))
    }

    /// Applies the shard's current row from the view, which never goes back in revision.
    pub fn row(&mut self, key: &ShardKey, row: ShardState) -> Vec<ShardEffect> {
        debug_assert!(self.session.is_some() || self.slots.is_empty(), "no shard is held without a session");
        debug_assert!(
            self.slots.get(key).is_none_or(|slot| !slot.taken || slot.stage == Stage::Closing),
            "a shard that was taken away is closing"
        );
        let Some(mine) = self.session else { return Vec::new() };
        match row {
            ShardState::Assigned { session, grant } if session == mine => self.assigned(key, grant, mine),
            ShardState::Revoking { session, grant, .. } if session == mine => self.revoking(key, grant, mine),
            ShardState::Free | ShardState::Assigned { .. } | ShardState::Revoking { .. } => self.lost(key),
        }
    }

    /// `open_shard` succeeded (`true`), or the store refused because someone newer has opened it.
    pub fn opened(&mut self, key: &ShardKey, grant: Grant, ok: bool) {
        if let Some(slot) = self.slots.get_mut(key).filter(|s| s.grant == grant && s.stage == Stage::Opening)
        {
            debug_assert!(!slot.taken, "a shard that was taken away does not open");
            if ok {
                slot.stage = Stage::Open;
            } else {
                self.mark_given_up(key, grant);
            }
        }
    }

    /// Every activation of the shard has ended (`true`), or the revoke bound came first.
    pub fn closed(&mut self, key: &ShardKey, grant: Grant, ended: bool, row: ShardState) -> Vec<ShardEffect> {
        let Some(session) = self.session else { return Vec::new() };
        let Some(slot) = self.slots.get_mut(key).filter(|s| s.grant == grant && s.stage == Stage::Closing)
        else {
            return Vec::new();
        };
        match (ended, slot.taken) {
            (true, false) => {
                self.mark_given_up(key, grant);
                vec![ack(key, session, grant, true)]
            }
            (false, false) => {
                slot.stage = Stage::Open;
                vec![ack(key, session, grant, false)]
            }
            // The grant was taken away, so nothing is acked. A later grant may open once the activations have ended.
            (true, true) => {
                self.mark_given_up(key, grant);
                self.row(key, row)
            }
            (false, true) => vec![ShardEffect::Close { key: key.clone(), grant }],
        }
    }

    /// Closes a shard without a revoke, in a leave that cannot wait for one.
    pub fn close_now(&mut self, key: &ShardKey) -> Vec<ShardEffect> {
        match self.slots.get_mut(key) {
            Some(slot) if slot.stage == Stage::Open => {
                slot.stage = Stage::Closing;
                vec![ShardEffect::Close { key: key.clone(), grant: slot.grant }]
            }
            Some(slot) if slot.stage == Stage::Opening => {
                let grant = slot.grant;
                self.mark_given_up(key, grant);
                self.session.map(|s| ack(key, s, grant, true)).into_iter().collect()
            }
            Some(_) | None => Vec::new(),
        }
    }

    fn assigned(&mut self, key: &ShardKey, grant: Grant, session: SessionId) -> Vec<ShardEffect> {
        if self.has_given_up(key, grant) {
            return Vec::new(); // R1
        }
        match self.slots.get_mut(key) {
            Some(slot) if grant <= slot.grant => Vec::new(),
            // A higher grant: the one here was taken away unseen. What runs under it ends first.
            Some(slot) if slot.stage == Stage::Open => {
                (slot.stage, slot.taken) = (Stage::Closing, true);
                vec![ShardEffect::Close { key: key.clone(), grant: slot.grant }]
            }
            Some(slot) if slot.stage == Stage::Closing => {
                slot.taken = true;
                Vec::new()
            }
            Some(_) | None => {
                debug_assert!(
                    self.slots.get(key).is_none_or(|slot| slot.stage == Stage::Opening),
                    "a new grant replaces only one under which nothing runs"
                );
                self.slots.insert(key.clone(), Slot { stage: Stage::Opening, grant, taken: false });
                vec![ShardEffect::Open { key: key.clone(), grant, session }]
            }
        }
    }

    fn revoking(&mut self, key: &ShardKey, grant: Grant, session: SessionId) -> Vec<ShardEffect> {
        if self.has_given_up(key, grant) {
            return Vec::new(); // its ack is on the way
        }
        match self.slots.get_mut(key) {
            Some(slot) if grant < slot.grant => Vec::new(),
            Some(slot) if slot.stage == Stage::Closing => {
                slot.taken |= slot.grant < grant;
                Vec::new()
            }
            Some(slot) if slot.stage == Stage::Open => {
                slot.stage = Stage::Closing;
                slot.taken = slot.grant < grant;
                vec![ShardEffect::Close { key: key.clone(), grant: slot.grant }]
            }
            // Nothing runs under it: given up at once.
            Some(_) | None => {
                self.mark_given_up(key, grant);
                vec![ack(key, session, grant, true)]
            }
        }
    }

    /// The row names somebody else, or nobody.
    fn lost(&mut self, key: &ShardKey) -> Vec<ShardEffect> {
        match self.slots.get_mut(key) {
            None => Vec::new(),
            Some(slot) => match slot.stage {
                Stage::Opening => {
                    let grant = slot.grant;
                    self.mark_given_up(key, grant);
                    Vec::new()
                }
                Stage::Open => {
                    (slot.stage, slot.taken) = (Stage::Closing, true);
                    vec![ShardEffect::Close { key: key.clone(), grant: slot.grant }]
                }
                Stage::Closing => {
                    slot.taken = true;
                    Vec::new()
                }
            },
        }
    }

    fn has_given_up(&self, key: &ShardKey, grant: Grant) -> bool {
        sabotage!(R1, return false);
        self.given_up.get(key).is_some_and(|mark| grant <= *mark)
    }

    /// Drops the shard's slot, and raises its high-water mark to `grant` (R1).
    fn mark_given_up(&mut self, key: &ShardKey, grant: Grant) {
        debug_assert!(
            self.slots.get(key).is_none_or(|slot| slot.stage != Stage::Open),
            "an open shard closes before it is given up"
        );
        debug_assert!(
            self.slots.get(key).is_none_or(|slot| slot.grant <= grant),
            "the mark covers the held grant"
        );
        self.slots.remove(key);
        let mark = self.given_up.entry(key.clone()).or_insert(grant);
        *mark = (*mark).max(grant);
    }
}

fn ack(key: &ShardKey, session: SessionId, grant: Grant, given_up: bool) -> ShardEffect {
    ShardEffect::Ack(ShardAck { ty: key.0.clone(), shard: key.1, session, grant, given_up })
}
