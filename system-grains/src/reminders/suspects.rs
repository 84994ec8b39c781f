//! Finds the reminders whose calls end a process (T17). Pure, and stored with the page.
//!
//! The technique is that of an inbox ([`millet_commit::rules::deaths`]). After a node's death, a try is stored before it
//! runs, and a death during such a try counts against its reminder. After two it runs alone, and at [`PARKED_AT`] it is
//! parked. With the first death, and one that is seen late, that is six at most.
//!
//! A message runs in the activation that stores its count. A reminder's page calls another grain, often on another node,
//! and can outlive it or move meanwhile. So this rule differs from an inbox's:
//!
//! - Each reminder stores the times between which a death counts. An inbox stores one session and time for all marks.
//! - A reminder runs alone in the cluster, after two deaths. A message runs alone on its node, after one.
//! - Deaths that are more than an hour apart do not add up. A message keeps its count.

use millet_runtime::commit::{Deaths, rules::deaths::PARKED_AT};
use serde::{Deserialize, Serialize};

const ALONE_AFTER_DEATHS: u32 = 2;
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
    /// Not yet: its page moved during a try that ran alone, and a death in that try may still be seen.
    Pending,
    Parked,
}

/// What the end of a try says about its reminder.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ending {
    /// The method has run, and its node lives.
    Harmless,
    /// Nothing: the call was refused, or not made.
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
    /// When its page moved during a try. A death soon after counts, but a node's start does not: every deploy has those.
    #[serde(skip_serializing_if = "Option::is_none")]
    moved_ms: Option<u64>,
    parked_series: Option<u64>,
    /// It is parked only until its import ends.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_paused: bool,
}

impl Suspect {
    /// Counts the last death, if a try may have caused it.
    fn count(&mut self, seen: Deaths, now_ms: u64) {
        let (was_running, death_ms) = (std::mem::take(&mut self.is_running), seen.last_ms);
        let was_lost = death_ms <= self.until_ms || (seen.count > 0 && self.has_moved_near(death_ms));
        if death_ms > self.since_ms && (was_running || was_lost) {
            self.deaths = self.deaths.saturating_add(1);
            if was_running && was_lost {
                // A retry waits for the failover, so it can end the page's node before the lost try is counted.
                self.deaths = self.deaths.max(ALONE_AFTER_DEATHS);
            }
            (self.last_death_ms, self.since_ms, self.moved_ms) = (death_ms, death_ms, None);
        } else if !is_recent(self.last_death_ms, now_ms) {
            self.deaths = 0;
        }
        if !self.has_moved_near(now_ms) {
            self.moved_ms = None;
        }
    }

    fn has_moved_near(&self, at_ms: u64) -> bool {
        self.moved_ms.is_some_and(|moved_ms| moved_ms.abs_diff(at_ms) < DEATH_SEEN_WITHIN_MS)
    }

    /// Whether a death in an earlier try may still be seen.
    fn is_in_doubt(&self, now_ms: u64) -> bool {
        now_ms <= self.until_ms || self.has_moved_near(now_ms)
    }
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

