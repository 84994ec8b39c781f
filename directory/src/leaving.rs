//! Whether this node takes new grains and shards. A drain may be taken back; a departure may not. Pure.

use std::sync::atomic::{AtomicU8, Ordering};

const DRAINING: u8 = 1;
const DEPARTING: u8 = 2;
/// A drain that the leader has asked for, because links fail (N4).
const SET_ASIDE: u8 = 4;

/// Whether this node is draining or departing, and so takes no new grains or shards.
#[derive(Debug, Default)]
pub struct Leaving(AtomicU8);

impl Leaving {
    /// Nothing new is taken.
    pub fn is_set(&self) -> bool {
        self.0.load(Ordering::Acquire) != 0
    }

    /// The process is about to end.
    pub fn departs(&self) -> bool {
        self.0.load(Ordering::Acquire) & DEPARTING != 0
    }

    /// Nothing new from here on.
    pub fn drain(&self) {
        self.0.fetch_or(DRAINING, Ordering::AcqRel);
    }

    /// As [`Leaving::drain`], for good.
    pub fn depart(&self) {
        self.0.fetch_or(DEPARTING, Ordering::AcqRel);
    }

    /// As [`Leaving::drain`], for failing links.
    pub fn set_aside(&self) {
        self.0.fetch_or(SET_ASIDE, Ordering::AcqRel);
    }

    /// Whether it drains for failing links.
    pub fn is_set_aside(&self) -> bool {
        self.0.load(Ordering::Acquire) & SET_ASIDE != 0
    }

    /// Whether failing links are the only reason of the drain. If there is another, they are no reason from now on.
    pub fn is_only_set_aside(&self) -> bool {
        let others = |bits| (bits != SET_ASIDE).then_some(bits & !SET_ASIDE);
        self.0.fetch_update(Ordering::AcqRel, Ordering::Acquire, others).is_err()
    }

    /// Takes a drain back; false: the node departs, and goes on leaving.
    pub fn undrain(&self) -> bool {
        self.0.fetch_and(!(DRAINING | SET_ASIDE), Ordering::AcqRel) & DEPARTING == 0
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
