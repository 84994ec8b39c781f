//! The commands in the `meta` log: a version byte, then postcard. Each holds a finished decision for `apply`.

use std::time::Duration;

use millet_core::{
    GrainType, Grant, SessionId, ShardId,
    model::{NodeInfo, OpenSession, Ownership, ShardState},
};
use serde::{Deserialize, Serialize};

use super::{LeaseKey, Secret};

/// The first byte of every encoded command and reply. Fields and variants are only ever added at the
/// end, behind a feature level; anything else raises this.
pub const FORMAT: u8 = 1;

/// Why bytes are not a command, a reply or a snapshot of this build's format.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CodecError {
    /// There are no bytes at all.
    #[error("an empty {0}")]
    Empty(&'static str),
    /// Written by another format version.
    #[error("{what} of format {found}, this build reads {FORMAT}; upgrade this member")]
    Version {
        /// Names what was being read, such as a command or a reply.
        what: &'static str,
        /// The version byte found.
        found: u8,
    },
    /// The content cannot be read.
    #[error("damaged {what}: {why}")]
    Damaged {
        /// Names what was being read, such as a command or a reply.
        what: &'static str,
        /// What is wrong.
        why: String,
    },
}

pub(super) fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    postcard::serialize_with_flavor(value, vec![FORMAT]).expect("plain data always encodes into a Vec")
}

pub(super) fn decode<'a, T: Deserialize<'a>>(what: &'static str, bytes: &'a [u8]) -> Result<T, CodecError> {
    let (&version, rest) = bytes.split_first().ok_or(CodecError::Empty(what))?;
    if version != FORMAT {
        return Err(CodecError::Version { what, found: version });
    }
    let (value, left) =
        postcard::take_from_bytes(rest).map_err(|e| CodecError::Damaged { what, why: e.to_string() })?;
    if !left.is_empty() {
        return Err(CodecError::Damaged { what, why: format!("{} bytes behind the end", left.len()) });
    }
    Ok(value)
}

/// One entry of the `meta` log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Makes the cluster; once. Everything else is refused before it.
    Init(Init),
    /// Opens a session whose id is this entry's index (one per entry, R24).
    OpenSession(Open),
    /// Cluster time and the sessions renewed at it (R6).
    Tick(Tick),
    /// Requests of nodes; one result per op.
    Batch(Vec<Op>),
    /// The leader's decisions about shards.
    ShardDecisions(Vec<Decision>),
    /// Scans up to `rows` lease rows from where the last sweep stopped, and deletes those of dead sessions.
    Sweep {
        /// How many rows to look at.
        rows: u32,
    },
    /// Raises the feature level, which never falls (R24).
    FeatureLevel(u32),
    /// Changes a type's ownership, raising its generation (R11).
    TypeSet {
        /// Which type; it must exist.
        ty: GrainType,
        /// Its new mode and shard count.
        ownership: Ownership,
    },
    /// A change of members (feature level 2).
    Members(MemberStep),
    /// Pins a shard to a node, or takes its pin off (feature level 5).
    Pin(Pinning),
    /// Changes the labels of a node (feature level 5).
    Label(Labelling),
    /// Begins to change a type's number of shards (feature level 9).
    Reshard(Resharding),
}

impl Command {
    /// Encodes the command for the log.
    pub fn encode(&self) -> Vec<u8> {
        encode(self)
    }
    /// Decodes a command from the log.
    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        decode("command", bytes)
    }
}

/// The command that makes the cluster, once.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Init {
    /// The cluster's id, in every request.
    pub cluster: String,
    /// The key of the hash that names lease rows (R31).
    pub secret: Secret,
    /// The first generation: above the largest in any configured store (R16).
    pub generation: u32,
}

