//! Reads MessagePack as rmp-serde does, notes the fields that a type skips, and adds the path to an error.
//!
//! rmp-serde needs a wrapper for each of the last two, and every wrapper compiles a type's visitors again. What is generic
//! here is compiled for each type of a program, so it uses `match` where `map` or `map_err` would add functions.
//!
//! One difference is deliberate. A type that asks for a struct, list, map or name, and meets a number, gets it in 64 bits.
//! It gets no value of an extension type, and a name is never a list or map.

use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error as _, Expected, MapAccess, SeqAccess, Unexpected,
    VariantAccess, Visitor,
};

use super::input::{EMPTY_LIST, Head, Input, NIL, ONE_MEMBER, Parts, visit_narrow, visit_scalar};
use crate::json::{Error, skips};

/// The deepest nesting of lists and maps, as in rmp-serde.
const LEVELS: u16 = 1023;

/// Reads one value.
pub(crate) struct Reader<'de> {
    input: Input<'de>,
    /// What is read in place of `input`, which is empty then.
    parts: Option<Parts<'de>>,
    level: u16,
    /// Whether skipped fields are noted. It is false inside a value that a type reads with `deserialize_any`.
    is_watched: bool,
    /// The name of the last field.
    field: &'de str,
}

impl<'de> Reader<'de> {
    #[inline]
    pub fn new(bytes: &'de [u8], is_watched: bool) -> Self {
        Self { input: Input(bytes), parts: None, level: 0, is_watched, field: "" }
    }

    fn head(&mut self) -> Result<Head<'de>, Error> {
        match &mut self.parts {
            None => self.input.head(),
            Some(parts) => parts.head(),
        }
    }

    /// Follows where [`Input::number`] has found none.
    fn other_number(&mut self, expected: &dyn Expected) -> Result<Head<'de>, Error> {
        match self.input.0 {
            [] | [0xca..=0xd3, ..] => self.head(),
            _ => Err(self.input.refuse(expected)),
        }
    }

    /// As `head`, where a list or map is likely.
    #[inline]
    fn container_head(&mut self) -> Result<Head<'de>, Error> {
        self.input.short_container().map_or_else(|| self.head(), Ok)
    }

    /// An integer of 128 bits, which is written as 16 bytes.
    fn wide(&mut self, expected: &dyn Expected) -> Result<i128, Error> {
        match self.input.0 {
            [0xc4, 16, rest @ ..] => self.input.0 = rest,
            [0xc4, _, rest @ ..] => {
                self.input.0 = rest;
                return Err(Error::new("expected the 16 bytes of a 128-bit integer"));
            }
            _ => {
                return match self.input.number().map_or_else(|| self.other_number(expected), Ok)?.widened() {
                    Head::U64(n) => Ok(n.into()),
                    Head::I64(n) => Ok(n.into()),
                    other => Err(other.unexpected(expected)),
                };
            }
        }
        self.input.need().map(i128::from_be_bytes)
    }

    /// Refuses one of [`Parts`] as an option, a newtype or an enum.
    #[inline]
    fn check_no_part(&mut self, expected: &dyn Expected) -> Result<(), Error> {
        match self.parts {
            None => Ok(()),
            Some(_) => Err(self.head()?.unexpected(expected)),
        }
    }

    /// Starts a list or map of so many entries.
    #[inline]
    fn open(&mut self, count: u32) -> Result<Inside<'_, 'de>, Error> {
        if self.level == LEVELS {
            return Err(too_deep());
        }
        self.level += 1;
        Ok(Inside { key: self.input, reader: self, count, next: 0 })
    }

    /// A reader of these `parts`.
    fn of(&self, parts: Parts<'de>) -> Self {
        Self { input: Input(&[]), parts: Some(parts), level: 0, ..*self }
    }

    /// A reader of the next value, which must be of an extension type.
    #[cold]
    fn extension(&mut self, expected: &dyn Expected) -> Result<Self, Error> {
        let [0xc7..=0xc9 | 0xd4..=0xd8, ..] = self.input.0 else { return Err(self.input.refuse(expected)) };
        match self.head()? {
            Head::Extension(tag, data) => Ok(self.of(Parts::Pair(tag, data))),
            other => Err(other.unexpected(expected)),
        }
    }

    /// Passes over the head of a map of one member. False if the variant has no value.
    fn variant_has_value(&mut self, expected: &dyn Expected) -> Result<bool, Error> {
        self.check_no_part(expected)?;
        if self.input.takes(ONE_MEMBER) {
            return Ok(true);
        }
        let [0x80..=0x8f | 0xde | 0xdf, ..] = self.input.0 else { return Ok(false) };
        let mut after = self.input;
        let Head::Map(1) = after.head()? else {
            return Err(Error::new("expected an object with one field, the variant"));
        };
        self.input = after;
        Ok(true)
    }

    /// Offers nil, a boolean or a number as it was written.
    #[inline]
    fn number<V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value, Error> {
        match self.input.number() {
            Some(head) => visit_narrow(head, visitor),
            None => visit_narrow(self.other_number(&visitor)?, visitor),
        }
    }

    /// Offers a value of any kind as it was written.
    #[inline]
    fn any<V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value, Error> {
        if let Some(text) = self.input.short_text() {
            return visitor.visit_borrowed_str(text);
        }
        if let Some(number) = self.input.number() {
            return visit_narrow(number, visitor);
        }
        match self.container_head()? {
            Head::Bytes(bytes) => visitor.visit_borrowed_bytes(bytes),
            Head::Extension(tag, data) => visitor
                .visit_newtype_struct(&mut Self { is_watched: false, ..self.of(Parts::Pair(tag, data)) }),
            head @ (Head::List(_) | Head::Map(_)) => {
                let was_watched = std::mem::replace(&mut self.is_watched, false);
                let value = self.container(head, visitor);
                self.is_watched = was_watched;
                value
            }
            head => visit_narrow(head, visitor),
        }
    }

    /// Offers a list or a map. Bytes are a list too, and those that the type leaves are no error.
    #[inline]
    fn container<V: Visitor<'de>>(&mut self, head: Head<'de>, visitor: V) -> Result<V::Value, Error> {
        let mut numbers;
        let mut inside = match head {
            Head::List(count) | Head::Map(count) => self.open(count)?,
            Head::Bytes(bytes) if self.parts.is_none() => {
                numbers = self.of(Parts::Numbers(bytes));
                numbers.open(bytes.len() as u32)?
            }
            _ => return visit_scalar(head, visitor),
        };
        let value = match head {
            Head::Map(_) => visitor.visit_map(&mut inside),
            _ => visitor.visit_seq(&mut inside),
        };
        inside.reader.level -= 1;
        match value {
            Ok(_) if inside.next < inside.count && inside.reader.parts.is_none() => Err(inside.too_long()),
            value => value,
        }
    }
}

