//! The decisions of this crate, as pure code without clock, store or task. The models of `proof/model` run this same code.
//!
//! | subject | modules |
//! |---|---|
//! | transactions | `attempt` (ids, verdicts), `lock` and `grace` (wait-die), `members` (participants), `ending` (outcomes) |
//! | inboxes | `plan` (order, retries, dead letters), `fault` (the cause of a failure), `deaths` (poison messages) |
//! | retried turns | `ids` (stable request ids), `retry` (what a call carries), `refunds` (errors that must stay), `allowance` (a quota of stored answers) |
//! | queued saves | `queue` (order and failures), `group` (merging), `route` (which queue takes a transaction) |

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
pub(crate) mod refunds;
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
