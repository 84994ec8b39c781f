//! Which queue takes a transaction's commit, and what the transaction waits for first (Q6, Q8). Pure.

use millet_core::{ErrorKind, PlatformError, Ran, SessionId, sabotage};
use serde::{Deserialize, Serialize};

use super::{Verdict, members::Member};

/// What has become of a commit that was handed to a queue.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Handed {
    /// The queue has not taken it, and has freed no grain.
    Declined,
    /// It is stored.
    Stored,
    /// It stood on a commit that has failed, and was never sent (Q3).
    Dropped(String),
    /// The store has refused it for certain, or a commit that was merged with it (Q9).
    Refused(String),
    /// It may be stored, now or later.
    Unknown(String),
}

impl Handed {
    /// For the grains that are still held. `None` if the commit is yet to be stored.
    pub fn verdict(&self, has_changes: bool) -> Option<Verdict> {
        match self {
            Self::Declined => None,
            Self::Stored => Some(Verdict::Committed),
            Self::Refused(_) => Some(Verdict::Stale),
            Self::Unknown(_) if has_changes => Some(Verdict::Unknown),
            Self::Unknown(_) | Self::Dropped(_) => Some(Verdict::Aborted),
        }
    }

    /// For a hand-over that has failed. It is sent only once, so a refusal is never that of a repeat (Q6).
    pub fn of(error: &PlatformError) -> Self {
        sabotage!(Q6, return Self::Dropped(error.to_string()));
        // A deadline says only that the grain's turn has not ended.
        let is_certain =
            error.ran() == Ran::No && !matches!(error.kind(), ErrorKind::DeadlineExceeded { .. });
        if is_certain { Self::Declined } else { Self::Unknown(error.to_string()) }
    }
}

/// The session whose queue takes the commit: that of the most contested grain, and rather the coordinator's `own`.
/// `None` if nobody waits. The coordinator then stores the commit, and a refusal ends no activation.
pub fn queue_of(held: &[Member], own: SessionId) -> Option<SessionId> {
    let contested = held.iter().filter(|member| member.standing.is_offered && member.standing.contention > 0);
    Some(contested.max_by_key(|member| (member.standing.contention, member.session == own))?.session)
}

/// Whether that queue frees this grain when it takes the commit.
pub fn is_released(member: &Member, queue: Option<SessionId>) -> bool {
    member.standing.is_offered && Some(member.session) == queue
}

/// Whether the grain's earlier changes must be stored before the commit leaves, while the attempt still holds it (Q8).
pub fn must_settle(member: &Member, queue: Option<SessionId>) -> bool {
    sabotage!(Q8, return false);
    member.standing.is_ahead && !is_released(member, queue)
}
