//! Ends activations that nobody has called for long.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use crate::{
    activation::{catalog::PARTS, cold::System, host::Host},
    calling::message::FirstPoll,
    tasks::RunGroup,
    time::driver::{Timed, What},
};

/// Activations a sweep ends per part and tick; the rest waits for the next round.
const SWEPT_AT_ONCE: usize = 64;

/// Parts of the catalog per sweep: a round takes [`PARTS`] / this sweeps.
const PARTS_AT_ONCE: usize = 16;

impl Timed for Host {
    fn due(self: Arc<Self>, _: What, others: &RunGroup<'_>) {
        self.sweep(others);
        self.sweep_later();
    }
}

impl Host {
    pub(super) fn sweep_later(&self) {
        let Some(idle) = self.options.idle_after else { return };
        let rounds = u32::try_from(PARTS / PARTS_AT_ONCE).expect("a small number");
        let every = (idle / (4 * rounds)).clamp(Duration::from_millis(10), Duration::from_secs(1));
        self.deps.timers.after(every, self.me.clone(), What::Sweep);
    }

    /// Ends the idle activations in the next few parts of the catalog.
    fn sweep(&self, others: &RunGroup<'_>) {
        let Some(idle_ms) = self.idle_ms else { return };
        let clock = self.deps.clock.boottime();
        let now = self.deps.ms(clock);
        let first = self.swept.fetch_add(PARTS_AT_ONCE, Ordering::Relaxed);
        for part in first..first + PARTS_AT_ONCE {
            for act in self.catalog.pick(part, SWEPT_AT_ONCE, &|a| a.is_idle_since(now, idle_ms)) {
                if !act.push_system_with(System::Collect(idle_ms), FirstPoll::With(others)) {
                    act.touch(clock);
                }
            }
        }
        if self.troubled.load(Ordering::Acquire) > 0 {
            self.with_troubles(|t| t.forget(clock));
        }
    }
}
