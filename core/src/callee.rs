//! What `get::<G>(key)` and `send::<G>(key)` accept as `G` and as `key`. Generated code implements these traits.

use crate::{ErrorKind, Key, Service};

/// Names a grain type in a call: a service, or a struct with a `#[grain]` block.
#[diagnostic::on_unimplemented(
    message = "`{Self}` names no grain type",
    note = "name a struct that has a #[millet::grain] block, or the service of a contract"
)]
pub trait Addressable {
    /// The service that is called.
    type Interface: Service;
}

impl<S: Service> Addressable for S {
    type Interface = S;
}

/// An [`Addressable`] whose keys are texts.
#[diagnostic::on_unimplemented(message = "`{Self}` has no text keys", note = "pass a `u64` or a `Key`")]
pub trait TextKeyed {}

/// A key of the grain type `G`: text or `u64`, as `G` declares, or a [`Key`], whose kind is checked at run time.
///
/// A service takes all that converts into a `Key`. Name the grain's struct to have the compiler check integers too.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a key of `{G}`",
    note = "with `key = text` pass a `&str` or a `String`; with `key = int` pass a `u64`"
)]
pub trait IntoKey<G> {
    /// Converts it.
    ///
    /// # Errors
    /// `BadKey` for a text that [`Key::text`] refuses.
    fn into_key(self) -> Result<Key, ErrorKind>;
}

#[diagnostic::do_not_recommend]
impl<S: Service, K: Into<Key>> IntoKey<S> for K {
    #[inline(always)]
    fn into_key(self) -> Result<Key, ErrorKind> {
        Ok(self.into())
    }
}

impl<G> IntoKey<G> for &Key {
    fn into_key(self) -> Result<Key, ErrorKind> {
        Ok(self.clone())
    }
}

impl<G: TextKeyed> IntoKey<G> for &str {
    fn into_key(self) -> Result<Key, ErrorKind> {
        Key::text(self)
    }
}

impl<G: TextKeyed> IntoKey<G> for &String {
    fn into_key(self) -> Result<Key, ErrorKind> {
        Key::text(self)
    }
}

impl<G: TextKeyed> IntoKey<G> for String {
    fn into_key(self) -> Result<Key, ErrorKind> {
        Key::text(&self)
    }
}
