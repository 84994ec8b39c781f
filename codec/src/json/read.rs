//! The JSON deserializer.
//!
//! JSON has only strings for some numbers, such as `"NaN"` or a map's integer key. Usually serde names the type that it
//! wants, and the reader converts. But serde *buffers* an internally tagged enum, an untagged enum and a flattened
//! struct through `deserialize_any`, before it knows the types. There the reader must guess ([`Guess`]):
//!
//! - The first read takes every string as a string.
//! - If that fails for a stored value, a second read takes such strings as numbers. Where needed, the writer has
//!   *marked* the real strings with an escape, which keeps them strings.
//! - A sent value has no marks, so `resolve` decides for each string.

mod numbers;
mod seen;
mod whole;

use std::borrow::Cow;

use base64::Engine as _;
use serde::de::{
    Deserializer, Error as _, Expected, IntoDeserializer as _, Unexpected, Visitor, value::MapDeserializer,
};

pub(crate) use self::{
    seen::Seen,
    whole::{read_guessing, read_sent, read_stored},
};
use crate::json::{
    Error, Form, LEVELS, RAW, SOME,
    inside::{Items, Members, Variant, beside_others, too_long},
    resolve::{Guess, SPOILED, bytes},
    scan::{Cursor, Number, is_base64, non_finite_in, number_in},
    skips, stack,
};

/// Deserializes one JSON document.
pub(crate) struct Reader<'de> {
    pub(crate) cursor: Cursor<'de>,
    pub(crate) form: Form,
    pub(crate) guess: Guess<'de>,
    /// Types read the form that they have in MessagePack: an address as its numbers, say.
    pub(crate) compact: bool,
    level: usize,
    /// How many of the enclosing lists and objects are read with `deserialize_any`.
    untyped: usize,
    pub(crate) seen: Seen,
    /// The sorted offsets of poisoned values. A type that reads one fails; one that skips it does not (see `keep`).
    pub(crate) poisoned: &'de [usize],
}

impl<'de> Reader<'de> {
    #[inline]
    pub fn new(text: &'de str, form: Form, guess: Guess<'de>, poisoned: &'de [usize]) -> Self {
        let (cursor, seen) = (Cursor::new(text), Seen::default());
        Self { cursor, form, guess, compact: false, level: 0, untyped: 0, seen, poisoned }
    }

    /// Whether the next value is poisoned.
    #[inline]
    pub fn is_poisoned(&mut self) -> Result<bool, Error> {
        self.cursor.peek()?;
        Ok(!self.poisoned.is_empty() && self.take_poisoned())
    }

    #[cold]
    fn take_poisoned(&mut self) -> bool {
        // Offsets inside a skipped value are behind the cursor.
        while let [next, later @ ..] = self.poisoned
            && *next <= self.cursor.at
        {
            self.poisoned = later;
            if *next == self.cursor.at {
                return true;
            }
        }
        false
    }

    /// Passes over an opening bracket.
    #[inline]
    fn enter(&mut self) -> Result<(), Error> {
        if self.level == LEVELS {
            return Err(Error::too_deep());
        }
        self.cursor.at += 1;
        self.level += 1;
        Ok(())
    }

    /// Passes over the opening bracket and reads what is in it.
    fn inside<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T, Error>) -> Result<T, Error> {
        self.enter()?;
        let read = match stack::is_low_at(self.level) {
            false => read(self),
            true => stack::on_new_stack(stack::NEW_STACK_BYTES, || read(self)),
        };
        self.level -= 1;
        read
    }

    /// Reads the list or the object that `opens` with this bracket. A struct may be either, and is compiled once for both.
    #[inline]
    fn container<V: Visitor<'de>>(&mut self, opens: u8, visitor: V) -> Result<V::Value, Error> {
        self.inside(|reader| {
            let mut items = Items::new(reader);
            let (value, item_count) = match opens {
                b'[' => (visitor.visit_seq(&mut items), Some(items.next)),
                _ => (visitor.visit_map(Members::new(reader)), None),
            };
            match value {
                Ok(_) if let Err(error) = reader.close(item_count) => Err(error),
                value => value,
            }
        })
    }

    /// Passes over the closing bracket of an object, or of a list of which so many items were read.
    #[inline]
    fn close(&mut self, item_count: Option<usize>) -> Result<(), Error> {
        match self.cursor.take(if item_count.is_some() { b']' } else { b'}' })? {
            true => Ok(()),
            false => Err(too_long(item_count)),
        }
    }

    /// The error for a next value of the wrong type.
    #[cold]
    fn other(&mut self, expected: &dyn Expected) -> Error {
        let found = match self.cursor.peek() {
            Err(ended) => return ended,
            Ok(b'"') => match self.cursor.string() {
                Ok(text) => return Error::invalid_type(Unexpected::Str(&text), expected),
                Err(wrong) => return wrong,
            },
            Ok(b'{') => Unexpected::Map,
            Ok(b'[') => Unexpected::Seq,
            Ok(b'n') => Unexpected::Unit,
            Ok(b't') => Unexpected::Bool(true),
            Ok(b'f') => Unexpected::Bool(false),
            Ok(_) => match self.cursor.number() {
                Err(wrong) => return wrong,
                Ok(Number::Natural(n)) => Unexpected::Unsigned(n),
                Ok(Number::Negative(n)) => Unexpected::Signed(n),
                Ok(number) => Unexpected::Float(number.to_f64().unwrap_or(f64::INFINITY)),
            },
        };
        Error::invalid_type(found, expected)
    }

    /// Reads a string for `deserialize_any`, as the current guess says.
    fn any_text<V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value, Error> {
        let text = self.cursor.string()?;
        if let Cow::Borrowed(text) = text {
            if self.guess.has_spoiled(text) {
                return visitor.visit_bytes(SPOILED);
            }
            if let Guess::Listed(lists) = self.guess
                && lists.has(text)
            {
                return lists.visit(text, visitor);
            }
            self.seen.base64 = self.seen.base64 || self.form == Form::Sent && is_base64(text);
            let non_finite = non_finite_in(text);
            let number = if self.guess.has_chosen(text) { number_in(text) } else { self.long_number(text) };
            self.seen.doubtful |= non_finite.is_some() || number.is_some();
            match (self.guess.is_number(text), non_finite, number) {
                (true, Some(non_finite), _) => return visitor.visit_f64(non_finite),
                (true, _, Some(Number::Natural(n))) => return visitor.visit_u64(n),
                (true, _, Some(Number::Negative(n))) => return visitor.visit_i64(n),
                (true, _, Some(other)) if let Some(n) = other.to_f64() => {
                    return visitor.visit_f64(n);
                }
                _ => {}
            }
        }
        visit_text(text, visitor)
    }
}

