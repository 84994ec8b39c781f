//! Tracks why the pool's writes fail, which the watch's own connection may not see (P7), and the server's warnings.
//! Pure.

use std::{collections::BTreeMap, time::Duration};

use millet_core::BootTime;

use crate::error::{Error, Failure, Verdict};

/// How long a failed write counts.
const FAILURE_TIME: Duration = Duration::from_secs(30);
/// This many failed writes in a row cannot be due to one broken connection.
const FAILURES_IN_A_ROW: u32 = 3;
/// How long a warning is shown, and not logged again.
const WARNING_TIME: Duration = Duration::from_secs(600);
/// Further kinds of warnings within that time are only in the server's log.
const WARNING_KINDS: usize = 8;

/// Why a link's writes fail.
#[derive(Default)]
pub(crate) struct Health {
    /// A connection was read-only, led to another server, or could not be made.
    bad_connection: Option<Error>,
    /// A full disk or a missing right stops only some writes. So it counts whatever succeeds meanwhile.
    partial: Option<(Error, BootTime)>,
    /// The last of the `failed_count` writes that have failed since one has succeeded.
    last_failed: Option<(Error, BootTime)>,
    failed_count: u32,
    /// Statements that were refused for their stamp. They count as failures if the stamp turns out unchanged.
    pub(crate) stale_stamp_count: u64,
}

impl Health {
    pub(crate) fn note_bad_connection(&mut self, error: Error) {
        self.bad_connection = Some(error);
    }

    /// A connection works. One that has only read says nothing about a read-only server.
    pub(crate) fn note_good_connection(&mut self, is_writable: bool) {
        self.bad_connection.take_if(|error| is_writable || !matches!(error, Error::Replica(_)));
    }

    pub(crate) fn note_write(&mut self) {
        self.note_good_connection(true);
        self.failed_count = 0;
    }

    /// Counts a failed write if the server is the cause, unless a new connection can show when that cause has ended.
    pub(crate) fn note_failed_write(&mut self, failure: &Failure, now: BootTime) {
        if matches!(failure.verdict(), Verdict::NotDone | Verdict::Unknown) && !failure.is_read_only() {
            self.last_failed = Some((failure.clone().into(), now));
            self.failed_count = self.failed_count.saturating_add(1);
        }
    }

    pub(crate) fn note_refusal(&mut self, error: Error, now: BootTime) {
        if matches!(error, Error::DiskFull(_) | Error::Rights(_) | Error::Schema(_)) {
            self.partial = Some((error, now));
        }
    }

    /// Whether a new connection should show where the URL leads now.
    pub(crate) fn needs_probe(&self) -> bool {
        self.bad_connection.is_some()
    }

    pub(crate) fn error(&self, now: BootTime) -> Option<Error> {
        let repeated = self.last_failed.iter().filter(|_| self.failed_count >= FAILURES_IN_A_ROW);
        let recent = self.partial.iter().chain(repeated).find(|(_, at)| now.since(*at) < FAILURE_TIME);
        self.bad_connection.as_ref().or(recent.map(|(error, _)| error)).cloned()
    }
}

/// Recent warnings that say nothing about a commit (P10). Those that differ only in digits and quoted names are one kind:
/// the warning of a wraparound names whichever database is oldest at that moment.
#[derive(Default)]
pub(crate) struct Warnings(BTreeMap<String, (String, BootTime)>);

impl Warnings {
    /// Returns whether to log it.
    pub(crate) fn note(&mut self, text: &str, now: BootTime) -> bool {
        self.0.retain(|_, (_, at)| now.since(*at) < WARNING_TIME);
        let kind = String::from_iter(text.split('"').step_by(2)).replace(|c: char| c.is_ascii_digit(), "");
        let is_new = self.0.len() < WARNING_KINDS && !self.0.contains_key(&kind);
        if is_new {
            self.0.insert(kind, (text.into(), now));
        }
        is_new
    }

    pub(crate) fn recent(&self, now: BootTime) -> impl Iterator<Item = &str> {
        self.0.values().filter(move |(_, at)| now.since(*at) < WARNING_TIME).map(|(text, _)| text.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_that_differ_in_a_name_or_a_number_are_one_kind() {
        let (mut warnings, now) = (Warnings::default(), BootTime::default());
        let texts = ["\"a\" must be vacuumed within 9", "\"b\" must be vacuumed within 10", "\"a\" is full"];
        assert_eq!(texts.map(|text| warnings.note(text, now)), [true, false, true]);
    }
}
