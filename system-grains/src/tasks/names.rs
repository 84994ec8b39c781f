//! How programs name tasks, steps and signals.

use std::{fmt, marker::PhantomData};

use serde::{Deserialize, Serialize};

/// The longest name of a task or a step.
const NAME_BYTES: usize = 256;

/// One start of a task. A later start under the same name has a higher one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct TaskId(pub u64);

impl fmt::Display for TaskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A task of a grain: the newest start with a name, or one start.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum WhichTask<'a> {
    /// Made from a text.
    Name(&'a str),
    /// Made from a [`TaskId`].
    Id(TaskId),
}

impl<'a> From<&'a str> for WhichTask<'a> {
    fn from(name: &'a str) -> Self {
        Self::Name(name)
    }
}

impl<'a> From<&'a String> for WhichTask<'a> {
    fn from(name: &'a String) -> Self {
        Self::Name(name)
    }
}

impl From<TaskId> for WhichTask<'_> {
    fn from(id: TaskId) -> Self {
        Self::Id(id)
    }
}

impl fmt::Display for WhichTask<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => write!(f, "{name:?}"),
            Self::Id(id) => id.fmt(f),
        }
    }
}

/// The name of a step or a sleep: a text, or in a loop a text and a key, such as `("mail", n)`.
#[derive(Clone, Debug)]
pub struct StepName(pub(super) String);

impl From<&str> for StepName {
    fn from(name: &str) -> Self {
        Self(name.into())
    }
}

impl From<String> for StepName {
    fn from(name: String) -> Self {
        Self(name)
    }
}

impl<K: fmt::Display> From<(&str, K)> for StepName {
    fn from((name, key): (&str, K)) -> Self {
        Self(format!("{name}/{key}"))
    }
}

/// A kind of message to a task, with a value of type `T`: `const APPROVAL: Signal<bool> = Signal::new("approval");`.
pub struct Signal<T> {
    pub(super) name: &'static str,
    value: PhantomData<fn(T) -> T>,
}

impl<T> Signal<T> {
    /// The name is stored, so keep it.
    pub const fn new(name: &'static str) -> Self {
        Self { name, value: PhantomData }
    }
}

impl<T> Clone for Signal<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Signal<T> {}

pub(super) fn check_name(of: &str, name: &str) -> Result<(), String> {
    match name.len() {
        1..=NAME_BYTES => Ok(()),
        bytes => Err(format!("the name of a {of} has 1 to {NAME_BYTES} bytes, not {bytes}")),
    }
}
