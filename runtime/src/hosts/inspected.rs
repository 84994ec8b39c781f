//! What operators can see of a host's grains and do to one, without knowing the Rust type.

use std::time::Duration;

use millet_core::{BootTime, GrainId, GrainType, Key};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::{
    EndReason, Grain, GrainFailure, GrainFilter, GrainReport,
    activation::{
        cold::{Destination, EndGuard, Shown, System},
        failures::Failed,
        host::Host,
        report::{GrainPhase, GrainRow},
        trouble::Troubles,
    },
};

pub(crate) trait Inspected {
    /// Asks a grain to end. False if it is not active, or has not begun.
    fn end_one(&self, key: &Key, guard: &EndGuard) -> bool;
    /// Asks a grain to move. False as for `end_one`, and also if it is ending already.
    fn move_one(&self, key: &Key, to: Destination) -> bool;
    fn release(&self, key: &Key) -> bool;
    /// The unsorted rows of one catalog part. With `filter.quarantined`, the rows of all grains in quarantine.
    fn rows(&self, part: usize, after: Option<&Key>, filter: &GrainFilter) -> Rows;
    /// What is known here of one grain, without its states.
    fn report(&self, key: &Key) -> GrainReport;
    fn look(&self, key: &Key) -> Option<oneshot::Receiver<Shown>>;
}

impl<G: Grain> Inspected for Host<G> {
    fn end_one(&self, key: &Key, guard: &EndGuard) -> bool {
        let end = System::End(EndReason::Operator, Some(guard.clone()));
        self.catalog.find(key).is_some_and(|act| act.push_system(end))
    }

    fn move_one(&self, key: &Key, to: Destination) -> bool {
        self.catalog.find(key).is_some_and(|act| act.push_system(System::Move(to)))
    }

    fn release(&self, key: &Key) -> bool {
        let now = self.deps.clock.boottime();
        self.with_troubles(|t| t.release(key, now))
    }

    fn rows(&self, part: usize, after: Option<&Key>, filter: &GrainFilter) -> Rows {
        let now = self.deps.clock.boottime();
        if filter.quarantined {
            return quarantined(&self.ty, &self.troubles, now, after);
        }
        let acts = self.catalog.pick(part, usize::MAX, &|a| after.is_none_or(|key| a.key > *key));
        Rows { looked_at: acts.len(), found: acts.iter().filter_map(|a| a.row(filter, now)).collect() }
    }

    fn report(&self, key: &Key) -> GrainReport {
        let now = self.deps.clock.boottime();
        let row = self.catalog.find(key).and_then(|a| a.row(&GrainFilter::default(), now)).or_else(|| {
            let left = self.troubles.lock().quarantine_of(key, now)?;
            Some(quarantined_row(GrainId::new(self.ty.clone(), key.clone()), left))
        });
        let failed = self.failures.lock().of(key);
        let shown =
            |Failed { at, method, what }| GrainFailure { ago: now.since(at), method, what: what.into() };
        GrainReport { row, failures: failed.into_iter().map(shown).collect(), ..GrainReport::default() }
    }

    fn look(&self, key: &Key) -> Option<oneshot::Receiver<Shown>> {
        self.catalog.find(key)?.look()
    }
}

/// Rows of one part of a catalog.
#[derive(Default)]
pub(crate) struct Rows {
    pub(crate) found: Vec<GrainRow>,
    pub(crate) looked_at: usize,
}

/// The rows of grains in quarantine whose key comes after `after`.
fn quarantined(ty: &GrainType, troubles: &Mutex<Troubles>, now: BootTime, after: Option<&Key>) -> Rows {
    let waits: Vec<_> = troubles.lock().quarantined(now).map(|(key, left)| (key.clone(), left)).collect();
    let found: Vec<_> = waits
        .into_iter()
        .filter(|(key, _)| after.is_none_or(|a| key > a))
        .map(|(key, left)| quarantined_row(GrainId::new(ty.clone(), key), left))
        .collect();
    Rows { looked_at: found.len(), found }
}

pub(crate) fn quarantined_row(grain: GrainId, left: Duration) -> GrainRow {
    GrainRow {
        grain,
        phase: GrainPhase::Quarantined,
        mailbox: 0,
        running: None,
        idle: Duration::ZERO,
        session: None,
        grant: None,
        activation: None,
        shard: None,
        quarantined: Some(left),
    }
}
