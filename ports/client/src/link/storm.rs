//! Admission control for logins, as when all clients reconnect at once (a thundering herd). Pure.
//!
//! A fixed number of permits bounds the logins that a gateway has in flight. The mean time for which a login holds its
//! permit gives the throughput (Little's law), and from that follows how long a further login would wait. If that is too
//! long, the client is refused, and told when to retry.

use std::{num::NonZeroU32, time::Duration};

use millet_core::BootTime;

/// The permits for one gateway's logins in flight.
pub(crate) const LOGINS_AT_ONCE: u32 = 128;
/// While many resumes are in flight, a login takes this many permits. Only the user's grain can tell a forged resume from
/// a true one, so logins slow down and never stop.
const PERMITS_BEHIND_RESUMES: u32 = 4;
/// A login that would wait longer is refused: `crowded`.
const LONGEST_WAIT: Duration = Duration::from_secs(5);
/// How long a login is assumed to take before any was measured.
const FIRST_GUESS: Duration = Duration::from_millis(50);
/// Clients are told to come back within this time, which is below the SDK's default timeout.
const LATEST_RETURN: Duration = Duration::from_secs(20);
const SECOND: Duration = Duration::from_secs(1);

/// Counts a gateway's logins and resumes that hold a permit or wait for one.
pub(crate) struct LoginLimiter {
    logins: u32,
    resumes: u32,
    /// The moving average of the time for which a login holds its permit.
    mean: Duration,
    /// The least time between two logins, by `logins_per_second`.
    pace: Duration,
    /// The logins so far have used that rate up to this time.
    paced_until: BootTime,
    /// When the last refused client is expected back.
    last_return: BootTime,
}

impl LoginLimiter {
    pub(crate) fn new() -> Self {
        Self {
            logins: 0,
            resumes: 0,
            mean: FIRST_GUESS,
            pace: Duration::ZERO,
            paced_until: BootTime(0),
            last_return: BootTime(0),
        }
    }

    pub(crate) fn set_ceiling(&mut self, per_second: Option<NonZeroU32>) {
        self.pace = per_second.map_or(Duration::ZERO, |count| SECOND / count.get());
        self.paced_until = BootTime(0);
    }

    /// Whether a new login is refused for now. Resumes are not checked.
    pub(crate) fn is_crowded(&self, now: BootTime) -> bool {
        self.interval() * self.logins >= LONGEST_WAIT || self.paced_until.since(now) + self.pace > SECOND
    }

    /// Gives each refused client its own retry time, so that they return at the rate at which they can be admitted.
    pub(crate) fn retry_after(&mut self, now: BootTime) -> Duration {
        let wait = self.last_return.since(now).max(SECOND) + self.interval().max(self.pace);
        // A larger crowd is spread over the same time once more.
        let wait = if wait > LATEST_RETURN { SECOND } else { wait };
        self.last_return = now.after(wait);
        wait
    }

    /// Counts a login or a resume, and returns how many permits it needs.
    pub(crate) fn enter(&mut self, is_resume: bool, now: BootTime) -> u32 {
        if is_resume {
            self.resumes += 1;
            return 1;
        }
        self.logins += 1;
        // Logins by slow methods pass the check together. They must not shut the gateway for minutes.
        self.paced_until = self.paced_until.max(now).after(self.pace).min(now.after(LONGEST_WAIT));
        self.permits()
    }

    /// A login or resume has ended. `held`: for how long it had its permit, if it got one.
    pub(crate) fn leave(&mut self, is_resume: bool, held: Option<Duration>) {
        if is_resume {
            self.resumes -= 1;
        } else {
            self.logins -= 1;
            self.mean = held.map_or(self.mean, |held| (self.mean * 31 + held) / 32);
        }
    }

    fn permits(&self) -> u32 {
        if self.resumes >= LOGINS_AT_ONCE { PERMITS_BEHIND_RESUMES } else { 1 }
    }

    /// The measured time between two logins.
    fn interval(&self) -> Duration {
        self.mean * self.permits() / LOGINS_AT_ONCE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: BootTime = BootTime(1);

    /// How many logins of a crowd are let in, after logins that took `held_ms` each.
    fn admitted(held_ms: u64, resumes: u32) -> (u32, LoginLimiter) {
        let mut storm = LoginLimiter::new();
        for _ in 0..1000 {
            storm.enter(false, NOW);
            storm.leave(false, Some(Duration::from_millis(held_ms)));
        }
        (0..resumes).for_each(|_| assert_eq!(storm.enter(true, NOW), 1));
        while !storm.is_crowded(NOW) {
            storm.enter(false, NOW);
        }
        (storm.logins, storm)
    }

    #[test]
    fn five_seconds_of_logins_are_let_in_and_resumes_take_three_quarters_at_most() {
        for (held_ms, resumes, wanted) in
            [(10, 0, 64_000), (640, 0, 1000), (640, 128, 250), (640, 100_000, 250)]
        {
            assert!(admitted(held_ms, resumes).0.abs_diff(wanted) <= 1, "{held_ms} ms, {resumes} resumes");
        }
    }

    #[test]
    fn a_burst_over_the_ceiling_holds_others_up_for_five_seconds_at_most() {
        let mut storm = LoginLimiter::new();
        storm.set_ceiling(NonZeroU32::new(10));
        for _ in 0..2000 {
            storm.enter(false, NOW);
            storm.leave(false, None);
        }
        assert_eq!([SECOND, LONGEST_WAIT].map(|later| storm.is_crowded(NOW.after(later))), [true, false]);
    }

    #[test]
    fn the_refused_come_back_at_the_measured_rate() {
        let (_, mut storm) = admitted(640, 0);
        let waits: Vec<_> = (0..10_000).map(|_| storm.retry_after(NOW)).collect();
        assert_eq!(waits[..3000].iter().filter(|wait| wait.as_secs() == 7).count(), 200);
        assert!(waits.iter().all(|wait| (SECOND..=LATEST_RETURN).contains(wait)));
        storm.leave(false, None);
        assert!(!storm.is_crowded(NOW));
    }
}
