//! Members over real sockets. One program: each would have a whole member in it, and building takes longer than
//! running.
#![allow(clippy::unwrap_used, reason = "helpers of tests may unwrap")]

mod backups;
mod bootstrap;
mod changes;
mod checkpoints;
mod disk_failure;
mod history;
mod members;
mod moves;
mod patches;
mod rig;
mod slow;
mod starts;
mod state_level;
mod state_store;
