//! The `meta` group's state machine: sessions, cluster time, leases of grains and shards, types and snowflake workers.
//!
//! This is where ownership is decided. A lease is a row that names a session and a *grant*, and it holds as long as
//! that session lives. So one renewal keeps all of a node's leases, and one expiry frees them without touching their
//! rows. A grant is its type's generation and the index of the entry that made it, which makes it a fencing token.
//!
//! Invariants:
//!
//! - `apply` is deterministic: it sees the entry and nothing else.
//! - A grain or a shard has at most one living holder, and gets at most one grant in an entry (R24).
//! - A session gets nothing before its first renewal (R7). Its deadline never moves back, and its end is final (R6).
//! - A release, a move or an ack names its grant, so a delayed copy cannot free a later one (R8).
//!
//! ```plain
//! entry 40   Acquire(g, session 7)   Granted, with index 40
//! entry 41   Acquire(g, session 9)   Held by session 7
//! entry 55   Tick                    session 7 expires; its row stays until a sweep
//! entry 56   Acquire(g, session 9)   Granted, with index 56
//! ```
//!
//! - Input and output: `command`, `reply`. Rules: `apply`, `batch`, `decide`, `reshard`.
//! - Rows: `key`, `lease`, `session`, `shard`, `worker`, `members`, `pins`, `labels`. `amendments`: labels that change offers.
//! - `recent`: the watchers' backlog of events. `snapshot`: the encoding. `levels`: feature levels.
//! - `recover`: a start without the old quorum.
//!
//! Raft drives the machine through [`crate::meta_group`].

mod amendments;
mod apply;
mod batch;
mod command;
mod decide;
mod key;
mod labels;
mod lease;
pub(crate) mod levels;
mod members;
mod pins;
mod recent;
mod recover;
mod reply;
mod reshard;
mod session;
mod shard;
pub(crate) mod snapshot;
mod worker;

#[cfg(test)]
pub(crate) mod tests;

use std::{collections::BTreeMap, fmt, hash::Hash, sync::Arc};

use millet_core::{
    NodeId, Revision, SessionId, ShardId,
    lease::Holder,
    model::{ShardState, ViewSnapshot, WatchEvent},
};
use serde::{Deserialize, Serialize};

use lease::LeaseTable;
use recent::Recent;
use session::Sessions;
use worker::Workers;

pub use command::{
    CodecError, Command, Decision, FORMAT, Init, Labelling, MemberChange, MemberStep, Op, Open, Pinning,
    Renewed, Resharding, ShardSet, Tick,
};
pub use key::{LeaseKey, Secret};
pub use labels::{LABELS, LABELS_PER_NODE, Labels, NodeLabels};
pub use levels::{
    BUDGETS_LEVEL, CHECKPOINT_LEVEL, COMMIT_LEVEL, FEATURE_LEVEL, HIGHEST_LEVEL, INDEX_LEVEL, MEMBERS_LEVEL,
    OUTCOMES_LEVEL, PATCH_LEVEL, PINS_LEVEL, RESHARD_LEVEL, STANDBY_LEVEL, WIDE_COMMIT_LEVEL,
};
pub use members::EndedChange;
pub use millet_core::lease::OpResult;
pub use pins::{PINS, Pin};
pub use recent::{Owned, Transition};
pub use recover::Recovery;
pub use reply::{Opened, Reply, TickAnswer, Ticked};
pub use session::Session;
pub use shard::TypeEntry;

/// From this feature level on, a drain can be cancelled.
pub const UNDRAIN_LEVEL: u32 = 4;
/// From this feature level on, a session can be closed because its process has died.
pub const DEATHS_LEVEL: u32 = 5;

/// Everything replicated but the lease rows.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
struct Head {
    applied: u64,
    init: Option<Init>,
    /// The rising counter that types' generations are drawn from.
    generation: u32,
    feature: u32,
    time_ms: u64,
    sessions: Sessions,
    types: BTreeMap<u64, TypeEntry>,
    workers: Workers,
    sweep_after: Option<LeaseKey>,
}

/// The state added after format 1. A snapshot has it after the head, unless it and all later parts are empty.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
struct More {
    roster: members::Roster,
    /// Nothing is granted before this cluster time (R16).
    quiet_until_ms: u64,
}

/// The replicated state.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct State {
    head: Head,
    more: More,
    /// Like `more`, this and the next three fields are optional trailing parts of a snapshot's head.
    outcomes: members::Outcomes,
    pins: pins::Pins,
    pending: members::Pending,
    counts: reshard::ShardCounts,
    leases: LeaseTable,
}

/// The state machine. Clones are cheap, because rows are shared. Equality and hash cover only the replicated state.
#[derive(Clone, Default)]
pub struct Machine {
    state: State,
    recent: Recent,
}

/// Short: a machine may hold millions of rows.
impl fmt::Debug for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Machine")
            .field("revision", &self.revision())
            .field("time_ms", &self.time_ms())
            .field("sessions", &self.state.head.sessions.len())
            .field("lease_rows", &self.lease_rows())
            .finish_non_exhaustive()
    }
}

impl PartialEq for Machine {
    fn eq(&self, other: &Self) -> bool {
        self.state == other.state
    }
}
impl Eq for Machine {}
impl Hash for Machine {
    fn hash<H: std::hash::Hasher>(&self, hasher: &mut H) {
        hasher.write_u64(self.state_hash());
    }
}

