//! A type goes from one shard to two and back, without time, over the product's `Machine`, `View`, `ShardBook` and
//! store tables (D6). Its one grain is in the last shard, so each change gives it another shard's floor.
//!
//! The leader has no memory, so any step may be a new leader's. It may assign a free shard to either node.

use std::{
    collections::BTreeSet,
    hash::{Hash, Hasher},
};

use millet_core::{
    Epoch, GrainId, Grant, SessionId, ShardId,
    model::{ShardState, WatchEvent, Watched},
    store::{Token, Version, Write},
};
use millet_directory::{
    View, neighbours,
    shards::{ShardBook, ShardEffect, ShardKey, Stage},
};
use millet_store::machine::{
    Command, Decision, Op, Open, RESHARD_LEVEL, Renewed, Resharding, ShardSet, Tick, TypeEntry,
};
use stateright::{Model, Property};

use crate::{
    replica::{Meta, TTL_MS, node_info, sharded},
    tables::Tables,
};

/// The name of a property that checks G1(b).
pub const OVERLAP: &str = "g1b: the grain is active on one node at most";
/// The name of a property that checks G1(a).
pub const FENCED: &str = "g1a: no write lands behind the load of a later owner";
const SLOT: &str = "state";

/// Bounds of one run.
#[derive(Clone, Copy, Debug)]
pub struct Reshards {
    /// Changes that an operator begins.
    pub changes: u8,
    /// Crashes and refused revokes, in all. One node stays.
    pub faults: u8,
}

/// An owner's answer to a revoke: shard, session, grant, and whether it is given up.
type Ack = (ShardId, SessionId, Grant, bool);

/// Everything at one moment.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct State {
    meta: Meta,
    /// The nodes that have not crashed.
    nodes: Vec<Node>,
    acks: BTreeSet<Ack>,
    store: Tables,
    /// Each activation sends a write that may arrive at any later time. This is the latest of each shard.
    writes: [Option<(SessionId, Grant)>; 2],
    /// The highest grant under which the grain was loaded.
    loaded: Grant,
    changes: u8,
    faults: u8,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Node {
    session: SessionId,
    view: View,
    book: ShardBook,
    /// The shard under which the grain is active.
    active: Option<ShardId>,
}

impl Hash for Node {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.session, &self.book, self.active, self.view.revision(), self.generation()).hash(state);
        [0, 1].map(|n| self.view.shard(sharded(), ShardId(n))).hash(state);
    }
}

/// One thing that happens.
#[derive(Clone, PartialEq, Eq, Debug)]
#[allow(missing_docs)]
pub enum Action {
    Begin,
    Decide(ShardId, ShardSet),
    Deliver(Ack),
    /// A node's watch catches up, by events or by a snapshot.
    Watch {
        node: usize,
        resync: bool,
    },
    Opened(usize, ShardId),
    Closed {
        node: usize,
        shard: ShardId,
        ended: bool,
    },
    /// A call activates the grain. It has computed the shard in this generation, which may have ended since.
    Activate {
        node: usize,
        generation: u32,
    },
    /// A node stops, and its session ends.
    Crash(usize),
}

