//! Millet's own grains, and the work that runs beside users' grains. The grains use the same API as a user's.
//!
//! - [`reminders`]: calls that are stored, and made when they are due.
//! - [`counters`]: named counters, and blocks of ids.
//! - [`indexes`]: typed queries across grains, and claims of unique keys.
//! - [`tasks`]: processes of many steps, which a grain stores in a table.
//! - [`topics`]: stored messages with partitions and cursors.
//! - [`players`]: the users and rooms behind players' connections.
//! - [`outbox`]: confirmed pushes, which are stored until a client has handled them.
//! - [`push`]: pushes from a back office.
//! - [`jobs`]: one method called on many grains.
//! - [`data`]: lists, exports, imports, erasure and expiry, for any store.
//! - [`views`]: computes the views that clients watch.
//!
//! No module knows a socket, Raft, or which store it runs on. `contributing/crates.md` says which may import which.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, reason = "only the World touches the outside"))]

pub mod counters;
pub mod data;
pub mod indexes;
pub mod jobs;
pub mod outbox;
pub mod players;
pub mod push;
pub mod reminders;
pub mod tasks;
pub mod topics;
pub mod views;

/// What generated code names. A user's code finds it in `millet`, which depends on this crate.
mod rt {
    pub(crate) use ::serde;
    pub(crate) use bytes::Bytes;
    pub(crate) use millet_codec::calls as codec;
    pub(crate) use millet_core::*;
    pub(crate) use millet_runtime::{slot::*, *};
}
