//! Pushes from a back office: the interface `millet.Push` on the port `api` (docs/clients/back-office.md).
//!
//! - `api`: the pool that callers reach. `request`: checks what they ask for; pure.
//! - `job`: the grain of one push, under its idempotency key. `plan`: its decisions; pure. `progress`: what callers see.
//! - `delivery`: one try for one user or room.

mod api;
mod delivery;
mod job;
mod plan;
mod progress;
mod request;

use millet_core::{ErrorKind, PlatformError};
use millet_runtime::RuntimeBuilder;

pub use api::{
    PushRef, PushService,
    push::{Cancel, CancelArgs, Pause, PauseArgs, Resume, ResumeArgs, Send, SendArgs, Status, StatusArgs},
};
pub use progress::{Problem, Progress, State};
pub use request::Audience;

/// Makes a node host pushes. They need users, rooms and reminders.
pub fn install(builder: RuntimeBuilder) -> RuntimeBuilder {
    builder.grain::<api::Push>().grain::<job::Job>()
}

fn bad(why: impl Into<String>) -> PlatformError {
    ErrorKind::BadArgument { why: why.into() }.into()
}

/// What generated code names; users' code finds it in `millet`, which depends on this crate.
mod rt {
    pub(crate) use ::serde;
    pub(crate) use bytes::Bytes;
    pub(crate) use millet_client::codec;
    pub(crate) use millet_core::*;
    pub(crate) use millet_runtime::{slot::*, *};
}
