//! What released nodes send: up to 0.1.2, the cause of an error is only in its text.
//!
//! These constants are frozen, and do not follow today's messages. Released nodes look for the same words, so a message
//! that drops them changes what those nodes decide in a mixed cluster.

use super::{Causes, Condition, Fault};
use crate::ErrorKind;

const UNSENT_RESULT: &str = "the turn ran, but its result cannot be sent: ";
const LARGE_RESULT: &str = "result of ";
const REUSED_ID: &str = " was called with this id and other arguments";
const FULL_OUTBOX: &str = "the user's outbox is full";
/// The refusal of a full outbox, as an `Unknown` quotes it.
const QUOTED_FULL_OUTBOX: &str = "overloaded: the user's outbox is full (1024 pushes or 1048576 bytes) until a client \
                                  fetches them or they expire; retry after 60s";

/// The causes that a released node means with this error.
pub fn causes(kind: &ErrorKind) -> Causes {
    let fault = match kind {
        ErrorKind::Aborted { why } | ErrorKind::Unknown { why } => fault(why),
        _ => None,
    };
    let is_large =
        |why: &str| why.strip_prefix(UNSENT_RESULT).is_some_and(|rest| rest.contains(LARGE_RESULT));
    let condition = match kind {
        ErrorKind::Unknown { why } if is_large(why) => Some(Condition::ResultTooLarge),
        ErrorKind::Unknown { why } if why.contains(QUOTED_FULL_OUTBOX) => Some(Condition::OutboxFull),
        ErrorKind::Overloaded { what, .. } if what.contains(FULL_OUTBOX) => Some(Condition::OutboxFull),
        ErrorKind::BadArgument { why } if why.contains(REUSED_ID) => Some(Condition::RequestIdReused),
        _ => None,
    };
    Causes { fault, condition }
}

/// The fault that a released node means with this text of an `Aborted`, an `Unknown` or a transaction's abort.
pub fn fault(why: &str) -> Option<Fault> {
    [Fault::Own, Fault::Blocked, Fault::Unclear].into_iter().find(|fault| why.ends_with(ending(*fault)))
}

pub(super) fn ending(fault: Fault) -> &'static str {
    match fault {
        Fault::Own => " (not temporary)",
        Fault::Blocked => " (temporary)",
        Fault::Unclear => " (may be temporary)",
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_texts_of_released_nodes_have_their_causes() {
        let unknown = |why: &str| ErrorKind::Unknown { why: why.into() };
        for (why, fault) in [
            ("x", None),
            ("x (not temporary)", Some(Fault::Own)),
            ("x (temporary)", Some(Fault::Blocked)),
            ("x (may be temporary)", Some(Fault::Unclear)),
        ] {
            let kinds = [unknown(why), ErrorKind::Aborted { why: why.into() }];
            assert_eq!(kinds.each_ref().map(causes), [Causes::new(fault, None); 2]);
        }
        let large = "the turn ran, but its result cannot be sent: too large: result of 9 bytes (A.b)";
        let reused = "`pay` was called with this id and other arguments; give each request its own id";
        let what = "the user's outbox is full (1024 pushes or 1048576 bytes) until a client fetches them or they expire";
        let full = ErrorKind::Overloaded { retry_after: Duration::from_secs(60), what: what.into() };
        for (kind, condition) in [
            (unknown(large), Condition::ResultTooLarge),
            (ErrorKind::BadArgument { why: reused.into() }, Condition::RequestIdReused),
            (unknown(&format!("the turn ran until a call failed ({full})")), Condition::OutboxFull),
            (full, Condition::OutboxFull),
        ] {
            assert_eq!(causes(&kind), Causes::new(None, Some(condition)), "{kind}");
        }
        assert!(ErrorKind::one_of_each().iter().all(|kind| causes(kind) == Causes::default()));
    }
}
