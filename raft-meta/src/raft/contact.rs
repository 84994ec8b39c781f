//! Whether the leader of a group reaches this very process, and how far behind it this one is.

use std::time::Duration;

use openraft::{
    Instant as _,
    type_config::{TypeConfigExt as _, alias::InstantOf},
};
use parking_lot::Mutex;

use super::{
    codec::ours,
    types::{Cfg, LogId},
};

/// Whoever was not heard for so long does not answer: ten heartbeats as they are by default.
const SILENCE: Duration = Duration::from_secs(1);
/// And never fewer heartbeats than these: two may be late.
const HEARTBEATS: u32 = 3;

/// How a member stands to the leader of a group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Contact {
    /// It leads, or the leader reaches it and it has caught up.
    Good,
    /// Nobody leads, as far as it knows.
    Leaderless,
    /// This member leads, and has not got as far as to serve.
    Beginning,
    /// The leader, by id and address, does not reach it.
    Silent(u64, String),
    /// It has applied the first so many of these entries.
    Behind(u64, u64),
}

/// What the leader has sent last.
pub(super) struct Contacts {
    /// Whoever was not heard for so long does not answer.
    pub(super) silence: Duration,
    last: Mutex<Option<Last>>,
}

struct Last {
    at: InstantOf<Cfg>,
    /// What was committed when the leader was heard first, or again after a silence.
    goal: u64,
}

impl Contacts {
    pub(super) fn new(heartbeat: Duration) -> Self {
        Self { silence: SILENCE.max(heartbeat.saturating_mul(HEARTBEATS)), last: Mutex::default() }
    }

    /// The leader has sent something, and how far it has committed.
    pub(super) fn heard(&self, committed: Option<LogId>) {
        let (now, committed) = (Cfg::now(), committed.map_or(0, |id| ours(id.index)));
        let mut last = self.last.lock();
        match &mut *last {
            // A leader that has just been elected knows of nothing committed.
            Some(last) if last.at.elapsed() < self.silence && last.goal > 0 => last.at = now,
            _ => *last = Some(Last { at: now, goal: committed }),
        }
    }

    /// What was committed when the leader was heard first; `None`: it is silent.
    pub(super) fn goal(&self) -> Option<u64> {
        self.last.lock().as_ref().filter(|last| last.at.elapsed() < self.silence).map(|last| last.goal)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_with_rare_heartbeats_are_not_taken_for_silent_between_two_of_them() {
        let silence = |ms| Contacts::new(Duration::from_millis(ms)).silence;
        assert_eq!([silence(100), silence(1_500)], [SILENCE, Duration::from_millis(4_500)]);
    }
}
