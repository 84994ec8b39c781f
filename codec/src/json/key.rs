//! Reads and writes map keys. JSON's keys are always strings, and a type's may be numbers or booleans too.

use std::borrow::Cow;

use serde::{
    de::{Deserializer, Error as _, Expected, IntoDeserializer as _, Unexpected, Visitor},
    forward_to_deserialize_any,
    ser::{Impossible, Serialize, Serializer},
};

use crate::json::{
    Error, Form, SOME,
    read::{Reader, out_of_range, visit_text, wide_in},
    resolve::SPOILED,
    scan::{Number, non_finite_in, number_in},
    write::Writer,
};

/// A member's name.
pub(crate) struct Key<'a, 'de> {
    pub text: Cow<'de, str>,
    pub reader: &'a mut Reader<'de>,
}

/// The number or boolean that an unescaped key can stand for.
enum Scalar<'a> {
    Number(Number<'a>),
    Float(f64),
    Bool(bool),
}

fn scalar(text: &str) -> Option<Scalar<'_>> {
    match text {
        "true" => Some(Scalar::Bool(true)),
        "false" => Some(Scalar::Bool(false)),
        _ => non_finite_in(text).map(Scalar::Float).or_else(|| number_in(text).map(Scalar::Number)),
    }
}

/// Whether a key could be misread: as a number, a boolean, or the wrapper `$some`.
pub(crate) fn is_doubtful(text: &str) -> bool {
    SOME.contains(text) && SOME.len() == text.len() + 2 || scalar(text).is_some()
}

/// What a key is taken for, where its type is not known.
enum Guessed {
    Text,
    Spoiled,
    Natural(u64),
    Negative(i64),
    Float(f64),
    Bool(bool),
    TooLarge,
}

impl Key<'_, '_> {
    fn guess(&mut self) -> Guessed {
        if self.reader.guess.has_spoiled(&self.text) {
            return Guessed::Spoiled;
        }
        let Cow::Borrowed(text) = self.text else { return Guessed::Text };
        let Some(scalar) = scalar(text) else { return Guessed::Text };
        self.reader.seen.doubtful = true;
        match scalar {
            _ if !self.reader.guess.is_number(text) => Guessed::Text,
            Scalar::Number(Number::Natural(n)) => Guessed::Natural(n),
            Scalar::Number(Number::Negative(n)) => Guessed::Negative(n),
            Scalar::Number(number) => number.to_f64().map_or(Guessed::TooLarge, Guessed::Float),
            Scalar::Float(n) => Guessed::Float(n),
            Scalar::Bool(value) => Guessed::Bool(value),
        }
    }

    fn other(&self, expected: &dyn Expected) -> Error {
        Error::invalid_type(Unexpected::Str(&self.text), expected)
    }
}

impl<'de> Key<'_, 'de> {
    fn integer<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match number_in(&self.text).map(Number::whole) {
            Some(Number::Natural(n)) => visitor.visit_u64(n),
            Some(Number::Negative(n)) => visitor.visit_i64(n),
            Some(Number::Large(text)) => Err(out_of_range(text, &visitor)),
            Some(Number::Real(_)) | None => Err(self.other(&visitor)),
        }
    }
}

macro_rules! integers {
    ($($asked:ident)*) => {$(
        fn $asked<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.integer(visitor)
        }
    )*};
}

impl<'de> Deserializer<'de> for Key<'_, 'de> {
    type Error = Error;

    #[inline(never)]
    fn deserialize_any<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Error> {
        match self.guess() {
            Guessed::Text => visit_text(self.text, visitor),
            Guessed::Spoiled => visitor.visit_bytes(SPOILED),
            Guessed::Natural(n) => visitor.visit_u64(n),
            Guessed::Negative(n) => visitor.visit_i64(n),
            Guessed::Float(n) => visitor.visit_f64(n),
            Guessed::Bool(value) => visitor.visit_bool(value),
            Guessed::TooLarge => Err(self.other(&visitor)),
        }
    }

    integers! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64
    }

    fn deserialize_i128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match wide_in(&self.text).map_or_else(|| self.text.parse(), |bytes| Ok(i128::from_be_bytes(bytes))) {
            Ok(n) => visitor.visit_i128(n),
            Err(_) => Err(self.other(&visitor)),
        }
    }
    fn deserialize_u128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match wide_in(&self.text).map_or_else(|| self.text.parse(), |bytes| Ok(u128::from_be_bytes(bytes))) {
            Ok(n) => visitor.visit_u128(n),
            Err(_) => Err(self.other(&visitor)),
        }
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match non_finite_in(&self.text).or_else(|| number_in(&self.text)?.to_f64()) {
            Some(n) => visitor.visit_f64(n),
            None => Err(self.other(&visitor)),
        }
    }
    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match (non_finite_in(&self.text), number_in(&self.text).and_then(Number::to_f32)) {
            (Some(n), _) => visitor.visit_f64(n),
            (None, Some(n)) => visitor.visit_f32(n),
            (None, None) => Err(self.other(&visitor)),
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match &*self.text {
            "true" => visitor.visit_bool(true),
            "false" => visitor.visit_bool(false),
            _ => Err(self.other(&visitor)),
        }
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visit_text(self.text, visitor)
    }
    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visit_text(self.text, visitor)
    }
    fn deserialize_char<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visit_text(self.text, visitor)
    }
    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        // The keys of a flattened map are buffered from here.
        if self.reader.guess.has_chosen(&self.text) || self.reader.guess.has_spoiled(&self.text) {
            return self.deserialize_any(visitor);
        }
        visit_text(self.text, visitor)
    }
    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visit_text(self.text, visitor)
    }
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
    }
    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }
    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let seen = &mut self.reader.seen;
        if seen.notes_variants && !variants.contains(&&*self.text) {
            seen.unread = true;
        }
        visitor.visit_enum(self.text.into_deserializer())
    }

    forward_to_deserialize_any! {
        bytes byte_buf unit unit_struct seq tuple tuple_struct map struct
    }
}

