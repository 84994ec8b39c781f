//! Exports and imports stored work: reminders and messages.
//!
//! A state can be written twice without harm, but work runs and is then gone. A repeated import must not store it again,
//! and nothing may run while other work is still missing. So an import makes three passes over all lines: check, store and
//! start. It also leaves a receipt for each item in the receiving grain, which deduplicates later imports.
//!
//! Invariants:
//!
//! - Work that is due within an hour is stored paused, and runs only after the last pass. Otherwise its sends could overtake
//!   older messages, and it could not cancel a reminder that is still to be imported.
//! - A message is stored in one commit with its receipt. A reminder's receipt follows the reminder, before that starts.
//! - Work that has a receipt, or that this cluster has exported itself, is stored again only if the operator asks for a
//!   rerun.
//!
//! For example, an imported message pays a player, and leaves the inbox. The operator imports the same file again. The inbox
//! lacks the message, but its receipt is there, so it counts as finished, and the player is not paid twice.
//!
//! - `line`: the form of work in a file. `export` reads it from the store.
//! - `import` cuts lines into a piece for each grain. `grain` checks, stores or starts a piece, by each line's `verdict`.
//! - `receipts` remember what was imported. `inbox` finds what is stored, and pauses it.

pub(crate) mod export;
pub(crate) mod grain;
pub(crate) mod import;
mod inbox;
pub(crate) mod line;
pub(crate) mod receipts;
pub(crate) mod verdict;
