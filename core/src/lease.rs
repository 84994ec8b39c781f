//! What a node asks of the metadata store about leases, and what the store answers. The state machine, the clients and
//! the directory all use these types; `millet-proto` has their wire form.

use crate::{GrainId, GrainType, Grant, NodeId, SessionId, ShardId};

/// One thing a node asks of the metadata store; many travel in one request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Op {
    /// Asks for a grain's lease.
    Acquire {
        /// The grain whose lease is asked for.
        grain: GrainId,
        /// The session that asks for the lease.
        session: SessionId,
    },
    /// Gives a lease back.
    Release {
        /// The grain whose lease is given up.
        grain: GrainId,
        /// The session that gives the lease up.
        session: SessionId,
        /// The grant given up.
        grant: Grant,
    },
    /// Gives a lease up in favour of another session (R23).
    Move {
        /// The grain whose lease is given up.
        grain: GrainId,
        /// The session that gives the lease up.
        session: SessionId,
        /// The grant given up.
        grant: Grant,
        /// The session that is to get the lease.
        to: SessionId,
    },
    /// Answers a revoke (R8).
    AckShard {
        /// The grain type that the shard belongs to.
        ty: GrainType,
        /// The shard that was asked back.
        shard: ShardId,
        /// The session that answers the revoke.
        session: SessionId,
        /// The grant given up, or kept.
        grant: Grant,
        /// False: the shard stays.
        given_up: bool,
    },
    /// The session is leaving.
    Drain {
        /// The session that is leaving.
        session: SessionId,
    },
    /// Ends the caller's own session, or that of a process that is proven dead (R18).
    Close {
        /// The session to end.
        session: SessionId,
        /// Whether the session's process has died.
        died: bool,
    },
    /// The session that was leaving stays.
    Undrain {
        /// The session that stays.
        session: SessionId,
    },
}

/// The state machine's result for one [`Op`]. Members encode it with postcard: keep the order of variants and fields.
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum OpResult {
    /// `Acquire`: the asking session holds the grain. `Move`: the new session does.
    Granted {
        /// The grant under which the session holds the grain.
        grant: Grant,
        /// The grant it replaced by a Move (R23).
        previous: Option<Grant>,
    },
    /// Another living session holds it.
    Held(Holder),
    /// Ask again: this entry has granted the grain already (R24), or leases of an older generation are out (R11).
    Retry,
    /// Done, or nothing was left to do.
    Done,
    /// This session is not alive, or not yet renewed (R7). Nothing was granted to it.
    NotAlive(SessionId),
    /// The request is wrong, and why.
    Refused(String),
}

impl OpResult {
    /// The result, or the error that it stands for.
    pub fn accepted(self) -> Result<Self, MetaError> {
        match self {
            Self::NotAlive(session) => Err(MetaError::SessionNotAlive(session)),
            Self::Refused(why) => Err(MetaError::Refused(why)),
            Self::Granted { .. } | Self::Held(_) | Self::Retry | Self::Done => Ok(self),
        }
    }

    /// As [`acquired`](Self::acquired), with the grant that a move has replaced (R23).
    pub fn acquired_moved(self) -> Result<(Acquired, Option<Grant>), MetaError> {
        let previous = if let Self::Granted { previous, .. } = self { previous } else { None };
        Ok((self.acquired()?, previous))
    }

    /// The result as the answer to an acquire.
    pub fn acquired(self) -> Result<Acquired, MetaError> {
        match self.accepted()? {
            Self::Granted { grant, .. } => Ok(Acquired::Granted(grant)),
            Self::Held(holder) => Ok(Acquired::Held(holder)),
            Self::Retry => Ok(Acquired::Retry),
            Self::Done | Self::NotAlive(_) | Self::Refused(_) => {
                Err(MetaError::Unavailable("metadata store: an answer that does not fit the question".into()))
            }
        }
    }
}

/// The answer to an acquire, from an applied entry (R24).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Acquired {
    /// The asking session holds the grain. The node may have given this grant up: its lease book checks that (R1).
    Granted(Grant),
    /// Another living session holds the grain.
    Held(Holder),
    /// Ask again.
    Retry,
}

/// Who holds a grain.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Holder {
    /// The holding session, alive as of the answer.
    pub session: SessionId,
    /// The node that holds that session.
    pub node: NodeId,
    /// The grant it holds.
    pub grant: Grant,
}

/// Why the metadata store did not do what was asked.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum MetaError {
    /// No leader, no quorum, or nobody reachable. The outcome of a write is unknown; every write may be repeated.
    #[error("{0}")]
    Unavailable(String),
    /// The session that asks is not alive.
    #[error("session {0} is not alive")]
    SessionNotAlive(SessionId),
    /// The request is wrong: another cluster, an unknown type, an ownership mode that differs.
    #[error("{0}")]
    Refused(String),
}
