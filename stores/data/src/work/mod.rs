//! Exports and imports stored work: reminders and messages. Unlike a state, work runs and is gone, so an import must
//! neither start it early nor store it twice.
//!
//! - `line`: its form in a file. `export` reads it from the store.
//! - `import` cuts lines into a piece for each grain. `grain` checks, stores or starts a piece, by each line's `verdict`.
//! - `receipts` remember what was imported. `inbox` finds what is stored, and pauses it.

pub(crate) mod export;
pub(crate) mod grain;
pub(crate) mod import;
mod inbox;
pub(crate) mod line;
pub(crate) mod receipts;
pub(crate) mod verdict;
