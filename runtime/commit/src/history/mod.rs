//! The history of a grain (G13): the table `millet.history`, which gets a row in each commit that changes the grain.
//!
//! - `journal`: what an activation keeps.
//! - `recorder`: makes that part of a commit, and removes old entries. `reading`: what it and readers ask a store.
//! - `causes`: the turns whose changes are not in an entry yet. `published`: an entry as a topic gets it.
//! - `entry`: the stored rows. `patch`: a value as pieces of the one that has replaced it.
//!
//! The crate's `recording` connects this to an activation. The crate `millet-data` reads the table.

pub(crate) mod causes;
pub(crate) mod entry;
pub(crate) mod journal;
mod patch;
mod published;
pub(crate) mod reading;
pub(crate) mod recorder;

pub use entry::{Cause, Entry, Head, Position, SLOT, Undo, counted_version};
pub use published::{ChangeTopic, GrainChange, ValueChange};
pub use reading::{read_head, read_rows};
pub use recorder::Terms;
