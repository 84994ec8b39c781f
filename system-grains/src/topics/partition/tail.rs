//! The newest rows of a partition, in memory. Pure. A turn that is taken back leaves its rows here, beyond the head.

use std::{collections::VecDeque, sync::Arc};

use crate::topics::log::{Chunk, bytes_of};

/// A reader that is further behind gets its messages from the store.
const TAIL_BYTES: usize = 2 * 1024 * 1024;

#[derive(Default)]
pub(super) struct Tail {
    /// Without a gap.
    chunks: VecDeque<Arc<Chunk>>,
    bytes: usize,
}

impl Tail {
    pub(super) fn push(&mut self, chunk: Arc<Chunk>) {
        if self.chunks.back().is_some_and(|last| last.end() != chunk.first) {
            *self = Self::default();
        }
        self.bytes += bytes_of(&chunk.records);
        self.chunks.push_back(chunk);
        while self.bytes > TAIL_BYTES
            && let Some(oldest) = self.chunks.pop_front()
        {
            self.bytes -= bytes_of(&oldest.records);
        }
    }

    /// The rows from that with the offset `from` up to `end`, if it has the first.
    pub(super) fn rows(&self, from: u64, end: u64) -> Option<impl Iterator<Item = &Chunk>> {
        let at = self.chunks.partition_point(|chunk| chunk.end() <= from);
        let rows = self.chunks.range(at..).map(Arc::as_ref).take_while(move |chunk| chunk.end() <= end);
        (self.chunks.get(at)?.first <= from).then_some(rows)
    }
}
