//! The ids that a node has taken and not handed out yet. They are never given back, so losing them only leaves a gap.

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use parking_lot::Mutex;

/// The sequences of which a node keeps a block. For one more it drops the block of another.
const SEQUENCES: usize = 16_384;

/// Locked while it is refilled, so that callers who find it empty share one new block.
pub(crate) type Block = Arc<tokio::sync::Mutex<Range<u64>>>;

/// A resource of every node that uses counters or sequences.
#[derive(Default)]
pub struct Blocks(Mutex<BTreeMap<String, Block>>);

impl Blocks {
    pub(crate) fn of(&self, name: &str) -> Block {
        let mut blocks = self.0.lock();
        if let Some(block) = blocks.get(name) {
            return block.clone();
        }
        if blocks.len() >= SEQUENCES {
            blocks.pop_first();
        }
        blocks.entry(name.to_owned()).or_default().clone()
    }
}
