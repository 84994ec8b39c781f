//! Addresses: a grain's type and key as a typed value that can be stored and passed (W15).
//!
//! An address has nothing of the turn that made it. `at` binds it to the turn that uses it. The addresses of an interface
//! have one of several types, and the interface's generated code picks that type's own reference. So there is no second
//! path for their calls.

use std::{cmp::Ordering, fmt, hash, marker::PhantomData};

use millet_codec::manifest::ADDRESS_PROBE;
use millet_commit::fields::{KeyPart, RowKey};
use millet_core::{ErrorKind, GrainId, Key, KeyKind, PlatformError, callee::IntoKey, error::beginning};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::{any_ref::AnyRef, service::ServiceTable};
use crate::{GrainRef, Hosted};

/// An error quotes so much of a text that is no address.
const QUOTED_BYTES: usize = 128;

/// What an [`Address`] can point to: a service such as `OrderService`, or a `#[millet::interface]`. Generated code
/// implements it.
#[diagnostic::on_unimplemented(
    message = "there is no address of `{Self}`",
    note = "name the grain's service, as in `Address<OrderService>`, or a #[millet::interface]"
)]
pub trait Addressee: 'static {
    /// The typed reference that `at` returns.
    type Ref;
    /// The names of its grain types.
    #[doc(hidden)]
    const TYPES: &'static [&'static str];
    /// The kind of key of each.
    #[doc(hidden)]
    const KEY_KINDS: &'static [KeyKind];

    /// Makes the reference with the service of the binder's type.
    #[doc(hidden)]
    fn bind(binder: Binder<'_>) -> Self::Ref;
}

impl<S: Hosted> Addressee for S {
    type Ref = <S as Hosted>::Ref;
    const TYPES: &'static [&'static str] = &[S::NAME];
    const KEY_KINDS: &'static [KeyKind] = &[S::KEYS];

    fn bind(binder: Binder<'_>) -> <S as Hosted>::Ref {
        binder.reference::<S>()
    }
}

/// Makes the reference to one address, for a turn or a node.
#[doc(hidden)]
pub struct Binder<'a> {
    /// The name of the address's type.
    pub ty: &'static str,
    key: &'a Key,
    reference: &'a dyn Fn(&'static ServiceTable, Result<Key, ErrorKind>) -> AnyRef,
}

impl Binder<'_> {
    /// `S` is the service of the address's type.
    pub fn reference<S: Hosted>(self) -> S::Ref {
        GrainRef::<S>::of((self.reference)(ServiceTable::of::<S>(), Ok(self.key.clone()))).into()
    }
}

/// The type and key of a grain of the service or interface `S`. `ctx.at(&address)` and `node.at(&address)` give a
/// reference to it, and `ctx.send_to(&address)` sends to it.
///
/// It can be an argument, a result, a part of a state, and the key of a map or table. It is stored and shown as the text
/// `TYPE/KEY`. Reading refuses a type that `S` does not have.
pub struct Address<S> {
    any: AnyAddress,
    addressee: PhantomData<fn() -> S>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct AnyAddress {
    ty: &'static str,
    key: Key,
}

/// The grain types of an [`Addressee`].
#[derive(Clone, Copy)]
struct Types {
    names: &'static [&'static str],
    key_kinds: &'static [KeyKind],
}

impl<S: Hosted> Address<S> {
    /// The address of the grain with this key: a `u64` or a text, as its type declares.
    ///
    /// # Errors
    /// `BadKey` for a key of the other kind, or a text that [`Key::text`] refuses.
    pub fn new(key: impl IntoKey<S>) -> Result<Self, PlatformError> {
        Ok(Self::of(Types::of::<S>().address(S::NAME, key.into_key()?)?))
    }

    /// `key` is of the service's kind.
    pub(crate) fn of_key(key: Key) -> Self {
        Self::of(AnyAddress { ty: S::NAME, key })
    }
}

impl<S: Addressee> Address<S> {
    /// # Panics
    /// If `S` has no such grain.
    #[doc(hidden)]
    pub fn from_id(id: GrainId) -> Self {
        Self::of(Types::of::<S>().address(id.ty.as_str(), id.key).expect("the caller knows the grain's type"))
    }

    /// The same grain as one of the interface `I`. `cargo build` fails unless `I` lists its type.
    pub fn upcast<I: Addressee>(self) -> Address<I> {
        const {
            assert!(
                has_all(I::TYPES, S::TYPES),
                "the interface lacks this grain type; add it to the list in #[millet::interface(…)]"
            );
        }
        Address::of(self.any)
    }

    /// The same grain as one of the service or interface `T`, if it is one.
    pub fn downcast<T: Addressee>(&self) -> Option<Address<T>> {
        Types::of::<T>().address(self.any.ty, self.any.key.clone()).ok().map(Address::of)
    }

    pub(crate) fn bind(
        &self,
        reference: &dyn Fn(&'static ServiceTable, Result<Key, ErrorKind>) -> AnyRef,
    ) -> S::Ref {
        S::bind(Binder { ty: self.any.ty, key: &self.any.key, reference })
    }
}

impl<S> Address<S> {
    /// The grain's key.
    pub fn key(&self) -> &Key {
        &self.any.key
    }

