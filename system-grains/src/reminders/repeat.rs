//! The times of one reminder: which is due, and which comes next. Pure.

use serde::{Deserialize, Serialize};

use crate::reminders::cron::Cron;

/// With [`Missed::Skip`], a time that is longer ago gets no call. A failover takes much less.
const MISSED_AFTER_MS: u64 = 60_000;
/// Missed times of a cron text are counted one by one: so many in one turn.
const COUNTED: usize = 1_000;

/// What becomes of the times that passed while a reminder could not be called.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub enum Missed {
    /// As `Once`, but a time that is more than a minute ago gets no call.
    Skip,
    /// Only the latest of them gets a call.
    #[default]
    Once,
    /// Each gets its call, one after the other.
    All,
}

/// How one time follows from another.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Repeat {
    Never,
    EveryMs(u64),
    Cron(Box<Cron>),
}

/// One time of a reminder, and the rule for the others.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Timing {
    /// Milliseconds since 1970.
    pub due_ms: u64,
    /// Which time it is, from 1.
    pub count: u64,
    pub repeat: Repeat,
    pub missed: Missed,
}

impl Timing {
    /// The time to call for, once this one is due. An error says why this node cannot tell.
    ///
    /// It is the latest that has passed, not the first: after a crash the first may have had its call already, and the
    /// grain would take the only call for a repeat.
    pub fn catch_up(&self, now_ms: u64) -> Result<Self, String> {
        let (due_ms, passed) = match &self.repeat {
            Repeat::Never => (self.due_ms, 0),
            _ if self.missed == Missed::All => (self.due_ms, 0),
            Repeat::EveryMs(every) => {
                let periods = now_ms.saturating_sub(self.due_ms).checked_div(*every).unwrap_or(0);
                (self.due_ms + periods * every, periods)
            }
            Repeat::Cron(cron) => {
                let passed = cron.times(self.due_ms)?.take_while(|ms| *ms <= now_ms).take(COUNTED);
                passed.zip(1..).last().unwrap_or((self.due_ms, 0))
            }
        };
        Ok(Self { due_ms, count: self.count + passed, ..self.clone() })
    }

    /// Whether a reminder that is set anew to `other` has the same times, so that it keeps those it owes. Times that count
    /// from now begin anew unless one is owed: that is how a grain puts a reminder off.
    pub fn goes_on_as(&self, other: &Self, is_relative: bool, now_ms: u64) -> bool {
        (&self.repeat, self.missed) == (&other.repeat, other.missed)
            && match self.repeat {
                Repeat::Never => false,
                Repeat::Cron(_) => true,
                Repeat::EveryMs(_) if is_relative => self.due_ms <= now_ms,
                Repeat::EveryMs(every) => {
                    self.due_ms.checked_sub(other.due_ms) == (self.count - 1).checked_mul(every)
                }
            }
    }

    /// Whether this time gets no call. `next` may have passed too, if `catch_up` has not got to the end.
    pub fn is_skipped(&self, next: Option<&Self>, now_ms: u64) -> bool {
        let is_overtaken = next.is_some_and(|next| next.due_ms <= now_ms);
        match self.missed {
            Missed::Skip => is_overtaken || now_ms.saturating_sub(self.due_ms) > MISSED_AFTER_MS,
            Missed::Once => is_overtaken,
            Missed::All => false,
        }
    }

    /// The time after this one, if there is one. It does not depend on when the call was made, so nothing drifts.
    pub fn next(&self) -> Result<Option<Self>, String> {
        let due_ms = match &self.repeat {
            Repeat::Never => None,
            Repeat::EveryMs(every) => self.due_ms.checked_add(*every),
            Repeat::Cron(cron) => cron.times(self.due_ms)?.next(),
        };
        Ok(due_ms.map(|due_ms| Self { due_ms, count: self.count + 1, ..self.clone() }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000;

    /// The calls that a reminder gets at `now_ms`, as hour and count. It was first due at 1 o'clock.
    fn calls(repeat: &Repeat, missed: Missed, now_ms: u64) -> Vec<(u64, u64)> {
        let (mut next, mut calls) =
            (Some(Timing { due_ms: HOUR, count: 1, repeat: repeat.clone(), missed }), vec![]);
        while let Some(timing) = next.filter(|timing| timing.due_ms <= now_ms) {
            let timing = timing.catch_up(now_ms).unwrap();
            assert_eq!(timing.due_ms % HOUR, 0, "no drift");
            next = timing.next().unwrap();
            calls.extend(
                (!timing.is_skipped(next.as_ref(), now_ms)).then_some((timing.due_ms / HOUR, timing.count)),
            );
        }
        calls
    }

    #[test]
    fn missed_times_get_no_call_one_or_all() {
        let cron = Repeat::Cron(Box::new(Cron { text: "0 * * * *".into(), zone: "UTC".into() }));
        for hourly in [Repeat::EveryMs(HOUR)].iter().chain(cfg!(feature = "cron").then_some(&cron)) {
            assert_eq!(calls(hourly, Missed::All, 3 * HOUR + 61_000), [(1, 1), (2, 2), (3, 3)]);
            assert_eq!(calls(hourly, Missed::Once, 3 * HOUR + 61_000), [(3, 3)]);
            assert_eq!(calls(hourly, Missed::Once, 3 * HOUR), [(3, 3)]);
            assert_eq!(calls(hourly, Missed::Once, 3 * HOUR - 1), [(2, 2)]);
            assert_eq!(calls(hourly, Missed::Skip, 3 * HOUR + 61_000), []);
            assert_eq!(calls(hourly, Missed::Skip, 3 * HOUR + 60_000), [(3, 3)]);
            assert_eq!(calls(hourly, Missed::Once, 8_760 * HOUR + 5), [(8_760, 8_760)], "after a year");
        }
        assert_eq!(calls(&Repeat::Never, Missed::Once, 9 * HOUR), [(1, 1)]);
        assert_eq!(calls(&Repeat::Never, Missed::Skip, 9 * HOUR), []);
    }
}
