//! Notes the bank's accounts whose messages were under way in repeated deaths of nodes (T17). Such a message may pause,
//! so B4 gives it more time. The evidence is the node's own warning, which is also what an operator gets.

use std::{
    fmt,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

use millet_oracle::{bank::Record, history::Observed};
use millet_workload::Recorder;
use tracing::{Event, Level, Subscriber, field::Field};
use tracing_subscriber::{Layer, filter::Targets, layer::Context, registry::LookupSpan};

/// The module whose only warning that is.
const TARGET: &str = "millet_commit::inbox::counting";

/// These are one per process, as there is one seed per process.
static RECORDER: OnceLock<Arc<Recorder>> = OnceLock::new();
static HAS_ANY: AtomicBool = AtomicBool::new(false);

/// The part of the process's subscriber that hears the warning.
pub fn layer<S: Subscriber + for<'a> LookupSpan<'a>>() -> impl Layer<S> {
    Warnings.with_filter(Targets::new().with_target(TARGET, Level::WARN))
}

/// From now on, suspects go into this history.
pub fn record_in(recorder: Arc<Recorder>) {
    RECORDER.get_or_init(|| recorder);
}

/// Whether any account is a suspect so far.
pub fn has_any() -> bool {
    HAS_ANY.load(Ordering::Relaxed)
}

struct Warnings;

impl<S: Subscriber> Layer<S> for Warnings {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            if field.name() == "grain"
                && let Some(account) = account_of(&format!("{value:?}"))
                && let Some(recorder) = RECORDER.get()
            {
                HAS_ANY.store(true, Ordering::Relaxed);
                recorder.observe(Observed::Bank { record: Record::Suspected(account) });
            }
        });
    }
}

fn account_of(grain: &str) -> Option<u64> {
    grain.strip_prefix("bank.")?.split_once('/')?.1.parse().ok()
}
