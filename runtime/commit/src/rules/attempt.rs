//! The ids of transactions and of their attempts, and the verdict that ends an attempt.

use millet_core::{SessionId, sabotage};
use serde::{Deserialize, Serialize};

/// Names a transaction. The lower one is the older. Clocks that differ make the order unfair, never unsafe.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct Timestamp {
    /// When it began.
    pub wall_ms: u64,
    /// The session of its coordinator.
    pub session: SessionId,
    /// Counts within that session's process.
    pub number: u64,
}

/// One try of a transaction. The next begins only when this one can no longer change anything.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct Attempt {
    /// Its transaction.
    pub timestamp: Timestamp,
    /// How many came before it.
    pub count: u32,
}

impl Attempt {
    /// The next try, at this time. It keeps its timestamp, so that it becomes the oldest and wins every conflict (T8).
    #[must_use]
    pub fn next(mut self, now_ms: u64) -> Self {
        sabotage!(T8Age, self.timestamp.wall_ms = now_ms);
        Self { count: self.count + 1, ..self }
    }
}

/// How an attempt has ended.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Verdict {
    /// Its changes are stored.
    Committed,
    /// They are not, and never will be.
    Aborted,
    /// As `Aborted`, because the store has refused a token or a version. Each grain checks whether it was its own.
    Stale,
    /// They may be stored, now or later. A grain that hears nothing takes this for the verdict.
    Unknown,
}
