//! Checks what a commit depends on: the arguments of sends, reminders and method timers, and marked methods' results.
//!
//! Serde can write values that the same type cannot read, such as a `u128` in a tagged enum. Nobody would hear of that when
//! the call is due. So the arguments are read back at once, as a state is before its save.

use bytes::Bytes;
use millet_commit::rules::fault::AbortReason;
use millet_core::{CallError, ErrorKind, Method, Outcome};

use super::erased::MethodFacts;
use crate::unwind::caught_now;

/// As [`Method::encode_args`].
///
/// # Errors
/// Also `BadArgument` if this build cannot read the result.
#[doc(hidden)]
#[inline]
pub fn encode_stored_args<M: Method>(args: &M::Args) -> Result<Bytes, ErrorKind> {
    const {
        assert!(
            !M::ANSWERS_LATER,
            "a send, a reminder or a timer cannot call a method that answers later; start a stored task: see docs/tasks.md"
        );
    }
    readable(M::encode_args(args), read::<M>)
}

fn read<M: Method>(args: Bytes) -> Result<(), ErrorKind> {
    M::decode_args(args).map(drop)
}

fn readable(
    args: Result<Bytes, ErrorKind>,
    read: fn(Bytes) -> Result<(), ErrorKind>,
) -> Result<Bytes, ErrorKind> {
    let args = args?;
    let why = match caught_now(|| read(args.clone())) {
        Ok(Ok(())) => return Ok(args),
        Ok(Err(ErrorKind::BadArgument { why })) => why,
        Ok(Err(other)) => other.to_string(),
        Err(panic) => panic.in_hook("Deserialize"),
    };
    Err(ErrorKind::BadArgument {
        why: format!("the receiver could not read these arguments; change their type: {why}"),
    })
}

/// What a marked method has returned, or why its turn must not commit. An error of the platform in `encoded` says that the
/// result has no wire form. Every attempt would meet that, so a transaction ends at once.
pub(super) fn checked_result(method: &MethodFacts, encoded: Outcome) -> Outcome {
    let error = match &encoded {
        Err(CallError::Platform(error)) if method.is_transaction => error,
        Ok(_) | Err(_) => return encoded,
    };
    let why = match error.kind() {
        ErrorKind::Unknown { why } => why.clone(),
        other => other.to_string(),
    };
    Err(AbortReason::own(format!("`{}` is rolled back: {why}", method.info.name)).into_error().into())
}
