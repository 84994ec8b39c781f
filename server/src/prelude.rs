//! What a file with grains imports: `use millet::prelude::*;`.

pub use millet_core::{CallError, ErrorKind, GrainId, Key, PlatformError, Ran, Refusal};

#[cfg(feature = "node")]
pub use millet_runtime::{
    Create, Ctx, EndReason, Exclusive, Grain, GrainOptions, GrainRef, Persist, Persistent, Placement,
};

#[cfg(feature = "node")]
pub use crate::{adapters::json::JsonCaller, clients::ClientCtx, node::Node, reminders::RemindCtx};
