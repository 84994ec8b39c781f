//! Notices the fields of a message that its type skips, because only the sender's build knows them.
//!
//! The codec reads through [`read`], and a node asks [`during`]. Generated code lies between the two, so the names pass
//! through the thread. A read does not see into what serde buffers first, so [`check_buffered`] follows it.

use std::{cell::Cell, fmt};

use serde::{
    Serialize,
    de::{DeserializeSeed, Deserializer, EnumAccess, Error, MapAccess, SeqAccess, VariantAccess, Visitor},
};

use super::buffered;
use crate::skips::{HAS_BUFFERED, HAS_SKIPPED, note_buffered};
pub use crate::skips::{during, has_buffered, note};

/// Reads MessagePack, and notes the fields that `seed` skips.
///
/// # Errors
/// Those of rmp-serde.
#[inline]
pub fn read<'de, S: DeserializeSeed<'de>>(
    bytes: &'de [u8],
    seed: S,
) -> Result<S::Value, rmp_serde::decode::Error> {
    seed.deserialize(Watched(&mut rmp_serde::Deserializer::from_read_ref(bytes), &Cell::new("")))
}

/// Notes the fields that such types have skipped. `value` was read from `sent`, and `read` reads another message likewise.
#[inline(never)]
pub fn check_buffered<T: Serialize>(sent: &[u8], value: &T, read: &dyn Fn(&[u8]) -> Option<T>) {
    if !HAS_SKIPPED.get() {
        buffered::check(sent, value, read);
    }
    HAS_BUFFERED.set(false);
}

/// One of serde's readers or visitors, and the name of the last field. It wraps only what may hold a struct.
struct Watched<'a, 'de, T>(T, &'a Cell<&'de str>);

macro_rules! plain {
    ($($function:ident)*) => {$(
        #[inline]
        fn $function<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Self::Error> {
            self.0.$function(visitor)
        }
    )*};
}

macro_rules! watched {
    ($($function:ident($($name:ident: $of:ty),*))*) => {$(
        #[inline]
        fn $function<V: Visitor<'de>>(self, $($name: $of,)* visitor: V) -> Result<V::Value, Self::Error> {
            self.0.$function($($name,)* Watched(visitor, self.1))
        }
    )*};
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Watched<'_, 'de, D> {
    type Error = D::Error;

    plain! {
        deserialize_bool deserialize_char deserialize_str deserialize_string deserialize_unit
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128 deserialize_f32
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128 deserialize_f64
        deserialize_bytes deserialize_byte_buf
    }
    watched! {
        deserialize_identifier() deserialize_option() deserialize_seq() deserialize_map()
        deserialize_tuple(len: usize)
        deserialize_unit_struct(name: &'static str)
        deserialize_newtype_struct(name: &'static str)
        deserialize_tuple_struct(name: &'static str, len: usize)
        deserialize_struct(name: &'static str, fields: &'static [&'static str])
        deserialize_enum(name: &'static str, variants: &'static [&'static str])
    }

    #[inline]
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        note_buffered();
        self.0.deserialize_any(visitor)
    }
    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        note(self.1.get());
        self.0.deserialize_ignored_any(visitor)
    }
    fn is_human_readable(&self) -> bool {
        self.0.is_human_readable()
    }
}

macro_rules! scalars {
    ($($function:ident($($value:ident: $of:ty)?))*) => {$(
        #[inline]
        fn $function<E: Error>(self $(, $value: $of)?) -> Result<V::Value, E> {
            self.0.$function($($value)?)
        }
    )*};
}

macro_rules! containers {
    ($($function:ident($access:ident))*) => {$(
        #[inline]
        fn $function<A: $access<'de>>(self, inside: A) -> Result<V::Value, A::Error> {
            self.0.$function(Watched(inside, self.1))
        }
    )*};
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Watched<'_, 'de, V> {
    type Value = V::Value;

    scalars! {
        visit_i8(v: i8) visit_i16(v: i16) visit_i32(v: i32) visit_i64(v: i64) visit_i128(v: i128) visit_f32(v: f32)
        visit_u8(v: u8) visit_u16(v: u16) visit_u32(v: u32) visit_u64(v: u64) visit_u128(v: u128) visit_f64(v: f64)
        visit_bool(v: bool) visit_char(v: char) visit_str(v: &str) visit_string(v: String) visit_none() visit_unit()
        visit_bytes(v: &[u8]) visit_borrowed_bytes(v: &'de [u8]) visit_byte_buf(v: Vec<u8>)
    }
    containers! {
        visit_some(Deserializer) visit_newtype_struct(Deserializer) visit_seq(SeqAccess) visit_map(MapAccess)
        visit_enum(EnumAccess)
    }

    #[inline]
    fn visit_borrowed_str<E: Error>(self, name: &'de str) -> Result<V::Value, E> {
        self.1.set(name);
        self.0.visit_borrowed_str(name)
    }
    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.expecting(f)
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Watched<'_, 'de, S> {
    type Value = S::Value;

    #[inline]
    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<S::Value, D::Error> {
        self.0.deserialize(Watched(from, self.1))
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Watched<'_, 'de, A> {
    type Error = A::Error;

    #[inline]
    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.0.next_element_seed(Watched(seed, self.1))
    }
    fn size_hint(&self) -> Option<usize> {
        self.0.size_hint()
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Watched<'_, 'de, A> {
    type Error = A::Error;

    #[inline]
    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.0.next_key_seed(Watched(seed, self.1))
    }
    #[inline]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.0.next_value_seed(Watched(seed, self.1))
    }
    fn size_hint(&self) -> Option<usize> {
        self.0.size_hint()
    }
}

impl<'a, 'de, A: EnumAccess<'de>> EnumAccess<'de> for Watched<'a, 'de, A> {
    type Error = A::Error;
    type Variant = Watched<'a, 'de, A::Variant>;

    #[inline]
    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self::Variant), A::Error> {
        let (name, variant) = self.0.variant_seed(seed)?;
        Ok((name, Watched(variant, self.1)))
    }
}

impl<'de, A: VariantAccess<'de>> VariantAccess<'de> for Watched<'_, 'de, A> {
    type Error = A::Error;

    watched! { tuple_variant(len: usize) struct_variant(fields: &'static [&'static str]) }

    fn unit_variant(self) -> Result<(), A::Error> {
        self.0.unit_variant()
    }
    #[inline]
    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, A::Error> {
        self.0.newtype_variant_seed(Watched(seed, self.1))
    }
}
