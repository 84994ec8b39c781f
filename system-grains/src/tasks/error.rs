//! How an attempt of a step fails, and how a task does.

use std::fmt;

use millet_core::{CallError, PlatformError, Ran, causes::Condition};

/// A stored error has at most this many bytes.
const TEXT_BYTES: usize = 512;

/// What a task's function and its steps return.
pub type TaskResult<T> = Result<T, TaskError>;

/// Why one attempt of a step has failed.
///
/// With `?`, a grain's own error is final, and a text is [`fatal`](Self::fatal). An error of the platform or of I/O is
/// retried.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{why}")]
pub struct StepError {
    pub(super) why: String,
    pub(super) is_final: bool,
    pub(super) refusal: Option<Refusal>,
    pub(super) may_have_run: bool,
}

/// What a final error says of the step's earlier attempts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Refusal {
    /// The step knows that its request was refused, so they have had no effect.
    OfRequest,
    /// A grain has refused some call. That may be a read, which fails because an earlier attempt has paid.
    OfCall,
}

impl StepError {
    /// The step is tried again after a pause, while it has tries left.
    pub fn retry(why: impl fmt::Display) -> Self {
        Self { why: shortened(why.to_string()), is_final: false, refusal: None, may_have_run: false }
    }

    /// This attempt has had no effect, and the step is not tried again. An earlier attempt may still have had one.
    pub fn fatal(why: impl fmt::Display) -> Self {
        Self { is_final: true, ..Self::retry(why) }
    }

    /// As [`fatal`](Self::fatal), for the answer to the step's own request. So no earlier attempt has had an effect either.
    pub fn refused(why: impl fmt::Display) -> Self {
        Self { refusal: Some(Refusal::OfRequest), ..Self::fatal(why) }
    }

    /// As [`retry`](Self::retry), for a request that may have taken effect, as after a time-out.
    pub fn unknown(why: impl fmt::Display) -> Self {
        Self { may_have_run: true, ..Self::retry(why) }
    }
}

impl From<PlatformError> for StepError {
    fn from(error: PlatformError) -> Self {
        // An earlier attempt has made the call, with other arguments.
        let has_run = error.causes().condition == Some(Condition::RequestIdReused);
        Self { may_have_run: has_run || error.ran() == Ran::Unknown, ..Self::retry(error) }
    }
}

impl<E: fmt::Debug> From<CallError<E>> for StepError {
    fn from(error: CallError<E>) -> Self {
        match error {
            CallError::App(refusal) => {
                Self { refusal: Some(Refusal::OfCall), ..Self::fatal(format_args!("refused: {refusal:?}")) }
            }
            CallError::Platform(error) => error.into(),
        }
    }
}

impl From<String> for StepError {
    fn from(why: String) -> Self {
        Self::fatal(why)
    }
}

impl From<&str> for StepError {
    fn from(why: &str) -> Self {
        Self::fatal(why)
    }
}

impl From<std::io::Error> for StepError {
    fn from(error: std::io::Error) -> Self {
        match error.kind() {
            std::io::ErrorKind::ConnectionRefused => Self::retry(error),
            _ => Self::unknown(error),
        }
    }
}

/// Why a task fails: a step has failed for good, or the task gives up, as with `Err("sold out".into())`.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{why}")]
pub struct TaskError {
    pub(super) why: String,
    pub(super) may_have_run: bool,
}

impl TaskError {
    /// Whether an attempt of the failed step may have taken effect.
    pub fn may_have_run(&self) -> bool {
        self.may_have_run
    }
}

impl From<String> for TaskError {
    fn from(why: String) -> Self {
        Self { why: shortened(why), may_have_run: false }
    }
}

impl From<&str> for TaskError {
    fn from(why: &str) -> Self {
        why.to_owned().into()
    }
}

pub(super) fn shortened(mut text: String) -> String {
    if text.len() > TEXT_BYTES {
        let end = (0..=TEXT_BYTES).rfind(|end| text.is_char_boundary(*end));
        text.truncate(end.unwrap_or_default());
        text.push('…');
    }
    text
}

/// The message of a caught panic.
pub(super) fn panic_text(payload: &(dyn std::any::Any + Send)) -> String {
    let text = payload.downcast_ref::<&str>().copied();
    let text = text.or_else(|| payload.downcast_ref::<String>().map(String::as_str));
    shortened(format!("panicked: {}", text.unwrap_or("no message")))
}