    /// Comes before each try.
    pub fn judge(&mut self, id: &I, series: u64, seen: Deaths, now_ms: u64) -> Verdict {
        let Some(suspect) = self.find(id) else { return Verdict::Shared };
        suspect.count(seen, now_ms);
        match suspect.deaths {
            0 if !suspect.is_in_doubt(now_ms) => self.clear(id),
            0..ALONE_AFTER_DEATHS => {}
            ALONE_AFTER_DEATHS..PARKED_AT => {
                // From here on, only a death during a try that runs alone counts.
                suspect.until_ms = 0;
                return if suspect.moved_ms.is_some() { Verdict::Pending } else { Verdict::Alone };
            }
            PARKED_AT.. => {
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
            if !suspect.is_in_doubt(now_ms) {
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

    /// The page ends in good order, and will not learn how this try ends. If it has met a death, it stays marked as
    /// running, so that it counts also on a node that started later.
    pub fn hand_over(&mut self, id: &I, seen: Deaths, now_ms: u64) {
        let Some(suspect) = self.find(id) else { return };
        let has_met_death = seen.count > 0 && seen.last_ms > suspect.since_ms;
        if suspect.is_running && !has_met_death {
            suspect.is_running = false;
            suspect.moved_ms = Some(now_ms);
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

    fn death(last_ms: u64) -> Deaths {
        Deaths { count: 1, last_ms }
    }

    /// What a new node has seen.
    fn start(last_ms: u64) -> Deaths {
        Deaths { count: 0, last_ms }
    }

    /// A try that begins at this time, and whose page moves to a new node.
    fn moves(suspects: &mut Suspects<()>, at_ms: u64) -> Verdict {
        suspects.begin(&(), at_ms);
        suspects.hand_over(&(), start(0), at_ms + 2);
        suspects.judge(&(), 7, start(at_ms + 1), at_ms + 2)
    }

    /// A try that begins at this time, and whose page dies.
    fn dies(suspects: &mut Suspects<()>, at_ms: u64) -> Verdict {
        suspects.begin(&(), at_ms);
        suspects.judge(&(), 7, death(at_ms + 5), at_ms + 5)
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
    fn t17_a_death_that_is_seen_after_the_page_has_moved_counts() {
        let mut suspects = Suspects::default();
        let verdicts = [10, 20, 30, 40]
            .map(|ms| (moves(&mut suspects, ms), suspects.judge(&(), 7, death(ms + 5), ms + 5)));
        assert_eq!(verdicts, [(Shared, Shared), (Shared, Alone), (Pending, Alone), (Pending, Parked)]);
    }

    #[test]
    fn t17_a_death_just_before_a_move_counts_on_a_node_that_has_not_seen_it() {
        let mut suspects = Suspects::default();
        dies(&mut suspects, 10);
        suspects.begin(&(), 20);
        suspects.hand_over(&(), death(21), 23);
        assert_eq!(suspects.judge(&(), 7, start(22), 23), Alone);
    }

    #[test]
    fn t17_deploys_count_against_no_reminder() {
        let mut suspects = Suspects::default();
        assert_eq!([10, 20, 30, 40].map(|ms| moves(&mut suspects, ms)), [Shared; 4]);
        assert_eq!([100_000, 100_010].map(|ms| dies(&mut suspects, ms)), [Shared, Alone]);
        for ms in [200_000, 300_000, 400_000] {
            assert_eq!(moves(&mut suspects, ms), Pending);
            assert_eq!(suspects.judge(&(), 7, start(ms + 1), ms + 2 + DEATH_SEEN_WITHIN_MS), Alone);
        }
    }

    #[test]
    fn t17_a_lost_try_counts_although_its_retry_ends_the_node_of_the_page() {
        let mut suspects = Suspects::default();
        suspects.begin(&(), 10);
        suspects.end(&(), Ending::InDoubt { until_ms: 100 });
        assert_eq!(suspects.judge(&(), 7, death(5), 20), Shared);
        assert_eq!([20, 30, 40].map(|ms| dies(&mut suspects, ms)), [Alone, Alone, Parked]);
    }

    #[test]
    fn t17_a_death_that_is_seen_after_a_refused_retry_counts_but_none_during_the_wait_to_run_alone() {
        let mut suspects = Suspects::default();
        dies(&mut suspects, 10);
        for (at_ms, ending) in [(20, Ending::InDoubt { until_ms: 100 }), (21, Ending::Inconclusive)] {
            suspects.begin(&(), at_ms);
            suspects.end(&(), ending);
            assert_eq!(suspects.judge(&(), 7, death(15), at_ms), Shared);
        }
        assert_eq!([30, 40, 50, 60].map(|ms| suspects.judge(&(), 7, death(ms), ms)), [Alone; 4]);
        assert_eq!(suspects.judge(&(), 7, death(60), 30 + REMEMBERED_MS), Shared);
        assert!(suspects.is_empty());
    }
}