/// The bytes of a 128-bit integer, if the text is their base64.
pub(crate) fn wide_in(text: &str) -> Option<[u8; 16]> {
    base64::prelude::BASE64_STANDARD.decode(text).ok()?.try_into().ok()
}

#[inline]
pub(crate) fn visit_text<'de, V: Visitor<'de>>(text: Cow<'de, str>, visitor: V) -> Result<V::Value, Error> {
    match text {
        Cow::Borrowed(text) => visitor.visit_borrowed_str(text),
        Cow::Owned(text) => visitor.visit_string(text),
    }
}

#[cold]
pub(crate) fn out_of_range(text: &str, expected: &dyn Expected) -> Error {
    Error::invalid_value(Unexpected::Other(text), expected)
}

macro_rules! integers {
    ($($asked:ident)*) => {$(
        #[inline]
        fn $asked<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.integer(visitor)
        }
    )*};
}

macro_rules! wide_integers {
    ($($asked:ident $visit:ident $of:ident)*) => {$(
        fn $asked<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            if let Some(bytes) = self.wide()? {
                return visitor.$visit($of::from_be_bytes(bytes));
            }
            match self.number(&visitor)? {
                Number::Large(text) => match text.parse() {
                    Ok(n) => visitor.$visit(n),
                    Err(_) => Err(out_of_range(text, &visitor)),
                },
                Number::Negative(n) => visitor.visit_i64(n),
                Number::Natural(n) => visitor.visit_u64(n),
                real @ Number::Real(_) => {
                    let real = real.to_f64().unwrap_or(f64::INFINITY);
                    match real.to_string().parse() {
                        Ok(n) if self.form == Form::Sent => visitor.$visit(n),
                        _ => visitor.visit_f64(real),
                    }
                }
            }
        }
    )*};
}

