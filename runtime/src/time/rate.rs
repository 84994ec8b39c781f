//! When a periodic timer is due next. Pure.

use std::time::Duration;

use millet_core::BootTime;
use serde::{Deserialize, Serialize};

/// With [`LateTicks::CatchUp`], a tick that is longer overdue is dropped.
const CATCH_UP: Duration = Duration::from_millis(250);
const SHORTEST: Duration = Duration::from_millis(1);

/// What a periodic timer does when its next tick is overdue already, as after a long turn or on a busy machine.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub enum LateTicks {
    /// The ticks of the last 250 ms run at once, so that the rate holds. Older ones are dropped.
    #[default]
    CatchUp,
    /// Overdue ticks are dropped. The others keep their times.
    Skip,
    /// Each period counts from the end of the turn before.
    Delay,
}

impl LateTicks {
    /// The time of the tick after the one that was `due`, whose turn has ended `now`.
    pub(crate) fn next(self, due: BootTime, every: Duration, now: BootTime) -> BootTime {
        let every = every.max(SHORTEST);
        let (next, patience) = match self {
            Self::Delay => return now.after(every),
            Self::CatchUp => (due.after(every), CATCH_UP),
            Self::Skip => (due.after(every), Duration::ZERO),
        };
        let too_late_ns = now.since(next).saturating_sub(patience).as_nanos();
        let dropped_ns = too_late_ns.next_multiple_of(every.as_nanos());
        BootTime(next.0.saturating_add(u64::try_from(dropped_ns).unwrap_or(u64::MAX)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn next_ms(late: LateTicks, now_ms: u64) -> u64 {
        late.next(BootTime(0), Duration::from_millis(100), BootTime(now_ms * 1_000_000)).0 / 1_000_000
    }

    #[test]
    fn late_ticks_are_made_up_dropped_or_delayed() {
        let ends = [30, 130, 350, 1_030];
        assert_eq!(ends.map(|now| next_ms(LateTicks::CatchUp, now)), [100, 100, 100, 800]);
        assert_eq!(ends.map(|now| next_ms(LateTicks::Skip, now)), [100, 200, 400, 1_100]);
        assert_eq!(ends.map(|now| next_ms(LateTicks::Delay, now)), [130, 230, 450, 1_130]);
        assert_eq!(LateTicks::CatchUp.next(BootTime(9), Duration::MAX, BootTime(9)), BootTime::NEVER);
    }
}
