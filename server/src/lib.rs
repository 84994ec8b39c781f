//! Millet: a virtual-actor platform. This crate is what users depend on.
//!
//! - [`prelude`]: what a file with grains imports.
//! - [`rt`]: what generated code names; not for people.
//! - `node`, `config`, `world`, `adapters`: how a node is put together (feature `server`).
//! - `clients`, `reminders`: users, rooms and stored timers, as grains see them. `edge`: the gateway's parts.
//! - `security`: certificates, tokens, and who may do what with them.
//! - `metrics`: every metric of a node, and their text.
//! - `logs`: a log on standard error (feature `logs`).
//! - `launcher`: starts a node as its child and closes its session when it is proven dead (on Linux).
//!
//! Without default features only `core` and the client remain.

pub use millet_client as client;
pub use millet_core as core;
pub use millet_core::{
    CallError, ErrorKind, GrainId, GrainType, Key, KeyKind, NodeId, PlatformError, Ran, Refusal,
};

#[cfg(feature = "server")]
pub mod adapters;
#[cfg(feature = "server")]
pub mod config;
#[cfg(feature = "server")]
pub mod launcher;
#[cfg(feature = "logs")]
pub mod logs;
#[cfg(feature = "server")]
pub mod metrics;
#[cfg(feature = "server")]
pub mod node;
#[cfg(feature = "server")]
mod ports;
pub mod prelude;
pub mod rt;
#[cfg(feature = "server")]
pub mod security;
#[cfg(feature = "server")]
pub mod world;

#[cfg(feature = "server")]
pub use adapters::json::JsonCaller;
#[cfg(feature = "server")]
pub use millet_directory::Directory;
#[cfg(feature = "server")]
pub use node::{Figures, Memory, Node, NodeBuilder, StartError, Stats};

#[cfg(feature = "server")]
pub use millet_edge as edge;

/// The users and rooms of the client edge, as grains and programs see them.
#[cfg(feature = "server")]
pub mod clients {
    pub use millet_core::Event;
    pub use millet_edge::{login::Presence, protocol::EVERYBODY};
    pub use millet_edge_grains::{
        Client, ClientCtx, RoomHandle, RoomOptions, RoomStatus, UserHandle, UserStatus,
    };
}

/// Calls that are stored, and made when they are due.
#[cfg(feature = "server")]
pub mod reminders {
    pub use millet_reminders::{RemindCtx, Reminder};
}

/// The `#[event]` attribute: what grains push to users and publish in rooms.
#[cfg(feature = "server")]
pub use millet_macros::event;

/// The `#[grain]` attribute: Rust-first grain interfaces.
#[cfg(feature = "server")]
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
#[cfg(feature = "server")]
pub use millet_runtime::states;
