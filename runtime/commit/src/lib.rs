//! What a commit does beyond saving one turn: sends (G9), transactions (G10), requests with an id (G11), and turns that
//! share a commit. It knows an activation only as a [`Resident`], and calls methods in wire form. So it is compiled once,
//! and a grain that uses none of it pays nothing.
//!
//! - `transaction`, `inbox`, `once`: the three features. `answering` gives them the requests of other nodes.
//! - `watch`: what the crate `millet-views` needs of an activation.
//! - `loan`: the grain, which they borrow between two plain turns.
//! - `pipeline`: an activation's commits, one after another, and the outputs that wait for them. `storing`: one commit.
//! - `active`, `state`: one activation. `resident`: what the runtime implements. `node`: what activations share.
//! - `wire`, `message`: the forms between nodes and in inboxes. `rules`: the decisions. `errors`.

mod active;
mod answering;
mod errors;
pub mod fields;
pub mod inbox;
mod loan;
mod message;
mod node;
mod once;
mod pipeline;
mod resident;
pub mod rules;
mod state;
mod storing;
pub mod sweeps;
pub mod transaction;
mod upgrade;
pub mod watch;
pub mod wire;

pub use active::Active;
pub use millet_directory::neighbours::Deaths;
pub use node::{Node, counters::Counter};
pub use resident::{Cause, Lent, Resident, Settings};
pub use rules::retry::Retry;
pub use state::Commits;
