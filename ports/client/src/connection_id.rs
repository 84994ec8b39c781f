//! A connection's id, and its stage at the gateway.

use std::fmt;

use millet_core::SessionId;
use serde::{Deserialize, Serialize};

/// One connection. A gateway uses each id for one login at most.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct ConnectionId {
    /// The node session that it lives under (E6).
    pub gateway: SessionId,
    /// Counted by that gateway.
    pub number: u64,
}

impl ConnectionId {
    /// Reads what `Display` has written.
    pub fn parse(text: &str) -> Option<Self> {
        let (gateway, number) = text.split_once('.')?;
        Some(Self { gateway: SessionId(gateway.parse().ok()?), number: number.parse().ok()? })
    }
}

impl fmt::Display for ConnectionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.gateway.0, self.number)
    }
}

/// The state of a connection at its gateway. The variants are in the order in which it passes them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize)]
pub enum Stage {
    /// No login has begun.
    #[default]
    Anonymous,
    /// It waits for the answer to its login.
    Waiting,
    /// Its user is logged in.
    Open,
    /// Nothing is read from it, but calls may be under way.
    Closing,
    /// None of its calls can start any more.
    Ended,
}
