//! Stores what turns change: states, tables, sends, transactions and the answers of `#[once]` methods.
//!
//! A grain keeps its state in memory, and a crash must neither lose an acknowledged change nor store half a turn. Every
//! feature here rests on one operation of the store, the atomic commit. It checks a fencing token and a version for each
//! state, and writes all or nothing. A send is a row in that commit, and so are a stored answer and a history entry. A
//! transaction is one commit with the states of several grains.
//!
//! Every turn takes one path: it runs, its changes are encoded, they are stored, and its outputs leave. Turns differ in when
//! they wait for the store, and in whether they can be rolled back. Start reading at `save`, which follows one save.
//!
//! | module | subject |
//! |---|---|
//! | `save`, `fields` | the path to the store (G8); states and tables, and how they are loaded |
//! | `transaction` | two-phase locking with wait-die (G10) |
//! | `inbox`, `sweeps`, `message` | sends, as a transactional outbox (G9) |
//! | `once`, `tries` | idempotency keys (G11); request ids that stay the same in a retry |
//! | `history`, `recording` | an undo log for each grain (G13) |
//! | `indexes` | queries across grains, and the job that fills their entries (G16) |
//! | `rules` | the decisions of these features, as pure code |
//! | `borrowed`, `dormancy` | exclusive access to a grain between turns; an activation without a grain |
//! | `wire`, `answering` | requests between nodes, and their dispatch |
//! | `state`, `node` | the data kept for one activation, and for one node |
//! | `watch`, `upgrade`, `errors` | support for views; the probe for a store without commits; shared errors |
//!
//! The runtime depends on this crate, which sees an activation only through traits and calls methods in wire form. So it is
//! compiled once, not for each grain type. Five names are views of that one activation:
//!
//! | name | what it gives |
//! |---|---|
//! | `fields::Owner` | its lease: fencing token, clock and exit check. That is enough to load and to save directly |
//! | [`Resident`] | an `Owner`, plus its node, its type's options and its methods |
//! | [`Active`] | a `Resident` with its [`Commits`]: the handle on which this crate's features are methods |
//! | [`Lent`] | the user's grain object, while the runtime runs nothing else on it |
//! | `BorrowedGrain` | an `Active` with its `Lent`: runs turns that can be rolled back |

#![cfg_attr(not(test), deny(clippy::disallowed_methods, reason = "only the World touches the outside"))]
// The examples here are copies of compiled code, which tidy compares. `cargo test --doc` cannot build them alone.
#![cfg(not(doctest))]

mod active;
mod answering;
mod borrowed;
mod dormancy;
mod errors;
pub mod fields;
pub mod history;
pub mod inbox;
pub mod indexes;
mod lent;
mod message;
mod node;
mod once;
mod recording;
pub mod renamed;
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
    Active, Origin,
    queue::CommitQueue,
    resident::{Neighbours, Resident, Settings},
};
pub use dormancy::InboxUser;
pub use lent::{Cause, Finished, Lent};
pub use millet_directory::neighbours::Deaths;
pub use node::{Node, counters::Counter};
pub use once::{SLOT as REQUESTS_SLOT, refusal_expiry_ms};
pub use recording::OperatorWrite;
pub use rules::retry::Retry;
pub use state::Commits;
pub use tries::{EnteredTry, Try};
