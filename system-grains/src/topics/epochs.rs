//! Tells a subscriber's cursor that its partition was erased, or set back by an import. Pure.
//!
//! Both use offsets again, and both end the partition's activation. So the partition notes where each activation began to
//! append, and a feed remembers the last of these that it has seen.

use millet_core::Epoch;
use serde::{Deserialize, Serialize};

/// The activations that a partition remembers. Each wakes all feeds, so none is that far behind.
const KEPT: usize = 16;

/// Each activation that has appended, with its first offset. The oldest is first.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Epochs(Vec<(Epoch, u64)>);

/// What a feed has last seen of its partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Seen {
    pub(crate) epoch: Epoch,
    /// The offset after the last message.
    end: u64,
}

/// Where a feed goes on.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Resume {
    At {
        next: u64,
        missed: u64,
    },
    /// The partition has lost messages and has no new ones. An import may still bring them back.
    AfterNextAppend,
}

impl Epochs {
    pub(crate) fn seen(&self, end: u64) -> Seen {
        Seen { epoch: self.0.last().map(|(epoch, _)| *epoch).unwrap_or_default(), end }
    }

    pub(crate) fn begin(&mut self, epoch: Epoch, first: u64) {
        self.0.drain(..self.0.len().saturating_sub(KEPT - 1));
        self.0.push((epoch, first));
    }

    /// For a feed whose cursor is `next`, in a partition that ends at `end`.
    pub(crate) fn resume(&self, seen: Option<Seen>, next: u64, end: u64) -> Resume {
        let (seen_end, later) = match seen {
            Some(seen) => (seen.end, self.first_after(seen.epoch)),
            // The cursor of an older build shows a loss only while it lies beyond the end.
            None => (next, self.0.last().map(|(_, first)| *first).filter(|_| next > end)),
        };
        // Below this offset the messages are those that the feed has seen.
        let common_end = later.unwrap_or(end);
        if common_end >= seen_end {
            return Resume::At { next, missed: 0 };
        }
        if later.is_none() && next >= end {
            return Resume::AfterNextAppend;
        }
        // Messages may have come and gone since the feed's last look, so a loss never counts as none.
        Resume::At {
            next: next.min(common_end),
            missed: seen_end.saturating_sub(next.max(common_end)).max(1),
        }
    }

    /// The first offset that an activation after this one has given out.
    fn first_after(&self, seen: Epoch) -> Option<u64> {
        // An import from another cluster brings epochs that are out of order.
        let own = self.0.iter().rposition(|(epoch, _)| *epoch == seen);
        let before = own.or_else(|| self.0.iter().rposition(|(epoch, _)| *epoch < seen));
        self.0.get(before.map_or(0, |at| at + 1)).map(|(_, first)| *first)
    }
}