#[cold]
fn too_deep() -> Error {
    Error::new(format!("lists and structs lie more than {LEVELS} deep in one another"))
}

macro_rules! numbers {
    ($($function:ident)*) => {$(
        #[inline]
        fn $function<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.number(visitor)
        }
    )*};
}

macro_rules! anything {
    ($($function:ident)*) => {$(
        #[inline]
        fn $function<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.any(visitor)
        }
    )*};
}

macro_rules! containers {
    ($($function:ident($($of:ty),*))*) => {$(
        #[inline]
        fn $function<V: Visitor<'de>>(self, $(_: $of,)* visitor: V) -> Result<V::Value, Error> {
            let head = self.container_head()?;
            self.container(head, visitor)
        }
    )*};
}

impl<'de> Deserializer<'de> for &mut Reader<'de> {
    type Error = Error;

    numbers! {
        deserialize_bool deserialize_f32 deserialize_f64
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64
    }
    anything! {
        deserialize_char deserialize_str deserialize_string deserialize_bytes deserialize_byte_buf deserialize_unit
    }
    containers! {
        deserialize_seq() deserialize_tuple(usize) deserialize_tuple_struct(&str, usize)
        deserialize_struct(&str, &[&str])
    }

    /// In rmp-serde, the readers of [`Parts`] keep serde's default.
    #[inline]
    fn is_human_readable(&self) -> bool {
        self.parts.is_some()
    }
    #[inline]
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.is_watched {
            skips::note_buffered();
        }
        self.any(visitor)
    }
    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.is_watched {
            skips::note(self.field);
        }
        self.any(visitor)
    }
    #[inline]
    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.field = match self.input.short_text() {
            Some(name) => name,
            None => match self.head()? {
                Head::Text(name) => name,
                other => return visit_scalar(other, visitor),
            },
        };
        visitor.visit_borrowed_str(self.field)
    }
    #[inline]
    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.container_head()? {
            Head::Bytes(bytes) => visitor.visit_borrowed_bytes(bytes),
            head => self.container(head, visitor),
        }
    }
    fn deserialize_i128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let n = self.wide(&visitor)?;
        visitor.visit_i128(n)
    }
    fn deserialize_u128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let n = self.wide(&visitor)?;
        visitor.visit_u128(n.cast_unsigned())
    }
    #[inline]
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.check_no_part(&visitor)?;
        if self.input.takes(NIL) { visitor.visit_none() } else { visitor.visit_some(self) }
    }
    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        if self.input.takes(EMPTY_LIST) { visitor.visit_unit() } else { self.any(visitor) }
    }
    #[inline]
    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &str, visitor: V) -> Result<V::Value, Error> {
        self.check_no_part(&visitor)?;
        if name == rmp_serde::MSGPACK_EXT_STRUCT_NAME {
            let mut pair = self.extension(&visitor)?;
            return visitor.visit_newtype_struct(&mut pair);
        }
        visitor.visit_newtype_struct(self)
    }
    #[inline]
    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value, Error> {
        let has_value = self.variant_has_value(&visitor)?;
        visitor.visit_enum(Variant { name: self.input, reader: self, has_value })
    }
}

