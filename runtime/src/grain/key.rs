//! How a turn reads its grain's key. For a derived grain, asking for the wrong kind fails the build.

use millet_core::{Key, KeyKind, Service as _};

use super::ctx::Ctx;
use crate::Grain;

impl<G: Grain> Ctx<G> {
    /// The grain's key.
    pub fn key(&self) -> &Key {
        &self.any.act.key
    }

    /// The key of a grain with `key = int`.
    ///
    /// # Panics
    /// If the type has text keys. With `#[derive(Grain)]`, `cargo build` fails instead.
    #[track_caller]
    pub fn int_key(&self) -> u64 {
        const {
            let is_allowed = !G::CHECKS_KEY_KIND || matches!(G::Service::KEYS, KeyKind::Int);
            assert!(is_allowed, "this grain has text keys; use `text_key`, or give it `key = int`");
        }
        match self.key() {
            Key::Int(key) => *key,
            Key::Text(_) => panic!("{} has text keys; use `text_key`", self.any.act.host.ty),
        }
    }

    /// The key of a grain with `key = text`.
    ///
    /// # Panics
    /// If the type has integer keys. With `#[derive(Grain)]`, `cargo build` fails instead.
    #[track_caller]
    pub fn text_key(&self) -> &str {
        const {
            let is_allowed = !G::CHECKS_KEY_KIND || matches!(G::Service::KEYS, KeyKind::Text);
            assert!(is_allowed, "this grain has integer keys; use `int_key`, or give it `key = text`");
        }
        match self.key() {
            Key::Text(key) => key,
            Key::Int(_) => panic!("{} has integer keys; use `int_key`", self.any.act.host.ty),
        }
    }
}
