//! Finds the reminders whose calls end a process (T17). Pure, and stored with the page.
//!
//! After a node's death, a try is stored before it runs. A death during such a try counts against its reminder. After two
//! it runs alone, and after two more it is parked. With the first death, and one that is seen late, that is six at most.

use serde::{Deserialize, Serialize};

const ALONE_AFTER_DEATHS: u32 = 2;
const PARKED_AFTER_DEATHS: u32 = 4;
/// A death is seen when its session expires, and the longest session lasts a minute.
pub const DEATH_SEEN_WITHIN_MS: u64 = 65_000;
/// After so long a death no longer counts.
const REMEMBERED_MS: u64 = 3_600_000;

/// How the next try of a reminder runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// Beside other calls.
    Shared,
    Alone,
    Parked,
}

/// What the end of a try says about its reminder.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ending {
    /// The method has run, and its node lives.
    Harmless,
    /// Nothing: the call was refused, or its page moves.
    Inconclusive,
    /// The call's node may have died. That is seen by this time.
    InDoubt { until_ms: u64 },
}

/// The suspected reminders of one page, by their names `I`. A method that replaces its reminder stays suspected.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Suspects<I>(Vec<(I, Suspect)>);

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Suspect {
    deaths: u32,
    last_death_ms: u64,
    /// A later death counts, if a try has not ended or the death is seen by `until_ms`.
    since_ms: u64,
    until_ms: u64,
    is_running: bool,
    parked_series: Option<u64>,
    /// It is parked only until its import ends.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_paused: bool,
}

/// Whether a death at this time still counts.
pub fn is_recent(death_ms: u64, now_ms: u64) -> bool {
    now_ms.saturating_sub(death_ms) < REMEMBERED_MS
}

impl<I: Clone + PartialEq> Suspects<I> {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn contains(&self, id: &I) -> bool {
        self.0.iter().any(|(own, _)| own == id)
    }

    pub fn is_parked(&self, series: u64) -> bool {
        self.0.iter().any(|(_, suspect)| suspect.parked_series == Some(series))
    }

    pub fn is_paused(&self, id: &I) -> bool {
        self.0.iter().any(|(own, suspect)| own == id && suspect.is_paused)
    }

    /// Comes before each try. `death_ms` is when the last death was seen.
    pub fn judge(&mut self, id: &I, series: u64, death_ms: u64, now_ms: u64) -> Verdict {
        let Some(suspect) = self.find(id) else { return Verdict::Shared };
        let was_running = std::mem::take(&mut suspect.is_running);
        if death_ms > suspect.since_ms && (was_running || death_ms <= suspect.until_ms) {
            suspect.deaths = suspect.deaths.saturating_add(1);
            (suspect.last_death_ms, suspect.since_ms) = (death_ms, death_ms);
        } else if !is_recent(suspect.last_death_ms, now_ms) {
            suspect.deaths = 0;
        }
        match suspect.deaths {
            0 if suspect.until_ms < now_ms => self.clear(id),
            0..ALONE_AFTER_DEATHS => {}
            ALONE_AFTER_DEATHS..PARKED_AFTER_DEATHS => {
                // From here on, only a death during a try that runs alone counts.
                suspect.until_ms = 0;
                return Verdict::Alone;
            }
            PARKED_AFTER_DEATHS.. => {
                *suspect = Suspect { parked_series: Some(series), ..Suspect::default() };
                return Verdict::Parked;
            }
        }
        Verdict::Shared
    }

    /// A try begins. The page stores this before it makes the call.
    pub fn begin(&mut self, id: &I, now_ms: u64) {
        if !self.contains(id) {
            self.0.push((id.clone(), Suspect::default()));
        }
        if let Some(suspect) = self.find(id).filter(|suspect| !suspect.is_running) {
            suspect.is_running = true;
            if suspect.until_ms < now_ms {
                suspect.since_ms = now_ms;
            }
        }
    }

    pub fn end(&mut self, id: &I, ending: Ending) {
        let Some(suspect) = self.find(id) else { return };
        suspect.is_running = false;
        match ending {
            Ending::Harmless => self.clear(id),
            Ending::Inconclusive => {}
            Ending::InDoubt { until_ms } => suspect.until_ms = until_ms,
        }
    }

    /// Parks a reminder that is imported.
    pub fn park(&mut self, id: &I, series: u64, is_paused: bool) {
        self.clear(id);
        self.0.push((id.clone(), Suspect { parked_series: Some(series), is_paused, ..Suspect::default() }));
    }

    pub fn clear(&mut self, id: &I) {
        self.0.retain(|(own, _)| own != id);
    }

    /// Forgets the reminders that are gone, and the parked ones that were replaced.
    pub fn prune(&mut self, series_of: impl Fn(&I) -> Option<u64>) {
        self.0.retain(|(id, suspect)| {
            series_of(id).is_some_and(|series| suspect.parked_series.is_none_or(|parked| parked == series))
        });
    }

    fn find(&mut self, id: &I) -> Option<&mut Suspect> {
        self.0.iter_mut().find(|(own, _)| own == id).map(|(_, suspect)| suspect)
    }
}

impl<I> Default for Suspects<I> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

#[cfg(test)]
mod tests {
    use super::{Verdict::*, *};

    /// A try that begins at this time, and whose page dies.
    fn dies(suspects: &mut Suspects<()>, at_ms: u64) -> Verdict {
        suspects.begin(&(), at_ms);
        suspects.judge(&(), 7, at_ms + 5, at_ms + 5)
    }

    #[test]
    fn t17_a_reminder_is_parked_only_after_two_deaths_alone_and_until_it_is_replaced() {
        let mut suspects = Suspects::default();
        assert_eq!([10, 20, 30, 40].map(|at_ms| dies(&mut suspects, at_ms)), [Shared, Alone, Alone, Parked]);
        suspects.prune(|()| Some(7));
        assert!(suspects.is_parked(7));
        suspects.prune(|()| Some(8));
        assert!(suspects.is_empty());
    }

    #[test]
    fn t17_a_death_that_is_seen_after_a_refused_retry_counts_but_none_during_the_wait_to_run_alone() {
        let mut suspects = Suspects::default();
        dies(&mut suspects, 10);
        for (at_ms, ending) in [(20, Ending::InDoubt { until_ms: 100 }), (21, Ending::Inconclusive)] {
            suspects.begin(&(), at_ms);
            suspects.end(&(), ending);
            assert_eq!(suspects.judge(&(), 7, 15, at_ms), Shared);
        }
        assert_eq!([30, 40, 50, 60].map(|ms| suspects.judge(&(), 7, ms, ms)), [Alone; 4]);
        assert_eq!(suspects.judge(&(), 7, 60, 30 + REMEMBERED_MS), Shared);
        assert!(suspects.is_empty());
    }
}
