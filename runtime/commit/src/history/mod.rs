//! A grain's history (G13): an undo log, which shows who changed what, and can restore an earlier state.
//!
//! The store keeps only the current value of each state. For a type with history, a commit that changes a grain also
//! appends an [`Entry`] to the grain's table `millet.history`. The entry names the turns that caused the change, and has a
//! reverse delta for each state and row: a patch that turns the new value into the old one. A reader starts from the
//! current value, and applies the patches from the newest entry back.
//!
//! ```plain
//! old value   {"name":"sword","level":9}
//! new value   {"name":"sword","level":10}
//! patch       [[0,24],"9}"]                  copy 24 bytes of the new value, then append this text
//! ```
//!
//! Invariants:
//!
//! - An entry is in the commit that it describes, also for an operator's write (H1).
//! - A patch carries a hash of the value that it applies to, and is refused for another value.
//! - A change that cannot be undone is recorded as a *gap*: one that is too large, or one by a build without history. The
//!   [`Head`] has each state's version, which reveals the latter (H3).
//! - The history is bounded in time and in bytes (H2), and `retention.rs` delays lower bounds. Secret states have none (H6).
//! - The entries of a transaction have one time (H1), which `commit_time.rs` chooses.
//!
//! `entry.rs` has the stored rows, and `patch.rs` the delta encoding. `recorder.rs` builds the history's part of a commit,
//! from the turns in `causes.rs` and the old values from `reading.rs`. `published.rs` is an entry as a topic gets it.
//! `journal.rs` is the state of one activation, to which the crate's `recording` connects all this. `system-grains/src/data`
//! reads the table.

pub(crate) mod causes;
pub(crate) mod commit_time;
pub(crate) mod entry;
pub(crate) mod journal;
mod patch;
mod published;
pub(crate) mod reading;
pub(crate) mod recorder;
mod retention;

pub use causes::REMINDER_ENTRY;
pub use entry::{Cause, Entry, Head, Position, SLOT, Undo, counted_version};
pub use published::{ChangeTopic, GrainChange, ValueChange};
pub use reading::{read_head, read_rows};
pub use recorder::Terms;
