//! Whether this node takes new grains and shards. A drain may be taken back; a departure may not. Pure.

use std::{
    sync::atomic::{AtomicU8, AtomicU64, Ordering},
    time::Duration,
};

use millet_core::BootTime;

const DRAINING: u8 = 1;
const DEPARTING: u8 = 2;
/// A drain that the leader has asked for, because links fail (N4).
const SET_ASIDE: u8 = 4;

/// How long an operator's drain waits for spawned work. That drain comes in steps, so it has no limit to take a part of.
const WORK_TIME: Duration = Duration::from_secs(20);

/// Whether this node is draining or departing, and so takes no new grains or shards.
#[derive(Debug, Default)]
pub struct Leaving {
    bits: AtomicU8,
    /// See [`Leaving::work_deadline`]; 0 for none.
    work_until_ns: AtomicU64,
}

impl Leaving {
    /// Nothing new is taken.
    pub fn is_set(&self) -> bool {
        self.bits.load(Ordering::Acquire) != 0
    }

    /// The process is about to end.
    pub fn departs(&self) -> bool {
        self.bits.load(Ordering::Acquire) & DEPARTING != 0
    }

    /// Nothing new from here on.
    pub fn drain(&self) {
        self.bits.fetch_or(DRAINING, Ordering::AcqRel);
    }

    /// As [`Leaving::drain`], for good.
    pub fn depart(&self) {
        self.bits.fetch_or(DEPARTING, Ordering::AcqRel);
    }

    /// As [`Leaving::drain`], for failing links.
    pub fn set_aside(&self) {
        self.bits.fetch_or(SET_ASIDE, Ordering::AcqRel);
    }

    /// Whether it drains for failing links.
    pub fn is_set_aside(&self) -> bool {
        self.bits.load(Ordering::Acquire) & SET_ASIDE != 0
    }

    /// Whether failing links are the only reason of the drain. If there is another, they are no reason from now on.
    pub fn is_only_set_aside(&self) -> bool {
        let others = |bits| (bits != SET_ASIDE).then_some(bits & !SET_ASIDE);
        self.bits.try_update(Ordering::AcqRel, Ordering::Acquire, others).is_err()
    }

    /// Takes a drain back; false: the node departs, and goes on leaving.
    pub fn undrain(&self) -> bool {
        let is_back = self.bits.fetch_and(!(DRAINING | SET_ASIDE), Ordering::AcqRel) & DEPARTING == 0;
        if is_back {
            self.work_until_ns.store(0, Ordering::Release);
        }
        is_back
    }

    /// A step of the drain begins, and ends at `until`. No step gives spawned work more time than an earlier one.
    pub(crate) fn begin_step(&self, now: BootTime, until: BootTime) {
        let time = match (self.is_set_aside(), self.departs()) {
            // Its session ends in about a TTL (N4).
            (true, _) => Duration::ZERO,
            // The rest is for last saves, and for the revokes of shards that have been put off.
            (false, true) => until.since(now) / 5 * 3,
            (false, false) => WORK_TIME,
        };
        let wanted = now.after(time).0.max(1);
        let lower = |old| (old == 0 || wanted < old).then_some(wanted);
        let _is_kept = self.work_until_ns.try_update(Ordering::AcqRel, Ordering::Acquire, lower);
    }

    /// Until when the drain waits for spawned work (W3). `None` before its first step.
    pub(crate) fn work_deadline(&self) -> Option<BootTime> {
        Some(BootTime(self.work_until_ns.load(Ordering::Acquire))).filter(|until| until.0 != 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// R18: whoever stops counts what runs and closes its session; nothing may begin in between.
    #[test]
    fn r18_a_departure_is_never_taken_back() {
        let leaving = Leaving::default();
        leaving.drain();
        assert!(leaving.is_set() && !leaving.departs());
        assert!(leaving.undrain());
        assert!(!leaving.is_set(), "taken back");
        leaving.drain();
        leaving.depart();
        assert!(!leaving.undrain());
        assert!(leaving.is_set() && leaving.departs(), "it goes on leaving");
    }
}
