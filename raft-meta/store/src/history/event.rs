//! The types that a history returns: events, pages of events, and the history of one grain's lease.

use std::{collections::BTreeSet, sync::Arc};

use millet_core::{GrainType, Grant, NodeId, Revision, SessionId, ShardId, model::ShardState};

use crate::machine::Command;

/// The node that a session belongs to, or belonged to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Holder {
    /// The node; 0 where it is not known any more.
    pub node: NodeId,
    /// The name of the node.
    pub name: Arc<str>,
}

/// Why a session ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Cause {
    /// It was not renewed within its time to live.
    Expired,
    /// Its own process or launcher closed it (R18).
    Closed,
    /// Its process opened a newer one (R7).
    Superseded,
}

impl Cause {
    /// The cause of every session end in this command; `None` if the command cannot end sessions.
    pub(crate) fn of(command: &Command) -> Option<Self> {
        match command {
            Command::Tick(_) => Some(Self::Expired),
            Command::Batch(_) => Some(Self::Closed),
            Command::OpenSession(_) => Some(Self::Superseded),
            Command::Init(_)
            | Command::ShardDecisions(_)
            | Command::Sweep { .. }
            | Command::FeatureLevel(_)
            | Command::TypeSet { .. }
            | Command::Members(_)
            | Command::Pin(_)
            | Command::Reshard(_)
            | Command::Label(_) => None,
        }
    }

    /// The cause as a phrase for people.
    pub fn text(self) -> &'static str {
        match self {
            Self::Expired => "not renewed within its time to live",
            Self::Closed => "closed by its own process or launcher",
            Self::Superseded => "its process opened a newer session",
        }
    }
}

/// How a session changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Became {
    /// Opened; grants nothing yet (R7).
    Opened,
    /// Renewed for the first time.
    Alive,
    /// The session is leaving: it is chosen for nothing new.
    Draining,
    /// The session has ended, for this cause.
    Ended(Cause),
}

/// How a lease changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LeaseChange {
    /// Granted while no living session held it.
    Granted,
    /// Its holder gave it back.
    Released,
    /// Given by its holder to another session (R23).
    Moved,
    /// The session that held it ended. Only in [`LeaseHistory`]: a session that ends may hold millions.
    Expired,
}

impl LeaseChange {
    /// The change as a word for display.
    pub fn text(self) -> &'static str {
        match self {
            Self::Granted => "granted",
            Self::Released => "released",
            Self::Moved => "moved",
            Self::Expired => "expired",
        }
    }
}

/// What one event is about.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Kind {
    /// The state of a session.
    Session,
    /// The lease of a grain.
    Lease,
    /// The row of a shard.
    Shard,
    /// The leader of a Raft group.
    Leader,
    /// Changes of members.
    Member,
}

/// A filter by kind of event. An empty set matches all.
pub type Kinds = BTreeSet<Kind>;

/// What an event reports, with the details of its kind.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum What {
    /// A session has changed its state.
    Session {
        /// The session that changed.
        session: SessionId,
        /// The node that the session belongs to.
        of: Holder,
        /// What it became.
        became: Became,
    },
    /// A grain's lease has changed. Lease keys are hashes (R31), so only the grain's type is known.
    Lease {
        /// The grain's type, if it is known.
        ty: Option<GrainType>,
        /// How the lease changed.
        change: LeaseChange,
        /// The new holder; after a release, the previous one.
        session: SessionId,
        /// The node of that session.
        of: Holder,
        /// The grant of that session's lease.
        grant: Grant,
        /// The previous holder, if the lease was moved.
        from: Option<Holder>,
    },
    /// A shard's row.
    Shard {
        /// The grain type that the shard belongs to.
        ty: GrainType,
        /// The shard whose row changed.
        shard: ShardId,
        /// The shard's new state.
        state: ShardState,
        /// The shard's holder.
        of: Option<Holder>,
        /// The receiver, while the shard is being revoked.
        to: Option<Holder>,
    },
    /// This member has learnt that a group's leader changed.
    Leader {
        /// The group's name.
        group: &'static str,
        /// The leader's member id and address; `None`: none is known.
        leader: Option<(u64, String)>,
        /// The Raft term in which this was learnt.
        term: u64,
    },
    /// A change of members.
    Member {
        /// begun, given up, ended.
        step: &'static str,
        /// Describes the change, for people.
        text: String,
    },
}

impl What {
    /// The kind of event, by which readers filter.
    pub fn kind(&self) -> Kind {
        match self {
            Self::Session { .. } => Kind::Session,
            Self::Lease { .. } => Kind::Lease,
            Self::Shard { .. } => Kind::Shard,
            Self::Leader { .. } => Kind::Leader,
            Self::Member { .. } => Kind::Member,
        }
    }
}

/// One event in a member's history.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Event {
    /// Counts up with every event of this member's process.
    pub number: u64,
    /// The log entry that caused the event. One entry may cause several.
    pub revision: Revision,
    /// The position among the entry's events, from 1. It is the same on all members, except for leader events, which
    /// follow the entry's own events.
    pub index: u32,
    /// Wall clock of this member when it applied the entry, milliseconds since 1970; 0: in the log already
    /// when it started.
    pub time_ms: u64,
    /// What happened, with its details.
    pub what: What,
}

/// The start of a page of events.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Since {
    /// Above this number of this member's process.
    Number(u64),
    /// Above this entry: the same at every member.
    Revision(Revision),
    /// After this event of this entry.
    Event(Revision, u32),
    /// This many of the newest events.
    Last(usize),
}

/// Some events in order.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Page {
    /// The oldest first.
    pub events: Vec<Event>,
    /// Whether some of the requested events have been discarded.
    pub gap: bool,
    /// The next page starts above this event number.
    pub upto: u64,
}

/// One event in the life of a grain's lease.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LeaseEvent {
    /// The log entry that the event comes from.
    pub revision: Revision,
    /// When this member applied the entry, in milliseconds since 1970; 0 if it was in the log at the start.
    pub time_ms: u64,
    /// How the lease changed.
    pub change: LeaseChange,
    /// The new holder; after an expiry or a release, the previous one.
    pub session: SessionId,
    /// The node of that session.
    pub of: Holder,
    /// The grant of that session's lease.
    pub grant: Grant,
    /// An explanation for display; may be empty.
    pub why: String,
}

/// The events of one grain's lease that a member still has.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LeaseHistory {
    /// The oldest first.
    pub events: Vec<LeaseEvent>,
    /// Nothing before this entry is known.
    pub known_from: Revision,
}
