//! Background scans of a store's inboxes: the safety net behind wakes (T11). docs/operate/inbox.md is the manual.
//!
//! After a commit, the sender's node wakes the receivers. That wake is kept only in memory, so a crash loses it, and a
//! message for tomorrow gets none. A *sweep* asks the store which inboxes have messages due, and wakes their grains. It
//! runs whenever a session begins or ends, and every ten seconds.
//!
//! For example, a node dies just after it has stored a send. The end of its session starts a sweep on another node, which
//! finds the receiver and wakes it. Two more sweeps follow within a second, because the dead node's last commit may be
//! stored late.
//!
//! Invariants:
//!
//! - A sweep only reads and wakes. The receiver's activation alone removes messages, so a needless wake does no harm.
//! - Two nodes sweep for each grain type, since one may be paused or cut off. Each node derives its share from its view of
//!   the sessions, without an election (`duty.rs`).
//! - A slow receiver gives up its place after a short time, so that it does not block the wakes of others (`wakes.rs`).
//!
//! `sweep.rs` is the loop. `census.rs` counts parked messages, and `report.rs` has the figures and warnings for operators.
//! `read.rs` reads and counts one inbox.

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