/// The items of a list, or the members of a map.
struct Inside<'a, 'de> {
    reader: &'a mut Reader<'de>,
    count: u32,
    next: u32,
    /// Where the key of the current member starts. Only an error reads it again.
    key: Input<'de>,
}

impl Inside<'_, '_> {
    /// Whether another entry follows.
    #[inline]
    fn advance(&mut self) -> bool {
        let has_more = self.next < self.count;
        self.next += u32::from(has_more);
        has_more
    }

    #[cold]
    fn too_long(&self) -> Error {
        Error::new(format!("expected {} items, found {}", self.next, self.count))
    }
}

/// Adds the member or variant whose name starts at `key` to the path of an error.
#[cold]
fn in_member(error: Error, mut key: Input<'_>) -> Error {
    match key.head().map(Head::widened) {
        Ok(Head::Text(name)) => error.in_member(name),
        Ok(Head::U64(n)) => error.in_member(&n.to_string()),
        Ok(Head::I64(n)) => error.in_member(&n.to_string()),
        Ok(Head::Bool(value)) => error.in_member(&value.to_string()),
        _ => error.in_member("?"),
    }
}

impl<'de> SeqAccess<'de> for &mut Inside<'_, 'de> {
    type Error = Error;

    #[inline]
    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        if !self.advance() {
            return Ok(None);
        }
        match seed.deserialize(&mut *self.reader) {
            Ok(item) => Ok(Some(item)),
            Err(error) => Err(error.in_item(self.next as usize - 1)),
        }
    }
    #[inline]
    fn size_hint(&self) -> Option<usize> {
        Some((self.count - self.next) as usize)
    }
}

impl<'de> MapAccess<'de> for &mut Inside<'_, 'de> {
    type Error = Error;

    #[inline]
    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        if !self.advance() {
            return Ok(None);
        }
        self.key = self.reader.input;
        match seed.deserialize(&mut *self.reader) {
            Ok(key) => Ok(Some(key)),
            Err(error) => Err(in_member(error, self.key)),
        }
    }
    #[inline]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        match seed.deserialize(&mut *self.reader) {
            Ok(value) => Ok(value),
            Err(error) => Err(in_member(error, self.key)),
        }
    }
    #[inline]
    fn size_hint(&self) -> Option<usize> {
        Some((self.count - self.next) as usize)
    }
}

/// A variant's name, and then its value if it has one.
struct Variant<'a, 'de> {
    reader: &'a mut Reader<'de>,
    name: Input<'de>,
    has_value: bool,
}

impl Variant<'_, '_> {
    #[inline]
    fn check_has_value(&self) -> Result<(), Error> {
        match self.has_value {
            true => Ok(()),
            false => Err(in_member(
                Error::invalid_type(Unexpected::UnitVariant, &"a variant with a value"),
                self.name,
            )),
        }
    }
}

impl<'de> EnumAccess<'de> for Variant<'_, 'de> {
    type Error = Error;
    type Variant = Self;

    #[inline]
    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        let field = self.reader.field;
        let variant = seed.deserialize(&mut *self.reader);
        self.reader.field = field;
        match variant {
            Ok(variant) => Ok((variant, self)),
            Err(error) => Err(error),
        }
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, 'de> {
    type Error = Error;

    #[inline]
    fn unit_variant(self) -> Result<(), Error> {
        match !self.has_value || self.reader.input.takes(NIL) {
            true => Ok(()),
            false => Err(in_member(self.reader.input.refuse(&"unit"), self.name)),
        }
    }
    #[inline]
    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        self.check_has_value()?;
        match seed.deserialize(self.reader) {
            Ok(value) => Ok(value),
            Err(error) => Err(in_member(error, self.name)),
        }
    }
    #[inline]
    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.struct_variant(&[], visitor)
    }
    #[inline]
    fn struct_variant<V: Visitor<'de>>(self, _: &[&str], visitor: V) -> Result<V::Value, Error> {
        self.check_has_value()?;
        let head = self.reader.container_head()?;
        match self.reader.container(head, visitor) {
            Ok(value) => Ok(value),
            Err(error) => Err(in_member(error, self.name)),
        }
    }
}
