//! Delta encoding of JSON values: snapshots, and small patches between them. contributing/patches.md has the format.
//!
//! A client that watches a value should receive only what has changed, and the server may diff after every turn. So a
//! [`Value`] is kept as its snapshot: a canonical binary encoding, with sorted keys and the length of each container in
//! front. No tree is built, and an unchanged part costs one comparison of bytes. A patch is an edit script that keeps,
//! removes, inserts or edits the entries of a list or an object.
//!
//! Invariants:
//!
//! - Equal JSON values get equal snapshots.
//! - `old.apply(old.diff(new))` is `new`, and a patch is never longer than the snapshot of `new`.
//! - Snapshots and patches from outside are checked, and limited by [`MAX_BYTES`] and [`MAX_DEPTH`].
//! - A patch does not name its base. The caller must apply it to the value that it was made from.
//!
//! ```
//! # use millet_codec::patch::Value;
//! let old = Value::from_json(r#"{"name":"Ada","x":1}"#)?;
//! let new = Value::from_json(r#"{"name":"Ada","x":2}"#)?;
//! let patch = old.diff(&new).expect("they differ");
//! assert_eq!(patch, [0xb2, 0x81, 0x12]);
//! assert_eq!(Value::from_snapshot(old.snapshot())?.apply(&patch)?, new);
//! # Ok::<(), millet_codec::patch::Error>(())
//! ```
//!
//! The three bytes mean: an edit of two steps; keep one member; give the next the value 2.
//!
//! `wire` has the encoding, and `from_json` and `to_json` convert. `diff` makes a patch, with `align` to pair list
//! items as patience diff does, and `apply` follows one. `members` serves objects that share members.

mod align;
mod apply;
mod diff;
mod error;
mod from_json;
mod members;
mod to_json;
mod wire;

use std::{fmt, sync::Arc};

pub use self::error::{Error, MAX_BYTES, MAX_DEPTH};
#[doc(hidden)]
pub use self::members::{Changes, Members};
use self::wire::Reader;

/// A JSON value as JavaScript reads it: `1.0` equals `1`, and the order of an object's members does not count.
/// Clones share their bytes.
#[derive(Clone, PartialEq, Eq)]
pub struct Value(Arc<[u8]>);

impl Value {
    /// Reads JSON as `JSON.parse` does: an integer beyond 2^53 is rounded, and the last of two equal keys wins.
    /// `crate::json::Form::Sent` writes such integers as text, so they stay exact.
    ///
    /// # Errors
    /// The text is not JSON, or the value is over [`MAX_BYTES`] or [`MAX_DEPTH`].
    pub fn from_json(json: &str) -> Result<Self, Error> {
        from_json::snapshot(json).map(|bytes| Self(bytes.into()))
    }

    /// Reads a snapshot, in time and memory that are linear in its length.
    ///
    /// # Errors
    /// The bytes are not a snapshot, or the value is over [`MAX_BYTES`] or [`MAX_DEPTH`].
    pub fn from_snapshot(snapshot: &[u8]) -> Result<Self, Error> {
        error::check_size(snapshot)?;
        let mut reader = Reader(snapshot);
        reader.check_value(0)?;
        reader.finish()?;
        Ok(Self(snapshot.into()))
    }

    /// The whole value, for a reader that has none yet. It is also a patch that fits every value.
    pub fn snapshot(&self) -> &[u8] {
        &self.0
    }

    /// The value as JSON, with members in the order of their keys.
    pub fn to_json(&self) -> String {
        let mut json = String::with_capacity(2 * self.0.len());
        to_json::write(&mut Reader(&self.0), &mut json).expect("a value's bytes are valid");
        json
    }

    /// The patch that turns this value into `new`, or `None` if they are equal. It is never longer than the
    /// snapshot of `new`.
    pub fn diff(&self, new: &Self) -> Option<Vec<u8>> {
        (self != new).then(|| {
            let mut patch = Vec::new();
            diff::change(&self.0, &new.0, &mut patch).expect("a value's bytes are valid");
            patch
        })
    }

    /// The value after a patch. The caller must know that the patch was made from this value: one that was made
    /// from another value may fit by chance.
    ///
    /// # Errors
    /// The patch is malformed or does not fit, or the result is over [`MAX_BYTES`] or [`MAX_DEPTH`].
    pub fn apply(&self, patch: &[u8]) -> Result<Self, Error> {
        error::check_size(patch)?;
        let (mut patch, mut new) = (Reader(patch), Vec::with_capacity(self.0.len()));
        apply::change(&self.0, &mut patch, &mut new)?;
        patch.finish()?;
        Self::from_snapshot(&new)
    }
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_json())
    }
}