impl Model for Reshards {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let mut meta = Meta::default();
        meta.apply(Command::FeatureLevel(RESHARD_LEVEL));
        let nodes: Vec<_> = (0..2).map(|n| Node::join(n, &mut meta)).collect();
        let first = ShardSet::Assign { to: nodes[0].session };
        let (acks, store, writes, loaded) = Default::default();
        let mut state = State { meta, nodes, acks, store, writes, loaded, changes: 0, faults: 0 };
        state.take(Action::Decide(ShardId(0), first));
        (0..2).for_each(|node| state.take(Action::Watch { node, resync: true }));
        vec![state]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        actions.extend(state.due());
        if state.changes < self.changes && !state.is_changing() {
            actions.push(Action::Begin);
        }
        for (n, node) in state.nodes.iter().enumerate() {
            let generations =
                (1..=node.generation()).filter(|of| node.active.is_none() && node.claim(*of).is_some());
            actions.extend(generations.map(|generation| Action::Activate { node: n, generation }));
            if state.faults < self.faults {
                actions.extend((state.nodes.len() > 1).then_some(Action::Crash(n)));
                let closing = node
                    .active
                    .filter(|shard| matches!(node.book.stage(&key(*shard)), Some((Stage::Closing, _))));
                actions.extend(closing.map(|shard| Action::Closed { node: n, shard, ended: false }));
            }
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        next.take(action);
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(OVERLAP, |_, s: &State| {
                s.nodes.iter().filter(|n| n.active.is_some()).count() <= 1
            }),
            Property::always(FENCED, |_, s: &State| !s.takes_a_late_write()),
            Property::always("at rest, no change is under way and the grain can run", |_, s: &State| {
                !s.due().is_empty()
                    || (!s.is_changing() && s.nodes.iter().any(|n| n.claim(s.generation()).is_some()))
            }),
            Property::sometimes(
                "the grain runs after all changes and a crash",
                |bounds: &Self, s: &State| {
                    s.loaded.generation > u32::from(bounds.changes) && s.nodes.len() == 1
                },
            ),
            Property::sometimes("a change is given up", |_, s: &State| {
                s.changes == 1 && s.generation() == 1 && !s.is_changing()
            }),
        ]
    }
}

impl State {
    fn entry(&self) -> &TypeEntry {
        self.meta.machine.type_entry(sharded().id()).expect("the nodes declare it")
    }

    fn generation(&self) -> u32 {
        self.entry().row().generation
    }

    fn is_changing(&self) -> bool {
        self.meta.machine.is_resharding(sharded().id())
    }

    /// What happens by itself, sooner or later.
    fn due(&self) -> Vec<Action> {
        let mut due: Vec<_> = self.acks.iter().copied().map(Action::Deliver).collect();
        for (row, shard) in self.entry().shards().iter().zip((0..).map(ShardId)) {
            let owner = row.holder().and_then(|(session, _)| self.meta.machine.session(session));
            match (owner, self.is_changing()) {
                (None, false) => due.extend(
                    self.nodes.iter().map(|n| Action::Decide(shard, ShardSet::Assign { to: n.session })),
                ),
                (Some(owner), true) if matches!(row, ShardState::Assigned { .. }) => {
                    due.push(Action::Decide(shard, ShardSet::Revoke { to: owner.id }));
                }
                (Some(_), _) | (None, true) => {}
            }
        }
        for (n, node) in self.nodes.iter().enumerate() {
            if node.view.revision() < self.meta.machine.revision() {
                due.extend([false, true].map(|resync| Action::Watch { node: n, resync }));
            }
            due.extend(node.book.all().filter_map(|((_, shard), stage, _)| match stage {
                Stage::Opening => Some(Action::Opened(n, *shard)),
                Stage::Closing => Some(Action::Closed { node: n, shard: *shard, ended: true }),
                Stage::Open => None,
            }));
        }
        due
    }

    fn take(&mut self, action: Action) {
        let (ty, generation) = (sharded().id(), self.generation());
        match action {
            Action::Begin => {
                self.changes += 1;
                self.meta.apply(Command::Reshard(Resharding {
                    ty,
                    generation,
                    shards: shard_in(generation + 1).0 + 1,
                }));
            }
            Action::Decide(shard, set) => {
                let expect = self.entry().shards()[shard.0 as usize];
                self.meta.apply(Command::ShardDecisions(vec![Decision {
                    ty,
                    generation,
                    shard,
                    expect,
                    set,
                }]));
            }
            Action::Deliver(ack @ (shard, session, grant, given_up)) => {
                self.acks.remove(&ack);
                self.meta.batch(vec![Op::AckShard { ty, shard, session, grant, given_up }]);
            }
            Action::Watch { node, resync } => {
                self.acks.extend(acks(self.nodes[node].watch(&self.meta, resync)))
            }
            Action::Opened(node, shard) => {
                let node = &mut self.nodes[node];
                let (_, grant) = node.book.stage(&key(shard)).expect("it is opening");
                let opened = self.store.open_shard(sharded(), shard, grant, node.session);
                node.book.opened(&key(shard), grant, opened.is_ok());
            }
            Action::Closed { node, shard, ended } => {
                let node = &mut self.nodes[node];
                let (_, grant) = node.book.stage(&key(shard)).expect("it is closing");
                node.active.take_if(|active| ended && *active == shard);
                self.faults += u8::from(!ended);
                self.acks.extend(acks(node.book.closed(
                    &key(shard),
                    grant,
                    ended,
                    node.view.shard(sharded(), shard),
                )));
            }
            Action::Activate { node, generation } => {
                let (node, shard) = (&mut self.nodes[node], shard_in(generation));
                let grant = node.claim(generation).expect("its shard is open");
                if self.store.load(&grain(), SLOT, shard, token(node.session, grant)).is_ok() {
                    (node.active, self.loaded) = (Some(shard), self.loaded.max(grant));
                    self.writes[shard.0 as usize] = Some((node.session, grant));
                }
            }
            Action::Crash(node) => {
                self.faults += 1;
                self.meta.end(self.nodes.remove(node).session);
            }
        }
    }

