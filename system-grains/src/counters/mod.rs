//! Named counters, and named sequences of unique ids, for the whole cluster.
//!
//! Each name is a row in a table of the grain `millet.Counters`. Names are hashed onto 256 such grains, so that different
//! names are saved in parallel. Each change of a counter is one call and one commit. That would be slow for ids, so
//! sequences use block allocation (hi/lo): a node takes 1,000 ids with one commit, and hands them out from memory.
//!
//! Invariants:
//!
//! - A block is stored as taken before its node gets it, so no id is given out twice.
//! - A block is never given back. A node that stops leaves a gap, and ids are not in time order across nodes.
//! - A block belongs to the node. A transaction that aborts does not roll it back.
//!
//! For example, node A takes the ids 1 to 1,000 and node B those from 1,001. Their callers get 1, 1,001, 2, 1,002. If A
//! restarts, it goes on with 2,001.
//!
//! - `handles`: what grains and programs use.
//! - `blocks`: the ids that a node has taken and not handed out.
//! - `bucket`: the grain that stores some of the names.

mod blocks;
mod bucket;
mod handles;

pub use blocks::Blocks;
pub(crate) use bucket::BUCKETS;
pub use bucket::Overflow;
pub use handles::{CounterCtx, IdSequence, NamedCounter};
use millet_runtime::RuntimeBuilder;

/// Makes a node host counters and sequences. A node that uses them needs the resource [`Blocks`].
pub fn install(builder: RuntimeBuilder) -> RuntimeBuilder {
    builder.grain::<bucket::Bucket>()
}
