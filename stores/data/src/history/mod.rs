//! Reads the history of grains (G13), without a token and while they change. docs/history.md is the manual.
//!
//! - `entries`: one grain's table `millet.history`. `find`: those of a whole type.
//! - `past`: undoes entries on the stored values. `query`: what is asked, and the answers.

pub(crate) mod entries;
pub(crate) mod find;
pub(crate) mod past;
pub(crate) mod query;

pub use millet_runtime::commit::history::{Cause, Entry, Position};
pub use query::{
    Filter, Found, FoundGrain, ListedChange, PastValue, PastValues, Point, RestoreOptions, Restored, Timeline,
};
