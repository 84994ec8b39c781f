//! What the end of a commit means for a transaction, and what a verdict means for a held grain (T1, T2, T6). Pure.

use millet_core::{sabotage, store::StoreError};

use super::Verdict;

/// The verdict that follows from a store's answer. A commit without changes has no effect, whenever it arrives.
pub fn verdict(stored: &Result<(), StoreError>, has_changes: bool) -> Verdict {
    sabotage!(T6, let has_changes = false);
    match stored {
        Ok(()) => Verdict::Committed,
        Err(StoreError::Unknown(_)) if has_changes => Verdict::Unknown,
        Err(StoreError::Fenced { .. } | StoreError::SessionEnded(_) | StoreError::Version { .. }) => {
            Verdict::Stale
        }
        Err(_) => Verdict::Aborted,
    }
}

/// What a held grain does with its changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ending {
    /// Counts them as stored.
    Keep,
    /// Rolls them back.
    Restore,
    /// Rolls them back, and asks the store whether its token and versions still hold.
    RestoreAndCheck,
    /// Ends its activation.
    End {
        /// The next one opens its states, which fences a late commit.
        next_opens: bool,
    },
}

/// `has_handed`: an answer of the grain has carried a change.
pub fn of(verdict: Verdict, has_handed: bool) -> Ending {
    let next_opens = true;
    sabotage!(T1, let has_handed = false);
    sabotage!(T2, let next_opens = false);
    match verdict {
        Verdict::Committed => Ending::Keep,
        Verdict::Unknown if has_handed => Ending::End { next_opens },
        // If a reader changes afterwards, the commit's check of its version fails.
        Verdict::Aborted | Verdict::Unknown => Ending::Restore,
        Verdict::Stale => Ending::RestoreAndCheck,
    }
}
