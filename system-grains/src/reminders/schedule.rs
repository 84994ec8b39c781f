//! When a reminder is due, as a grain says it.

use std::time::{Duration, SystemTime};

use crate::reminders::{
    cron::Cron,
    millis,
    repeat::{Missed, Repeat, Timing},
};

/// The shortest period. For less, use a timer.
const SHORTEST_MS: u64 = 1_000;
/// Calls that a new reminder may owe. More are a mistake, such as a first time of 1970.
const MISSED_AT_FIRST: u64 = 10_000;
/// Bytes of a cron text and its zone: each save of a page writes all of its reminders.
const CRON_BYTES: usize = 256;

/// When a reminder is due, by the wall clock. It is checked when the reminder is set.
#[derive(Clone, PartialEq, Eq, Debug)]
#[must_use]
pub struct Schedule {
    first: First,
    repeat: Repeat,
    missed: Missed,
    pub(crate) repeats_errors: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum First {
    After(Duration),
    At(SystemTime),
    Cron(Cron),
}

impl Schedule {
    fn new(first: First, repeat: Repeat) -> Self {
        Self { first, repeat, missed: Missed::default(), repeats_errors: false }
    }

    /// Once, this long after the reminder is set.
    pub fn after(time: Duration) -> Self {
        Self::new(First::After(time), Repeat::Never)
    }

    /// Once, at this time. A time in the past counts as missed.
    pub fn at(time: SystemTime) -> Self {
        Self::new(First::At(time), Repeat::Never)
    }

    /// At the times of a cron text such as `0 6 * * MON`, in a time zone such as `Europe/Berlin`. A sixth field, in front,
    /// names seconds. `millet-lite` needs its feature `cron` for this.
    pub fn cron(text: impl Into<String>, zone: impl Into<String>) -> Self {
        let cron = Cron { text: text.into(), zone: zone.into() };
        Self::new(First::Cron(cron.clone()), Repeat::Cron(Box::new(cron)))
    }

    /// After its first time, it is due so often: a second or more.
    pub fn every(self, period: Duration) -> Self {
        Self { repeat: Repeat::EveryMs(millis(period)), ..self }
    }

    /// What becomes of missed times; [`Missed::Once`] unless this is called.
    pub fn missed(self, missed: Missed) -> Self {
        Self { missed, ..self }
    }

    /// A call is repeated until the method returns `Ok`. Without this, its `Err` is logged and counts as the answer.
    pub fn repeat_on_error(self) -> Self {
        Self { repeats_errors: true, ..self }
    }

    /// When a reminder that is set at `now` would first be due.
    ///
    /// # Errors
    /// What is wrong with the schedule, such as its cron text or zone.
    pub fn first_due(&self, now: SystemTime) -> Result<SystemTime, String> {
        let now_ms = now.duration_since(SystemTime::UNIX_EPOCH).map_or(0, millis);
        Ok(crate::reminders::reminded::time(self.clone().begin(now_ms)?.due_ms))
    }

    pub(crate) fn is_relative(&self) -> bool {
        matches!(self.first, First::After(_))
    }

    /// Its first time. An error says what is wrong with it.
    pub(crate) fn begin(self, now_ms: u64) -> Result<Timing, String> {
        if matches!(self.repeat, Repeat::EveryMs(..SHORTEST_MS)) {
            return Err("a reminder's period is at least 1s; use a timer for less".into());
        }
        let due_ms =
            match self.first {
                // `now_ms` is rounded down.
                First::After(time) => (now_ms + 1).saturating_add(millis(time)),
                First::At(time) => time.duration_since(SystemTime::UNIX_EPOCH).map_or(0, millis),
                First::Cron(cron) if cron.text.len() + cron.zone.len() > CRON_BYTES => {
                    return Err(format!("a cron text and its zone may have {CRON_BYTES} bytes together"));
                }
                First::Cron(cron) => cron.checked()?.times(now_ms)?.next().ok_or_else(|| {
                    format!("the cron text {:?} names no time in the next 40 years", cron.text)
                })?,
            };
        if let (Repeat::EveryMs(every), Missed::All) = (&self.repeat, self.missed)
            && now_ms.saturating_sub(due_ms) / every > MISSED_AT_FIRST
        {
            return Err(format!(
                "this schedule begins with more than {MISSED_AT_FIRST} missed calls; begin it later"
            ));
        }
        Ok(Timing { due_ms, count: 1, repeat: self.repeat, missed: self.missed })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_first_time_is_rounded_up_and_may_not_owe_endless_calls() {
        let at = |micros| Schedule::at(SystemTime::UNIX_EPOCH + Duration::from_micros(micros));
        assert_eq!(at(7_001).begin(0).unwrap().due_ms, 8);
        assert_eq!(Schedule::after(Duration::from_millis(5)).begin(100).unwrap().due_ms, 106);
        assert_eq!(Schedule::after(Duration::MAX).begin(100).unwrap().due_ms, u64::MAX);
        let since_1970 = at(0).every(Duration::from_secs(1));
        assert!(since_1970.clone().begin(1 << 40).is_ok());
        assert!(since_1970.missed(Missed::All).begin(1 << 40).unwrap_err().contains("begin it later"));
    }
}
