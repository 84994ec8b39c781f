//! The newest patches of a view. A reader that is further behind gets a snapshot.

use std::collections::VecDeque;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The most patches that are kept, and their most bytes together. The newest one stays whatever its size.
const PATCHES: usize = 32;
const BYTES: usize = 32 * 1024;

/// Names one value of a view.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Version {
    /// A random number for each unbroken series of patches.
    pub series: u64,
    /// How many patches of the series lead to it.
    pub count: u64,
}

/// The patches that lead to a version.
#[derive(Debug)]
pub struct History {
    head: Version,
    patches: VecDeque<Bytes>,
    bytes: usize,
}

impl History {
    /// Without patches.
    pub fn at(head: Version) -> Self {
        Self { head, patches: VecDeque::new(), bytes: 0 }
    }

    /// The newest version.
    pub fn head(&self) -> Version {
        self.head
    }

    /// Adds the patch that makes the next version.
    pub fn push(&mut self, patch: Bytes) {
        self.head.count += 1;
        self.bytes += patch.len();
        while (self.patches.len() >= PATCHES || self.bytes > BYTES)
            && let Some(oldest) = self.patches.pop_front()
        {
            self.bytes -= oldest.len();
        }
        self.patches.push_back(patch);
        debug_assert!(self.patches.len() <= PATCHES, "the number of patches is bounded");
        debug_assert!(
            self.bytes <= BYTES || self.patches.len() == 1,
            "only a lone patch may exceed the bytes"
        );
    }

    /// The patches from a version to the newest, if all are kept.
    pub fn after(&self, from: Version) -> Option<impl Iterator<Item = &Bytes>> {
        let behind = self.head.count.checked_sub(from.count).filter(|_| from.series == self.head.series)?;
        Some(self.patches.range(self.patches.len().checked_sub(behind.try_into().ok()?)?..))
    }

    /// The bytes of its patches.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}