impl<'de> Deserializer<'de> for &mut Reader<'de> {
    type Error = Error;

    fn is_human_readable(&self) -> bool {
        !self.compact
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        (self.seen.unread, self.seen.buffered) = (true, true);
        let opens = self.cursor.peek()?;
        match opens {
            b'"' => return self.any_text(visitor),
            b'{' | b'[' => {}
            b'n' => return self.cursor.name("null").and_then(|()| visitor.visit_unit()),
            b't' => return self.cursor.name("true").and_then(|()| visitor.visit_bool(true)),
            b'f' => return self.cursor.name("false").and_then(|()| visitor.visit_bool(false)),
            _ => {
                return match self.cursor.number()? {
                    Number::Natural(n) => visitor.visit_u64(n),
                    Number::Negative(n) => visitor.visit_i64(n),
                    Number::Large(text) if self.guess.has_spoiled(text) => visitor.visit_bytes(SPOILED),
                    // As a float it would lose digits.
                    Number::Large(text)
                        if self.form == Form::Sent
                            && !self.guess.is_number(text)
                            && !text.parse().is_ok_and(|n: f64| n.to_string() == text) =>
                    {
                        (self.seen.doubtful, self.seen.large) = (true, true);
                        visitor.visit_borrowed_str(text)
                    }
                    number => match number.to_f64() {
                        Some(n) => visitor.visit_f64(n),
                        None => Err(Error::new("a number too large for a 64-bit float")),
                    },
                };
            }
        }
        // serde walks a buffered value later, and that recursion has no checks of the stack. So reserve for its whole
        // depth.
        let levels = if self.untyped == 0 { self.cursor.levels() } else { 0 };
        self.untyped += 1;
        let new_stack = stack::needed_for(levels);
        let read = || match opens == b'{' && self.wrapped() {
            true => self.unwrap(visitor),
            false => self.container(opens, visitor),
        };
        let read = match new_stack {
            None => read(),
            Some(bytes) => stack::on_new_stack(bytes, read),
        };
        self.untyped -= 1;
        read
    }

    integers! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64
    }

    wide_integers! {
        deserialize_i128 visit_i128 i128
        deserialize_u128 visit_u128 u128
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if let Some(non_finite) = self.non_finite()? {
            return visitor.visit_f64(non_finite);
        }
        match self.number(&visitor)?.to_f64() {
            Some(n) => visitor.visit_f64(n),
            None => Err(Error::new("a number too large for a 64-bit float")),
        }
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if let Some(non_finite) = self.non_finite()? {
            return visitor.visit_f64(non_finite);
        }
        match self.number(&visitor)?.to_f32() {
            Some(n) => visitor.visit_f32(n),
            None => Err(Error::new("a number too large for a 32-bit float")),
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.cursor.peek()? {
            b't' => self.cursor.name("true").and_then(|()| visitor.visit_bool(true)),
            b'f' => self.cursor.name("false").and_then(|()| visitor.visit_bool(false)),
            _ => Err(self.other(&visitor)),
        }
    }

    #[inline]
    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.cursor.peek()? {
            b'"' => visit_text(self.cursor.string()?, visitor),
            _ => Err(self.other(&visitor)),
        }
    }
    #[inline]
    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_str(visitor)
    }
    fn deserialize_char<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_str(visitor)
    }
    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_str(visitor)
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match (self.cursor.peek()?, self.form) {
            (b'[', _) => self.container(b'[', visitor),
            (b'"', Form::Stored) => visitor.visit_byte_buf(self.cursor.string()?.into_owned().into_bytes()),
            (b'"', Form::Sent) => visitor.visit_byte_buf(bytes::decoded(&self.cursor.string()?)?),
            _ => Err(self.other(&visitor)),
        }
    }
    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_byte_buf(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.cursor.peek()? {
            b'n' => self.cursor.name("null").and_then(|()| visitor.visit_none()),
            b'{' if self.wrapped() => self.unwrap(visitor),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.cursor.peek()? {
            b'n' => self.cursor.name("null").and_then(|()| visitor.visit_unit()),
            _ => Err(self.other(&visitor)),
        }
    }
    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        // Results have it as MessagePack does.
        if self.form == Form::Sent && self.cursor.take(b'[')? {
            return self.cursor.need(b']').and_then(|()| visitor.visit_unit());
        }
        self.deserialize_unit(visitor)
    }
    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &str, visitor: V) -> Result<V::Value, Error> {
        if name != RAW {
            return visitor.visit_newtype_struct(self);
        }
        self.cursor.peek()?;
        let start = self.cursor.at;
        self.cursor.skip()?;
        let json = &self.cursor.text[start..self.cursor.at];
        visitor.visit_map(MapDeserializer::new(std::iter::once((RAW, json))))
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.cursor.peek()? {
            b'[' => self.container(b'[', visitor),
            _ => Err(self.other(&visitor)),
        }
    }
    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }
    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &str,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.cursor.peek()? {
            b'{' => self.container(b'{', visitor),
            _ => Err(self.other(&visitor)),
        }
    }
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match self.cursor.peek()? {
            // A list has its fields in order: that is how a struct is read that was a tuple once.
            b'[' => self.container(b'[', visitor),
            b'{' => {
                let start = self.cursor;
                match self.container(b'{', visitor) {
                    Ok(value) => Ok(value),
                    Err(error) => Err(beside_others(error, start, fields)),
                }
            }
            _ => Err(self.other(&visitor)),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match self.cursor.peek()? {
            b'"' => {
                let variant = self.cursor.string()?;
                self.seen.unread =
                    self.seen.unread || self.seen.notes_variants && !variants.contains(&&*variant);
                visitor.visit_enum(variant.into_deserializer())
            }
            b'{' => self.inside(|reader| {
                let value = visitor.visit_enum(Variant(reader))?;
                match reader.cursor.take(b'}')? {
                    true => Ok(value),
                    false => Err(Error::new("expected an object with one field, the variant")),
                }
            }),
            _ => Err(self.other(&visitor)),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.seen.unread = true;
        if self.form == Form::Sent {
            skips::note_member(&self.cursor.text[..self.cursor.at]);
        }
        self.cursor.skip()?;
        visitor.visit_unit()
    }
}

/// Reads `Some` of a value that is written as null: see [`SOME`].
impl<'de> Reader<'de> {
    /// The cursor stands on an opening bracket.
    fn wrapped(&self) -> bool {
        let mut next = Cursor { at: self.cursor.at + 1, ..self.cursor };
        self.form == Form::Stored && next.peek().is_ok() && next.text[next.at..].starts_with(SOME)
    }

    fn unwrap<V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value, Error> {
        self.inside(|reader| {
            reader.cursor.key()?;
            let value = visitor.visit_some(&mut *reader)?;
            reader.cursor.need(b'}').map(|()| value)
        })
    }
}