    fn takes_a_late_write(&self) -> bool {
        self.writes.iter().zip((0..).map(ShardId)).any(|(write, shard)| {
            let Some((session, grant)) = write.filter(|(_, grant)| *grant < self.loaded) else {
                return false;
            };
            let (shard, token) = (Some(shard), token(session, grant));
            let write = Write { grain: &grain(), slot: SLOT, shard, token, version: Version(0) };
            self.store.clone().write(write, Some("late".into())).is_ok()
        })
    }
}

impl Node {
    fn join(n: usize, meta: &mut Meta) -> Self {
        let mut node = node_info(n);
        node.types.push(neighbours::declaration());
        meta.apply(Command::OpenSession(Open { incarnation: n as u128, attempt: 1, node, ttl_ms: TTL_MS }));
        let (session, mut book) = (SessionId(meta.index), ShardBook::default());
        let renewed = vec![Renewed { session, number: 1, reserve_ms: 0, load: 0 }];
        meta.apply(Command::Tick(Tick { time_ms: 0, wall_ms: 0, renewed }));
        book.session(Some(session));
        Self { session, view: View::default(), book, active: None }
    }

    fn generation(&self) -> u32 {
        self.view.type_row(sharded()).map_or(0, |row| row.generation)
    }

    /// As `Directory::open_claim`.
    fn claim(&self, generation: u32) -> Option<Grant> {
        let (stage, grant) = self.book.stage_in(&key(shard_in(generation)), generation)?;
        (stage == Stage::Open).then_some(grant)
    }

    /// As `Directory::update_view`, for all that the node has not heard.
    fn watch(&mut self, meta: &Meta, resync: bool) -> Vec<ShardEffect> {
        let news = match meta.machine.events_since(self.view.revision()).filter(|_| !resync) {
            Some(events) => events.iter().map(|event| Watched::Event(WatchEvent::clone(event))).collect(),
            None => vec![Watched::Resync(meta.machine.view())],
        };
        let mut effects = Vec::new();
        for watched in news.into_iter().chain([Watched::Progress(meta.machine.revision())]) {
            for key in self.view.apply(&watched).shards {
                effects.extend(self.book.row(&key, self.view.shard(&key.0, key.1)));
            }
        }
        effects
    }
}

/// The other effects show in the book's stages.
fn acks(effects: Vec<ShardEffect>) -> impl Iterator<Item = Ack> {
    effects.into_iter().filter_map(|effect| match effect {
        ShardEffect::Ack(ack) => Some((ack.shard, ack.session, ack.grant, ack.given_up)),
        ShardEffect::Open { .. } | ShardEffect::Close { .. } => None,
    })
}

/// The grain's shard. Odd generations have one shard, and even ones two.
fn shard_in(generation: u32) -> ShardId {
    ShardId(1 - generation % 2)
}

fn key(shard: ShardId) -> ShardKey {
    (sharded().clone(), shard)
}

fn grain() -> GrainId {
    GrainId::new(sharded().clone(), 1)
}

fn token(session: SessionId, grant: Grant) -> Token {
    Token { epoch: Epoch { grant, activation: 1 }, session }
}
