//! Decides whether an import stores a reminder or message, and counts its decisions. Pure.

use serde::{Deserialize, Serialize};

/// All lines go through one pass before the next begins. So no work runs before all is stored: its sends would overtake
/// older messages, and it could not cancel a reminder that is still to come.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Pass {
    /// Only checks and counts.
    Check,
    /// Stores the work. What is due soon is paused.
    Store,
    /// Lets the paused work run.
    Start,
}

/// How to import stored work.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct WorkOptions {
    /// What to do with the lines.
    pub pass: Pass,
    /// Also replaces reminders of the same name.
    pub overwrite: bool,
    /// Above 0, also stores work that this cluster has had before, but only once for each number.
    pub rerun: u32,
}

/// Counts reminders and messages.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct WorkCounts {
    /// Those that were stored.
    pub written: u64,
    /// Those that were stored already.
    pub unchanged: u64,
    /// Those that an earlier import has stored, and that have run or were removed since.
    pub finished: u64,
    /// Those that were exported from this cluster, and have run or were removed since.
    pub skipped: u64,
}

/// What the cluster has in the place of a line.
#[derive(Clone, Copy)]
pub(super) enum Found {
    Nothing,
    Same,
    /// A reminder of that name with another call or time.
    Other,
}

/// The cases of [`WorkCounts`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Written,
    Unchanged,
    Finished,
    Skipped,
}

impl WorkOptions {
    /// `has_receipt`: of this rerun or a later one. `is_own`: this cluster has exported the line.
    pub(super) fn judge(self, found: Found, has_receipt: bool, is_own: bool) -> Verdict {
        match found {
            Found::Same => Verdict::Unchanged,
            Found::Other if !self.overwrite => Verdict::Unchanged,
            Found::Nothing | Found::Other if has_receipt => Verdict::Finished,
            Found::Nothing | Found::Other if is_own && self.rerun == 0 => Verdict::Skipped,
            Found::Nothing | Found::Other => Verdict::Written,
        }
    }
}

impl WorkCounts {
    pub(super) fn count(&mut self, verdict: Verdict) {
        match verdict {
            Verdict::Written => self.written += 1,
            Verdict::Unchanged => self.unchanged += 1,
            Verdict::Finished => self.finished += 1,
            Verdict::Skipped => self.skipped += 1,
        }
    }

    pub(super) fn include(&mut self, other: Self) {
        self.written += other.written;
        self.unchanged += other.unchanged;
        self.finished += other.finished;
        self.skipped += other.skipped;
    }
}
