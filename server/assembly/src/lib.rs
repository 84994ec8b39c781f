//! Puts a node together from the runtime, the stores and the ports. Programs name all of this through the package
//! `millet` or `millet-lite`.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, reason = "only the World touches the outside"))]
#![cfg_attr(not(feature = "tls"), allow(unused, reason = "only the parts that are left out use it"))]

pub mod adapters;
pub mod callers;
mod deploys;
pub mod launcher;
#[cfg(feature = "logs")]
pub mod logs;
pub mod node;
mod system_grains;
pub mod testing;

pub use adapters::json::JsonCaller;
#[cfg(feature = "cluster")]
pub use millet_admin::metrics;
pub use millet_directory::Directory;
pub use millet_edge as edge;
#[doc(inline)]
pub use millet_ports::security;
#[doc(inline)]
pub use millet_runtime::hooks;
#[doc(inline)]
pub use millet_world as world;
pub use node::{ConsolePage, DataFile, Figures, Memory, Node, NodeBuilder, StartError, Stats};
pub use system_grains::*;

/// A node's settings: a TOML file, overridden by the environment (`MILLET_SECTION_KEY`), and parsed once at the start.
pub mod config {
    #[doc(inline)]
    pub use millet_world::config::*;
}

/// What a build stores and serves, and what breaks between two builds.
pub mod manifest {
    pub use millet_codec::manifest::{Finding, Manifest, ManifestError, Report, Severity, Stage, compare};

    #[cfg(feature = "cluster")]
    pub use crate::deploys::live::{CheckError, CheckOptions};
}

/// Where grains run, calls to many of them, and hooks for shards.
pub mod placement {
    pub use millet_directory::{Shard, ShardEnd};
    pub use millet_runtime::{Grains, Host, Many, Placement, Replies, Routed, To};

    pub use crate::node::ShardHook;
}

/// The `#[event]` attribute: what grains push to users and publish in rooms.
pub use millet_macros::event;
/// The `#[grain]` attribute: Rust-first grain interfaces.
pub use millet_macros::grain;
/// The `#[interface]` attribute: methods that several grain types have.
pub use millet_macros::interface;
/// What a periodic timer does with ticks that are overdue.
pub use millet_runtime::LateTicks;
/// What a method returns that answers after a wait: `ctx.later(wait, then)`.
pub use millet_runtime::Later;
/// What the hooks of a migration fill and read.
pub use millet_runtime::PackedMemory;
/// What `ctx.timer` returns: it cancels the timer.
pub use millet_runtime::TimerHandle;
/// Lists the fields that a grain takes along when it moves: `millet::migrates!(board);` inside `impl Grain for …`.
pub use millet_runtime::migrates;
/// Makes a struct the key of a table: `millet::row_key!(ItemId);`.
pub use millet_runtime::row_key;
/// Lists a grain's persistent fields: `millet::states!(profile, inventory);` inside `impl Grain for …`.
pub use millet_runtime::states;
// Not in the prelude, where they would clash with a `Table` or an `Address` that a program imports with `*`.
pub use millet_runtime::{
    Address, AddressReceiver, Addressee, PagedTable, RefOptions, RowKey, RowValue, Table,
};

/// What `millet::all` adds to the prelude with a node.
pub mod all {
    pub use millet_macros::Grain;

    pub use crate::{
        NodeBuilder, PagedTable, RefOptions as _, Table,
        callers::CallerCtx,
        confirmed::ConfirmedPush,
        counters::CounterCtx,
        data::DataCtx,
        topics::{TopicCtx, Topics},
    };
}

/// The part of `millet::prelude` that needs a node.
pub mod prelude {
    pub use millet_runtime::{
        Create, Ctx, EndReason, Exclusive, Grain, GrainOptions, GrainRef, Persist, Persistent, Placement,
    };

    pub use crate::{adapters::json::JsonCaller, node::Node, system_grains::traits::*};
}

/// The part of `millet::rt` that needs a node.
pub mod rt {
    pub use millet_ports::api::JsonMessage;
    pub use millet_runtime as runtime;
    pub use millet_runtime::{
        Create, Ctx, Grain, GrainRef,
        service::{Dispatch, Hosted, HostedMethod, Receiver, Reply, Sending, WireReply},
        slot::{Carry, SLOT_BYTES, Slot},
    };
    pub use millet_system_grains::{indexes::generated as indexes, tasks::generated as tasks};
    pub use tokio;
}
