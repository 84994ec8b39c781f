//! What becomes of a panic in a grain's code: it is logged and remembered, and the callers it left behind
//! are answered.

use millet_core::{ErrorKind, PlatformError};

use super::Activation;
use crate::{
    EndReason,
    checks::LeaseStatus,
    unwind::{Panic, caught, caught_now, panic_message},
};

/// Drops a user's value and catches a panic of its `Drop`. True if it panicked.
pub(crate) fn drop_caught<T>(act: &Activation, left: T) -> bool {
    run_caught(act, "drop", || drop(left)).is_none()
}

/// Runs a user's code outside a turn. `None` if it panicked.
pub(crate) fn run_caught<T>(act: &Activation, what: &'static str, code: impl FnOnce() -> T) -> Option<T> {
    caught_now(code).map_err(|panic| answer_panic(act, panic, what)).ok()
}

/// Awaits a save outside a turn, where nothing else would catch a panic of `persist`. An error ends the activation.
pub(crate) async fn save_caught(
    act: &Activation,
    save: impl Future<Output = Result<(), ErrorKind>> + Send,
) -> Result<(), EndReason> {
    match caught(save).await {
        Ok(saved) => saved.map_err(|_| EndReason::SaveFailed),
        Err(panic) => {
            answer_panic(act, panic, "persist");
            Err(EndReason::Panicked)
        }
    }
}

/// Logs a panic and answers the callers it left behind: after the exit check, like any other output.
pub(crate) fn answer_panic(act: &Activation, panic: Panic, what: &'static str) {
    let deps = &act.host.deps;
    let id = deps.entropy.next_u64();
    let said = panic_message(&*panic.payload);
    tracing::error!(grain = %act.id(), turn = what, id = format!("{id:016x}"), said, "grain panicked");
    act.host.meter.panics.add(1);
    act.host.failed(&act.key, what, &format!("panicked: {said} (id {id:016x})"));
    let kind = match act.lease_status() {
        LeaseStatus::Valid => ErrorKind::Panicked { id },
        LeaseStatus::Frozen | LeaseStatus::Ended => {
            act.host.meter.fenced_outputs.add(1);
            ErrorKind::Unknown { why: "the turn panicked after its lease had ended".into() }
        }
    };
    for orphan in panic.orphans {
        orphan(PlatformError::new(kind.clone()).at(&act.id()));
    }
}
