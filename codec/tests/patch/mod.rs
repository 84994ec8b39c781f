//! Snapshots and patches: random edits, exact values, sizes, and bad bytes.

mod edits;
mod members;
mod random;
mod sizes;

use millet_codec::{json::Form, patch::Value};

/// The value as clients get it.
fn sent(value: &impl serde::Serialize) -> Value {
    Value::from_json(&millet_codec::json::write(value, Form::Sent).expect("has a JSON form"))
        .expect("within the limits")
}

/// The patch from `old` to `new`, after a check that it leads there.
fn patch(old: &Value, new: &Value) -> Vec<u8> {
    let patch = old.diff(new).expect("they differ");
    assert_eq!(old.apply(&patch).as_ref(), Ok(new), "from {old:?}");
    assert!(patch.len() <= new.snapshot().len());
    patch
}
