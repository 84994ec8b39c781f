//! What nodes tell each other about their links (G14).
//!
//! A link can stay broken while both of its ends keep their sessions. Then no session expires, and calls fail for ever. So
//! every node probes its peers, and reports the links that fail with its keepalives (N3). The metadata leader answers with
//! the node's [`Standing`] (N4). Members also exchange a [`MemberView`] in their probes, from which each decides whether it
//! should lead (N1, N7).
//!
//! No safety rests on any of this. A report can cost a node its work, but never ends a session early (R18).
//!
//! A peer is named by its advertised address. All times are parts of the session's TTL.

use std::{collections::BTreeMap, time::Duration};

/// The most peers that a node probes beside the members, and so the most that a report names.
pub const PROBED_PEERS: usize = 32;
/// What a probe carries each way. HTTP/2 may write the first KiB apart, and the rest is still longer than a usual packet.
pub static PROBE_PADDING: [u8; 3072] = [0; 3072];
/// Probes run in rounds, so many in a TTL.
pub const ROUNDS_IN_TTL: u32 = 4;

/// What a node says with each keepalive.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LinkReport {
    /// The peers that have answered no probe for a TTL.
    pub failing: Vec<String>,
    /// Its link to the database.
    pub database: DatabaseLink,
    /// It takes no grains and is not ready, because a leader has told it so.
    pub is_set_aside: bool,
    /// It has been set aside before.
    pub was_set_aside: bool,
    /// It has activations or shards.
    pub holds_grains: bool,
    /// It holds clients' connections.
    pub is_gateway: bool,
}

/// A node's link to its database.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum DatabaseLink {
    /// The node has no database, or the last answer is neither recent nor a TTL old.
    #[default]
    Unknown,
    /// The database has just answered.
    Works,
    /// It has not answered for a TTL.
    Fails,
}

/// The leader's answer to a [`LinkReport`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Standing {
    /// Its links to the serving nodes hold.
    Clear,
    /// It must give up its grains, and take no calls.
    SetAside,
    /// It must serve again at once, because too few others are left (N5).
    Needed,
}

/// A member's links, as it tells the other members.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MemberView {
    /// As in [`LinkReport::failing`].
    pub failing: Vec<String>,
    /// How many peers have left a probe unanswered for a round or longer.
    pub doubtful_count: u32,
    /// The shortest recent round trip to each member that answers.
    pub round_trips: BTreeMap<String, Duration>,
    /// It is in the zone in which leaders are wanted.
    pub is_preferred: bool,
}
