//! Sends a call again until it is answered, for references with retries (docs/requests.md).
//!
//! Every try is the same envelope: it has the same request id (R14) and the same deadline. The turn that makes the call
//! learns only of its end, so it counts as one call (T14).

use std::{sync::Arc, time::Duration};

use millet_core::{
    BoxFuture, CallError, Envelope, ErrorKind, GrainId, Outcome, PlatformError, Ran, causes::Condition,
    retries::Tries,
};

use super::origin::Origin;
use crate::deps::Deps;

/// No retry leaves with less time than this.
const SHORTEST_TRY: Duration = Duration::from_millis(10);
/// A call with less time does not count for the breaker. Its failure says more of the caller than of the grain.
const SHORTEST_COUNTED: Duration = Duration::from_millis(100);

/// Makes a call that may leave now, and whose method is safe to retry.
pub(super) fn call<'a>(
    deps: &'a Arc<Deps>,
    origin: Option<&'a Origin>,
    method: &'static str,
    envelope: Envelope,
) -> BoxFuture<'a, Outcome> {
    Box::pin(async move {
        let (callee, began) = ((envelope.target.clone(), method), deps.clock.boottime());
        let admitted = deps.retries.lock().admit(&callee, began);
        if let Err(kind) = admitted {
            // A loop of refused calls would starve its thread's other tasks (R26).
            tokio::task::coop::consume_budget().await;
            return Err(kind.into());
        }
        let (mut tries, mut is_retry) = (Tries::new(envelope.request), false);
        let last = loop {
            let error = match deps.call_away(envelope.clone()).await {
                Err(CallError::Platform(error)) => error,
                answer => {
                    deps.retries.lock().answered(&callee, is_retry);
                    return answer;
                }
            };
            if !wait_to_retry(deps, &mut tries, &error, &envelope).await {
                break error;
            }
            // Each try is an output of the calling activation (R12).
            if let Some(origin) = origin
                && !origin.leave(envelope.deadline).await
            {
                break PlatformError::new(ErrorKind::Fenced).at(&origin.grain);
            }
            is_retry = true;
        };
        if last.ran() == Ran::Yes || last.has_condition(Condition::ResultTooLarge) {
            deps.retries.lock().close_breaker(&callee);
        } else if envelope.deadline.since(began) >= SHORTEST_COUNTED
            && is_unanswered(&last, &envelope.target)
            && deps.retries.lock().failed(&callee, deps.clock.boottime())
        {
            tracing::warn!(grain = %envelope.target, method, error = %last, "a circuit breaker has opened");
        }
        Err(tries.error(last).into())
    })
}

/// Waits for the call's pause and for the budget. False if the call ends with this error.
async fn wait_to_retry(deps: &Deps, tries: &mut Tries, error: &PlatformError, call: &Envelope) -> bool {
    let Some(mut asked) = tries.failed(error) else { return false };
    loop {
        let pause = tries.pause().saturating_add(std::mem::take(&mut asked));
        if pause.saturating_add(SHORTEST_TRY) >= call.deadline.since(deps.clock.boottime()) {
            return false;
        }
        tokio::time::sleep(pause).await;
        if deps.retries.lock().take_retry(&call.target.ty, deps.clock.boottime()) {
            return true;
        }
    }
}

/// `Overloaded` does not count: it comes at once, and may concern only one player.
fn is_unanswered(error: &PlatformError, target: &GrainId) -> bool {
    matches!(
        error.kind(),
        ErrorKind::Unavailable { .. } | ErrorKind::DeadlineExceeded { .. } | ErrorKind::Unknown { .. }
    ) && error.grain().is_none_or(|grain| grain == target)
}
