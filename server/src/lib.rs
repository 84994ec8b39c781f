//! Millet: a virtual-actor platform. This crate is what users depend on.
//!
//! - [`prelude`]: what a file with grains imports.
//! - [`rt`]: what generated code names; not for people.
//! - `node`, `config`, `world`, `adapters`: how a node is put together (feature `server`).
//! - `clients`, `reminders`: users, rooms and stored timers, as grains see them. `edge`: the gateway's parts.
//! - `placement`: rules of one's own, and calls to many grains.
//! - `testing`: clusters in one process, crashes, and time that a test moves.
//! - `security`: certificates, tokens, and who may do what with them.
//! - `metrics`: every metric of a node, and their text.
//! - `logs`: a log on standard error (feature `logs`).
//! - `launcher`: starts a node as its child and closes its session when it is proven dead (on Linux).
//!
//! Without default features only `core` and the client remain. The package `millet-lite` builds the same sources
//! without Raft (feature `cluster`) or TLS (feature `tls`).

#![cfg_attr(not(feature = "tls"), allow(unused, reason = "what only the parts that are left out use"))]

pub use millet_client as client;
pub use millet_core as core;
pub use millet_core::{
    CallError, ErrorKind, GrainId, GrainType, Key, KeyKind, NodeId, PlatformError, Ran, Refusal,
};

#[cfg(feature = "node")]
pub mod adapters;
#[cfg(feature = "node")]
pub mod config;
#[cfg(feature = "node")]
pub mod launcher;
#[cfg(feature = "logs")]
pub mod logs;
#[cfg(feature = "cluster")]
pub mod metrics;
#[cfg(feature = "node")]
pub mod node;
pub mod prelude;
#[cfg(feature = "node")]
mod rights;
pub mod rt;
#[cfg(feature = "node")]
pub mod security;
#[cfg(feature = "node")]
pub mod testing;
#[cfg(feature = "node")]
pub mod world;

#[cfg(feature = "node")]
pub use adapters::json::JsonCaller;
#[cfg(feature = "node")]
pub use millet_directory::Directory;
#[cfg(feature = "node")]
pub use node::{Figures, Memory, Node, NodeBuilder, StartError, Stats};

#[cfg(feature = "node")]
pub use millet_edge as edge;

/// The users and rooms of the client edge, as grains and programs see them.
#[cfg(feature = "node")]
pub mod clients {
    pub use millet_core::Event;
    pub use millet_edge::{login::Presence, protocol::EVERYBODY};
    pub use millet_edge_grains::{
        Client, ClientCtx, RoomHandle, RoomOptions, RoomStatus, UserHandle, UserStatus,
    };
}

/// Calls that are stored, and made when they are due.
#[cfg(feature = "node")]
pub mod reminders {
    pub use millet_reminders::{Missed, RemindCtx, Reminded, Reminder, ReminderInfo, Schedule};
}

/// Where grains run, and calls to many of them.
#[cfg(feature = "node")]
pub mod placement {
    pub use millet_runtime::{Host, Many, Placement, Replies, Routed, To};
}

/// The `#[event]` attribute: what grains push to users and publish in rooms.
#[cfg(feature = "node")]
pub use millet_macros::event;

/// The `#[grain]` attribute: Rust-first grain interfaces.
#[cfg(feature = "node")]
pub use millet_macros::grain;

/// Includes what `millet_stub_gen::proto::compile` generated in `build.rs`: all packages, each as a module in the one
/// that its name says, or one package by its name.
///
/// ```text
/// pub mod pb { millet::include_grains!(); }               // pb::game::lobby::Ticket
/// pub mod realm { millet::include_grains!("realm"); }     // realm::Profile
/// ```
/// Packages that import one another need the first form, or modules of yours that are nested in the same way.
#[macro_export]
macro_rules! include_grains {
    () => {
        include!(concat!(env!("OUT_DIR"), "/all-packages.rs"));
    };
    ($package:literal) => {
        include!(concat!(env!("OUT_DIR"), "/", $package, ".rs"));
    };
}

/// Lists a grain's persistent fields: `millet::states!(profile, inventory);` inside `impl Grain for …`.
#[cfg(feature = "node")]
pub use millet_runtime::states;

/// What a periodic timer does with ticks that are overdue.
#[cfg(feature = "node")]
pub use millet_runtime::LateTicks;
/// What the hooks of a migration fill and read.
#[cfg(feature = "node")]
pub use millet_runtime::PackedMemory;
/// Lists the fields that a grain takes along when it moves: `millet::migrates!(board);` inside `impl Grain for …`.
#[cfg(feature = "node")]
pub use millet_runtime::migrates;
