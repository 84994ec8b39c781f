//! A 64-bit hash of any `Serialize` value, to compare two values whose type need not have `PartialEq`.
//!
//! It covers everything that serde sees, the widths of numbers included. The order within maps and sequences does not
//! count, because serde writes a set like a list.

use serde::ser::{
    Serialize, SerializeMap, SerializeSeq, SerializeStruct, SerializeStructVariant, SerializeTuple,
    SerializeTupleStruct, SerializeTupleVariant, Serializer,
};

use crate::json::{Error, collect::collect_in_loops, scan::short_word, stack};

/// Hashes a value.
pub(crate) fn digest(value: &(impl Serialize + ?Sized)) -> Result<u64, Error> {
    value.serialize(Digest { level: 0 })
}

/// A type tag, so that equal bits of different types hash differently.
#[derive(Clone, Copy)]
enum Kind {
    Bool,
    Signed(u8),
    Unsigned(u8),
    Float(u8),
    Text,
    Nothing,
    Some,
    Unit,
    Variant,
    List,
    Object,
}

impl Kind {
    #[inline]
    fn tag(self) -> u64 {
        let (kind, width) = match self {
            Self::Bool => (1, 0),
            Self::Signed(width) => (2, width),
            Self::Unsigned(width) => (3, width),
            Self::Float(width) => (4, width),
            Self::Text => (5, 0),
            Self::Nothing => (6, 0),
            Self::Some => (7, 0),
            Self::Unit => (8, 0),
            Self::Variant => (9, 0),
            Self::List => (10, 0),
            Self::Object => (11, 0),
        };
        kind << 8 | u64::from(width)
    }
}

/// A folded multiply: the xor of both halves of a 128-bit product.
#[inline]
pub(crate) fn mix(a: u64, b: u64) -> u64 {
    let (low, high) = (a ^ 0x9E37_79B9_7F4A_7C15).carrying_mul(b ^ 0xD1B5_4A32_D192_ED03, 0);
    low ^ high
}

#[inline]
fn of(kind: Kind, bits: u64) -> u64 {
    mix(mix(kind.tag(), 0), bits)
}

/// Inlined with `serialize_field`, so that the compiler computes it for the names of fields. Debug builds would only
/// get larger stack frames.
#[cfg_attr(not(debug_assertions), inline(always))]
pub(crate) fn text(text: &[u8]) -> u64 {
    let (words, rest) = text.as_chunks::<8>();
    let all = words.iter().fold(text.len() as u64, |sum, word| mix(sum, u64::from_le_bytes(*word)));
    of(Kind::Text, mix(all, short_word(rest)))
}

fn wide(kind: Kind, n: u128) -> u64 {
    #[expect(clippy::cast_possible_truncation, reason = "both halves are taken")]
    mix(of(kind, n as u64), (n >> 64) as u64)
}

#[derive(Clone, Copy)]
pub(crate) struct Digest {
    level: usize,
}

impl Digest {
    #[inline]
    fn inner(self, value: &(impl Serialize + ?Sized)) -> Result<u64, Error> {
        let inner = Digest { level: self.level + 1 };
        if stack::is_low_at(inner.level) { inner.on_new_stack(&value) } else { value.serialize(inner) }
    }
    #[cold]
    fn on_new_stack(self, value: &dyn Part) -> Result<u64, Error> {
        stack::on_new_stack(stack::NEW_STACK_BYTES, || value.digest(self))
    }
    #[inline]
    fn inside(self, kind: Kind, seed: u64) -> Inside {
        Inside { digest: self, kind, seed, sum: 0, next: 0, key: 0 }
    }
}

/// As [`stack::Part`], for a serializer that returns a number.
trait Part {
    fn digest(&self, at: Digest) -> Result<u64, Error>;
}

impl<T: Serialize + ?Sized> Part for &T {
    fn digest(&self, at: Digest) -> Result<u64, Error> {
        T::serialize(self, at)
    }
}

macro_rules! scalars {
    ($($function:ident $of:ty => $kind:expr;)*) => {$(
        #[expect(clippy::allow_attributes, reason = "not all casts are of the same kind")]
        #[allow(clippy::cast_sign_loss, clippy::cast_lossless, trivial_numeric_casts)]
        #[inline]
        fn $function(self, v: $of) -> Result<u64, Error> {
            Ok(of($kind, v as u64))
        }
    )*};
}

impl Serializer for Digest {
    type Ok = u64;
    type Error = Error;
    type SerializeSeq = Inside;
    type SerializeTuple = Inside;
    type SerializeTupleStruct = Inside;
    type SerializeTupleVariant = Inside;
    type SerializeMap = Inside;
    type SerializeStruct = Inside;
    type SerializeStructVariant = Inside;

