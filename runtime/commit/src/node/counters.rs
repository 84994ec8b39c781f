//! What a node counts of sends, transactions and requests with an id.

/// A count since the node's start.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Counter {
    /// Messages that a commit has added to an inbox.
    Sent,
    /// Messages that a commit has removed from an inbox.
    Taken,
    /// Tries of a message that have failed.
    MessageFailures,
    /// Messages that were parked.
    Parked,
    /// Receivers that could not be woken, and wait for a sweep.
    WakesMissed,
    /// Transactions that began here and took effect.
    Committed,
    /// Those that ended without effect.
    Aborted,
    /// Those whose outcome is unknown.
    InDoubt,
    /// Attempts that were rolled back and retried.
    Repeated,
    /// Requests with an id that got a stored answer.
    Replayed,
}

impl Counter {
    pub(crate) const COUNT: usize = Self::Replayed as usize + 1;
}
