//! What a member of the metadata store decides and what it keeps on its disk. It knows neither Raft nor a network,
//! so its rules are tested, and changed on purpose by `cargo mutants`, without building either.
//!
//! - `group`: what a Raft group replicates: a deterministic machine.
//! - `machine`: the `meta` group's machine (sessions, leases, shards, workers); pure. `meta_group` drives it for Raft.
//! - `state`: the `state` group's machine (grain state) over an `engine`.
//! - `engine`: sled and redb as caches of snapshot and log.
//! - `log`: the Raft log on `core::world::Disk`.
//! - `identity`: whose a data directory is.
//! - `history`: what happened, for people; no part of what is replicated.
//! - `leader`: what a leader does by itself.

pub mod engine;
pub mod group;
pub mod history;
pub mod identity;
pub mod leader;
pub mod log;
pub mod machine;
pub mod meta_group;
pub mod state;
