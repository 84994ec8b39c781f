//! A task's function as generated code describes it, and the typed values at its two ends.

use std::{
    fmt,
    marker::PhantomData,
    time::{Duration, SystemTime},
};

use millet_codec::manifest::{Tracer, signature::TaskSignature};
use millet_core::BoxFuture;
use millet_runtime::RowValue;

use super::{
    error::{TaskError, shortened},
    names::TaskId,
    rows::Cancel,
    step::to_json,
    task::{Task, epoch_ms, from_json, millis},
};

/// Calls the function with stored arguments, or says why it cannot read them.
pub type Function = for<'a> fn(&'a mut Task, &str) -> Result<BoxFuture<'a, Finished>, String>;

/// The function's result as JSON or why that cannot be stored; or the function's error.
pub type Finished = Result<Result<String, String>, TaskError>;

/// One `#[task]` of a grain type.
pub struct Kind {
    /// As it is stored.
    pub name: &'static str,
    /// `None` for a timed method.
    pub function: Option<Function>,
    /// Whether a method gets its outcome.
    pub has_then: bool,
    /// The struct of its arguments.
    pub arguments: Tracer,
    /// Its result.
    pub result: Tracer,
}

impl Kind {
    pub(super) fn signature(&self) -> TaskSignature {
        TaskSignature { name: self.name, arguments: self.arguments, result: self.result }
    }

    /// Whether the grain gets the outcome of such a task. A timed method that is cancelled is just not called.
    pub(super) fn receives(&self, is_cancelled: bool) -> bool {
        if self.function.is_some() { self.has_then } else { !is_cancelled }
    }
}

/// What a task's function may return.
#[diagnostic::on_unimplemented(
    message = "a task cannot return `{Self}`",
    note = "return `TaskResult<T>`, where `T` can be stored, or nothing"
)]
pub trait Returned {
    /// The result.
    type Value: RowValue;

    /// Without its type.
    fn finished(self) -> Finished;
}

impl<T: RowValue> Returned for Result<T, TaskError> {
    type Value = T;

    fn finished(self) -> Finished {
        Ok(to_json(&self?))
    }
}

impl Returned for () {
    type Value = ();

    fn finished(self) -> Finished {
        Ok(to_json(&()))
    }
}

/// Reads a task's arguments.
///
/// # Errors
/// They do not fit `T`.
pub fn read_json<T: RowValue>(json: &str) -> Result<T, String> {
    from_json(json)
}

/// A task of the grain type `G` that is not started yet. Calling a `#[task]` function gives one.
#[must_use = "give it to `Tasks::start`"]
pub struct NewTask<G> {
    pub(super) any: AnyNewTask,
    grain: PhantomData<fn(G)>,
}

pub(super) struct AnyNewTask {
    pub(super) kind: &'static str,
    pub(super) arguments: Result<String, String>,
    pub(super) not_before_ms: u64,
    pub(super) delay_ms: u64,
}

impl<G> NewTask<G> {
    #[doc(hidden)]
    pub fn new<A: RowValue>(kind: &'static str, arguments: &A) -> Self {
        Self {
            any: AnyNewTask { kind, arguments: to_json(arguments), not_before_ms: 0, delay_ms: 0 },
            grain: PhantomData,
        }
    }

    /// It begins at this time of the nodes' wall clocks.
    pub fn at(mut self, time: SystemTime) -> Self {
        self.any.not_before_ms = epoch_ms(time);
        self
    }

    /// It begins so long after its start.
    pub fn after(mut self, delay: Duration) -> Self {
        self.any.delay_ms = millis(delay);
        self
    }
}

/// How a task has ended.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum TaskOutcome<T> {
    /// Its function has returned this.
    Done(T),
    /// Its function has returned this error, and its compensations have run.
    Failed(String),
    /// It was cancelled, and its compensations have run.
    Cancelled,
    /// As `Cancelled`, by a later start under its name.
    Replaced,
}

/// What the method of `#[task(then = …)]` gets.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Ended<T> {
    /// The start that has ended.
    pub id: TaskId,
    /// Its name.
    pub name: String,
    /// Its outcome.
    pub outcome: TaskOutcome<T>,
}

/// An [`Ended`] without its type.
pub struct Delivery {
    /// The name of the task's function.
    pub kind: String,
    /// As JSON.
    pub arguments: String,
    pub(super) id: TaskId,
    pub(super) name: String,
    pub(super) cancel: Option<Cancel>,
    pub(super) returned: Option<Result<String, String>>,
}

impl Delivery {
    /// Reads the result.
    ///
    /// # Errors
    /// It does not fit `T`.
    pub fn ended<T: RowValue>(self) -> Result<Ended<T>, String> {
        let outcome = match (self.cancel, self.returned) {
            (None, Some(Ok(json))) => TaskOutcome::Done(from_json(&json)?),
            (None, Some(Err(why))) => TaskOutcome::Failed(why),
            (Some(Cancel::Replaced), _) => TaskOutcome::Replaced,
            (Some(Cancel::Cancelled), _) | (None, None) => TaskOutcome::Cancelled,
        };
        Ok(Ended { id: self.id, name: self.name, outcome })
    }
}

/// What a method may return that gets an outcome, or is timed.
#[diagnostic::on_unimplemented(
    message = "nobody would get this method's `{Self}`",
    note = "return nothing, or `Result<(), E>` with an `E` that is `Debug`"
)]
pub trait Delivered {
    /// The answer of the message's turn.
    ///
    /// # Errors
    /// The method's own, which rolls the turn back.
    fn answer(self) -> Result<String, String>;
}

impl Delivered for () {
    fn answer(self) -> Result<String, String> {
        Ok(String::new())
    }
}

impl<E: fmt::Debug> Delivered for Result<(), E> {
    fn answer(self) -> Result<String, String> {
        self.map(|()| String::new()).map_err(|error| shortened(format!("{error:?}")))
    }
}
