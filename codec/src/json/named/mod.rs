//! MessagePack with named fields, the encoding of Rust-first arguments and results.
//!
//! The bytes are those of rmp-serde, and named fields let two builds with different structs call each other. This codec
//! adds what rmp-serde lacks:
//!
//! - **A safe depth limit.** rmp-serde's recursion has no limit for enums, and its limit for lists is more than a stack
//!   holds. [`reading`] measures the depth first, without recursion (`depth`), and grows the stack if needed.
//! - **A check for `Some(None)`**, which is written like `None`. The writer flags such a value, and the caller reads it
//!   back before sending it (`ambiguous`).
//! - **Paths in errors**, and the names of the fields that a type skips ([`skipped`]).
//!
//! ```plain
//! Order { id: 7, note: None }         82 a2 "id" 07 a4 "note" c0
//! Order { id: 7, note: Some(None) }   the same bytes, so `is_ambiguous` is set
//! ```
//!
//! A type is compiled once for each serializer and deserializer that it meets. So `writer` and `reader` each do all of
//! their work in one pass, and the rare paths use them too. `input` is the tokenizer.

pub(crate) mod ambiguous;
mod buffered;
mod depth;
mod input;
mod reader;
pub mod skipped;
mod writer;

use serde::{Serialize, de::DeserializeSeed};

pub(crate) use self::{reader::Reader, writer::Writer};
use crate::json::{Error, stack};

/// The deepest nesting of lists, maps and variants: rmp-serde's 1,024 lists or maps, each in a variant.
pub const LEVELS: usize = 2048;

/// A value of any type, to be written.
pub(crate) type Value<'a> = &'a dyn stack::Part<Writer>;

/// A value as MessagePack.
pub struct Written {
    /// The encoded value.
    pub bytes: Vec<u8>,
    /// It holds `Some` of something that is written like `None`. Read it back and ask [`unchanged`].
    pub is_ambiguous: bool,
}

/// Writes a value.
///
/// # Errors
/// More than [`LEVELS`] levels, or what the type's own `Serialize` says.
#[inline]
pub fn write<T: Serialize + ?Sized>(value: &T) -> Result<Written, Error> {
    write_any(&value)
}

#[inline(never)]
fn write_any(value: Value<'_>) -> Result<Written, Error> {
    Writer::new().write(value)
}

/// Reads a value. Call it inside [`reading`].
///
/// # Errors
/// With the path of the field that is wrong.
#[inline]
pub fn read<'de, S: DeserializeSeed<'de>>(bytes: &'de [u8], seed: S) -> Result<S::Value, Error> {
    seed.deserialize(&mut Reader::new(bytes, false))
}

/// Runs `read`, which decodes `bytes`, on a stack that is large enough for them.
///
/// # Errors
/// They have more than [`LEVELS`] levels; `read` is not run.
pub fn reading<T>(bytes: &[u8], read: impl FnOnce() -> T) -> Result<T, Error> {
    Ok(match stack::needed_for(depth::at_most(bytes).ok_or_else(too_deep)?) {
        None => read(),
        Some(bytes) => stack::on_new_stack(bytes, read),
    })
}

/// Checks that an ambiguous value was read back as it was written.
///
/// # Errors
/// It was not. The message says what to use instead.
pub fn unchanged<T: Serialize>(written: &T, read: Option<&T>) -> Result<(), Error> {
    ambiguous::check(&written, read.map(|read| ambiguous::digest(&read)))
}

fn too_deep() -> Error {
    Error::new(format!("values lie more than {LEVELS} deep in one another"))
}
