//! The rules and the storage of a metadata member.
//!
//! A member is a replicated state machine: all members apply the same commands in the same order, and so have the same
//! sessions and leases. But expiring a session needs a clock, and placing a shard needs a policy. The crate therefore
//! separates deciding from applying:
//!
//! ```plain
//! leader    reads its clock, and proposes Tick { time: 4100 ms, renewed: [session 7] }
//! log       makes the entry durable, on each member
//! machine   renews session 7, and ends every session whose deadline the new time has passed
//! ```
//!
//! Invariants:
//!
//! - `machine` sees the entry and nothing else. Time reaches it only through the log.
//! - Safety conditions are checked in `machine`, so a stale decision of a leader does no harm (R8, R24).
//! - `log` reports an entry as written only after its sync (G2).
//!
//! The crate knows neither Raft nor a network, so tests and `cargo mutants` run without building either.
//!
//! - `machine`: the `meta` group's machine (sessions, leases, shards, workers); pure. `meta_group` drives it for Raft.
//! - `leader`: the leader's decisions on time, renewals and shards.
//! - `log`: the Raft log on `core::world::Disk`.
//! - `identity`: the identity and the lock of a data directory.
//! - `history`: recent events for operators; not replicated.
//! - `state`: the `state` group's machine, which is the built-in store of grain state. It writes to an `engine`.
//! - `group`: what a Raft group needs of the deterministic machine that it replicates.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, reason = "only the World touches the outside"))]

pub mod engine;
pub mod group;
pub mod history;
pub mod identity;
pub mod leader;
pub mod log;
pub mod machine;
pub mod meta_group;
pub mod state;
