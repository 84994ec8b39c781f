//! Judges what clients and grains have seen. Pure. It knows nothing of the gateway's offsets: messages carry the
//! stamps of the grain that sent them.

use std::collections::{HashMap, HashSet};

use serde::Serialize;

use crate::pb::{Rolled, Visit};

/// A message's number from its grain: grant, activation, count.
pub type Stamp = [u64; 3];

/// What a client has got in one stream.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Item {
    Message(Stamp),
    Gap,
}

/// Sums over streams, each as one client has got it (C2).
#[derive(Default, PartialEq, Eq, Debug, Serialize)]
pub struct Streams {
    /// Acknowledged messages that are missing where no gap was told.
    pub lost: usize,
    /// Messages that came again.
    pub doubled: usize,
    /// Acknowledged messages that came after a later one.
    pub swapped: usize,
    /// Acknowledged messages that are missing where a gap was told.
    pub in_gaps: usize,
    /// Streams without any acknowledged message, or without their last one. That one is sent after all faults, so
    /// a gap does not excuse a stream that never goes on.
    pub stalled: usize,
}

impl Streams {
    /// Adds a stream. `acknowledged` is sorted. Any other message had an unknown outcome: it may come late or
    /// never, but not twice.
    pub fn add(&mut self, acknowledged: &[Stamp], items: &[Item]) {
        let mut seen = HashSet::new();
        let mut is_told = vec![false; acknowledged.len()];
        let (mut next, mut is_in_gap) = (0, false);
        for item in items {
            match item {
                Item::Gap => is_in_gap = true,
                Item::Message(stamp) if !seen.insert(*stamp) => self.doubled += 1,
                Item::Message(stamp) => match acknowledged.binary_search(stamp) {
                    Ok(at) if at < next => self.swapped += 1,
                    Ok(at) => {
                        is_told[next..at].fill(is_in_gap);
                        (next, is_in_gap) = (at + 1, false);
                    }
                    Err(_) => {}
                },
            }
        }
        is_told[next..].fill(is_in_gap);
        for (_, is_told) in acknowledged.iter().zip(is_told).filter(|(stamp, _)| !seen.contains(*stamp)) {
            self.in_gaps += usize::from(is_told);
            self.lost += usize::from(!is_told);
        }
        self.stalled += usize::from(acknowledged.last().is_none_or(|last| !seen.contains(last)));
    }
}

/// Sums over users who have had one session each (C4).
#[derive(Default, PartialEq, Eq, Debug, Serialize)]
pub struct Visits {
    /// Users who are gone, and whose grain has not heard LEFT.
    pub left_missing: usize,
    /// Users whose grain heard LEFT before they were gone.
    pub left_early: usize,
    /// Users whose grain heard anything but JOINED and then LEFT of their session.
    pub visits_out_of_order: usize,
}

impl Visits {
    /// Adds a user, who is gone from `gone_ns` on, or still there.
    pub fn add(&mut self, session: u64, gone_ns: Option<u64>, visits: &[Visit]) {
        let is = |visit: &Visit, left| visit.session == session && visit.left == left;
        match visits {
            [joined] if is(joined, false) => self.left_missing += usize::from(gone_ns.is_some()),
            [joined, left] if is(joined, false) && is(left, true) => {
                self.left_early += usize::from(gone_ns.is_none_or(|gone| left.boot_ns < gone));
            }
            _ => self.visits_out_of_order += 1,
        }
    }
}

impl std::fmt::Display for Visits {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { left_missing, left_early, visits_out_of_order } = self;
        write!(
            f,
            "JOINED and LEFT: {left_missing} missing, {left_early} early, {visits_out_of_order} out of order"
        )
    }
}

/// How a race has ended for one client.
#[derive(Clone, Copy, Debug)]
pub struct Finish {
    /// What its calls carry.
    pub ticket: u64,
    /// When it got the answer to its login.
    pub answered_ns: Option<u64>,
    /// Whether a call of it succeeded that began after both logins had ended.
    pub stays: bool,
}

/// Sums over races of logins (C1).
#[derive(Default, Debug, Serialize)]
pub struct Races {
    pub races: usize,
    /// Races after which more than one session stayed.
    pub two_left: usize,
    /// Races after which neither of the two logins stayed.
    pub none_left: usize,
    /// By ticket: when a newer login was answered.
    #[serde(skip)]
    replaced_ns: HashMap<u64, u64>,
}

impl Races {
    /// Adds a race of two clients. `older` was logged in before it.
    pub fn add(&mut self, older: Finish, [a, b]: [Finish; 2]) {
        self.races += 1;
        self.two_left += usize::from([older, a, b].iter().filter(|client| client.stays).count() > 1);
        self.none_left += usize::from(!a.stays && !b.stays);
        let first = a.answered_ns.into_iter().chain(b.answered_ns).min();
        self.replaced_ns.extend(first.map(|at| (older.ticket, at)));
        for (winner, loser) in [(a, b), (b, a)] {
            if winner.stays && !loser.stays {
                self.replaced_ns.extend(winner.answered_ns.map(|at| (loser.ticket, at)));
            }
        }
    }

