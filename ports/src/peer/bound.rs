//! Converts a deadline on the peer's clock to one on ours (R15). Pure. The clocks of two machines are never compared:
//! each answered ping gives an upper bound on the peer's clock.

use std::time::Duration;

use millet_core::BootTime;

/// Bounds one peer's boot clock from our pings.
#[derive(Clone, Debug, Default)]
pub struct ClockBound {
    /// Pings without an answer yet, oldest first.
    waiting: Vec<(u64, BootTime)>,
    next: u64,
    /// The newest answered ping: our clock when it was sent, and the peer's clock in the answer.
    sample: Option<Bound>,
}

/// An upper bound on the peer's clock, from a recently answered ping.
#[derive(Clone, Copy, Debug)]
pub struct Bound {
    sent: BootTime,
    stamp_ms: u64,
}

impl Bound {
    /// The instant on our clock before which the peer's clock cannot have reached `deadline_ms`.
    pub fn local_deadline(self, deadline_ms: u64) -> BootTime {
        match deadline_ms.checked_sub(self.stamp_ms) {
            Some(left) => self.sent.after(Duration::from_millis(left)),
            None => BootTime(0),
        }
    }
}

/// The most unanswered pings; more are not sent.
const WAITING: usize = 16;
/// Older bounds are not used: at clock rates 10 % apart they would be off by more than half a second.
pub const FRESH: Duration = Duration::from_secs(5);

impl ClockBound {
    /// A ping is about to be sent; `None` if too many wait for an answer.
    pub fn ping(&mut self, now: BootTime) -> Option<u64> {
        if self.waiting.len() >= WAITING {
            return None;
        }
        self.next += 1;
        self.waiting.push((self.next, now));
        Some(self.next)
    }

    /// Records a pong with the peer's clock, rounded down to milliseconds. False if it matches no ping.
    pub fn pong(&mut self, nonce: u64, peer_ms: u64) -> bool {
        let Some(at) = self.waiting.iter().position(|(n, _)| *n == nonce) else { return false };
        let (_, sent) = self.waiting[at];
        self.waiting.drain(..=at);
        // The peer read its clock after we sent, so peer_now ≤ stamp + (now − sent). Add 1 ms for the rounding.
        self.sample = Some(Bound { sent, stamp_ms: peer_ms.saturating_add(1) });
        true
    }

    /// When the oldest ping without an answer was sent.
    pub fn waiting_since(&self) -> Option<BootTime> {
        self.waiting.first().map(|(_, sent)| *sent)
    }

    /// When the newest answered ping was sent.
    pub fn heard(&self) -> Option<BootTime> {
        self.sample.map(|bound| bound.sent)
    }

    /// The bound at `now`. `None` if there is no fresh one: then no call may start.
    pub fn at(&self, now: BootTime) -> Option<Bound> {
        self.sample.filter(|bound| now.since(bound.sent) <= FRESH)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    fn local(bound: &ClockBound, deadline_ms: u64, now: BootTime) -> Option<BootTime> {
        bound.at(now).map(|bound| bound.local_deadline(deadline_ms))
    }

    #[test]
    fn r15_time_in_a_buffer_counts_against_the_deadline() {
        let mut b = ClockBound::default();
        let n = b.ping(BootTime(1_000 * MS)).expect("room");
        // The peer's clock is far ahead of ours; that does not matter.
        assert!(b.pong(n, 77_000));
        let here = local(&b, 82_001, BootTime(1_010 * MS)).expect("fresh");
        assert_eq!(here, BootTime(6_000 * MS));
        // The same call read 4.5 s later has the same local deadline: it has half a second left, not five.
        assert_eq!(local(&b, 82_001, BootTime(5_500 * MS)), Some(here));
    }

    #[test]
    fn r15_without_a_fresh_bound_there_is_no_deadline() {
        let mut b = ClockBound::default();
        assert_eq!(local(&b, 1, BootTime(0)), None);
        let n = b.ping(BootTime(0)).expect("room");
        assert!(b.pong(n, 10));
        assert_eq!(local(&b, 1_000, BootTime(5_001 * MS)), None);
    }

    #[test]
    fn r15_the_bound_holds_whatever_the_transit_times_are() {
        for (there, back, skew) in [(0, 0, 0), (5, 900, 10_000), (900, 5, 1), (300, 300, 123_456)] {
            let mut b = ClockBound::default();
            let n = b.ping(BootTime(50_000 * MS)).expect("room");
            let peer_at = |ours_ms: u64| ours_ms + skew;
            assert!(b.pong(n, peer_at(50_000 + there)));
            let now = 50_000 + there + back;
            let deadline = peer_at(now) + 1_000;
            let here = local(&b, deadline, BootTime(now * MS)).expect("fresh");
            assert!(peer_at(here.0 / MS) <= deadline, "a turn could start after the caller gave up");
        }
    }

    #[test]
    fn a_foreign_or_repeated_pong_is_not_taken() {
        let mut b = ClockBound::default();
        assert!(!b.pong(9, 1));
        let n = b.ping(BootTime(0)).expect("room");
        assert!(b.pong(n, 1));
        assert!(!b.pong(n, 2));
    }

    #[test]
    fn unanswered_pings_are_bounded() {
        let mut b = ClockBound::default();
        assert_eq!((0..100).filter(|_| b.ping(BootTime(0)).is_some()).count(), WAITING);
    }
}
