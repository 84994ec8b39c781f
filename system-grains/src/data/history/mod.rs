//! Reads the history of grains (G13). docs/history.md is the manual.
//!
//! A grain's history is an undo log, in its table `millet.history`. Each commit that changes a recorded state adds an entry
//! with the cause, and with what undoes the change (`runtime/commit/src/recording`). To show an earlier value, this module
//! reads the present one and undoes the later entries on it, newest first.
//!
//! It reads without the grain's fencing token, so the grain may commit meanwhile. Invariants:
//!
//! - The log's head is read before and after the values. An entry between those two heads is undone only on a value that it
//!   has produced, which its hash shows.
//! - Every older entry must fit. If one does not, or a state was changed without an entry, the history has a gap (H3). A
//!   read across a gap fails instead of showing a wrong value.
//!
//! For example, change 7 has set the gold from 10 to 25, and change 8 from 25 to 5. `Point::Before(7)` reads 5, undoes
//! change 8 and then change 7, and shows 10.
//!
//! - `entries`: reads one grain's log. `find`: searches those of a whole type.
//! - `past`: undoes entries on the stored values. `query`: the requests and their answers.

pub(crate) mod entries;
pub(crate) mod find;
pub(crate) mod past;
pub(crate) mod query;

pub use millet_runtime::commit::history::{Cause, Entry, Position};
pub use query::{
    Filter, Found, FoundGrain, ListedChange, PastValue, PastValues, Point, RestoreOptions, Restored, Timeline,
};
