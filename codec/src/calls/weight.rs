//! Estimates the memory of a value by walking it as a serializer would, without writing anything.

use std::fmt;

use millet_core::limits;
use serde::ser::{self, Serialize, Serializer};

/// About how many bytes `value` keeps on the heap; [`limits::MESSAGE_BYTES`] at most, where the walk ends.
#[inline]
pub fn heap_bytes<T: Serialize>(value: &T) -> usize {
    if !std::mem::needs_drop::<T>() {
        return 0;
    }
    let mut scale = Scale(0);
    // A value that fails weighs what it has shown so far.
    let _ = value.serialize(&mut scale);
    scale.0.min(limits::MESSAGE_BYTES)
}

/// What a text, list or map takes beside its content.
const HANDLE: usize = size_of::<Vec<u8>>();

struct Scale(usize);

#[derive(Debug)]
struct Stop;

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the walk has ended")
    }
}

impl std::error::Error for Stop {}

impl ser::Error for Stop {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Self
    }
}

type Weighed = Result<(), Stop>;

impl Scale {
    #[inline]
    fn add(&mut self, bytes: usize) -> Weighed {
        self.0 = self.0.saturating_add(bytes);
        if self.0 < limits::MESSAGE_BYTES { Ok(()) } else { Err(Stop) }
    }
}

/// Values without parts.
macro_rules! scalars {
    ($($method:ident($ty:ty))*) => {$(
        #[inline]
        fn $method(self, _: $ty) -> Weighed {
            self.add(size_of::<$ty>())
        }
    )*};
}

/// Values with parts.
macro_rules! compound {
    ($($method:ident($($ty:ty),*))*) => {$(
        #[inline]
        fn $method(self, $(_: $ty),*) -> Result<Self, Stop> {
            Ok(self)
        }
    )*};
}

type Name = &'static str;

impl Serializer for &mut Scale {
    type Ok = ();
    type Error = Stop;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    scalars! {
        serialize_bool(bool) serialize_char(char) serialize_f32(f32) serialize_f64(f64)
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
    }

    compound! {
        serialize_tuple(usize)
        serialize_tuple_struct(Name, usize) serialize_tuple_variant(Name, u32, Name, usize)
        serialize_struct(Name, usize) serialize_struct_variant(Name, u32, Name, usize)
    }

    fn serialize_none(self) -> Weighed {
        self.add(1)
    }

    fn serialize_unit(self) -> Weighed {
        self.add(1)
    }

    fn serialize_unit_struct(self, _: Name) -> Weighed {
        self.add(1)
    }

    fn serialize_unit_variant(self, _: Name, _: u32, _: Name) -> Weighed {
        self.add(1)
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Self, Stop> {
        self.add(HANDLE).map(|()| self)
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Self, Stop> {
        self.add(HANDLE).map(|()| self)
    }

    /// serde's own version adds several functions to each type of list.
    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Weighed {
        self.add(HANDLE)?;
        for item in items {
            item.serialize(&mut *self)?;
        }
        Ok(())
    }

    fn serialize_str(self, text: &str) -> Weighed {
        self.add(HANDLE + text.len())
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Weighed {
        self.add(HANDLE + bytes.len())
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Weighed {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: Name, value: &T) -> Weighed {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: Name,
        _: u32,
        _: Name,
        value: &T,
    ) -> Weighed {
        value.serialize(self)
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

/// Implements one of serde's traits for parts: each of its methods weighs the part.
macro_rules! parts {
    ($($trait:ident { $($method:ident($($ty:ty),*))* })*) => {$(
        impl ser::$trait for &mut Scale {
            type Ok = ();
            type Error = Stop;
            $(fn $method<T: Serialize + ?Sized>(&mut self, $(_: $ty,)* part: &T) -> Weighed {
                part.serialize(&mut **self)
            })*
            fn end(self) -> Weighed {
                Ok(())
            }
        }
    )*};
}

parts! {
    SerializeSeq { serialize_element() }
    SerializeMap { serialize_key() serialize_value() }
    SerializeTuple { serialize_element() }
    SerializeTupleStruct { serialize_field() }
    SerializeTupleVariant { serialize_field() }
    SerializeStruct { serialize_field(Name) }
    SerializeStructVariant { serialize_field(Name) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_and_lists_weigh_what_they_hold_up_to_the_limit_of_a_message() {
        assert_eq!(heap_bytes(&(7_u64, [1_u8; 9])), 0);
        assert_eq!(heap_bytes(&(7_u64, Some("x".repeat(1_000)))), 8 + HANDLE + 1_000);
        assert_eq!(heap_bytes(&vec![0_u8; 1_000]), HANDLE + 1_000);
        assert_eq!(heap_bytes(&vec![[0_u64; 32]; 10]), HANDLE + 2_560);
        assert_eq!(heap_bytes(&vec![String::new(); 10]), 11 * HANDLE);
        assert_eq!(heap_bytes(&vec!["x".repeat(1 << 20); 9]), limits::MESSAGE_BYTES);
    }
}
