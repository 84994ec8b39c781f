//! Clock drift detection: compares cluster time, from the answers to keepalives, with this machine's clock (R9). Pure.

use std::time::Duration;

use millet_core::BootTime;

use super::Effect;

/// The rate of cluster time is judged over this long, so that answer delays stay far below 2 %.
const RATE_WINDOW: Duration = Duration::from_secs(60);
/// After a gap this long between answers (an election, a pause), cluster time may have stood still. A new window
/// begins.
const RATE_GAP: Duration = Duration::from_secs(1);

/// Judges the rate once a window.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Default)]
pub(crate) struct Rate(Option<Base>);

#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
struct Base {
    first: Reading,
    last: BootTime,
}

/// One sample. Cluster time was `cluster_ms` at some moment between `sent` and `heard` on this machine's clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub(crate) struct Reading {
    pub(crate) sent: BootTime,
    pub(crate) heard: BootTime,
    pub(crate) cluster_ms: u64,
}

impl Rate {
    /// Adds a sample. At a window's end, reports a drift of more than 2 % that no delay of the answers can explain
    /// (R9).
    pub(crate) fn judge(&mut self, now: Reading) -> Option<Effect> {
        if now.cluster_ms == 0 {
            return None; // a store that has no clock yet
        }
        let base = match self.0 {
            Some(base)
                if now.heard.since(base.last) <= RATE_GAP && now.cluster_ms >= base.first.cluster_ms =>
            {
                base
            }
            Some(_) | None => {
                self.0 = Some(Base { first: now, last: now.heard });
                return None;
            }
        };
        self.0 = Some(Base { last: now.heard, ..base });
        let (shortest, longest) = (now.sent.since(base.first.heard), now.heard.since(base.first.sent));
        if shortest < RATE_WINDOW {
            return None;
        }
        self.0 = Some(Base { first: now, last: now.heard });
        let cluster = Duration::from_millis(now.cluster_ms - base.first.cluster_ms);
        if cluster > longest + longest / 50 {
            return Some(Effect::Alarm(format!(
                "clocks run apart: cluster time advanced {cluster:?} while this machine's clock advanced {longest:?}; \
                 check time synchronisation (R9: above 10 % ownership is unsafe)"
            )));
        }
        // A stalled leader skips time (R21), so slow cluster time does not mean that a clock is wrong.
        (cluster + shortest / 50 < shortest).then(|| {
            Effect::Remark(format!(
                "cluster time falls behind: it advanced {cluster:?} while this machine's clock advanced {shortest:?}. \
                 That is safe, but grains of nodes that crash start elsewhere later; give the machine of the metadata \
                 leader less to do"
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEP: u64 = 500;

    /// What is said in ten minutes in which the own clock, cluster time and the delay of each answer are these.
    fn said(cluster: impl Fn(u64) -> u64, late_ms: impl Fn(u64) -> u64) -> Vec<Effect> {
        let at = |ms: u64| BootTime(ms * 1_000_000);
        let mut rate = Rate::default();
        let reading = |ms: u64| Reading {
            sent: at(ms),
            heard: at(ms + late_ms(ms)),
            cluster_ms: 1_000_000 + cluster(ms),
        };
        (0..600_000 / STEP).filter_map(|n| rate.judge(reading(n * STEP))).collect()
    }

    #[test]
    fn a_late_thread_is_no_wrong_clock() {
        let late = |ms: u64| if matches!(ms, 30_000 | 300_000) { 1_400 } else { 5 };
        assert_eq!(said(|ms| ms, late), []);
        let slow_leader = said(|ms| ms * 8 / 10, |_| 5);
        assert!(!slow_leader.is_empty() && slow_leader.iter().all(|e| matches!(e, Effect::Remark(_))));
    }

    #[test]
    fn a_clock_that_is_off_is_told_however_late_threads_are() {
        let fast = said(|ms| ms * 11 / 10, |ms| ms * 7 % 400);
        assert!(fast.len() > 5 && fast.iter().all(|e| matches!(e, Effect::Alarm(_))), "{fast:?}");
    }
}
