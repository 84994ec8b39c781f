//! When a board's season ends. Pure: it follows the clock and this build's schedule. The reminder only wakes the board.

use std::time::{Duration, SystemTime};

use millet::reminders::Schedule;
use serde::{Deserialize, Serialize};

use crate::clock::unix_ms;

/// The state that every board with a score has.
pub(super) const CALENDAR: &str = "calendar";

/// A cron text and its zone.
pub(super) type Cron = (String, String);

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Calendar {
    /// 0 until the board has a score.
    pub season: u64,
    /// The schedule of the reminder that is set.
    pub cron: Option<Cron>,
    /// No time up to this one ends a season any more. A reminder may call late, or twice.
    reset_due_ms: u64,
    /// The next time of `cron`. 0.1.1 neither writes nor advances it.
    next_due_ms: Option<u64>,
    /// It is in this state because an erasure scans it.
    #[serde(default)]
    pub indexed: Indexed,
}

/// Which of a board's scores are in the index by user.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Indexed {
    #[default]
    Unknown,
    /// Those in trees, up to this season and user. The board is adding the rest.
    UpTo((u64, String)),
    /// Those in trees, and those in memory before this season and slot.
    BeforeSlot((u64, u32)),
    All,
}

impl Indexed {
    pub fn is_under_way(&self) -> bool {
        matches!(self, Self::UpTo(_) | Self::BeforeSlot(_))
    }
}

impl Calendar {
    /// Whether it has this schedule, and nothing is due. Every score asks, so this parses no cron text.
    pub fn is_current(&self, cron: Option<&Cron>, now_ms: u64) -> bool {
        self.cron.as_ref() == cron && (cron.is_none() || self.due_ms().is_some_and(|due_ms| now_ms < due_ms))
    }

    /// Whether only the reminder knows when the season ends.
    pub fn lacks_due_time(&self) -> bool {
        self.cron.is_some() && self.due_ms().is_none()
    }

    /// When the current season ends, which may have passed. A time that is not in `cron` ends no season.
    pub fn end_ms(&self, cron: &Cron, reminder_ms: Option<u64>, now_ms: u64) -> Option<u64> {
        let planned = [self.next_due_ms, reminder_ms].into_iter().flatten();
        let valid = planned.filter(|&ms| ms > self.reset_due_ms && next_ms(cron, ms - 1) == Some(ms));
        valid.chain(next_ms(cron, now_ms.max(self.reset_due_ms))).min()
    }

    /// Goes on with this schedule from now.
    pub fn advance(&mut self, cron: Option<Cron>, now_ms: u64) {
        self.reset_due_ms = self.reset_due_ms.max(now_ms);
        self.next_due_ms = cron.as_ref().and_then(|cron| next_ms(cron, self.reset_due_ms));
        self.cron = cron;
    }

    fn due_ms(&self) -> Option<u64> {
        self.next_due_ms.filter(|due_ms| *due_ms > self.reset_due_ms)
    }
}

fn next_ms((text, zone): &Cron, after_ms: u64) -> Option<u64> {
    let after = SystemTime::UNIX_EPOCH + Duration::from_millis(after_ms);
    Schedule::cron(text, zone).first_due(after).ok().map(unix_ms)
}
