//! Millet: a virtual-actor platform. This crate is what users depend on.
//!
//! - [`all`]: what a file with grains imports. [`prelude`] is a part of it.
//! - [`rt`]: what generated code names; not for people.
//! - `node`, `config`, `world`, `adapters`: how a node is put together (feature `server`).
//! - `clients`, `reminders`: users, rooms and stored timers, as grains see them. `edge`: the gateway's parts.
//! - `tasks`: processes of many steps that outlive crashes and deploys.
//! - `indexes`: queries across grains.
//! - `callers`: the verified token behind a call from outside.
//! - `placement`: rules of one's own, and calls to many grains.
//! - `testing`: clusters in one process, crashes, and time that a test moves.
//! - `security`: certificates, tokens, and who may do what with them.
//! - `metrics`: every metric of a node, and their text.
//! - `logs`: a log on standard error (feature `logs`).
//! - `launcher`: starts a node as its child and closes its session when it is proven dead (on Linux).
//!
//! Without default features only `core` and the client remain. This crate only re-exports. The package `millet-lite`
//! has the same paths, with Raft (feature `cluster`) and TLS (feature `tls`) left out unless they are asked for.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, reason = "only the World touches the outside"))]
// The examples here are copies of compiled code, which tidy compares. `cargo test --doc` cannot build them alone.
#![cfg(not(doctest))]

pub mod all;
pub mod prelude;
pub mod rt;

#[cfg(feature = "node")]
#[doc(no_inline)]
pub use millet_assembly::edge;
#[cfg(feature = "node")]
pub use millet_assembly::*;
pub use millet_client as client;
pub use millet_client::stream;
pub use millet_core as core;
pub use millet_core::{
    CallError, ErrorKind, GrainId, GrainType, Key, KeyKind, NodeId, PlatformError, Ran, Refusal,
};

/// Includes what `millet_stub_gen::proto::compile` generated in `build.rs`: all packages, each as a module in the one
/// that its name says, or one package by its name.
///
/// ```
/// pub mod pb {
///     millet::include_grains!();
/// }
/// ```
/// That gives `pb::game::lobby::Ticket`. For the package `game` alone, with its types directly in `pb`:
/// ```
/// pub mod pb {
///     millet::include_grains!("game");
/// }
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