/// See [`Command::OpenSession`]; `core::model::OpenSession` in log form.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Open {
    /// Random per process start.
    pub incarnation: u128,
    /// Counts up with every session the process asks for.
    pub attempt: u32,
    /// The node that asks for the session.
    pub node: NodeInfo,
    /// The requested time to live, in milliseconds.
    pub ttl_ms: u64,
}

impl From<OpenSession> for Open {
    fn from(o: OpenSession) -> Self {
        Self { incarnation: o.incarnation, attempt: o.attempt, node: o.node, ttl_ms: millis(o.ttl) }
    }
}

pub(super) fn millis(d: Duration) -> u64 {
    u64::try_from(d.as_millis()).unwrap_or(u64::MAX)
}

/// See [`Command::Tick`]. Built by `leader::Renewals`, which keeps the order of R6.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Tick {
    /// Cluster time, milliseconds; apply takes the maximum.
    pub time_ms: u64,
    /// The leader's wall clock, milliseconds since 1970: bounds snowflake reservations only (R33).
    pub wall_ms: u64,
    /// Sessions heard from, with the highest keepalive number of the closed set.
    pub renewed: Vec<Renewed>,
}

/// One renewal within a [`Tick`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Renewed {
    /// The session that is renewed.
    pub session: SessionId,
    /// The number of the keepalive that renews it.
    pub number: u64,
    /// Asks to reserve snowflake times up to this one (0: none; R33).
    pub reserve_ms: u64,
    /// Activations on the node.
    pub load: u64,
}

/// One thing a node asks for. Safety conditions are checked in apply (R24).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Op {
    /// Asks for a grain's lease.
    Acquire {
        /// The key of the grain's lease row.
        key: LeaseKey,
        /// The grain type, by its `GrainType::id`.
        ty: u64,
        /// The session that asks for the lease.
        session: SessionId,
    },
    /// Gives a lease back.
    Release {
        /// The key of the grain's lease row.
        key: LeaseKey,
        /// The grain type, by its `GrainType::id`.
        ty: u64,
        /// The session that gives the lease up.
        session: SessionId,
        /// The grant given up.
        grant: Grant,
    },
    /// Gives `grant` up and grants the grain to `to`, in one entry (R23).
    Move {
        /// The key of the grain's lease row.
        key: LeaseKey,
        /// The grain type, by its `GrainType::id`.
        ty: u64,
        /// The session that gives the lease up.
        session: SessionId,
        /// The grant given up.
        grant: Grant,
        /// The session that is to get the lease.
        to: SessionId,
    },
    /// Answers a revoke (R8).
    AckShard {
        /// The grain type, by its `GrainType::id`.
        ty: u64,
        /// The shard that was asked back.
        shard: ShardId,
        /// The session that answers the revoke.
        session: SessionId,
        /// The grant given up, or kept.
        grant: Grant,
        /// False: refused, the shard stays.
        given_up: bool,
    },
    /// The session is leaving: chosen for nothing new.
    Drain {
        /// The session that is leaving.
        session: SessionId,
    },
    /// Ends a session, on proof of death only (R18).
    Close {
        /// The session to end.
        session: SessionId,
    },
    /// Cancels a drain (feature level 4).
    Undrain {
        /// The session that stays.
        session: SessionId,
    },
    /// Ends a session whose process is proven dead (R18), which counts as an expiry does (feature level 5).
    Died {
        /// The session whose process is dead.
        session: SessionId,
    },
}

/// The command that pins a shard to a node, or takes its pin off.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Pinning {
    /// The grain type, by its `GrainType::id`.
    pub ty: u64,
    /// The shard that is pinned or unpinned.
    pub shard: ShardId,
    /// The name of its node; `None`: the pin comes off.
    pub node: Option<String>,
}

/// The command that changes the labels of a node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Labelling {
    /// The node's name.
    pub node: String,
    /// Values by key, each key once; `None`: the label comes off.
    pub changes: Vec<(String, Option<String>)>,
}