impl Machine {
    /// A machine to which nothing was applied.
    pub fn new() -> Self {
        Self::default()
    }

    /// The last applied entry.
    pub fn revision(&self) -> Revision {
        Revision(self.state.head.applied)
    }

    /// Cluster id, secret and first generation; `None` before `Init`.
    pub fn cluster(&self) -> Option<&Init> {
        self.state.head.init.as_ref()
    }

    /// Cluster time of the last applied Tick, milliseconds.
    pub fn time_ms(&self) -> u64 {
        self.state.head.time_ms
    }

    /// Whether nothing may be granted yet: one TTL of cluster time has to pass after a recovery (R16).
    pub fn is_quiet(&self) -> bool {
        self.state.is_quiet()
    }

    /// The latest wall clock that snowflakes were reserved up to; 0: none were.
    pub fn reserved_ms(&self) -> u64 {
        self.state.head.workers.high_ms()
    }

    /// The rising counter that types' generations are drawn from.
    pub fn generation(&self) -> u32 {
        self.state.head.generation
    }

    /// The feature level in force.
    pub fn feature_level(&self) -> u32 {
        self.state.head.feature
    }

    /// A living session.
    pub fn session(&self, id: SessionId) -> Option<&Session> {
        self.state.head.sessions.get(id)
    }

    /// Every living session, by id.
    pub fn sessions(&self) -> impl Iterator<Item = &Session> {
        self.state.head.sessions.iter()
    }

    /// Whether a session has ended: an id above the last applied entry is newer, not ended (R17).
    pub fn is_ended(&self, id: SessionId) -> bool {
        id.0 <= self.state.head.applied && !self.state.head.sessions.is_living(id)
    }

    /// The oldest living session: stores refuse older ones.
    pub fn oldest_session(&self) -> Option<SessionId> {
        self.state.head.sessions.oldest()
    }

    /// Whether the node's last sessions died young: it is not chosen for now (R27).
    pub fn must_wait(&self, node: NodeId) -> bool {
        self.state.head.sessions.must_wait(node, self.state.head.time_ms)
    }

    /// Every grain type, by `GrainType::id`.
    pub fn types(&self) -> impl Iterator<Item = (u64, &TypeEntry)> {
        self.state.head.types.iter().map(|(id, entry)| (*id, entry))
    }

    /// One grain type, by `GrainType::id`.
    pub fn type_entry(&self, ty: u64) -> Option<&TypeEntry> {
        self.state.head.types.get(&ty)
    }

    /// One shard's row.
    pub fn shard(&self, ty: u64, shard: ShardId) -> Option<ShardState> {
        self.type_entry(ty)?.shard(shard)
    }

    /// Whether the session declares the type as the cluster's row does (R11).
    pub fn is_eligible(&self, session: &Session, ty: u64) -> bool {
        let row = self.type_entry(ty).map(|entry| (entry.row().ownership, entry.row().keys));
        row.is_some() && row == session.declared(ty)
    }

    /// The holder of a grain's lease. Wait for the read index before answering other nodes with it (R24).
    pub fn holder(&self, key: LeaseKey) -> Option<Holder> {
        let row = self.state.leases.get(key)?;
        let session = self.session(row.session())?;
        Some(Holder { session: session.id, node: session.node.id, grant: row.grant() })
    }

    /// Lease rows, those of dead sessions included.
    pub fn lease_rows(&self) -> u64 {
        self.state.leases.rows()
    }

    /// Lease rows of dead sessions, which sweeps delete.
    pub fn dead_rows(&self) -> u64 {
        let live: u64 = self.state.head.types.values().map(TypeEntry::live_leases).sum();
        self.state.leases.rows().saturating_sub(live)
    }

    /// The whole view, for a resync. Rows of dead holders are listed as free, by being left out.
    pub fn view(&self) -> ViewSnapshot {
        let shards = self.state.head.types.values().flat_map(|entry| {
            entry.shards().iter().zip(0..).filter_map(|(state, n)| {
                let (holder, _) = state.holder()?;
                self.session(holder)?;
                Some((entry.row().ty.clone(), ShardId(n), *state))
            })
        });
        let mut sessions: Vec<_> = self.sessions().map(Session::info).collect();
        sessions.iter_mut().for_each(|info| self.state.amend(info));
        ViewSnapshot {
            revision: self.revision(),
            sessions,
            types: self.state.head.types.values().map(|entry| entry.row().clone()).collect(),
            shards: shards.collect(),
        }
    }

    /// Watch events after `from`, oldest first; `None`: too far back, send the view (R17).
    pub fn events_since(&self, from: Revision) -> Option<Vec<Arc<WatchEvent>>> {
        self.recent.events_since(from)
    }

    /// Sessions that ended after `from`; `None`: too far back, the node must resync (R17).
    pub fn ended_since(&self, from: Revision) -> Option<Vec<SessionId>> {
        self.ended_between(from, self.revision())
    }

    /// As [`Machine::ended_since`], but without the sessions that ended after `upto`.
    pub fn ended_between(&self, from: Revision, upto: Revision) -> Option<Vec<SessionId>> {
        self.recent.ended_between(from, upto)
    }

    /// The changes of ownership in the last entry, in order; see `crate::history`.
    pub fn moved(&self) -> &[Transition] {
        self.recent.moved()
    }
}
