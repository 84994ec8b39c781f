//! What programs and operators see of a task.

use millet_runtime::RowValue;
use serde::{Deserialize, Serialize};

use super::{
    names::TaskId,
    rows::{Head, Key, Part, Row, StepEnd, TaskState, Value},
};

/// One start of a task, at one moment.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TaskStatus {
    /// The start.
    pub id: TaskId,
    /// Its name in its grain.
    pub name: String,
    /// The name of its function.
    pub kind: String,
    /// Changes whenever the task does.
    pub revision: u64,
    /// What it is doing.
    pub state: TaskState,
    /// Whether it was cancelled or replaced. It may still run compensations.
    pub is_cancelled: bool,
    /// When it was started, in milliseconds since 1970.
    pub started_ms: u64,
    /// When it goes on by itself.
    pub due_ms: Option<u64>,
    /// The step, sleep or signal that it has reached. A step's first attempt shows after a quarter of a second.
    pub step: Option<String>,
    /// The attempts of that step.
    pub attempts: u32,
    /// Why the last attempt or the task has failed, or why it is stuck or paused.
    pub error: Option<String>,
    /// What a step has last reported.
    pub progress_json: Option<String>,
    /// The result of a task that is done.
    pub result_json: Option<String>,
    /// What it has stored so far, in order. Only operators and tests get these, and only until the task ends.
    pub steps: Vec<StepStatus>,
}

/// A stored step, compensation, sleep or wait.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StepStatus {
    /// With its key, as in `mail/3`.
    pub name: String,
    /// Whether it is the compensation of the step with that name.
    pub is_undo: bool,
    /// A sleep, a wait, and a step with a compensation are stored before it has ended.
    pub has_ended: bool,
    /// 0 for a sleep or a wait.
    pub attempts: u32,
    /// Why it has failed for good.
    pub error: Option<String>,
}

impl TaskStatus {
    /// What a step has last reported. `None` if there is nothing, or it is no `T`.
    pub fn progress<T: RowValue>(&self) -> Option<T> {
        Some(millet_codec::json::load(self.progress_json.as_ref()?.as_bytes()).ok()?.value)
    }

    /// The task's result. `None` if it is not done, or the result is no `T`.
    pub fn result<T: RowValue>(&self) -> Option<T> {
        Some(millet_codec::json::load(self.result_json.as_ref()?.as_bytes()).ok()?.value)
    }

    pub(super) fn of(id: TaskId, head: &Head, progress_json: Option<String>) -> Self {
        let (result_json, failure) = match (&head.returned, head.state) {
            (Some(Ok(json)), TaskState::Done) => (Some(json.clone()), None),
            (Some(Err(why)), _) => (None, Some(why.clone())),
            (Some(Ok(_)) | None, _) => (None, None),
        };
        Self {
            id,
            name: head.name.clone(),
            kind: head.kind.clone(),
            revision: head.revision,
            state: head.state,
            is_cancelled: head.cancel.is_some(),
            started_ms: head.started_ms,
            due_ms: head.due_ms,
            step: head.step.clone(),
            attempts: head.attempts.count,
            error: head.error.clone().or(failure),
            progress_json,
            result_json,
            steps: Vec::new(),
        }
    }
}

/// The tasks in a grain's rows, which come in the order of their keys.
pub fn statuses_of<'a>(rows: impl Iterator<Item = (&'a Key, &'a Row)>) -> Vec<TaskStatus> {
    let (mut tasks, mut steps) = (Vec::<TaskStatus>::new(), Vec::new());
    for ((part, id, name), Row(value)) in rows {
        match (value, tasks.binary_search_by_key(id, |task| task.id.0)) {
            (Value::Head(head), _) => tasks.push(TaskStatus::of(TaskId(*id), head, None)),
            (Value::Json(json), Ok(at)) if *part == Part::Progress as u8 => {
                tasks[at].progress_json = Some(json.clone());
            }
            (Value::Step(row), Ok(at)) => {
                let error = match &row.end {
                    Some(StepEnd::Failed { why, .. }) => Some(why.clone()),
                    Some(StepEnd::Value(_) | StepEnd::TimeOver) | None => None,
                };
                let (name, is_undo, has_ended) = (name.clone(), *part == Part::Undo as u8, row.end.is_some());
                steps.push((
                    at,
                    row.number,
                    StepStatus { name, is_undo, has_ended, attempts: row.attempts, error },
                ));
            }
            (Value::Grain(_) | Value::Json(_) | Value::Step(_) | Value::Signals(_), _) => {}
        }
    }
    steps.sort_by_key(|(at, number, _)| (*at, *number));
    steps.into_iter().for_each(|(at, _, step)| tasks[at].steps.push(step));
    tasks
}
