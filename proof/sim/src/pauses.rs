//! Notes the pauses of messages that were under way in repeated deaths of nodes (T17), so that B4 allows just these. The
//! evidence is the node's own warning, which is also what an operator gets.

use std::{
    fmt,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use millet_oracle::{bank::Record, history::Observed};
use millet_workload::Recorder;
use tracing::{
    Event, Level, Subscriber,
    field::{Field, Visit},
};
use tracing_subscriber::{Layer, filter::Targets, layer::Context, registry::LookupSpan};

/// These are one per process, as there is one seed per process.
static RECORDER: OnceLock<Arc<Recorder>> = OnceLock::new();
static LONGEST_MS: AtomicU64 = AtomicU64::new(0);

/// The part of the process's subscriber that hears the warning.
pub fn layer<S: Subscriber + for<'a> LookupSpan<'a>>() -> impl Layer<S> {
    Warnings.with_filter(Targets::new().with_target("millet_commit", Level::WARN))
}

/// From now on, pauses go into this history.
pub fn record_in(recorder: Arc<Recorder>) {
    RECORDER.get_or_init(|| recorder);
}

/// The longest pause so far, of a message to any grain.
pub fn longest() -> Option<Duration> {
    Some(Duration::from_millis(LONGEST_MS.load(Ordering::Relaxed))).filter(|pause| !pause.is_zero())
}

struct Warnings;

impl<S: Subscriber> Layer<S> for Warnings {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut warning = Warning::default();
        event.record(&mut warning);
        let Some((pause_ms, recorder)) = warning.pause_ms.zip(RECORDER.get()) else { return };
        LONGEST_MS.fetch_max(pause_ms, Ordering::Relaxed);
        if let Some(account) = warning.account {
            recorder.observe(Observed::Bank { record: Record::Paused(account, pause_ms * 1000) });
        }
    }
}

#[derive(Default)]
struct Warning {
    account: Option<u64>,
    pause_ms: Option<u64>,
}

impl Visit for Warning {
    fn record_u64(&mut self, field: &Field, value: u64) {
        if field.name() == "pause_ms" {
            self.pause_ms = Some(value);
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if field.name() == "grain" {
            self.account = account_of(&format!("{value:?}"));
        }
    }
}

fn account_of(grain: &str) -> Option<u64> {
    grain.strip_prefix("bank.")?.split_once('/')?.1.parse().ok()
}