/// A poisoned value. It yields invalid UTF-8, so a field that reads it fails, while skipping it succeeds.
pub(crate) struct Poisoned<'a, 'de>(pub &'a mut Reader<'de>);

impl<'de> Deserializer<'de> for Poisoned<'_, 'de> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.0.cursor.skip()?;
        visitor.visit_borrowed_bytes(&[0xff])
    }

    forward_to_deserialize_any! {
        i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 bool str string char identifier ignored_any option
        newtype_struct enum bytes byte_buf unit unit_struct seq tuple tuple_struct map struct
    }
}

/// Writes a member's name.
pub(crate) struct KeyWriter<'w>(pub &'w mut Writer);

fn no_key<T>() -> Result<T, Error> {
    let what =
        "a map's key that is a list, an object or nothing has no form in JSON; keep a list of pairs instead";
    Err(Error::new(what))
}

macro_rules! quoted {
    ($($function:ident $of:ty)*) => {$(
        fn $function(self, v: $of) -> Result<(), Error> {
            self.0.put("\"")?;
            self.0.scalar(&v)?;
            self.0.put("\"")
        }
    )*};
}

impl Serializer for KeyWriter<'_> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Impossible<(), Error>;
    type SerializeTuple = Impossible<(), Error>;
    type SerializeTupleStruct = Impossible<(), Error>;
    type SerializeTupleVariant = Impossible<(), Error>;
    type SerializeMap = Impossible<(), Error>;
    type SerializeStruct = Impossible<(), Error>;
    type SerializeStructVariant = Impossible<(), Error>;

    quoted! {
        serialize_bool bool
        serialize_i8 i8 serialize_i16 i16 serialize_i32 i32 serialize_i64 i64 serialize_i128 i128
        serialize_u8 u8 serialize_u16 u16 serialize_u32 u32 serialize_u64 u64 serialize_u128 u128
    }
    fn serialize_f32(self, v: f32) -> Result<(), Error> {
        if v.is_finite() { self.quoted(&v) } else { self.0.float(v.into(), &v) }
    }
    fn serialize_f64(self, v: f64) -> Result<(), Error> {
        if v.is_finite() { self.quoted(&v) } else { self.0.float(v, &v) }
    }
    fn serialize_char(self, v: char) -> Result<(), Error> {
        self.serialize_str(v.encode_utf8(&mut [0; 4]))
    }
    fn serialize_str(self, v: &str) -> Result<(), Error> {
        self.0.text(v, is_doubtful)
    }
    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Result<(), Error> {
        self.serialize_str(variant)
    }
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, v: &T) -> Result<(), Error> {
        v.serialize(self)
    }
    fn serialize_some<T: Serialize + ?Sized>(self, v: &T) -> Result<(), Error> {
        v.serialize(self)
    }

    fn serialize_bytes(self, v: &[u8]) -> Result<(), Error> {
        if self.0.form == Form::Sent { self.0.serialize_bytes(v) } else { no_key() }
    }
    fn serialize_none(self) -> Result<(), Error> {
        self.serialize_unit()
    }
    fn serialize_unit(self) -> Result<(), Error> {
        if self.0.form == Form::Sent { self.quoted(&()) } else { no_key() }
    }
    fn serialize_unit_struct(self, _: &'static str) -> Result<(), Error> {
        no_key()
    }
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        _: &'static str,
        _: &T,
    ) -> Result<(), Error> {
        no_key()
    }
    fn serialize_seq(self, _: Option<usize>) -> Result<Self::SerializeSeq, Error> {
        no_key()
    }
    fn serialize_tuple(self, _: usize) -> Result<Self::SerializeTuple, Error> {
        no_key()
    }
    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Self::SerializeTupleStruct, Error> {
        no_key()
    }
    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        _: &'static str,
        _: usize,
    ) -> Result<Self::SerializeTupleVariant, Error> {
        no_key()
    }
    fn serialize_map(self, _: Option<usize>) -> Result<Self::SerializeMap, Error> {
        no_key()
    }
    fn serialize_struct(self, _: &'static str, _: usize) -> Result<Self::SerializeStruct, Error> {
        no_key()
    }
    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        _: &'static str,
        _: usize,
    ) -> Result<Self::SerializeStructVariant, Error> {
        no_key()
    }
}

impl KeyWriter<'_> {
    fn quoted(self, v: &impl Serialize) -> Result<(), Error> {
        self.0.put("\"")?;
        self.0.scalar(v)?;
        self.0.put("\"")
    }
}
