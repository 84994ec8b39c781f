//! Confirmed pushes (C3): events that are stored until a client of their user has handled them.
//!
//! - `push`: an event with its expiry. `handle`: how grains and programs push one.
//! - `outbox`: the grain `millet.Outbox`, from which clients fetch. `head`: its bounds and counts; pure.
//! - `hint`: tells a connected client to fetch.

mod handle;
mod head;
mod hint;
mod outbox;
mod push;

use millet_runtime::RuntimeBuilder;

pub use handle::ConfirmedPush;
pub use head::{OutboxStatus, is_full};
pub use outbox::OutboxService;
pub use push::{Confirmed, DEFAULT_EXPIRY, IntoConfirmed};

/// The resource of a node that is built for confirmed pushes.
pub struct Installed;

/// Makes a node host outboxes.
pub fn install(builder: RuntimeBuilder) -> RuntimeBuilder {
    builder.grain::<outbox::Outbox>().resource(millet_edge_grains::MissedPushes::default())
}

/// What generated code names; users' code finds it in `millet`, which depends on this crate.
mod rt {
    pub(crate) use ::serde;
    pub(crate) use bytes::Bytes;
    pub(crate) use millet_client::codec;
    pub(crate) use millet_core::*;
    pub(crate) use millet_runtime::{slot::*, *};
}
