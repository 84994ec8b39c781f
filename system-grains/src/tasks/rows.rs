//! The stored form of tasks: the rows of a grain's table, and the messages that the grain sends to itself.
//!
//! Users' values are JSON within a text, so that a build which cannot read one still loads the table (W11).

use serde::{Deserialize, Serialize};

use super::{attempts::Attempts, names::TaskId};

/// The table, in the store `default`.
pub const TABLE: &str = "millet.tasks";
/// The method that `#[grain]` adds. Its one argument, `order`, is an [`Order`] as JSON.
pub const METHOD: &str = "millet_tasks";

/// A `Part`, the task's id, and a step's name.
pub type Key = (u8, u64, String);

/// What a row is about. Heads stand together, so a search for a task reads no steps.
#[derive(Clone, Copy)]
pub(super) enum Part {
    Grain = 0,
    Head = 1,
    Arguments = 2,
    Step = 3,
    Undo = 4,
    Signals = 5,
    Progress = 6,
}

impl Part {
    pub(super) fn of(self, id: TaskId) -> Key {
        self.named(id, "")
    }

    pub(super) fn named(self, id: TaskId, name: &str) -> Key {
        (self as u8, id.0, name.into())
    }

    /// All such rows of a task.
    pub(super) fn all(self, id: TaskId) -> std::ops::Range<Key> {
        self.of(id)..self.of(TaskId(id.0.saturating_add(1)))
    }
}

/// A row's value.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Row(pub(super) Value);

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Value {
    Grain(OfGrain),
    Head(Box<Head>),
    Step(StepRow),
    Signals(Vec<SentSignal>),
    /// Arguments or progress.
    Json(String),
}

/// What all tasks of a grain share.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub(super) struct OfGrain {
    pub(super) last_id: u64,
    /// The times of the alarms in the inbox, the earliest first.
    pub(super) alarms_ms: Vec<u64>,
}

/// What a task is doing.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum TaskState {
    /// It runs at its time.
    Scheduled,
    /// A step runs, or did when its node died.
    Running,
    /// It sleeps.
    Sleeping,
    /// It waits for a signal.
    Waiting,
    /// It waits for the next attempt of a step.
    Retrying,
    /// The running build cannot go on with it, and looks again every minute.
    Stuck,
    /// It waits for an operator.
    Paused,
    /// Its outcome is on its way to the grain.
    Ending,
    /// It has ended with a result.
    Done,
    /// It has ended with an error, after its compensations.
    Failed,
    /// It was cancelled, and its compensations have run.
    Cancelled,
}

impl TaskState {
    /// Whether nothing more will happen.
    pub fn has_ended(self) -> bool {
        matches!(self, Self::Done | Self::Failed | Self::Cancelled)
    }
}

/// One start of a task.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Head {
    pub(super) name: String,
    /// The name of its function.
    pub(super) kind: String,
    /// Random. The request ids of its steps follow from it.
    pub(super) seed: u64,
    pub(super) started_ms: u64,
    /// Changes with every change of the task.
    pub(super) revision: u64,
    pub(super) state: TaskState,
    /// When it goes on by itself.
    pub(super) due_ms: Option<u64>,
    /// The step, sleep or wait that it has reached. A first attempt is named only if it takes long.
    pub(super) step: Option<String>,
    /// The signal that wakes it.
    pub(super) signal: Option<String>,
    pub(super) attempts: Attempts,
    /// Of the last attempt, or why the task is stuck or paused.
    pub(super) error: Option<String>,
    pub(super) has_begun: bool,
    /// A step with `no_return` has begun.
    pub(super) refuses_cancel: bool,
    /// The number of the last such step that has succeeded. Steps with lower numbers are not compensated.
    #[serde(default)]
    pub(super) no_return_at: u32,
    /// When its function's outcome was sent to the grain.
    #[serde(default)]
    pub(super) ending_ms: Option<u64>,
    pub(super) cancel: Option<Cancel>,
    /// Its compensations have begun.
    pub(super) is_undoing: bool,
    /// How its function has ended: with a result as JSON, or with an error.
    pub(super) returned: Option<Result<String, String>>,
    /// The steps, sleeps and waits that it has stored.
    pub(super) step_count: u32,
    /// Of the values in its rows.
    pub(super) bytes: usize,
}

impl Head {
    /// A task that was just started, with arguments of so many `bytes`.
    pub(super) fn new(
        id: TaskId,
        name: &str,
        kind: &str,
        seed: u64,
        (started_ms, due_ms): (u64, u64),
        bytes: usize,
    ) -> Self {
        Self {
            name: name.into(),
            kind: kind.into(),
            seed,
            started_ms,
            // So it differs from those of the name's earlier starts.
            revision: id.0,
            state: TaskState::Scheduled,
            due_ms: Some(due_ms),
            step: None,
            signal: None,
            attempts: Attempts::default(),
            error: None,
            has_begun: false,
            refuses_cancel: false,
            no_return_at: 0,
            ending_ms: None,
            cancel: None,
            is_undoing: false,
            returned: None,
            step_count: 0,
            bytes,
        }
    }

    /// Whether its function or its compensations have more to do.
    pub(super) fn needs_runs(&self) -> bool {
        !self.state.has_ended() && self.state != TaskState::Ending
    }

    /// Whether a failure or a cancel has to compensate this step.
    pub(super) fn owes(&self, step: &StepRow) -> bool {
        step.has_undo && step.number >= self.no_return_at
    }
}

/// Why a task is to stop.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Cancel {
    Cancelled,
    Replaced,
}

/// A step, a compensation, a sleep, or a wait for a signal.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub(super) struct StepRow {
    /// Its place among the task's steps.
    pub(super) number: u32,
    pub(super) attempts: u32,
    /// Only a sleep or a wait has it.
    pub(super) until_ms: Option<u64>,
    pub(super) has_undo: bool,
    /// A step with a compensation is stored before it runs, so that no build and no cancel can overlook it.
    pub(super) open_since_ms: Option<u64>,
    pub(super) end: Option<StepEnd>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum StepEnd {
    /// A result, or a signal's value, as JSON.
    Value(String),
    /// The time of a sleep or a wait has passed.
    TimeOver,
    Failed {
        why: String,
        may_have_run: bool,
    },
}

/// A signal that no wait has taken yet.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SentSignal {
    pub(super) name: String,
    pub(super) json: String,
    pub(super) at_ms: u64,
}

/// What the method [`METHOD`] is asked to do. The first two are messages. The others are calls, and are answered with a
/// list of statuses as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Order {
    /// Runs what is due.
    Alarm {
        /// The time for which it was set.
        at_ms: u64,
    },
    /// Gives a task's outcome to the grain.
    Deliver(TaskId),
    /// Shows all tasks with their steps.
    List,
    /// Lets a task that is paused, stuck or retrying go on now, with all its tries.
    Retry {
        /// The task.
        id: TaskId,
        /// Also if the answers to its last attempt's calls may have expired.
        force: bool,
    },
    /// Cancels a task.
    Cancel {
        /// The task.
        id: TaskId,
        /// Ends it at once, without its compensations.
        force: bool,
    },
}
