//! The replicated metadata store: the Raft adapter, the service that members run and the client that nodes use. The
//! state machines and their storage are in `store/`, a separate crate. Neither crate knows grains' code.
//!
//! - `headers`, `status`: definitions that `service` and `client` share, beside the wire types.
//! - `raft`: the only module that names openraft.
//! - `backup`: verifies backups, and recovers a cluster.
//! - `stall`: detects that a change of members makes no progress.
//! - `member`, `service`, `client`: a member's life cycle, its gRPC services, and the nodes' clients.

#![cfg_attr(not(feature = "member"), allow(dead_code, reason = "the whole crate uses it"))]

#[cfg(feature = "member")]
pub mod backup;
#[cfg(feature = "member")]
pub mod client;
#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
#[cfg(feature = "member")]
mod headers;
#[cfg(feature = "member")]
mod member;
#[doc(hidden)]
pub mod opaque;
#[cfg(feature = "member")]
mod raft;
#[cfg(feature = "member")]
mod service;
#[cfg(feature = "member")]
#[doc(hidden)]
pub mod stall;
#[cfg(feature = "member")]
mod status;

#[cfg(feature = "member")]
pub use member::{
    Holders, LeaseCount, LeaseCounts, Member, MemberError, MemberOptions, MemberSummary, PinnedShards,
    StateUsage,
};
pub use millet_addresses::{AddressBook, Dial, Process};
pub use millet_core::timing::Timing;
pub use millet_store::{
    engine::{self, EngineKind},
    group, history, identity, leader, log, machine, meta_group, state,
};
#[cfg(feature = "member")]
pub use raft::GroupSize;
#[cfg(feature = "member")]
pub use service::Services;
