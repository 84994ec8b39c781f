//! Notices the fields of a message that its type skips, because only the sender's build knows them.
//!
//! The codec's reader notes them, and a node asks [`during`]. Generated code lies between the two, so the names pass
//! through the thread. A read does not see into what serde buffers first, so `check_written` follows it.

use rmp_serde::decode::Error;
use serde::{Serialize, de::DeserializeSeed};

use super::{Written, buffered, reader::Reader};
use crate::json::skips::{HAS_BUFFERED, HAS_SKIPPED};
pub use crate::json::skips::{during, has_buffered, note};

/// Reads MessagePack, and notes the fields that `seed` skips.
///
/// # Errors
/// `Syntax`, with the path of the field that is wrong.
#[inline]
pub fn read<'de, S: DeserializeSeed<'de>>(bytes: &'de [u8], seed: S) -> Result<S::Value, Error> {
    match seed.deserialize(&mut Reader::new(bytes, true)) {
        Ok(value) => Ok(value),
        Err(error) => Err(Error::Syntax(error.to_string())),
    }
}

/// Notes the fields that such types have skipped. `value` was read from `sent`, and `read` reads another message likewise.
pub fn check_buffered<T: Serialize>(sent: &[u8], value: &T, read: &dyn Fn(&[u8]) -> Option<T>) {
    check_written(sent, &|| super::write(value), &|other| super::write(&read(other)?).ok());
}

/// As [`check_buffered`]. `write` writes the value, and `rewrite` reads another message and writes that.
#[cold]
pub(crate) fn check_written(
    sent: &[u8],
    write: &dyn Fn() -> Result<Written, crate::json::Error>,
    rewrite: &dyn Fn(&[u8]) -> Option<Written>,
) {
    if !HAS_SKIPPED.get() {
        buffered::check(sent, write(), rewrite);
    }
    HAS_BUFFERED.set(false);
}
