//! The built-in store of grain state: what each replica applies and keeps.
//!
//! It lets a cluster keep state without a database. It is a replicated state machine over an embedded key-value engine,
//! and `raft-meta` runs it as the Raft group `state`. Grains reach it, like every store, through the trait
//! `millet_core::store::StateStore`.
//!
//! The Raft log is the write-ahead log, so a save needs no sync of the engine. The engine stores the index of the last
//! applied entry together with its rows, and a restart applies the log from there:
//!
//! ```plain
//! log          entries 901 to 1000
//! redb         has a checkpoint at entry 950: a restart applies 951 to 1000
//! sled         is not trusted after a crash: a restart loads the snapshot at 900, and applies 901 to 1000
//! ```
//!
//! Invariants:
//!
//! - Replicas that have applied the same entries have the same rows.
//! - A former owner of a grain cannot write once a later one has opened its state (R2, R3).
//! - An error of the engine stops the member. It never carries on with rows that may be wrong.
//!
//! The modules:
//!
//! - `group`: what a Raft group needs of the deterministic machine that it replicates.
//! - `engine`: sled, a cache of snapshot and log, and redb, which has checkpoints.
//! - `state`: the machine. It checks floors and versions, and writes to an engine.

pub mod engine;
pub mod group;
pub mod state;
