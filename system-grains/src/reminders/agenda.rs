//! What an active page does next: which reminders it calls and which children it wakes. Pure, and not stored.
//!
//! No reminder is late because of this rule: **a parent wakes a child no later than anything in or below the child is
//! due.** A child makes that time earlier by a call, before it stores an earlier reminder. Only its answer to a wake
//! makes the time later, and never later than a call has asked for since that wake began.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use millet_core::{limits, wait::Backoff};

use crate::reminders::{
    millis,
    table::{Id, NEVER, Table},
};

/// A child that is busy is woken so often. It has its own timer; this is for when its node dies.
const WAKE_EVERY_MS: u64 = 500;
/// The waits after failed calls of a reminder.
const REMIND_BACKOFF: Backoff = Backoff::from_millis(250, 60_000);
/// The waits after failed wakes. They stay short, because they delay every reminder below that child.
const WAKE_BACKOFF: Backoff = Backoff::from_millis(250, 1_000);
/// The time for a call doubles up to 64 minutes.
const CALL_TIME: Backoff = Backoff::new(limits::MAX_DEADLINE, limits::MAX_DEADLINE.saturating_mul(64));

/// A call that a page makes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Job {
    Remind(Id),
    Wake(u64),
}

/// A job whose call is under way, or may not be made again at once.
#[derive(Default)]
struct Attempt {
    /// When it rests; `None` while the call is under way. A range, so that a clock that is set back ends the rest.
    rests_ms: Option<Range<u64>>,
    /// In a row.
    failures: u32,
    /// Of those, the calls whose time ran out.
    timeouts: u32,
    /// One of them may have ended its node.
    is_in_doubt: bool,
}

#[derive(Default)]
pub struct Agenda {
    attempts: BTreeMap<Job, Attempt>,
    /// When to wake each child, where this activation knows better than the table.
    wakes: BTreeMap<u64, u64>,
    /// The parent wakes this page by then. `None`: not known.
    woken_by_ms: Option<u64>,
}

impl Agenda {
    /// Each job, when it is due, and when it begins: `None` while it is under way.
    fn jobs(&self, table: &Table, now_ms: u64) -> impl Iterator<Item = (Job, u64, Option<u64>)> {
        let rows = table.rows.iter().filter(|row| !table.suspects.is_parked(row.series));
        let rows = rows.map(|row| (Job::Remind(row.id.clone()), row.timing.due_ms));
        let children =
            table.children.iter().map(|c| (Job::Wake(c.key), *self.wakes.get(&c.key).unwrap_or(&c.wake_ms)));
        rows.chain(children).map(move |(job, due_ms)| {
            if let Job::Wake(child) = &job {
                debug_assert!(
                    self.wakes.contains_key(child) || !self.attempts.contains_key(&job),
                    "a child that was woken has its time in `wakes`"
                );
            }
            let begins_ms = match self.attempts.get(&job).map(|attempt| &attempt.rests_ms) {
                Some(None) => None,
                Some(Some(rest)) if rest.contains(&now_ms) => Some(due_ms.max(rest.end)),
                Some(Some(_)) | None => Some(due_ms),
            };
            (job, due_ms, begins_ms)
        })
    }

    /// The jobs that begin now. They count as under way until `done`, `woken` or `failed`.
    pub fn begin(&mut self, table: &Table, now_ms: u64) -> Vec<Job> {
        let due = self.jobs(table, now_ms).filter(|(_, _, at)| at.is_some_and(|at| at <= now_ms));
        let due: Vec<_> = due.map(|(job, ..)| job).collect();
        for job in &due {
            self.attempts.entry(job.clone()).or_default().rests_ms = None;
            if let Job::Wake(child) = job {
                // From now on this collects what the child asks for while its answer is on the way.
                self.wakes.insert(*child, NEVER);
            }
        }
        debug_assert!(self.next_ms(table, now_ms) >= now_ms, "no overdue job is left waiting");
        due
    }

    /// When the next job begins.
    pub fn next_ms(&self, table: &Table, now_ms: u64) -> u64 {
        self.jobs(table, now_ms).filter_map(|(_, _, at)| at).min().unwrap_or(NEVER)
    }

