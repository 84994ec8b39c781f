//! Group commit: concurrent operations of one kind share one statement, and writes share its transaction (P4).
//!
//! A statement has a fixed cost: a round trip, its locks, and a flush of the server's log. So each kind of operation
//! has a [`Queue`] with a few *lanes*. A lane is a task that runs one statement at a time, for everything that has
//! queued up meanwhile. Groups thus grow with the load, and a lone caller waits for no timer. Under high concurrency a
//! lane also lingers briefly for more operations (`crowd`).
//!
//! Invariants:
//!
//! - Each operation has its own outcome. A stale token or version refuses that operation only.
//! - Every group locks its rows in the same order, to avoid deadlocks between groups.
//! - The queue retries only what has certainly changed nothing. An unknown outcome goes to the callers (P8).
//! - A queue is bounded in bytes and in waiting time, and a group in bytes and in operations.
//! - Lanes run side by side, so a queue does not keep the order of its operations.
//!
//! Four saves on one lane:
//!
//! ```plain
//! A arrives             statement 1: [A]
//! B, C, D arrive        they queue up while it runs
//! statement 1 ends      statement 2: [B, C, D]
//! a row of C is locked  statement 2 times out and rolls back; B, C and D are retried, each alone
//! ```
//!
//! `queue` and `crowd` form the groups. `commit`, `save`, `open`, `pages` and `copy` each implement [`Operation`]: they
//! encode a group as parallel arrays (`columns`), and split the answer.

mod columns;
mod commit;
mod copy;
mod crowd;
mod open;
mod pages;
mod queue;
mod save;

pub(crate) use self::{
    copy::CopyPage,
    open::{RaiseFloor, Read},
    pages::InboxRange,
    queue::{Operation, Queue},
    save::Save,
};
