//! The decisions, without clock, store or task. The models of `testkit/model` run these.
//!
//! - Transactions: `attempt`, `lock` (who waits, who gives way), `members` (what an attempt has met), `ending`.
//! - Inboxes: `plan`. Shared commits: `group`.

mod attempt;
pub mod ending;
pub mod group;
pub mod lock;
pub mod members;
pub mod plan;
pub mod retry;

use std::time::Duration;

pub use attempt::{Timestamp, Attempt, Verdict};
use millet_core::store::{Change, Part};

pub(crate) fn is_change(part: &Part) -> bool {
    *part.change() != Change::Check
}

pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
