//! MessagePack with named fields, the encoding of Rust-first arguments and results, with two guards that rmp-serde
//! lacks. Its recursion has no limit for enums, and its limit for lists is more than a stack holds: here the depth is
//! measured first. And it writes `Some(None)` as `None`: such a value is read back before it is sent.

mod buffered;
mod depth;
pub mod skipped;
mod survey;

use serde::Serialize;

use crate::{Error, digest::digest, room_for};

/// Lists, maps and variants that may lie in one another: rmp-serde's 1,024 lists or maps, each in a variant.
pub const LEVELS: usize = 2048;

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
pub fn write<T: Serialize + ?Sized>(value: &T) -> Result<Written, Error> {
    let survey::Found { levels, is_ambiguous, .. } = survey::of(value)?;
    // Room for a few arguments, so that it need not grow.
    let mut bytes = Vec::with_capacity(56);
    room_for(levels, || rmp_serde::encode::write_named(&mut bytes, value))
        .map_err(|e| Error::new(e.to_string()))?;
    Ok(Written { bytes, is_ambiguous })
}

/// Runs `read`, which decodes `bytes`, on a stack that is large enough for them.
///
/// # Errors
/// They have more than [`LEVELS`] levels; `read` is not run.
pub fn reading<T>(bytes: &[u8], read: impl FnOnce() -> T) -> Result<T, Error> {
    Ok(room_for(depth::of(bytes).ok_or_else(too_deep)?, read))
}

/// Checks that an ambiguous value was read back as it was written.
///
/// # Errors
/// It was not, and what to use instead.
pub fn unchanged<T: Serialize>(written: &T, read: Option<&T>) -> Result<(), Error> {
    match read.map(digest).transpose()? == Some(digest(written)?) {
        true => Ok(()),
        false => {
            Err(Error::new("Some(None), Some(()) or Some(null) would arrive as None; use an enum there"))
        }
    }
}

fn too_deep() -> Error {
    Error::new(format!("values lie more than {LEVELS} deep in one another"))
}
