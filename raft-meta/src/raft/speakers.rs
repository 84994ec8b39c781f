//! Which start of its data directory speaks for each member. An earlier one may still run somewhere, cut off or paused,
//! and a copy of the directory may: what they say does not count, and nothing is said to them. A rightful new start is
//! met within a round of greetings; until then it is as one that does not answer.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::identity::Start;

/// The start that speaks for each member, this one included.
pub(crate) struct Speakers {
    own: Start,
    others: Mutex<BTreeMap<u64, Start>>,
}

impl Speakers {
    /// Of a member whose own start this is.
    pub(crate) fn new(own: Start) -> Self {
        Self { own, others: Mutex::default() }
    }

    /// This member's own start.
    pub(crate) fn own(&self) -> Start {
        self.own
    }

    /// From now on this start speaks for a member.
    pub(crate) fn speaks(&self, member: u64, start: Start) {
        self.others.lock().insert(member, start);
    }

    /// The start that speaks for a member, as far as it is known here.
    pub(super) fn of(&self, member: u64) -> Option<Start> {
        self.others.lock().get(&member).copied()
    }

    /// Whether a start is heard: it speaks for its member, or nobody knows of any that does.
    pub(crate) fn hears(&self, member: u64, start: Start) -> bool {
        self.of(member).is_none_or(|known| known.mark == start.mark)
    }

    /// Whether a message is meant for this very start.
    pub(crate) fn is_meant(&self, meant: Start) -> bool {
        meant.mark == self.own.mark
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn g2_only_the_start_that_was_met_is_heard_whatever_number_another_has() {
        let start = |number, mark| Start { number, mark };
        let speakers = Speakers::new(start(10, 1));
        assert!(speakers.hears(2, start(3, 7)), "nothing is known");
        speakers.speaks(2, start(5, 8));
        let heard = [start(5, 8), start(6, 9), start(4, 7), start(5, 6)].map(|s| speakers.hears(2, s));
        assert_eq!(heard, [true, false, false, false]);
        speakers.speaks(2, start(6, 9));
        assert!(speakers.hears(2, start(6, 9)), "it was met");
        let meant = [start(10, 1), start(9, 2), start(11, 2)].map(|s| speakers.is_meant(s));
        assert_eq!(meant, [true, false, false]);
    }
}
