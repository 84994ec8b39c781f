//! The built-in store of grain state: what each replica applies and keeps. `raft-meta` replicates it as the Raft group
//! `state`. Grains reach every store through the trait `millet_core::store::StateStore`.
//!
//! - `group`: what a Raft group needs of the deterministic machine that it replicates.
//! - `engine`: sled, a cache of snapshot and log, and redb, which has checkpoints.
//! - `state`: the machine. It checks floors and versions, and writes to an engine.

pub mod engine;
pub mod group;
pub mod state;
