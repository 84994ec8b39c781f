//! The times at which no fault excuses a delay.

use crate::{bank::BankLimits, run::Run, time::Micros};

pub(super) struct Calm {
    /// Start and end of each fault, by start. The bank's own start counts as one.
    faults: Vec<(Micros, Micros)>,
    recovery_us: Micros,
}

impl Calm {
    pub(super) fn new(run: &Run, limits: &BankLimits) -> Self {
        let spans = run.faults.iter().map(|fault| {
            (fault.start, if limits.crash_kinds.contains(&fault.kind) { fault.start } else { fault.end })
        });
        let mut faults: Vec<_> = spans.chain(run.bank.first().map(|(at, _)| (0, *at))).collect();
        faults.sort_unstable();
        Self { faults, recovery_us: limits.recovery_us }
    }

    /// The end of the first recovery time from `since` on that no fault interrupts.
    pub(super) fn deadline(&self, since: Micros) -> Micros {
        let extend = |until: Micros, (start, end): &(Micros, Micros)| {
            if *start < until { until.max(end + self.recovery_us) } else { until }
        };
        self.faults.iter().fold(since + self.recovery_us, extend)
    }

    /// Whether neither a fault nor the recovery from one touches this time.
    pub(super) fn covers(&self, from: Micros, until: Micros) -> bool {
        self.faults.iter().all(|(start, end)| *start > until || end + self.recovery_us < from)
    }
}
