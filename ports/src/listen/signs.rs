//! The state behind the probes `livez`, `readyz` and `startupz`.

use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use millet_core::{clock::Clock, limits};
use parking_lot::Mutex;

const PULSE_INTERVAL: Duration = Duration::from_millis(500);
/// Liveness fails after this long without a pulse. The keeper's watchdog uses the same limit (R26).
const STALL_LIMIT: Duration = limits::WATCHDOG;

/// A node's liveness and readiness, for the HTTP probes.
#[derive(Debug, Default)]
pub struct Signs {
    ready: AtomicBool,
    started: AtomicBool,
    waits: Mutex<String>,
    /// When the grains' threads last ran the pulse, on the monotonic clock; 0: not yet.
    pulse_ns: AtomicU64,
}

impl Signs {
    /// Records whether the node is ready, and what it waits for.
    #[doc(hidden)]
    pub fn say(&self, ready: bool, waits: &str) {
        waits.clone_into(&mut self.waits.lock());
        self.ready.store(ready, Ordering::Relaxed);
        self.started.fetch_or(ready, Ordering::Relaxed);
    }

    /// Whether the node takes calls.
    pub fn is_ready(&self) -> bool {
        self.ready.load(Ordering::Relaxed)
    }

    /// Why the node is not ready.
    pub fn waits_for(&self) -> String {
        self.waits.lock().clone()
    }

    /// Whether the node has ever been ready.
    pub fn has_started(&self) -> bool {
        self.started.load(Ordering::Relaxed)
    }

    fn beat(&self, now: Duration) {
        self.pulse_ns.store(u64::try_from(now.as_nanos()).unwrap_or(u64::MAX).max(1), Ordering::Relaxed);
    }

    /// How long the grains' threads have not run the pulse, if that is too long.
    pub fn stands_still(&self, now: Duration) -> Option<Duration> {
        let last = Duration::from_nanos(self.pulse_ns.load(Ordering::Relaxed));
        let still = now.saturating_sub(last);
        (last > Duration::ZERO && still >= STALL_LIMIT).then_some(still)
    }
}

/// Records a periodic pulse on the grains' threads until `signs` is dropped.
#[doc(hidden)]
pub async fn pulse(signs: Weak<Signs>, clock: Arc<dyn Clock>) {
    while let Some(signs) = signs.upgrade() {
        signs.beat(clock.monotonic());
        drop(signs);
        tokio::time::sleep(PULSE_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_is_alive_until_its_pulse_has_stood_still_for_long() {
        let s = Duration::from_secs;
        let signs = Signs::default();
        assert_eq!(signs.stands_still(s(100)), None, "has not begun yet");
        signs.beat(s(100));
        assert_eq!(signs.stands_still(s(109)), None);
        assert_eq!(signs.stands_still(s(111)), Some(s(11)));
        signs.beat(s(112));
        assert_eq!(signs.stands_still(s(113)), None, "it goes on");
    }

    #[test]
    fn a_node_that_was_ready_once_has_started_for_good() {
        let signs = Signs::default();
        signs.say(false, "no leader");
        assert!(!signs.is_ready() && !signs.has_started() && signs.waits_for() == "no leader");
        signs.say(true, "");
        signs.say(false, "no leader");
        assert!(!signs.is_ready() && signs.has_started());
    }
}
