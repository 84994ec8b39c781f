//! Reminders: calls that are stored, and made when they are due, whether or not their grain is active.
//!
//! They lie in a tree of pages, each a sharded grain of the type `millet.Reminders`. A full page sends new reminders on
//! to its children, so one save is small however many there are. A page wakes a child when something is due in it or
//! below it. So only the roots must stay active, which the nodes see to.
//!
//! - `reminder`, `reminded`, `schedule`: what grains use. `repeat`, `cron`: when a reminder is due next.
//! - `table`: what a page stores, with `suspects` and `nested`. `agenda`: what it does next. All are pure.
//! - `page`: the grain. `calls`: what the pages of a node share. `search`: what operators use.
//! - `export`: what `millet-data` needs to carry reminders to another cluster.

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

use millet_runtime::RuntimeBuilder;

pub use calls::{Calls, Counted};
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

/// What generated code names; users' code finds it in `millet`, which depends on this crate.
mod rt {
    pub(crate) use ::serde;
    pub(crate) use bytes::Bytes;
    pub(crate) use millet_client::codec;
    pub(crate) use millet_core::*;
    pub(crate) use millet_runtime::{slot::*, *};
}
