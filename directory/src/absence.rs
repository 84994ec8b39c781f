//! When a node that the leader has set aside returns (N5). Pure.
//!
//! The node keeps this timer itself, so a change of leaders does not reset it. Each return moves shards, and each relapse moves
//! them again. So the node waits until its links have held for a long time, which doubles with each relapse.

use std::time::Duration;

use millet_core::{BootTime, links::Standing, sabotage};

/// The first wait, in TTLs: 200 s by default. With it, no link can move a shard more than four times in ten minutes.
const WAIT_TTLS: u32 = 50;
/// The wait doubles so often at most. A node that then serves for the longest wait begins anew.
const DOUBLINGS: u32 = 4;

/// The times of one process.
#[derive(Debug)]
pub struct Absence {
    ttl: Duration,
    /// How often it has been set aside.
    count: u32,
    was_aside: bool,
    /// When a leader last said that its links fail.
    accused: BootTime,
    /// When a leader last gave any standing.
    judged: BootTime,
}

impl Absence {
    /// Of a node that has never been set aside.
    pub fn new(ttl: Duration) -> Self {
        Self { ttl, count: 0, was_aside: false, accused: BootTime(0), judged: BootTime(0) }
    }

    /// Whether it has ever been set aside.
    pub fn has_happened(&self) -> bool {
        self.count > 0
    }

    /// Whether the node should be aside now. `standing` is that of the last answer to a keepalive. `is_aside` is false after
    /// an operator has taken the node back.
    pub fn wants_aside(&mut self, now: BootTime, standing: Option<Standing>, is_aside: bool) -> bool {
        let is_aside = is_aside && self.was_aside;
        self.judged = if standing.is_some() { now } else { self.judged };
        self.was_aside = match standing {
            Some(Standing::SetAside) => {
                let is_forgiven = now.since(self.accused) >= 2 * self.wait(DOUBLINGS);
                self.count = if is_forgiven { 1 } else { self.count.saturating_add((!is_aside).into()) };
                self.accused = now;
                true
            }
            Some(Standing::Needed) => false,
            // The leader of an older build would never say that the node is needed.
            None if now.since(self.judged) >= self.ttl => false,
            Some(Standing::Clear) | None => {
                is_aside && now.since(self.accused) < self.wait(self.count.saturating_sub(1))
            }
        };
        self.was_aside
    }

    fn wait(&self, relapses: u32) -> Duration {
        sabotage!(N5, return Duration::ZERO);
        self.ttl * (WAIT_TTLS << relapses.min(DOUBLINGS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TTL: Duration = Duration::from_secs(4);

    /// The seconds up to `end` at which the node leaves or returns.
    fn moves(end: u64, standing: impl Fn(u64) -> Option<Standing>) -> Vec<u64> {
        let (mut absence, mut is_aside) = (Absence::new(TTL), false);
        let has_moved = |second: &u64| {
            let now = BootTime(0).after(Duration::from_secs(*second));
            let wanted = absence.wants_aside(now, standing(*second), is_aside);
            wanted != std::mem::replace(&mut is_aside, wanted)
        };
        (0..end).filter(has_moved).collect()
    }

    fn failing_at(seconds: &[u64]) -> impl Fn(u64) -> Option<Standing> {
        |second| Some(if seconds.contains(&second) { Standing::SetAside } else { Standing::Clear })
    }

    #[test]
    fn n5_the_wait_doubles_with_each_relapse_until_the_node_has_served_for_long() {
        let expected = [0, 300, 400, 800, 900, 1700, 9000, 9200];
        assert_eq!(moves(10_000, failing_at(&[0, 100, 400, 900, 9000])), expected);
    }

    #[test]
    fn n5_a_link_that_flaps_for_ten_minutes_moves_a_shard_at_most_four_times() {
        for period in 1..600 {
            let seconds = Vec::from_iter((0..600).step_by(period));
            assert!(moves(600, failing_at(&seconds)).len() <= 4, "every {period} s");
        }
    }

    #[test]
    fn n5_a_node_returns_at_once_if_it_is_needed_or_the_leader_is_of_an_older_build() {
        assert_eq!(moves(99, |s| Some(if s < 9 { Standing::SetAside } else { Standing::Needed })), [0, 9]);
        assert_eq!(moves(99, |s| (s < 9).then_some(Standing::SetAside)), [0, 12]);
    }
}
