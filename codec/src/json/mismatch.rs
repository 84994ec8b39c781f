//! Records which values a type refuses during one read, for `resolve`.
//!
//! The read's error is not enough, since an untagged enum discards the errors of its variants.

use std::{cell::RefCell, collections::VecDeque};

use serde::de::{Expected, Unexpected};

/// The last mismatches of a read that are kept. An untagged enum reports one for each variant.
const MISMATCHES: usize = 1 << 16;

thread_local! {
    static RECORDED: RefCell<Option<VecDeque<Mismatch>>> = const { RefCell::new(None) };
}

/// A value that a type has refused for its kind.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mismatch {
    Text { address: usize },
    Scalar(Scalar),
    CharForByte,
    BytesForText,
    List { wants_text: bool },
}

/// What a text can stand for. Only a map's key stands for a boolean.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scalar {
    Natural(u64),
    Negative(i64),
    Float { bits: u64 },
    Bool(bool),
}

/// Notes a value of the wrong kind, if [`during`] is running.
#[cold]
pub(crate) fn record(found: &Unexpected<'_>, expected: &dyn Expected) {
    let wants_text = || expected.to_string().contains("string");
    let mismatch = match *found {
        Unexpected::Str(text) => Mismatch::Text { address: text.as_ptr().addr() },
        Unexpected::Unsigned(n) => Mismatch::Scalar(Scalar::Natural(n)),
        Unexpected::Signed(n) => Mismatch::Scalar(Scalar::Negative(n)),
        Unexpected::Float(n) => Mismatch::Scalar(Scalar::Float { bits: n.to_bits() }),
        Unexpected::Bool(b) => Mismatch::Scalar(Scalar::Bool(b)),
        Unexpected::Char(_) if expected.to_string() == "u8" => Mismatch::CharForByte,
        Unexpected::Seq => Mismatch::List { wants_text: wants_text() },
        Unexpected::Bytes(_) if wants_text() => Mismatch::BytesForText,
        _ => return,
    };
    RECORDED.with_borrow_mut(|recorded| {
        if let Some(recorded) = recorded {
            recorded.truncate(MISMATCHES - 1);
            recorded.push_front(mismatch);
        }
    });
}

/// The result of `read`, and its last mismatches, newest first.
pub(crate) fn during<T>(read: impl FnOnce() -> T) -> (T, VecDeque<Mismatch>) {
    let outer = RECORDED.replace(Some(VecDeque::new()));
    let result = read();
    (result, RECORDED.replace(outer).unwrap_or_default())
}

/// The result of `read`, and whether it has failed or a type has refused a text on the way.
pub(crate) fn watched<T, E>(read: impl FnOnce() -> Result<T, E>) -> (Result<T, E>, bool) {
    let (result, mismatches) = during(read);
    let is_doubtful = result.is_err() || has_text(&mismatches);
    (result, is_doubtful)
}

fn has_text(mismatches: &VecDeque<Mismatch>) -> bool {
    mismatches.iter().any(|it| matches!(it, Mismatch::Text { .. }))
}
