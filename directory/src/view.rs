//! This node's copy of the cluster's metadata at one revision: sessions, types and shard tables. Pure.
//!
//! A published [`View`] is never changed. `directory` clones it, which is cheap, calls [`View::apply`] on the clone,
//! and swaps the pointer (copy-on-write). A view never goes back in revision, reconnects included (R8, R17).
//!
//! A session's id is the revision that opened it. So an unknown id at or below the view's revision has ended, and the
//! view needs no list of all ended sessions.

use std::{collections::BTreeMap, sync::Arc};

use millet_core::{
    GrainType, Grant, NodeId, Revision, SessionId, ShardId,
    model::{
        Change, Ownership, SessionInfo, SessionState, ShardState, TypeRow, ViewSnapshot, WatchEvent, Watched,
    },
    sabotage,
};
use millet_core::{
    map::HashMap,
    offer::{Offer, Spread},
    weight,
};
use millet_placement::Ring;

/// The type id of the offer by which a node announces new labels. Its newest version counts the changes.
#[doc(hidden)]
pub fn labels_marker() -> u64 {
    millet_core::hash::type_id("millet.Labels")
}

/// Whether a session is alive, as far as this node knows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Liveness<'a> {
    /// The session has not ended.
    Alive(&'a SessionInfo),
    /// Ended: nothing from it is accepted, nothing is sent to it (G1c).
    Ended,
    /// Opened after this view's revision: wait for the watch.
    Newer,
}

/// An immutable picture of the cluster. Cloning copies a few pointers.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct View {
    revision: Revision,
    sessions: Arc<BTreeMap<SessionId, SessionInfo>>,
    /// The newest session of each node.
    by_node: Arc<HashMap<NodeId, SessionId>>,
    /// Their nodes, in ring order.
    ring: Arc<Ring>,
    types: Arc<HashMap<GrainType, TypeRow>>,
    shards: Arc<HashMap<GrainType, Arc<Vec<ShardState>>>>,
    /// The offers that are not the default, by type id. Their declarations are taken out of the sessions and types.
    offers: Arc<HashMap<u64, BTreeMap<SessionId, Offer>>>,
    /// Sessions known to have ended ahead of the watch (from keepalive answers), until it gets there.
    ended_early: Arc<BTreeMap<SessionId, Revision>>,
}

/// What an input changed.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Delta {
    /// Sessions that ended, in no particular order; each is reported once.
    pub ended: Vec<SessionId>,
    /// Shards whose rows changed.
    pub shards: Vec<(GrainType, ShardId)>,
    /// Anything but the revision changed.
    pub changed: bool,
    /// The input was older than the view and was ignored (R8).
    pub stale: bool,
}

impl View {
    /// The last log entry that the view reflects.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Every session that has not ended, by id.
    pub fn sessions(&self) -> impl Iterator<Item = &SessionInfo> {
        self.sessions.values()
    }

