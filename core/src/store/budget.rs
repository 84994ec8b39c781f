//! The two budgets of an inbox, so that messages for tomorrow leave room for those of today. Stores keep the counts.

use super::{MessageId, StoreError};
use crate::{GrainId, limits};

/// Which limit of an inbox a message must fit.
///
/// Parked messages count toward both. Parking is never refused, so only that bounds a receiver whose turns all fail.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Budget {
    /// For messages without a time.
    Immediate,
    /// For messages with a time, also once it has passed.
    Timed,
}

impl Budget {
    /// The budget of a message that is sent with this time.
    pub fn of(due_ms: u64) -> Self {
        if due_ms == 0 { Self::Immediate } else { Self::Timed }
    }

    /// Whether a stored message with this time uses the budget.
    pub fn counts(self, due_ms: u64) -> bool {
        self == Self::of(due_ms) || due_ms == MessageId::NEVER_MS
    }

    /// The number of messages at which it is used up.
    pub fn limit(self) -> usize {
        match self {
            Self::Immediate => limits::INBOX_MESSAGES,
            Self::Timed => limits::INBOX_TIMED_MESSAGES,
        }
    }

    /// What a commit gets once it is used up.
    pub fn refusal(self, receiver: &GrainId) -> StoreError {
        match self {
            Self::Immediate => StoreError::full_inbox(receiver),
            Self::Timed => StoreError::full_of_timed(receiver),
        }
    }
}
