//! Named counters, and named sequences of ids that nodes take in blocks. Each name is a row of a table.
//!
//! - `handles`: what grains and programs use.
//! - `blocks`: the ids that a node has taken and not handed out.
//! - `bucket`: the grain that stores some of the names.

mod blocks;
mod bucket;
mod handles;

use millet_runtime::RuntimeBuilder;

pub use blocks::Blocks;
pub use bucket::Overflow;
pub use handles::{CounterCtx, IdSequence, NamedCounter};

/// Makes a node host counters and sequences. A node that uses them needs the resource [`Blocks`].
pub fn install(builder: RuntimeBuilder) -> RuntimeBuilder {
    builder.grain::<bucket::Bucket>()
}

/// What generated code names; users' code finds it in `millet`, which depends on this crate.
mod rt {
    pub(crate) use ::serde;
    pub(crate) use bytes::Bytes;
    pub(crate) use millet_client::codec;
    pub(crate) use millet_core::*;
    pub(crate) use millet_runtime::{slot::*, *};
}