    /// Whether a session is alive.
    pub fn session_state(&self, id: SessionId) -> Liveness<'_> {
        match self.sessions.get(&id) {
            Some(info) => Liveness::Alive(info),
            None if id.0 <= self.revision.0 || self.ended_early.contains_key(&id) => Liveness::Ended,
            None => Liveness::Newer,
        }
    }

    /// The newest session of a node that has not ended.
    pub fn session_of(&self, node: NodeId) -> Option<&SessionInfo> {
        self.by_node.get(&node).and_then(|id| self.sessions.get(id))
    }

    /// A session that has not ended.
    pub fn session(&self, id: SessionId) -> Option<&SessionInfo> {
        self.sessions.get(&id)
    }

    /// How a session hosts a type.
    pub fn offer(&self, session: SessionId, ty: &GrainType) -> Offer {
        self.offers.get(&ty.id()).and_then(|offers| offers.get(&session)).copied().unwrap_or_default()
    }

    /// The offers for a type that are not the default, from the oldest session to the newest.
    pub(crate) fn offers(&self, ty: &GrainType) -> impl DoubleEndedIterator<Item = (SessionId, Offer)> {
        self.offers.get(&ty.id()).into_iter().flatten().map(|(session, offer)| (*session, *offer))
    }

    /// Whether a host runs the type as a pool whose keys choose the worker.
    pub(crate) fn is_hash_pool(&self, ty: &GrainType) -> bool {
        self.offers.contains_key(&millet_core::pool::hash_offer_id(ty))
    }

    /// What a session offers for [`millet_core::zone::marker`].
    pub(crate) fn zone(&self, session: SessionId) -> Option<&Offer> {
        self.offers.get(&millet_core::zone::marker())?.get(&session)
    }

    /// What a session offers for [`labels_marker`]. It changes whenever its node's labels do.
    pub(crate) fn labels_version(&self, session: SessionId) -> Option<Offer> {
        self.offers.get(&labels_marker())?.get(&session).copied()
    }

    /// Whether any type is spread in this way.
    pub(crate) fn spreads_any(&self, spread: Spread) -> bool {
        self.offers.values().flat_map(BTreeMap::values).any(|offer| offer.spread == spread)
    }

    /// The nodes in ring order, for placement.
    pub fn ring(&self) -> &Ring {
        &self.ring
    }

    /// The cluster's row of a type.
    pub fn type_row(&self, ty: &GrainType) -> Option<&TypeRow> {
        self.types.get(ty)
    }

    /// The number of shards of a sharded type.
    pub fn shard_count(&self, ty: &GrainType) -> Option<u32> {
        match self.type_row(ty)?.ownership {
            Ownership::Leased => None,
            Ownership::Sharded { shards } => Some(shards),
        }
    }

    /// How many shards of a type have no living holder.
    pub fn unowned_shards(&self, ty: &GrainType) -> u32 {
        let all = 0..self.shard_count(ty).unwrap_or(0);
        all.map(|n| u32::from(self.shard_holder(ty, ShardId(n)).is_none())).sum()
    }

    /// Every type's name, sorted; for messages.
    pub fn type_names(&self) -> Vec<&str> {
        let mut names: Vec<_> = self.types.keys().map(GrainType::as_str).collect();
        names.sort_unstable();
        names
    }

    /// A shard's row; `Free` if there is none.
    pub fn shard(&self, ty: &GrainType, shard: ShardId) -> ShardState {
        let row = self.shards.get(ty).and_then(|rows| rows.get(shard.0 as usize));
        row.copied().unwrap_or(ShardState::Free)
    }

    /// A shard's holder whose session has not ended.
    pub fn shard_holder(&self, ty: &GrainType, shard: ShardId) -> Option<(&SessionInfo, Grant)> {
        self.living_holder(self.shard(ty, shard))
    }

    /// The holder that a shard's row names, unless its session has ended.
    #[inline]
    pub(crate) fn living_holder(&self, row: ShardState) -> Option<(&SessionInfo, Grant)> {
        let (session, grant) = row.holder()?;
        match self.session_state(session) {
            Liveness::Alive(info) => Some((info, grant)),
            Liveness::Ended | Liveness::Newer => None,
        }
    }

    /// Every shard that names `session` as its holder.
    pub fn shards_of(&self, session: SessionId) -> Vec<(GrainType, ShardId)> {
        let named = |state: &ShardState| state.holder().is_some_and(|(s, _)| s == session);
        self.shards
            .iter()
            .flat_map(|(ty, rows)| {
                rows.iter().zip(0..).filter(|(r, _)| named(r)).map(|(_, n)| (ty.clone(), ShardId(n)))
            })
            .collect()
    }

    /// Sessions that may be chosen for a type, see [`View::is_eligible`].
    pub fn eligible<'a>(&'a self, ty: &'a GrainType) -> impl Iterator<Item = &'a SessionInfo> {
        self.sessions.values().filter(move |s| self.is_eligible(s, ty))
    }

    /// Whether a session may be chosen for a type: alive (not leaving, not unrenewed) and declaring the
    /// type as the cluster's row does (R11).
    pub fn is_eligible(&self, session: &SessionInfo, ty: &GrainType) -> bool {
        let Some(row) = self.types.get(ty) else { return false };
        session.state == SessionState::Alive
            && session
                .node
                .types
                .iter()
                .any(|d| d.ty == row.ty && d.ownership == row.ownership && d.keys == row.keys)
    }

    /// Applies what the watch delivered. Older revisions change nothing (R8).
    pub fn apply(&mut self, watched: &Watched) -> Delta {
        let before = self.sessions.clone();
        let delta = self.apply_to_tables(watched);
        self.index(&before);
        delta
    }

    /// Brings what is derived from the sessions up to date, if they changed.
    fn index(&mut self, before: &Arc<BTreeMap<SessionId, SessionInfo>>) {
        if Arc::ptr_eq(before, &self.sessions) {
            return;
        }
        if !self.offers.is_empty() {
            Arc::make_mut(&mut self.offers).retain(|_, offers| {
                offers.retain(|session, _| self.sessions.contains_key(session));
                !offers.is_empty()
            });
        }
        let by_node: HashMap<_, _> = self.sessions.values().map(|s| (s.node.id, s.id)).collect();
        let weights = self.offers.get(&weight::marker());
        let weight_of = |node: NodeId| {
            let offer = weights.and_then(|offers| offers.get(by_node.get(&node)?));
            offer.copied().map_or(weight::DEFAULT, weight::from_offer)
        };
        if by_node != *self.by_node || by_node.keys().any(|node| self.ring.weight(*node) != weight_of(*node))
        {
            let nodes: Vec<NodeId> = by_node.keys().copied().collect();
            self.ring = Arc::new(Ring::weighted(&nodes, &weight_of));
            self.by_node = Arc::new(by_node);
        }
        debug_assert!(self.ring.nodes().len() == self.by_node.len(), "the ring has each live node once");
        debug_assert!(
            self.ended_early.keys().all(|id| !self.sessions.contains_key(id)),
            "an ended session is not listed"
        );
    }

    fn apply_to_tables(&mut self, watched: &Watched) -> Delta {
        match watched {
            Watched::Event(event) => self.apply_event(event),
            Watched::Resync(snapshot) => self.resync(snapshot),
            Watched::Progress(revision) if *revision < self.revision => {
                Delta { stale: true, ..Delta::default() }
            }
            Watched::Progress(revision) => {
                self.advance(*revision);
                Delta::default()
            }
        }
    }

    /// Applies what a keepalive answer said of ended sessions, possibly ahead of the watch (R17).
    pub fn apply_ended(&mut self, sessions: &[SessionId], as_of: Revision) -> Delta {
        let mut delta = Delta::default();
        let before = self.sessions.clone();
        for &id in sessions {
            if as_of > self.revision {
                Arc::make_mut(&mut self.ended_early).insert(id, as_of);
            }
            self.end(id, &mut delta);
        }
        self.index(&before);
        delta
    }

    fn apply_event(&mut self, event: &WatchEvent) -> Delta {
        let is_stale = event.revision <= self.revision;
        sabotage!(R17, let is_stale = false);
        if is_stale {
            return Delta { stale: true, ..Delta::default() };
        }
        let mut delta = Delta { changed: !event.changes.is_empty(), ..Delta::default() };
        for change in &event.changes {
            match change {
                Change::Session(info) => self.put_session(info),
                Change::Ended(id) => self.end(*id, &mut delta),
                Change::Type(row) if Offer::is_named(&row.ty) => {}
                Change::Type(row) => self.put_type(row, &mut delta),
                Change::Shard { ty, shard, state } => {
                    self.put_shard(ty, *shard, *state);
                    delta.shards.push((ty.clone(), *shard));
                }
            }
        }
        self.advance(event.revision);
        delta
    }

    /// Replaces the tables with a snapshot. A session that is missing from it has ended (R17).
    fn resync(&mut self, snapshot: &ViewSnapshot) -> Delta {
        let is_stale = snapshot.revision < self.revision;
        sabotage!(R17, let is_stale = false);
        if is_stale {
            return Delta { stale: true, ..Delta::default() };
        }
        let mut delta = Delta { changed: true, ..Delta::default() };
        let before = self.clone();
        self.sessions = Arc::default();
        snapshot.sessions.iter().for_each(|info| self.put_session(info));
        delta.ended = before.sessions.keys().filter(|id| !self.sessions.contains_key(id)).copied().collect();
        let types = snapshot.types.iter().filter(|row| !Offer::is_named(&row.ty));
        self.types = Arc::new(types.map(|row| (row.ty.clone(), row.clone())).collect());
        self.shards = Arc::default();
        for (ty, shard, state) in &snapshot.shards {
            self.put_shard(ty, *shard, *state);
            delta.shards.push((ty.clone(), *shard));
        }
        for (ty, rows) in before.shards.iter() {
            let gone = rows
                .iter()
                .zip(0..)
                .filter(|(row, n)| row.holder().is_some() && self.shard(ty, ShardId(*n)) == ShardState::Free);
            delta.shards.extend(gone.map(|(_, n)| (ty.clone(), ShardId(n))));
        }
        self.advance(snapshot.revision);
        delta
    }

    fn put_session(&mut self, info: &SessionInfo) {
        if info.state != SessionState::Dead && !self.ended_early.contains_key(&info.id) {
            // A session can take an offer back, when its node reloads its settings.
            if self.offers.values().any(|offers| offers.contains_key(&info.id)) {
                for offers in Arc::make_mut(&mut self.offers).values_mut() {
                    offers.remove(&info.id);
                }
            }
            for (ty, offer) in Offer::all_of(&info.node) {
                Arc::make_mut(&mut self.offers).entry(ty).or_default().insert(info.id, offer);
            }
            let mut info = info.clone();
            info.node.types.retain(|decl| !Offer::is_named(&decl.ty));
            Arc::make_mut(&mut self.sessions).insert(info.id, info);
        }
    }

    /// A new generation begins with a free table (R11): rows of the old one would send keys, hashed onto
    /// another number of shards, to owners who never had them.
    fn put_type(&mut self, row: &TypeRow, delta: &mut Delta) {
        let before = Arc::make_mut(&mut self.types).insert(row.ty.clone(), row.clone());
        if before.is_some_and(|b| b.generation != row.generation)
            && let Some(rows) = Arc::make_mut(&mut self.shards).remove(&row.ty)
        {
            let held = rows.iter().zip(0..).filter(|(state, _)| state.holder().is_some());
            delta.shards.extend(held.map(|(_, n)| (row.ty.clone(), ShardId(n))));
        }
    }

    fn put_shard(&mut self, ty: &GrainType, shard: ShardId, state: ShardState) {
        if shard.0 >= millet_core::limits::SHARDS {
            return; // not a row that a store of ours makes
        }
        let rows = Arc::make_mut(&mut self.shards).entry(ty.clone()).or_default();
        let rows = Arc::make_mut(rows);
        let at = shard.0 as usize;
        if rows.len() <= at {
            rows.resize(at + 1, ShardState::Free);
        }
        rows[at] = state;
    }

    fn end(&mut self, id: SessionId, delta: &mut Delta) {
        if self.sessions.contains_key(&id) {
            Arc::make_mut(&mut self.sessions).remove(&id);
            delta.ended.push(id);
            delta.changed = true;
        }
    }

    fn advance(&mut self, revision: Revision) {
        debug_assert!(
            self.ended_early.values().all(|as_of| *as_of > self.revision),
            "an early end is ahead of the watch"
        );
        self.revision = self.revision.max(revision);
        if self.ended_early.values().any(|as_of| *as_of <= self.revision) {
            let now = self.revision;
            Arc::make_mut(&mut self.ended_early).retain(|_, as_of| *as_of > now);
        }
    }
}