/// The command that begins to change a type's number of shards.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Resharding {
    /// The grain type, by its `GrainType::id`.
    pub ty: u64,
    /// The generation that is to end, so that a late repeat undoes no later change.
    pub generation: u32,
    /// The new number.
    pub shards: u32,
}

/// One decision about one shard; applied only if the row still is as it was decided on (R8).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Decision {
    /// The grain type, by its `GrainType::id`.
    pub ty: u64,
    /// The type's generation.
    pub generation: u32,
    /// The shard that is decided on.
    pub shard: ShardId,
    /// The row it replaces.
    pub expect: ShardState,
    /// The change to make to the row.
    pub set: ShardSet,
}

/// The change that a decision makes to a shard's row.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum ShardSet {
    /// Gives a shard without a living owner to a session.
    Assign {
        /// The session that is to get the shard.
        to: SessionId,
    },
    /// Asks the owner to hand the shard over; also redirects a revoke under way. While the type's number of shards
    /// changes, `to` is the owner itself, and nobody gets the shard.
    Revoke {
        /// The session that is to get the shard.
        to: SessionId,
    },
    /// Takes a revoke back: the owner keeps the shard under its grant, unless it has given it up.
    Cancel,
}

/// A change of members, the same over all groups.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MemberChange {
    /// The log index at which it began.
    pub id: u64,
    /// The new id and the address of the joining member.
    pub add: Option<(u64, String)>,
    /// The id of the member that leaves, if one does.
    pub remove: Option<u64>,
}

/// One step of a change of members, as the log holds it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum MemberStep {
    /// Begins a change, unless another one is under way. A repeat returns the change under way.
    Begin {
        /// The highest member id that any group or founder has: a new one is above it.
        above: u64,
        /// The address of the joining member.
        add: Option<String>,
        /// The id of the member that leaves, if one does.
        remove: Option<u64>,
    },
    /// Gives a change up. From then on the change only removes the member that it was adding.
    Cancel {
        /// The id of the change.
        id: u64,
    },
    /// All groups have the change. From [`OUTCOMES_LEVEL`](super::OUTCOMES_LEVEL) on, `Ended` is written instead.
    End {
        /// The id of the change.
        id: u64,
    },
    /// Allows one step that gives a group its new voters. From here on [`MemberStep::Cancel`] is refused: it
    /// might leave the groups with different voters.
    NoReturn {
        /// The id of the change.
        id: u64,
        /// The address of the leaving member, so that it can be notified.
        leaver: Option<String>,
    },
    /// All groups have the change.
    Ended {
        /// The change that was carried out, or its rollback if it was given up.
        change: MemberChange,
    },
    /// Binds the change to the joining member's data directory; any other one is then refused. Written before the
    /// member is added, and again before every further step with it.
    Comes {
        /// The id of the change.
        id: u64,
        /// The directory's own id.
        node: u64,
    },
    /// As [`MemberStep::Begin`], for a member that gets no vote yet. It gets one together with the next member
    /// that is added.
    StandBy {
        /// As in [`MemberStep::Begin`].
        above: u64,
        /// The address of the joining member.
        add: String,
    },
    /// As [`MemberStep::Cancel`], also after [`MemberStep::NoReturn`]. Its proposer has made sure that no group
    /// has the change, and that no step which was allowed up to `fenced` can still be made.
    GiveUp {
        /// The id of the change.
        id: u64,
        /// A log index. Refused if a step was allowed after it.
        fenced: u64,
    },
}

impl std::fmt::Display for MemberChange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (&self.add, self.remove) {
            (Some((id, addr)), None) => write!(f, "change {}, member {id} at {addr} joins,", self.id),
            (Some((id, addr)), Some(old)) => {
                write!(f, "change {}, member {id} at {addr} replaces member {old},", self.id)
            }
            (None, Some(old)) => write!(f, "change {}, member {old} leaves,", self.id),
            (None, None) => write!(f, "change {}, given up,", self.id),
        }
    }
}
