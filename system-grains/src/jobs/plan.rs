//! Where a job stands, how many calls it may send, and when it goes on. Pure.

use std::collections::VecDeque;

use bytes::Bytes;
use millet_core::{ErrorKind, GrainId, GrainType, Key, KeyKind};
use serde::{Deserialize, Serialize};

/// The most calls that are under way, and so the most of one step. Also the most grains in a part of a list.
pub const BATCH: usize = 1000;
/// The most calls a second.
pub const MAX_RATE: u32 = BATCH as u32 * STEPS_PER_SECOND;
const STEPS_PER_SECOND: u32 = 10;
const STEP_MS: u64 = 1000 / STEPS_PER_SECOND as u64;
/// The pause after a step in which nothing has happened.
const IDLE_MS: u64 = 1000;
/// A step looks after so many calls at least.
const CHECKS: usize = 64;

/// What a job does. Another start under its id must say the same.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Call {
    /// The type of its grains.
    pub ty: GrainType,
    /// Their kind of key.
    pub keys: KeyKind,
    /// The method's name.
    pub method: String,
    /// The encoded arguments, for the grains that have none of their own.
    pub args: Bytes,
    /// The version of the interface that all arguments are written for (T15).
    pub version: u32,
    /// The length of its list. `None`: it calls all stored grains.
    pub listed: Option<u64>,
}

impl Call {
    pub(crate) fn grain(&self, key: &str) -> Result<GrainId, ErrorKind> {
        Ok(GrainId::new(self.ty.clone(), Key::parse(self.keys, key)?))
    }
}

/// How a job goes about it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Pace {
    /// Calls a second, 1 to [`MAX_RATE`].
    pub rate: u32,
    /// It pauses when more calls have failed since it was started or resumed.
    pub max_failures: u64,
}

/// Whether a job sends calls. Those that are under way end in every state.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum State {
    /// A part of its list is missing.
    Loading,
    /// It goes on by itself.
    Running,
    /// It waits to be resumed.
    Paused,
    /// It has stopped for good.
    Cancelled,
    /// Every call has succeeded or failed.
    Done,
}

/// What an operator asks of a job.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Change {
    /// Send no further call for now.
    Pause,
    /// Go on.
    Resume,
    /// Send no further call, ever.
    Cancel,
    /// Run the failed calls again, and go on.
    Retry,
}

/// How far a job is.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Progress {
    /// Whether it goes on.
    pub state: State,
    /// Its grains. Without a list it is an estimate, until the last one is found.
    pub total: u64,
    /// Calls whose message has left its inbox.
    pub succeeded: u64,
    /// Calls whose message is parked, or waits for a grain that does not load.
    pub failed: u64,
    /// The keys of the calls that are sent and not known to have ended, in the order of their next checks.
    pub under_way: VecDeque<String>,
    /// Its rate and its limit of failures.
    pub pace: Pace,
    /// In milliseconds since 1970.
    pub started_ms: u64,
    /// Why it has paused itself, or cannot send.
    pub problem: Option<String>,
}

/// A position in a walk over keys.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Cursor {
    Start,
    After(String),
    End,
}

impl Cursor {
    pub(crate) fn last_key(&self) -> Option<&str> {
        if let Self::After(key) = self { Some(key) } else { None }
    }
}

/// A build does not load a job of a format that it lacks.
#[derive(Clone, Serialize, Deserialize)]
enum Format {
    V1,
}

/// The stored state of a job.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Plan {
    format: Format,
    pub(crate) progress: Progress,
    /// Only the message with this number makes the next step.
    pub(crate) step: u64,
    /// In its list, or in the stored grains.
    pub(crate) sent: Cursor,
    /// In the failed calls.
    pub(crate) retried: Cursor,
    /// Since it was started or resumed.
    new_failures: u64,
}

impl Plan {
    pub(crate) fn new(total: u64, pace: Pace, started_ms: u64) -> Self {
        let (succeeded, failed, under_way, problem) = Default::default();
        let progress = Progress {
            state: State::Loading,
            total,
            succeeded,
            failed,
            under_way,
            pace,
            started_ms,
            problem,
        };
        Self {
            format: Format::V1,
            progress,
            step: 0,
            sent: Cursor::Start,
            retried: Cursor::End,
            new_failures: 0,
        }
    }

    /// An error says why the job cannot do that.
    pub(crate) fn change(&mut self, change: Change) -> Result<(), &'static str> {
        self.progress.state = match (self.progress.state, change) {
            (State::Done, Change::Pause | Change::Resume | Change::Cancel) => State::Done,
            (_, Change::Cancel) => State::Cancelled,
            (State::Cancelled, _) => return Err("the job is cancelled for good"),
            (State::Loading, _) => return Err("a part of the job's list is missing; start it again"),
            (State::Running | State::Paused, Change::Pause) => State::Paused,
            (State::Running | State::Paused | State::Done, Change::Resume | Change::Retry) => {
                (self.new_failures, self.progress.problem) = (0, None);
                State::Running
            }
        };
        if change == Change::Retry {
            self.retried = Cursor::Start;
        }
        Ok(())
    }

    /// Takes out the calls that this step looks after.
    pub(crate) fn take_checks(&mut self) -> Vec<String> {
        let count = self.progress.under_way.len().min(CHECKS.max(2 * self.batch()));
        self.progress.under_way.drain(..count).collect()
    }

    pub(crate) fn count_failure(&mut self) {
        let Progress { state, failed, pace, problem, .. } = &mut self.progress;
        *failed += 1;
        self.new_failures += 1;
        if *state == State::Running && self.new_failures > pace.max_failures {
            (*state, *problem) =
                (State::Paused, Some(format!("more than {} calls have failed", pace.max_failures)));
        }
    }

    /// How many calls this step may send.
    pub(crate) fn room(&self) -> usize {
        let free = BATCH.saturating_sub(self.progress.under_way.len());
        if self.progress.state == State::Running { free.min(self.batch()) } else { 0 }
    }

    /// Ends a step that has sent so many calls. Returns the time from its beginning to the next one, if there is one.
    pub(crate) fn end_step(&mut self, sent_count: usize, has_moved: bool) -> Option<u64> {
        let progress = &mut self.progress;
        let known = progress.succeeded + progress.failed + progress.under_way.len() as u64;
        progress.total = if self.sent == Cursor::End { known } else { progress.total.max(known) };
        let is_done =
            self.sent == Cursor::End && self.retried == Cursor::End && progress.under_way.is_empty();
        if is_done && matches!(progress.state, State::Running | State::Paused) {
            (progress.state, progress.problem) = (State::Done, None);
        }
        self.step += 1;
        let paced_ms = (sent_count as u64 * 1000).div_ceil(progress.pace.rate.max(1).into());
        let goes_on = progress.state == State::Running || !progress.under_way.is_empty();
        goes_on.then_some(paced_ms.max(if has_moved { STEP_MS } else { IDLE_MS }))
    }

    fn batch(&self) -> usize {
        self.progress.pace.rate.div_ceil(STEPS_PER_SECOND) as usize
    }
}
