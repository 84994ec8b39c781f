//! The times of ticks, heartbeats and elections.

use std::time::Duration;

/// Times that must be equal on all members. The defaults are those of docs/config.md. With other values, the caller
/// must check that a failover fits into a session's validity (R4).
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
    /// A leader without a quorum pauses its heartbeats for this long. At least leader lease + longest election;
    /// otherwise such a leader blocks all elections while a bridge node still hears it (openraft #2080).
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
