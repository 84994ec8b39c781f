//! The part of the language that is about stored tasks, and what a history has of them. Plain data.

use std::time::SystemTime;

use millet::tasks::TaskId;
use serde::{Deserialize, Serialize};

use crate::history::ActId;

/// So long a task waits for each signal.
pub const WAIT_MS: u64 = 1200;
/// A put-off moves a task so far ahead. No start is later, so a task's time only grows.
pub const PUT_OFF_MS: u64 = 1500;

/// What a turn does with the task of one name in its grain.
#[derive(Clone, PartialEq, Debug)]
pub enum TaskOp {
    Start(Plan),
    Replace(Plan),
    Cancel,
    Signal,
    PutOff,
}

/// What a task does.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Plan {
    pub after_ms: u64,
    /// Without any, it is a timed method.
    pub stages: Vec<Stage>,
}

#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub enum Stage {
    /// A step that posts at this grain in a transaction. So many first attempts fail after that, also of its compensation.
    Post {
        grain: usize,
        failures: usize,
        reversal: Reversal,
    },
    /// A step whose transaction this grain refuses, which fails the task.
    Refused {
        grain: usize,
    },
    SleepMs(u64),
    Wait,
    /// The function returns `Err`.
    GiveUp,
}

#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub enum Reversal {
    Undo,
    NoUndo,
    NoReturn,
}

/// A step of one start, or its compensation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Stride {
    pub start: ActId,
    /// In the plan.
    pub position: usize,
    pub is_undo: bool,
}

/// What a grain stores for the model, in the commit of the turn that it is about.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum Note {
    Posted(Stride),
    Ended(TaskId, Ending),
    /// The timed method of this start has run.
    Rang(ActId),
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum Ending {
    /// With the signal that each wait has got.
    Done(Vec<Option<ActId>>),
    Failed,
    Cancelled,
    Replaced,
}

/// What a task has done, whether stored or not.
#[derive(Clone, Debug)]
pub struct TaskEvent {
    pub stride: Stride,
    pub deed: Deed,
    pub at: SystemTime,
    /// The acts with lower ids have begun before it.
    pub next_act: ActId,
}

#[derive(Clone, PartialEq, Debug)]
pub enum Deed {
    /// An attempt begins, with this effect key.
    Attempt(String),
    /// The function has got the step's end, so that is stored.
    Pass,
    /// A timed method runs.
    Ring,
}

/// What has come of a [`TaskOp`] that was accepted.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Accepted {
    pub started: Option<TaskId>,
    /// The earlier start that it has cancelled, replaced, signalled or put off.
    pub target: Option<TaskId>,
    /// Its own time, or the time that it has given a task.
    pub at: SystemTime,
}

impl TaskOp {
    pub fn plan(&self) -> Option<&Plan> {
        let (Self::Start(plan) | Self::Replace(plan)) = self else { return None };
        Some(plan)
    }
}

impl Plan {
    pub fn is_timed_method(&self) -> bool {
        self.stages.is_empty()
    }

    pub fn fails(&self) -> bool {
        self.stages.iter().any(|stage| matches!(stage, Stage::Refused { .. } | Stage::GiveUp))
    }
}
