//! The trait of a hook, and what a hook is told of a turn.

use std::{sync::Arc, time::Duration};

use millet_core::{CallError, ErrorKind, GrainId, RequestId};

/// Runs before and after turns, on the grains' threads. It must not block.
pub trait TurnHook: Send + Sync + 'static {
    /// Runs before the method.
    ///
    /// # Errors
    /// A denial keeps the method and later hooks from running. So does a panic.
    fn before(&self, _turn: &Turn) -> Result<(), Denial> {
        Ok(())
    }

    /// Runs once for each `before`, when the turn has been answered. `took` counts from the turn's start.
    fn after(&self, _turn: &Turn, _end: &End, _took: Duration) {}
}

/// One run of a grain's method.
#[derive(Clone)]
#[non_exhaustive]
pub struct Turn {
    /// The grain that runs it.
    pub grain: GrainId,
    /// The method's name, as declared.
    pub method: &'static str,
    /// How it has reached the grain.
    pub cause: Cause,
    /// The id of its request.
    pub request: RequestId,
    context: Option<Arc<Vec<(String, String)>>>,
}

impl Turn {
    /// A turn with this request context. The runtime makes them, and so can the test of a hook.
    pub fn new(
        grain: GrainId,
        method: &'static str,
        cause: Cause,
        request: RequestId,
        context: Option<Arc<Vec<(String, String)>>>,
    ) -> Self {
        Self { grain, method, cause, request, context }
    }

    /// An entry of the request context. `millet.user` names a client that is logged in.
    pub fn context(&self, name: &str) -> Option<&str> {
        self.context.as_ref()?.iter().find(|(known, _)| known == name).map(|(_, value)| &**value)
    }
}

/// How a turn has reached its grain.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Cause {
    /// A caller waits for its answer. The call may begin a transaction.
    Call,
    /// A tell.
    Tell,
    /// Another grain has called it within a transaction.
    Joined,
    /// A message of the inbox, from `ctx.send`.
    Message,
}

/// Why a hook refuses a turn. The caller gets the [`ErrorKind`] of the same name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Denial {
    /// The caller is not known.
    Unauthenticated,
    /// The caller may not call this method.
    PermissionDenied,
    /// The caller may try again after this time.
    Overloaded(Duration),
}

/// How a turn has ended.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum End {
    /// With the method's result.
    Done,
    /// With the method's own error.
    AppError,
    /// With an error of the platform, such as a failed save or an aborted transaction.
    Failed(ErrorKind),
    /// The method panicked.
    Panicked,
    /// A hook refused it, or panicked before it.
    Denied,
}

impl End {
    /// The end of a turn that has this answer.
    pub fn of<T, E>(answer: &Result<T, CallError<E>>) -> Self {
        match answer {
            Ok(_) => Self::Done,
            Err(CallError::App(_)) => Self::AppError,
            Err(CallError::Platform(error)) => error.kind().into(),
        }
    }
}

impl From<&ErrorKind> for End {
    fn from(kind: &ErrorKind) -> Self {
        if let ErrorKind::Panicked { .. } = kind { Self::Panicked } else { Self::Failed(kind.clone()) }
    }
}