    pub fn done(&mut self, job: &Job) {
        self.attempts.remove(job);
    }

    /// It is tried again, after `least_ms` or more. Returns how often it has failed in a row.
    pub fn failed(&mut self, job: Job, least_ms: u64, now_ms: u64) -> u32 {
        let backoff = match job {
            Job::Remind(_) => REMIND_BACKOFF,
            Job::Wake(child) => {
                self.wakes.insert(child, 0);
                WAKE_BACKOFF
            }
        };
        let attempt = self.attempts.entry(job).or_default();
        let wait_ms = millis(backoff.after(attempt.failures)).max(least_ms);
        attempt.rests_ms = Some(now_ms..now_ms + wait_ms);
        attempt.failures = attempt.failures.saturating_add(1);
        attempt.failures
    }

    pub fn failures(&self, job: &Job) -> u32 {
        self.attempts.get(job).map_or(0, |attempt| attempt.failures)
    }

    /// The time that a reminder's call gets. It doubles whenever it has run out, so that a slow method succeeds at last.
    pub fn time_for(&self, job: &Job) -> Duration {
        CALL_TIME.after(self.attempts.get(job).map_or(0, |attempt| attempt.timeouts))
    }

    /// The call may have run for all of its time.
    pub fn timed_out(&mut self, job: &Job) {
        self.attempts.entry(job.clone()).and_modify(|attempt| attempt.timeouts += 1);
    }

    /// The call may have ended its node.
    pub fn doubted(&mut self, job: &Job) {
        self.attempts.entry(job.clone()).and_modify(|attempt| attempt.is_in_doubt = true);
    }

    pub fn is_in_doubt(&self, job: &Job) -> bool {
        self.attempts.get(job).is_some_and(|attempt| attempt.is_in_doubt)
    }

    /// The reminders of which a call may have ended its node.
    pub fn in_doubt(&self) -> impl Iterator<Item = &Id> {
        self.attempts.iter().filter_map(|(job, attempt)| match job {
            Job::Remind(id) => attempt.is_in_doubt.then_some(id),
            Job::Wake(_) => None,
        })
    }

    /// The reminders that are being called, or wait for their place.
    pub fn under_way(&self) -> impl Iterator<Item = &Id> {
        self.attempts.iter().filter_map(|(job, attempt)| match job {
            Job::Remind(id) => attempt.rests_ms.is_none().then_some(id),
            Job::Wake(_) => None,
        })
    }

    /// An operator has asked for a retry. If a call under way fails, the rest after it is short.
    pub fn retried(&mut self, job: &Job) {
        self.renewed(job);
        self.attempts.entry(job.clone()).and_modify(|attempt| attempt.failures = 0);
    }

    /// The job has changed: it rests no longer.
    pub fn renewed(&mut self, job: &Job) {
        self.attempts.retain(|other, attempt| other != job || attempt.rests_ms.is_none());
    }

    /// A child has answered that it has nothing due before `next_ms`. Returns by when it must be woken next.
    pub fn woken(&mut self, child: u64, next_ms: u64, now_ms: u64) -> u64 {
        self.attempts.insert(
            Job::Wake(child),
            Attempt { rests_ms: Some(now_ms..now_ms + WAKE_EVERY_MS), ..Attempt::default() },
        );
        let wake_ms = self.wakes.entry(child).or_insert(NEVER);
        *wake_ms = next_ms.min(*wake_ms);
        *wake_ms
    }

    /// A child asks to be woken by `due_ms`. `table` is as it was before the request.
    pub fn wake_by(&mut self, table: &Table, child: u64, due_ms: u64) {
        let Some(stored) = table.child(child) else { return };
        let wake_ms = self.wakes.entry(child).or_insert(stored.wake_ms);
        *wake_ms = due_ms.min(*wake_ms);
        self.renewed(&Job::Wake(child));
    }

    /// Whether the parent must be asked before this page takes on something that is due at `due_ms`.
    pub fn needs_parent(&self, due_ms: u64) -> bool {
        due_ms < self.woken_by_ms.unwrap_or(NEVER)
    }

    /// The parent has agreed to wake this page by `due_ms`.
    pub fn parent_agreed(&mut self, due_ms: u64) {
        self.woken_by_ms = Some(due_ms);
    }

