//! The replicated metadata store: the Raft adapter, the service that members run and the client that nodes use.
//!
//! Nodes must agree on who is alive and who owns which grain, also when machines fail. A few *members* therefore
//! replicate that state with Raft, in the role that etcd or ZooKeeper has in other systems. Each member runs two Raft
//! groups over one write-ahead log: `meta` has sessions, leases and shards, and `state` is the built-in store of grain
//! state.
//!
//! Invariants:
//!
//! - A change is acknowledged only after a majority has it on disk, and the leader has applied it (G2).
//! - The log holds finished decisions. Applying them reads no clock and no random number, so all members agree.
//! - A grant is the result of an applied entry, or of a read-index read. Raft's lease reads are not used (R24).
//! - A failure says whether the request was certainly not applied, or may have been.
//!
//! A node acquires a lease:
//!
//! ```plain
//! client    batches the request with others, and sends it to the presumed leader
//! service   forwards it if another member leads; the leader proposes the batch as one entry
//! raft      replicates the entry, and applies it once it is committed
//! machine   grants the lease, with the entry's index as its fencing token, or names the holder
//! ```
//!
//! The state machines and their storage are in `store/`, a separate crate. Neither crate knows grains' code.
//!
//! - `member`, `service`, `client`: a member's life cycle, its gRPC services, and the nodes' clients.
//! - `raft`: the only module that names openraft.
//! - `backup`: verifies backups, and recovers a cluster.
//! - `stall`: detects that a change of members makes no progress.
//! - `headers`, `status`: definitions that `service` and `client` share, beside the wire types.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, reason = "only the World touches the outside"))]
#![cfg_attr(not(feature = "member"), allow(dead_code, reason = "the whole crate uses it"))]

#[cfg(feature = "member")]
pub mod backup;
#[cfg(feature = "member")]
pub mod client;
#[cfg(feature = "member")]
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
pub use millet_core::timing::Timing;
pub use millet_proto::addresses::{AddressBook, Dial, Process};
pub use millet_store::{
    engine::{self, EngineKind},
    group, history, identity, leader, log, machine, meta_group, state,
};
#[cfg(feature = "member")]
pub use raft::GroupSize;
#[cfg(feature = "member")]
pub use service::Services;
