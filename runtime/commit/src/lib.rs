//! What turns store. Every turn takes one path: it runs, its changes are staged, they are stored, and its outputs leave.
//! Plain, hot, `#[once]`, message and transaction turns differ in when they wait and in whether they can be rolled back.
//!
//! This crate knows an activation only as a [`Resident`], and calls methods in wire form. So it is compiled once.
//!
//! - `transaction` (G10), `inbox` and its `sweeps` (G9), `once` (G11). `answering` gives them other nodes' requests.
//! - `recording` adds an entry of the grain's `history` to each commit (G13).
//! - `watch`: what the crate `millet-views` needs of an activation.
//! - `borrowed`: the grain, which they borrow between two plain turns. `dormancy`: an activation that has no grain yet.
//! - `pipeline`: an activation's staged commits, and the outputs that wait for them. `sending` takes them from the node's
//!   queue to the store. `storing`: one commit.
//! - `active`, `state`: one activation. `lent`: its grain. `node`: what activations share.
//! - `fields`: states and tables, the encoder of their changes, and the loop that retries requests to a store.
//! - `tries`: a turn that may run again.
//! - `wire`, `message`: the forms between nodes and in inboxes. `rules`: the decisions. `errors`.

// The examples here are copies of compiled code, which tidy compares. `moved_rows test --doc` cannot build them alone.
#![cfg(not(doctest))]

mod active;
mod answering;
mod borrowed;
mod dormancy;
mod errors;
pub mod fields;
pub mod history;
pub mod inbox;
mod lent;
mod message;
mod node;
mod once;
mod recording;
pub mod rules;
pub mod save;
mod state;
pub mod sweeps;
pub mod transaction;
mod tries;
mod upgrade;
pub mod watch;
pub mod wire;

pub use active::{
    Active,
    queue::CommitQueue,
    resident::{Neighbours, Resident, Settings},
};
pub use dormancy::InboxUser;
pub use lent::{Cause, Finished, Lent};
pub use millet_directory::neighbours::Deaths;
pub use node::{Node, counters::Counter};
pub use recording::OperatorWrite;
pub use rules::retry::Retry;
pub use state::Commits;
pub use tries::{EnteredTry, Try};