    collect_in_loops!();
    scalars! {
        serialize_bool bool => Kind::Bool;
        serialize_i8 i8 => Kind::Signed(1);
        serialize_i16 i16 => Kind::Signed(2);
        serialize_i32 i32 => Kind::Signed(4);
        serialize_i64 i64 => Kind::Signed(8);
        serialize_u8 u8 => Kind::Unsigned(1);
        serialize_u16 u16 => Kind::Unsigned(2);
        serialize_u32 u32 => Kind::Unsigned(4);
        serialize_u64 u64 => Kind::Unsigned(8);
    }
    fn serialize_i128(self, v: i128) -> Result<u64, Error> {
        Ok(wide(Kind::Signed(16), v.cast_unsigned()))
    }
    fn serialize_u128(self, v: u128) -> Result<u64, Error> {
        Ok(wide(Kind::Unsigned(16), v))
    }
    /// All NaNs hash alike.
    fn serialize_f32(self, v: f32) -> Result<u64, Error> {
        Ok(of(Kind::Float(4), if v.is_nan() { f32::NAN } else { v }.to_bits().into()))
    }
    fn serialize_f64(self, v: f64) -> Result<u64, Error> {
        Ok(of(Kind::Float(8), if v.is_nan() { f64::NAN } else { v }.to_bits()))
    }
    fn serialize_char(self, v: char) -> Result<u64, Error> {
        self.serialize_str(v.encode_utf8(&mut [0; 4]))
    }
    #[inline(never)]
    fn serialize_str(self, v: &str) -> Result<u64, Error> {
        Ok(text(v.as_bytes()))
    }
    fn serialize_bytes(self, v: &[u8]) -> Result<u64, Error> {
        Ok(text(v))
    }
    fn serialize_none(self) -> Result<u64, Error> {
        Ok(of(Kind::Nothing, 0))
    }
    fn serialize_some<T: Serialize + ?Sized>(self, v: &T) -> Result<u64, Error> {
        Ok(of(Kind::Some, v.serialize(self)?))
    }
    fn serialize_unit(self) -> Result<u64, Error> {
        Ok(of(Kind::Unit, 0))
    }
    fn serialize_unit_struct(self, _: &'static str) -> Result<u64, Error> {
        self.serialize_unit()
    }
    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Result<u64, Error> {
        Ok(of(Kind::Variant, text(variant.as_bytes())))
    }
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, v: &T) -> Result<u64, Error> {
        v.serialize(self)
    }
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        v: &T,
    ) -> Result<u64, Error> {
        Ok(mix(of(Kind::Variant, text(variant.as_bytes())), self.inner(v)?))
    }
    fn serialize_seq(self, _: Option<usize>) -> Result<Inside, Error> {
        Ok(self.inside(Kind::List, 0))
    }
    fn serialize_tuple(self, _: usize) -> Result<Inside, Error> {
        Ok(self.inside(Kind::List, 0))
    }
    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Inside, Error> {
        Ok(self.inside(Kind::List, 0))
    }
    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Inside, Error> {
        Ok(self.inside(Kind::List, text(variant.as_bytes())))
    }
    fn serialize_map(self, _: Option<usize>) -> Result<Inside, Error> {
        Ok(self.inside(Kind::Object, 0))
    }
    #[inline]
    fn serialize_struct(self, _: &'static str, _: usize) -> Result<Inside, Error> {
        Ok(self.inside(Kind::Object, 0))
    }
    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Inside, Error> {
        Ok(self.inside(Kind::Object, text(variant.as_bytes())))
    }
}

/// Hashes a container as the sum of its entries' hashes, so that their order does not count. Tuples add the position.
pub(crate) struct Inside {
    digest: Digest,
    kind: Kind,
    seed: u64,
    sum: u64,
    next: u64,
    key: u64,
}

impl Inside {
    #[inline]
    fn add(&mut self, key: u64, value: u64) -> Result<(), Error> {
        self.next += 1;
        self.sum = self.sum.wrapping_add(mix(key, value));
        Ok(())
    }
    #[inline]
    fn finish(self) -> Result<u64, Error> {
        Ok(mix(of(self.kind, self.sum), mix(self.seed, self.next)))
    }
}

impl SerializeSeq for Inside {
    type Ok = u64;
    type Error = Error;
    #[inline]
    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.add(0, self.digest.inner(value)?)
    }
    #[inline]
    fn end(self) -> Result<u64, Error> {
        self.finish()
    }
}

macro_rules! tuples {
    ($($of:ident $function:ident)*) => {$(
        impl $of for Inside {
            type Ok = u64;
            type Error = Error;
            #[inline]
            fn $function<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
                self.add(self.next, self.digest.inner(value)?)
            }
            #[inline]
            fn end(self) -> Result<u64, Error> {
                self.finish()
            }
        }
    )*};
}
tuples! {
    SerializeTuple serialize_element
    SerializeTupleStruct serialize_field
    SerializeTupleVariant serialize_field
}

impl SerializeMap for Inside {
    type Ok = u64;
    type Error = Error;
    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        self.key = self.digest.inner(key)?;
        Ok(())
    }
    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.add(self.key, self.digest.inner(value)?)
    }
    #[inline]
    fn end(self) -> Result<u64, Error> {
        self.finish()
    }
}

macro_rules! structs {
    ($($of:ident)*) => {$(
        impl $of for Inside {
            type Ok = u64;
            type Error = Error;
            #[cfg_attr(not(debug_assertions), inline(always))]
            fn serialize_field<T: Serialize + ?Sized>(
                &mut self,
                name: &'static str,
                value: &T,
            ) -> Result<(), Error> {
                self.add(text(name.as_bytes()), self.digest.inner(value)?)
            }
            #[inline]
            fn end(self) -> Result<u64, Error> {
                self.finish()
            }
        }
    )*};
}
structs! { SerializeStruct SerializeStructVariant }
