//! The archiver's metrics.

use std::{fmt::Write as _, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

/// Between two lines about failures.
const SAY_EVERY: Duration = Duration::from_secs(30);

/// What an archiver has done since it started.
pub struct Figures(Mutex<Counts>);

struct Counts {
    started: Instant,
    /// All that was acknowledged before this is archived.
    archived: Instant,
    /// The age that the newest base had at an instant.
    base: Option<(Duration, Instant)>,
    is_restorable: bool,
    gaps: u64,
    failures: u64,
    written_bytes: u64,
    said: Option<Instant>,
}

impl Default for Figures {
    fn default() -> Self {
        let (started, (base, is_restorable, gaps, failures, written_bytes, said)) =
            (Instant::now(), Default::default());
        Self(Mutex::new(Counts {
            started,
            archived: started,
            base,
            is_restorable,
            gaps,
            failures,
            written_bytes,
            said,
        }))
    }
}

impl Figures {
    /// In Prometheus' text format.
    pub fn text(&self) -> String {
        let (counts, mut text) = (self.0.lock(), String::new());
        let base_age = counts.base.map_or(counts.started.elapsed(), |(age, at)| age + at.elapsed());
        for (name, help, value) in [
            (
                "lag_seconds",
                "The age of the oldest change that may not be archived.",
                counts.archived.elapsed().as_secs_f64(),
            ),
            ("base_age_seconds", "The age of the newest base.", base_age.as_secs_f64()),
            ("restorable", "1 if the newest moment can be restored.", u8::from(counts.is_restorable).into()),
            ("gaps_total", "Times that the members no longer had the next entries.", counts.gaps as f64),
            (
                "failures_total",
                "Reads and writes that have failed, and were tried again.",
                counts.failures as f64,
            ),
            ("written_bytes_total", "Bytes of bases and of the log.", counts.written_bytes as f64),
        ] {
            let (kind, name) = (
                if name.ends_with("_total") { "counter" } else { "gauge" },
                format!("millet_archive_{name}"),
            );
            // Writing to a String does not fail.
            let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}");
        }
        text
    }

    pub(super) fn lag(&self) -> Duration {
        self.0.lock().archived.elapsed()
    }

    pub(super) fn begin_cluster(&self) {
        let mut counts = self.0.lock();
        (counts.base, counts.is_restorable) = (None, false);
    }

    pub(super) fn note_archived(&self, asked: Instant) {
        self.0.lock().archived = asked;
    }

    pub(super) fn note_written(&self, bytes: usize) {
        self.0.lock().written_bytes += bytes as u64;
    }

    pub(super) fn note_gap(&self) {
        let mut counts = self.0.lock();
        (counts.gaps, counts.is_restorable) = (counts.gaps + 1, false);
    }

    pub(super) fn note_bases(&self, newest_age: Option<Duration>, is_restorable: bool) {
        let mut counts = self.0.lock();
        (counts.base, counts.is_restorable) = (newest_age.map(|age| (age, Instant::now())), is_restorable);
    }

    /// Returns whether to tell the operator.
    pub(super) fn note_failure(&self) -> bool {
        let mut counts = self.0.lock();
        counts.failures += 1;
        counts.said.take_if(|said| said.elapsed() >= SAY_EVERY);
        let is_time = counts.said.is_none();
        counts.said.get_or_insert_with(Instant::now);
        is_time
    }
}