    /// How many of the turns started after a newer login was answered.
    pub fn late(&self, turns: &[Rolled]) -> usize {
        turns
            .iter()
            .filter(|turn| self.replaced_ns.get(&turn.ticket).is_some_and(|at| turn.boot_ns > *at))
            .count()
    }
}

/// The 99th percentile of nanoseconds, in milliseconds rounded up; 0 of none.
pub fn p99_ms(mut times_ns: Vec<u64>) -> u64 {
    times_ns.sort_unstable();
    let rank = (times_ns.len() * 99).div_ceil(100);
    rank.checked_sub(1).map_or(0, |at| times_ns[at].div_ceil(1_000_000))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lost, doubled, swapped, in gaps, stalled. Messages 1 to 5 are acknowledged; `_` is a gap.
    fn judged(got: &str) -> [usize; 5] {
        let stamp = |n: u32| [n / 3, 0, n % 3].map(u64::from);
        let item = |c: char| c.to_digit(10).map_or(Item::Gap, |n| Item::Message(stamp(n)));
        let mut sum = Streams::default();
        sum.add(&[1, 2, 3, 4, 5].map(stamp), &got.chars().map(item).collect::<Vec<_>>());
        [sum.lost, sum.doubled, sum.swapped, sum.in_gaps, sum.stalled]
    }

    #[test]
    fn a_missing_message_is_lost_unless_a_gap_was_told_at_its_place() {
        assert_eq!(judged("12345"), [0; 5]);
        assert_eq!(judged("1_45"), [0, 0, 0, 2, 0]);
        for got in ["2345", "1245", "1_245", "124_5"] {
            assert_eq!(judged(got), [1, 0, 0, 0, 0], "{got}");
        }
        assert_eq!(judged("1_35"), [1, 0, 0, 1, 0]);
        assert_eq!(judged("1234"), [1, 0, 0, 0, 1]);
    }

    #[test]
    fn a_gap_excuses_no_double_no_swap_and_no_stream_that_stops() {
        assert_eq!(judged("123_345"), [0, 1, 0, 0, 0]);
        assert_eq!(judged("13_245"), [0, 0, 1, 0, 0]);
        assert_eq!(judged("12_"), [0, 0, 0, 3, 1]);
        let mut empty = Streams::default();
        empty.add(&[], &[]);
        assert_eq!(empty.stalled, 1);
    }

    #[test]
    fn a_message_of_unknown_outcome_may_come_late_but_not_twice() {
        assert_eq!(judged("120345"), [0; 5]);
        assert_eq!(judged("0120345"), [0, 1, 0, 0, 0]);
    }

    #[test]
    fn left_must_follow_joined_and_only_for_a_user_who_is_gone() {
        let [joined, left] = [false, true].map(|left| Visit { session: 1, left, boot_ns: 10 });
        let judged = |gone_ns, visits: &[Visit]| {
            let mut sum = Visits::default();
            sum.add(1, gone_ns, visits);
            [sum.left_missing, sum.left_early, sum.visits_out_of_order]
        };
        assert_eq!(judged(None, &[joined]), [0; 3]);
        assert_eq!(judged(Some(9), &[joined, left]), [0; 3]);
        assert_eq!(judged(Some(9), &[joined]), [1, 0, 0]);
        assert_eq!(judged(Some(11), &[joined, left]), [0, 1, 0]);
        assert_eq!(judged(None, &[joined, left]), [0, 1, 0]);
        let other = Visit { session: 2, ..left };
        for visits in [&[][..], &[left], &[left, joined], &[joined, left, joined], &[joined, other]] {
            assert_eq!(judged(Some(9), visits), [0, 0, 1], "{visits:?}");
        }
    }

    #[test]
    fn one_login_must_stay_and_no_turn_of_another_may_follow_its_answer() {
        let judged = |stays: [bool; 3], turns: &[(u64, u64)]| {
            let client =
                |ticket| Finish { ticket, answered_ns: Some(10 * ticket), stays: stays[ticket as usize] };
            let mut sum = Races::default();
            sum.add(client(0), [client(1), client(2)]);
            let turns: Vec<_> = turns.iter().map(|&(ticket, boot_ns)| Rolled { ticket, boot_ns }).collect();
            [sum.two_left, sum.none_left, sum.late(&turns)]
        };
        assert_eq!(judged([false, false, true], &[(0, 9), (1, 19), (2, 99)]), [0; 3]);
        assert_eq!(judged([false, false, true], &[(0, 11), (1, 21)]), [0, 0, 2]);
        assert_eq!(judged([false, true, true], &[]), [1, 0, 0]);
        assert_eq!(judged([true, false, true], &[]), [1, 0, 0]);
        assert_eq!(judged([false; 3], &[]), [0, 1, 0]);
    }

    #[test]
    fn the_percentile_leaves_out_one_in_a_hundred_at_most() {
        let up_to = |ms: u64| p99_ms((1..=ms).rev().map(|ms| ms * 1_000_000).collect());
        assert_eq!([0, 40, 1000].map(up_to), [0, 40, 990]);
    }
}
