//! The fingerprints of `#[once]` calls (G11). They are stored, so every later build must compute the same ones.
//!
//! They are made of the decoded arguments, so the caller's encoding does not count. Nor does the order of fields, maps
//! and sets, the width of a number, or a field that has its default.

mod canonical;
mod protobuf;

use canonical::{Canonical, Error, Parts};
use millet_core::{ErrorKind, marks::Fingerprint};
pub use protobuf::{IdField, Nested, of_message};
use serde::Serialize;

use crate::json::named;

/// The arguments of a Rust-first method, as far as they were added.
pub struct Fields {
    parts: Parts,
    id: Option<Vec<u8>>,
}

impl Fields {
    /// Adds an argument, unless it has the `default` that it gets when a caller leaves it out.
    ///
    /// # Errors
    /// Those of its `Serialize`.
    pub fn add<T: Serialize>(&mut self, name: &str, value: &T, default: Option<T>) -> Result<(), Error> {
        let value = Canonical::of(value)?;
        if default.and_then(|default| Canonical::of(&default).ok()).as_ref() != Some(&value) {
            self.parts.add_named(name, &value);
        }
        Ok(())
    }

    /// Sets the argument that names the request. Texts and bytes are themselves, and integers their decimal digits.
    ///
    /// # Errors
    /// Those of its `Serialize`.
    pub fn id(&mut self, value: &impl Serialize) -> Result<(), Error> {
        self.id = Some(Canonical::of(value)?.bytes);
        Ok(())
    }
}

/// The fingerprint of the arguments that `add` lists. `encoded` is what they were decoded from.
///
/// # Errors
/// `BadArgument` if an argument's `Serialize` fails.
pub fn of_fields(
    encoded: &[u8],
    add: impl FnOnce(&mut Fields) -> Result<(), Error>,
) -> Result<Fingerprint, ErrorKind> {
    let bad = |why| ErrorKind::BadArgument { why: format!("the arguments cannot be encoded: {why}") };
    let mut fields = Fields { parts: Parts::object(), id: None };
    let added = named::reading(encoded, || add(&mut fields)).map_err(|e| bad(e.to_string()))?;
    added.map_err(|e| bad(e.to_string()))?;
    Ok(Fingerprint { id: fields.id, digest: Fingerprint::hash(&fields.parts.finish().bytes) })
}