    /// The answer to a wake: when this page must be woken next, at the latest at `by_ms`.
    pub fn answer(&mut self, table: &Table, by_ms: u64, now_ms: u64) -> u64 {
        let needs = |(job, due_ms, begins_ms)| match (job, begins_ms) {
            (_, None) => 0,
            (Job::Remind(_), Some(begins_ms)) => begins_ms,
            // Not the end of its rest: that is by this node's clock, and if that is fast, all below would be late.
            (Job::Wake(_), Some(_)) => due_ms,
        };
        let next_ms = self.jobs(table, now_ms).map(needs).fold(by_ms, u64::min);
        // The parent may or may not get this answer.
        self.woken_by_ms = self.woken_by_ms.map(|before| before.max(next_ms));
        next_ms
    }
}

#[cfg(test)]
mod tests {
    use millet_core::Epoch;

    use super::*;
    use crate::reminders::table::{
        Child,
        tests::{id, set},
    };

    const CHILD: u64 = 0x100;

    fn parent() -> (Table, Agenda) {
        let (mut table, mut agenda) = (Table::default(), Agenda::default());
        table.children.push(Child { key: CHILD, wake_ms: 1_000 });
        assert_eq!(agenda.begin(&table, 999), []);
        assert_eq!(agenda.begin(&table, 1_000), [Job::Wake(CHILD)]);
        (table, agenda)
    }

    #[test]
    fn an_answer_does_not_undo_a_request_that_has_overtaken_it() {
        let (table, mut agenda) = parent();
        agenda.wake_by(&table, CHILD, 5_000);
        assert_eq!(agenda.begin(&table, 1_001), [], "one wake at a time");
        assert_eq!(agenda.woken(CHILD, NEVER, 1_002), 5_000);
        assert_eq!(agenda.begin(&table, 5_000), [Job::Wake(CHILD)]);
        assert_eq!(agenda.woken(CHILD, NEVER, 5_001), NEVER);
    }

    #[test]
    fn a_wake_that_fails_is_repeated_whatever_the_child_asks_for() {
        let (table, mut agenda) = parent();
        assert_eq!([1_000, 1_250].map(|now| agenda.failed(Job::Wake(CHILD), 0, now)), [1, 2]);
        assert_eq!(agenda.next_ms(&table, 1_250), 1_750);
        (0..99).for_each(|_| assert!(agenda.failed(Job::Wake(CHILD), 0, 1_250) > 2));
        assert_eq!(agenda.next_ms(&table, 1_250), 2_250, "never long");
        agenda.wake_by(&table, CHILD, 9_000);
        assert_eq!(agenda.begin(&table, 1_300), [Job::Wake(CHILD)]);
    }

    #[test]
    fn a_clock_that_is_an_hour_fast_delays_nothing_below() {
        let (table, mut agenda) = parent();
        assert_eq!(agenda.woken(CHILD, 600_000, 3_600_000), 600_000);
        assert_eq!(agenda.next_ms(&table, 3_600_000), 3_600_500, "no busy loop");
        assert_eq!(agenda.answer(&table, NEVER, 3_600_000), 600_000);
        assert_eq!(agenda.next_ms(&table, 2_000), 600_000, "the clock is set right");
    }

    #[test]
    fn a_page_has_itself_woken_until_its_calls_are_answered() {
        let (mut table, mut agenda) = (Table::default(), Agenda::default());
        assert!(agenda.needs_parent(2_000) && !agenda.needs_parent(NEVER));
        agenda.parent_agreed(2_000);
        assert!(agenda.needs_parent(1_999) && !agenda.needs_parent(2_000));
        table.change(CHILD, id(1, 0), Epoch::default(), set(2_000), 0);
        let jobs = agenda.begin(&table, 2_000);
        assert_eq!(agenda.answer(&table, NEVER, 2_000), 0);
        agenda.done(&jobs[0]);
        table.advance(table.rows[0].series, None);
        assert_eq!(agenda.answer(&table, NEVER, 2_000), NEVER);
        assert!(agenda.needs_parent(3_000), "the parent has heard that nothing is due");
    }
}
