//! The times of ticks, heartbeats and elections.

use std::time::Duration;

/// Times that every member keeps alike. The defaults are those of docs/config.md; whoever sets others has
/// checked that a failover fits into a session's validity (R4).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Timing {
    /// Between two Ticks.
    pub tick: Duration,
    /// Between two heartbeats of a leader.
    pub heartbeat: Duration,
    /// Shortest random election timeout.
    pub election_min: Duration,
    /// Longest random election timeout.
    pub election_max: Duration,
    /// A leader that hears no quorum pauses its heartbeats for this long. At least leader lease + longest election:
    /// else a leader without quorum, heard by a bridge node, keeps everybody from electing (openraft #2080).
    pub quorum_probe: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            tick: Duration::from_millis(100),
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_millis(300),
            election_max: Duration::from_millis(600),
            quorum_probe: Duration::from_millis(1_300),
        }
    }
}
