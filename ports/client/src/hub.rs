//! A subscriber's cursor in a gateway's copy of a stream. Pure.
//!
//! A member has a cursor instead of a queue (E16). Replay after a resume and live delivery are the same read from that
//! cursor, so no message is lost or repeated between the two (E13).

use millet_core::sabotage;

use crate::stream::{Position, Tail};

/// A member's cursor: where its next read of the copy begins.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Place {
    /// After this position.
    At(Position),
    /// Up to this many messages before this position, as far as they are kept.
    Before(Position, u32),
    /// At the copy's end, but not before this position.
    Newest(Position),
}

/// Why messages are missing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Gap {
    /// The stream's owner has crashed; its last messages may be lost.
    NewStream,
    /// The messages after the member's place are no longer kept.
    FellBehind,
}

impl Place {
    /// For a client that shows a position. It gets nothing from before the place that it was given (E27).
    #[must_use]
    pub fn resumed(self, shown: Position) -> Self {
        Self::At(shown.max(self.earliest()))
    }

    /// The member gets nothing up to this position.
    pub(crate) fn earliest(self) -> Position {
        match self {
            Self::At(since) | Self::Newest(since) => since,
            Self::Before(since, count) => back(since, count),
        }
    }

    /// Moves to the copy's start if all that the member has missed has newer values in the copy. True if it has moved.
    pub(crate) fn skip_replaced(&mut self, copy: &Tail) -> bool {
        let moves = matches!(*self, Self::At(at) if at < copy.base() && at >= copy.complete_from());
        if moves {
            *self = Self::At(copy.base());
        }
        moves
    }

    /// Finds the place in the copy. The member gets the gap, if any, and then what follows the position. `None`: the
    /// copy does not reach the place yet.
    pub fn seek(&mut self, copy: &Tail) -> Option<(Position, Option<Gap>)> {
        let (base, head) = (copy.base(), copy.head());
        let at = match *self {
            Self::At(at) => at,
            Self::Newest(earliest) => head.max(earliest),
            Self::Before(since, _) if since > head => return None,
            Self::Before(since, count) => back(since, count).max(base).min(since),
        };
        let found = match at.stream == head.stream {
            true if at < base => Some((head, Some(Gap::FellBehind))),
            true if at > head => None,
            true => Some((at, None)),
            false if at > head => None,
            false => Some((base, Some(Gap::NewStream))),
        };
        sabotage!(E13Place, let found = found.or((at.stream == head.stream).then_some((head, None))));
        sabotage!(E14, let found = found.or((at.stream != head.stream).then_some((base, Some(Gap::NewStream)))));
        debug_assert!(
            found.is_none_or(|(at, _)| (base..=head).contains(&at)),
            "a member reads within the copy"
        );
        *self = Self::At(found.map_or(at, |(at, _)| at));
        found
    }

    /// Moves the cursor past the messages that were delivered since [`Place::seek`].
    pub fn advance(&mut self, messages: u64) {
        if let Self::At(at) = self {
            at.offset += messages;
            sabotage!(E13Step, *self = Self::Newest(*at));
        }
    }
}

fn back(from: Position, count: u32) -> Position {
    Position { offset: from.offset.saturating_sub(count.into()), ..from }
}
