//! What becomes of a panic in a grain's code: it is logged and remembered, and the callers it left behind
//! are answered.

use millet_core::{ErrorKind, PlatformError};

use super::{Activation, Runnable};
use crate::{
    checks::LeaseStatus,
    unwind::{Panic, caught_now, panic_message},
};

/// Drops a user's value and catches a panic of its `Drop`. True if it panicked.
pub(crate) fn drop_caught<G: Runnable, T>(act: &Activation<G>, left: T) -> bool {
    let panicked = caught_now(|| drop(left)).map_err(|panic| answer_panic(act, panic, "drop"));
    panicked.is_err()
}

/// Logs a panic and answers the callers it left behind: after the exit check, like any other output.
pub(crate) fn answer_panic<G: Runnable>(act: &Activation<G>, panic: Panic, what: &'static str) {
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
