//! Tests of the errors.

use super::*;

#[test]
fn a_beginning_is_whole_characters() {
    assert_eq!((beginning("añb", 2), beginning("añb", 3), beginning("a", 64)), ("a", "añ", "a"));
}

/// A new kind must be added to the match (or this does not compile) and to `one_of_each`.
#[test]
fn one_of_each_kind_is_one_of_each() {
    let number = |kind: &ErrorKind| match kind {
        ErrorKind::Moved { .. } => 0,
        ErrorKind::Fenced => 1,
        ErrorKind::Unauthenticated => 2,
        ErrorKind::PermissionDenied { .. } => 3,
        ErrorKind::Unavailable { .. } => 4,
        ErrorKind::Overloaded { .. } => 5,
        ErrorKind::DeadlineExceeded { .. } => 6,
        ErrorKind::Unknown { .. } => 7,
        ErrorKind::CallCycle { .. } => 8,
        ErrorKind::NoSuchGrain { .. } => 9,
        ErrorKind::NoSuchMethod { .. } => 10,
        ErrorKind::BadKey { .. } => 11,
        ErrorKind::BadArgument { .. } => 12,
        ErrorKind::TooLarge { .. } => 13,
        ErrorKind::Panicked { .. } => 14,
        ErrorKind::ActivateFailed { .. } => 15,
        ErrorKind::Quarantined { .. } => 16,
        ErrorKind::Aborted { .. } => 17,
    };
    let numbers: Vec<i32> = ErrorKind::one_of_each().iter().map(number).collect();
    assert_eq!(numbers, (0..=17).collect::<Vec<_>>());
}