    /// The declared name of the grain's type, such as `shop.Order`.
    pub fn type_name(&self) -> &'static str {
        self.any.ty
    }

    fn of(any: AnyAddress) -> Self {
        Self { any, addressee: PhantomData }
    }
}

impl<S: Hosted> GrainRef<S> {
    /// The grain's address. It has nothing else of this reference.
    ///
    /// # Errors
    /// `BadKey` if the reference's key is not one of this type's.
    pub fn address(&self) -> Result<Address<S>, PlatformError> {
        self.key().cloned().map(Address::of_key)
    }
}

impl Types {
    const fn of<S: Addressee>() -> Self {
        Self { names: S::TYPES, key_kinds: S::KEY_KINDS }
    }

    fn find(self, ty: &str) -> Result<(&'static str, KeyKind), String> {
        let found = self.names.iter().zip(self.key_kinds).find(|(name, _)| **name == ty);
        found.map(|(name, kind)| (*name, *kind)).ok_or_else(|| {
            let (wanted, got) = (self.names.join(" or "), beginning(ty, QUOTED_BYTES));
            format!("this must be the address of a {wanted}, not of a {got:?}")
        })
    }

    fn address(self, ty: &str, key: Key) -> Result<AnyAddress, ErrorKind> {
        let (ty, kind) = self.find(ty).map_err(|why| ErrorKind::BadKey { why })?;
        if key.kind() != kind {
            return Err(ErrorKind::BadKey { why: format!("{ty} has keys of kind {kind:?}, not {key:?}") });
        }
        Ok(AnyAddress { ty, key })
    }

    fn parse(self, text: &str) -> Result<AnyAddress, String> {
        let Some((ty, key)) = text.split_once('/') else {
            return Err(format!("an address is TYPE/KEY, not {:?}", beginning(text, QUOTED_BYTES)));
        };
        let (ty, kind) = self.find(ty)?;
        let key = match kind {
            KeyKind::Int => Key::Int(key.parse().map_err(|_| {
                format!("the address of a {ty} has an integer key, not {:?}", beginning(key, QUOTED_BYTES))
            })?),
            KeyKind::Text => Key::text(key).map_err(|why| format!("in the address of a {ty}: {why}"))?,
        };
        Ok(AnyAddress { ty, key })
    }

    fn read(self, parts: &mut dyn Iterator<Item = KeyPart>) -> Option<AnyAddress> {
        let ty = String::read(parts)?;
        let key = match parts.next()? {
            KeyPart::Unsigned(key) => Key::Int(key),
            KeyPart::Text(key) => Key::text(&key).ok()?,
            KeyPart::Negative(_) => return None,
        };
        self.address(&ty, key).ok()
    }
}

impl de::Visitor<'_> for Types {
    type Value = AnyAddress;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the address of a {}, as the text TYPE/KEY", self.names.join(" or "))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<AnyAddress, E> {
        if text == ADDRESS_PROBE {
            return Err(E::unknown_variant(text, self.names));
        }
        self.parse(text).map_err(E::custom)
    }
}

const fn has_all(names: &[&str], mut wanted: &[&str]) -> bool {
    while let [name, rest @ ..] = wanted {
        let mut at = 0;
        while at < names.len() && !is_same(names[at].as_bytes(), name.as_bytes()) {
            at += 1;
        }
        if at == names.len() {
            return false;
        }
        wanted = rest;
    }
    true
}

const fn is_same(a: &[u8], b: &[u8]) -> bool {
    let mut at = 0;
    while at < a.len() && at < b.len() && a[at] == b[at] {
        at += 1;
    }
    at == a.len() && at == b.len()
}

impl<S> Serialize for Address<S> {
    fn serialize<To: Serializer>(&self, to: To) -> Result<To::Ok, To::Error> {
        to.serialize_str(&self.to_string())
    }
}

impl<'de, S: Addressee> Deserialize<'de> for Address<S> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_str(Types::of::<S>()).map(Self::of)
    }
}

impl<S: Addressee> RowKey for Address<S> {
    fn write(&self, parts: &mut Vec<KeyPart>) {
        self.any.ty.write(parts);
        match &self.any.key {
            Key::Int(key) => key.write(parts),
            Key::Text(key) => str::write(key, parts),
        }
    }

    fn read(parts: &mut dyn Iterator<Item = KeyPart>) -> Option<Self> {
        Types::of::<S>().read(parts).map(Self::of)
    }
}

impl<S> fmt::Display for Address<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.any.ty, self.any.key)
    }
}

impl<S> fmt::Debug for Address<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{:?}", self.any.ty, self.any.key)
    }
}

// Derives would demand these traits of `S`.
impl<S> Clone for Address<S> {
    fn clone(&self) -> Self {
        Self::of(self.any.clone())
    }
}

impl<S> PartialEq for Address<S> {
    fn eq(&self, other: &Self) -> bool {
        self.any == other.any
    }
}

impl<S> Eq for Address<S> {}

impl<S> PartialOrd for Address<S> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<S> Ord for Address<S> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.any.cmp(&other.any)
    }
}

impl<S> hash::Hash for Address<S> {
    fn hash<H: hash::Hasher>(&self, state: &mut H) {
        self.any.hash(state);
    }
}
