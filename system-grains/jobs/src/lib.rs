//! Jobs, which call one method on many grains, once each (docs/operate/jobs.md). Only the admin service calls them.
//!
//! - `job`: the grain of one job. `plan`: its counts and decisions; pure.
//! - `calls`: finds out what has become of a call.

mod calls;
mod job;
mod plan;

use millet_runtime::RuntimeBuilder;

pub use job::{Job, JobRef, JobService, ListPart};
pub use plan::{BATCH, Call, Change, MAX_RATE, Pace, Progress, State};

/// Makes a node host jobs.
pub fn install(builder: RuntimeBuilder) -> RuntimeBuilder {
    builder.grain::<Job>()
}

/// What generated code names; users' code finds it in `millet`, which depends on this crate.
mod rt {
    pub(crate) use ::serde;
    pub(crate) use bytes::Bytes;
    pub(crate) use millet_client::codec;
    pub(crate) use millet_core::*;
    pub(crate) use millet_runtime::{slot::*, *};
}
