//! The sessions that may be given shards of a type, and where a shard is going.

use std::{collections::BTreeMap, sync::Arc};

use millet_core::{NodeId, SessionId, ShardId, model::ShardState, weight};
use millet_placement::Ring;

use crate::machine::{Machine, Session, TypeEntry};

/// The sessions that may be chosen for a type: one per node, the newest.
pub(super) struct Chosen {
    pub(super) ring: Arc<Ring>,
    pub(super) sessions: BTreeMap<NodeId, SessionId>,
}

impl Chosen {
    /// Skips nodes that must wait after repeated crashes, unless all nodes must: waiting would then only leave shards
    /// without an owner. A waiting node that already holds a shard is not skipped.
    pub(super) fn of(machine: &Machine, ty: u64, entry: &TypeEntry, last: &mut Arc<Ring>) -> Self {
        let fits = |s: &&Session| s.may_be_chosen() && machine.is_eligible(s, ty);
        let all: BTreeMap<_, _> = machine.sessions().filter(fits).map(|s| (s.node.id, s.id)).collect();
        let holds = |session| {
            entry.shards().iter().any(|row| row.holder().is_some_and(|(holder, _)| holder == session))
        };
        let mut sessions = all.clone();
        sessions.retain(|node, session| !machine.must_wait(*node) || holds(*session));
        if sessions.is_empty() {
            sessions = all;
        }
        // Only the newest version serves all callers during an upgrade, so it counts more than preferred labels.
        let rank = |session: &SessionId| {
            let offer = machine.session(*session).map(|s| machine.offer(s, ty));
            offer.map(|offer| (offer.versions.1, offer.is_preferred))
        };
        let best = sessions.values().filter_map(rank).max();
        sessions.retain(|_, session| rank(session) == best);
        let nodes: Vec<_> = sessions.keys().copied().collect();
        let weight_of = |node: NodeId| {
            let offer = machine.session(sessions[&node]).map(|s| machine.offer(s, weight::marker()));
            offer.map_or(weight::DEFAULT, weight::from_offer)
        };
        if last.nodes() != nodes || nodes.iter().any(|node| last.weight(*node) != weight_of(*node)) {
            *last = Arc::new(Ring::weighted(&nodes, &weight_of));
        }
        Self { ring: last.clone(), sessions }
    }

    pub(super) fn is(&self, session: SessionId) -> bool {
        self.sessions.values().any(|s| *s == session)
    }

    /// The nodes of pinned shards, where they may be chosen now. Shards whose node is away are missing: they go
    /// where the plan puts them, and come back later.
    pub(super) fn pins(&self, machine: &Machine, ty: u64) -> BTreeMap<ShardId, NodeId> {
        let mut pins = machine.pins_of(ty).peekable();
        if pins.peek().is_none() {
            return BTreeMap::new();
        }
        // If two nodes have the same name, the newer one has replaced the older and gets the pin.
        let mut named: BTreeMap<&str, (SessionId, NodeId)> = BTreeMap::new();
        for session in self.sessions.values().filter_map(|session| machine.session(*session)) {
            let newest = named.entry(session.node.name.as_str()).or_default();
            *newest = (*newest).max((session.id, session.node.id));
        }
        pins.filter_map(|(shard, pin)| Some((shard, named.get(pin.node.as_str())?.1))).collect()
    }
}

/// The node that will own a shard once the decisions so far are carried out. Plans count the shard for that node.
pub(super) fn headed_for(machine: &Machine, chosen: &Chosen, state: ShardState) -> Option<NodeId> {
    let living = |session| machine.session(session);
    let (session, _) = state.holder()?;
    let owner = living(session)?;
    let towards = match state {
        ShardState::Revoking { to, .. } if chosen.is(to) => living(to)?,
        ShardState::Revoking { .. } | ShardState::Assigned { .. } | ShardState::Free => owner,
    };
    // A shard of a superseded, draining or waiting session has to be placed again.
    chosen.is(towards.id).then_some(towards.node.id)
}
