//! What a commit does beyond saving one turn: sends (G9), transactions (G10), requests with an id (G11), and turns that
//! share a commit. It knows an activation only as a [`Resident`], and calls methods in wire form. So it is compiled once,
//! and a grain that uses none of it pays nothing.
//!
//! - `transaction`, `inbox`, `once`: the three features.
//! - `active`: what they keep for one activation. `loan`: its grain, which they borrow between two plain turns.
//! - `pipeline`: an activation's commits, one after another, and the outputs that wait for them. `storing`: one commit.
//! - `wire`: requests between nodes. `node`, `counters`: what a node's activations share.
//! - `resident`: what the runtime implements.

mod active;
mod counters;
pub mod inbox;
mod loan;
mod node;
mod once;
pub mod pipeline;
mod resident;
mod storing;
pub mod transaction;
pub mod wire;

pub use active::{Active, Commits};
pub use counters::Counter;
pub use node::Node;
pub use resident::{Cause, Lent, Resident, Settings};
