//! What operators can see of a host's grains and do to one.

use std::time::Duration;

use millet_core::{BootTime, GrainId, GrainType, Key};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::{
    EndReason, GrainFailure, GrainFilter, GrainReport,
    activation::{
        cold::{Destination, EndGuard, Shown, System},
        failures::Failed,
        host::Host,
        report::{GrainPhase, GrainRow},
        trouble::Troubles,
    },
};

impl Host {
    /// Asks a grain to end. False if it is not active, or has not begun.
    pub(crate) fn end_one(&self, key: &Key, guard: &EndGuard, is_forced: bool) -> bool {
        let end = System::End(EndReason::Operator, Some(guard.clone()));
        let asked = self.catalog.find(key).filter(|act| act.push_system(end));
        asked.iter().filter(|_| is_forced).for_each(|act| act.force());
        asked.is_some()
    }

    /// Asks a grain to move. False as for `end_one`, and also if it is ending already.
    pub(crate) fn move_one(&self, key: &Key, to: Destination, work_until: BootTime) -> bool {
        self.catalog.find(key).is_some_and(|act| match to.is_optional {
            true => act.push_system(System::Move(to)),
            false => act.push_after_work(System::Move(to), work_until),
        })
    }

    pub(crate) fn release(&self, key: &Key) -> bool {
        let now = self.deps.clock.boottime();
        self.with_troubles(|t| t.release(key, now))
    }

    /// The unsorted rows of one catalog part. With `filter.quarantined`, the rows of all grains in quarantine.
    pub(crate) fn rows(&self, part: usize, after: Option<&Key>, filter: &GrainFilter) -> Rows {
        let now = self.deps.clock.boottime();
        if filter.quarantined {
            return quarantined(&self.ty, &self.troubles, now, after);
        }
        let acts = self.catalog.pick(part, usize::MAX, &|a| after.is_none_or(|key| a.key > *key));
        Rows { looked_at: acts.len(), found: acts.iter().filter_map(|a| a.row(filter, now)).collect() }
    }

    /// What is known here of one grain, without its states.
    pub(crate) fn report(&self, key: &Key) -> GrainReport {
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

    pub(crate) fn look(&self, key: &Key) -> Option<oneshot::Receiver<Shown>> {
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
