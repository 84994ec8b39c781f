//! Reminders: durable timers. A stored call is made when it is due, whether or not its grain is active.
//!
//! A cluster may have millions, so neither one save nor one timer may depend on their number. They are stored in a hash
//! trie of pages, each a sharded grain of the type `millet.Reminders`. A page holds at most 32 reminders; once it has been
//! full, new ones go to its children. A parent stores when to wake each child, as a heap knows the minimum of each
//! subtree. So only the 16 roots must stay active. The nodes wake those (`server/assembly/src/node/reminders.rs`).
//!
//! Invariants:
//!
//! - A parent wakes a child no later than anything in or below the child is due. A child tells its parent of an earlier time
//!   before it stores the reminder, so a crash between the two causes only a needless wake.
//! - A call is made at least once. Every retry for one due time has the same request id (R14).
//! - A reminder is on one page only. An older activation of its grain cannot change what a newer one has set (R25).
//! - A reminder whose calls keep crashing nodes runs alone, and is then parked (T17).
//!
//! For example, a grain sets a reminder for tomorrow, and its hash begins with `3a`. The root `0x13` is full, so the page
//! `0x13a` stores it, after the root has agreed to wake that page in time. The page may leave memory meanwhile. When the
//! reminder is due, the page calls the grain, and after the answer it removes the reminder or sets its next time.
//!
//! - `reminder`, `reminded`, `schedule`: what grains use. `repeat`, `cron`: when a reminder is due next.
//! - `table`: what a page stores, with `suspects` and `nested`. `agenda`: what it does next. All are pure.
//! - `page`: the grain. `calls`: what the pages of a node share. `search`: what operators use.
//! - `export`, `untyped`: what `system-grains/src/data` needs to carry reminders to another cluster, and to erase a grain's.

mod agenda;
mod calls;
mod cron;
#[doc(hidden)]
pub mod export;
mod nested;
mod page;
mod reminded;
mod reminder;
mod repeat;
mod schedule;
mod search;
mod suspects;
mod table;
mod untyped;

use std::time::Duration;

pub use calls::{Calls, Counted};
use millet_runtime::RuntimeBuilder;
pub use page::{Page, PageRef, PageService, SHARDS, roots};
pub use reminded::Reminded;
pub use reminder::{RemindCtx, Reminder, ReminderInfo};
pub use repeat::Missed;
pub use schedule::Schedule;
pub use search::{Found, Search};
pub use table::Wanted;
#[doc(hidden)]
pub use untyped::Untyped;

/// Makes a node host the table of reminders.
pub fn install(builder: RuntimeBuilder) -> RuntimeBuilder {
    builder.grain::<Page>().resource(Calls::default())
}

/// Rounded up: nothing may be early.
fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}
