//! What a node's sweeps tell operators: figures for the metrics, and at most one warning a minute.

use std::{collections::BTreeMap, time::Duration};

use millet_core::{BootTime, GrainId, GrainType, store::StoreError};
use parking_lot::Mutex;

/// Between two warnings.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// The results of a node's [`Sweeper`](crate::sweeps::Sweeper).
#[derive(Default)]
pub struct Report(Mutex<Figures>);

#[derive(Default)]
struct Figures {
    parked: BTreeMap<GrainType, u64>,
    missed_count: u64,
    warned: Option<BootTime>,
}

impl Report {
    /// The parked messages of the types that this node counts. One node counts each type.
    pub fn parked(&self) -> BTreeMap<GrainType, u64> {
        self.0.lock().parked.clone()
    }

    /// How often a sweep could not wake a receiver.
    pub fn missed_count(&self) -> u64 {
        self.0.lock().missed_count
    }

    pub(crate) fn set_parked(&self, parked: BTreeMap<GrainType, u64>) {
        self.0.lock().parked = parked;
    }

    pub(crate) fn missed(&self, grain: &GrainId, why: &str, now: BootTime) {
        self.0.lock().missed_count += 1;
        if self.may_warn(now) {
            let total = self.missed_count();
            tracing::warn!(%grain, why, total, "a receiver cannot be woken, so its messages wait; see `milletctl inbox list`");
        }
    }

    pub(crate) fn store_fails(&self, error: &StoreError, now: BootTime) {
        if self.may_warn(now) {
            tracing::warn!(%error, "the inboxes cannot be swept, so messages may be late");
        }
    }

    fn may_warn(&self, now: BootTime) -> bool {
        let warned = &mut self.0.lock().warned;
        let is_time = warned.is_none_or(|warned| now.since(warned) >= WARN_EVERY);
        if is_time {
            *warned = Some(now);
        }
        is_time
    }
}
