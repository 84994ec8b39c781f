//! Stored tasks (G15): a process of many steps as one `async fn`, which outlives crashes and deploys. docs/tasks.md is the
//! manual.
//!
//! A future cannot be stored, but the results of its steps can. So a task is resumed by running its function again from the
//! top: a step whose result is stored returns that at once. This is the replay of durable execution, as in Restate and
//! Temporal, except that results are found by name and not by position. A task that has to wait drops its future, and
//! leaves a timed send behind.
//!
//! All of it is rows of one table of the task's grain, and sends of that grain to itself. So tasks have no commit path of
//! their own, and transactions and exports treat them as they treat any table.
//!
//! For example, a turn starts a task of one step:
//!
//! 1. `field.rs` adds the task's rows, and `book.rs` an *alarm*: a send to the method `millet_tasks`, which `#[grain]` adds.
//! 2. `orders.rs` gets the alarm, and spawns a *run* for each task that is due. It sets a further alarm a few seconds
//!    ahead, which finds the task after a crash.
//! 3. `run.rs` counts an attempt in a turn (`entry.rs`), and calls the function. That calls `task.rs`.
//! 4. `step.rs` runs the step beside the grain's turns. One turn stores its result and counts the next attempt.
//! 5. The function returns. A turn stores the outcome with a send, whose turn gives it to the grain.
//!
//! Invariants:
//!
//! - A task that waits for a time, or runs, has an alarm in its grain's inbox that is due no later.
//! - A run does nothing before the commit of its last turn is stored (W7, W8).
//! - Only the outcome's own turn ends a task, so a cancel counts until then (W9).
//! - What only an operator can decide pauses the task. It never compensates on a guess (`attempts.rs`).
//!
//! `rows.rs` has the stored form, `status.rs` what readers see, and `kind.rs` what generated code calls. `stored.rs` reads
//! the store for operators and erasures, and `counts.rs` counts for the metrics.

mod attempts;
mod book;
mod counts;
mod entry;
mod error;
mod field;
mod hang;
mod kind;
mod link;
mod names;
mod orders;
mod rows;
mod run;
mod status;
mod step;
mod stored;
mod task;

pub use error::{StepError, TaskError, TaskResult};
pub use field::{HasTasks, Tasks};
pub use kind::{Ended, NewTask, TaskOutcome};
pub use names::{Signal, StepName, TaskId, WhichTask};
pub use rows::TaskState;
pub use status::{StepStatus, TaskStatus};
pub use step::Step;
pub(crate) use stored::Unfinished;
pub use task::{NewStep, Task};

/// What generated code calls.
#[doc(hidden)]
pub mod generated {
    pub use millet_codec::manifest::Tracer;

    pub use super::{
        field::{DeclaresTasks, HasTasks, Tasks},
        kind::{Delivered, Delivery, Kind, NewTask, Returned, read_json},
        orders::{Served, serve},
    };
}

/// What operators and tests use: the method that takes an [`Order`](operate::Order) as JSON, the stored rows, and
/// the counts.
#[doc(hidden)]
pub mod operate {
    pub use super::{
        counts::{TaskCounts, TaskEvent},
        rows::{Key, METHOD, Order, Row, TABLE},
        status::statuses_of,
        stored::{FoundTask, Listed, Position, ReadError, list},
    };
}
