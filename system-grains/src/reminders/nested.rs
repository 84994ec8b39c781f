//! Whether the calls that a reminder's method makes get their ids by callee, or by position as in 0.1.1 (T14). Pure.
//!
//! All tries of one time must agree, so the page stores it. An older build leaves the list as it is: a reminder that it
//! sets or advances is then not listed with its count, and goes by position.

use serde::{Deserialize, Serialize};

/// Series and count of the reminders that go by callee. The series lacks the page's level, which would take 15 digits.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ByCallee(Vec<(u64, u64)>);

/// The page's level stands above so many bits of a series.
pub const SERIES_BITS: u32 = 48;

impl ByCallee {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn contains(&self, time: (u64, u64)) -> bool {
        self.0.contains(&short(time))
    }

    pub fn insert(&mut self, time: (u64, u64)) {
        // The table is a fresh clone, whose capacity `push` would double.
        self.0.reserve_exact(1);
        self.0.push(short(time));
    }

    /// Keeps only these.
    pub fn prune(&mut self, times: impl Iterator<Item = (u64, u64)> + Clone) {
        self.0.retain(|own| times.clone().any(|time| short(time) == *own));
    }
}

/// Whether a reminder's next time goes by callee. One that is due may have had a try that a crash has hidden, so it goes
/// as the time before it.
pub fn next_is_by_callee(is_by_callee: bool, is_next_due: bool, has_old_nodes: bool) -> bool {
    if is_next_due { is_by_callee } else { !has_old_nodes }
}

fn short((series, count): (u64, u64)) -> (u64, u64) {
    (series & ((1 << SERIES_BITS) - 1), count)
}
