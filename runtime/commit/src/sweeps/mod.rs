//! The inboxes of a store, seen from outside their grains. docs/operate/inbox.md is the manual.
//!
//! - `sweep` finds the receivers that have messages due (T11), and `wakes` wakes them.
//! - `census` counts parked messages. `duty` says which nodes do both.
//! - `report`: what they tell operators. `read`: reads and counts one inbox.

mod census;
mod duty;
mod read;
mod report;
mod sweep;
mod wakes;

pub use millet_directory::neighbours::declaration;
pub use read::{Counts, Reader, count};
pub use report::Report;
pub use sweep::Sweeper;

pub use crate::node::reading::FIRST_PARKED;
