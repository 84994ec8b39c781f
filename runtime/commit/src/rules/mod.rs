//! The decisions, without clock, store or task. The models of `testkit/model` run these.
//!
//! - Transactions: `attempt`, `lock` and `grace` (who waits, who gives way), `members` (what an attempt has met),
//!   `ending`.
//! - Inboxes: `plan` (what runs, waits or is parked), `fault`, `deaths`.
//! - Turns that run again: `ids`, `retry`, `allowance`.
//! - Staged commits: `queue` (their order, and what a failure takes along), `group` (merging), `route` (which queue).

pub mod allowance;
mod attempt;
pub mod deaths;
pub mod ending;
pub mod fault;
pub(crate) mod grace;
pub mod group;
pub mod ids;
pub mod lock;
pub mod members;
pub mod plan;
pub mod queue;
pub mod retry;
pub mod route;
#[cfg(test)]
mod tests;

use std::time::Duration;

pub use attempt::{Attempt, Timestamp, Verdict};
use millet_core::store::{Change, Part};

pub(crate) fn is_change(part: &Part) -> bool {
    *part.change() != Change::Check
}

pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
