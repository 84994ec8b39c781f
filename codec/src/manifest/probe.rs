//! A deserializer over a made-up value, which stops at a hole and reports what the type has asked for there.
//!
//! This is all that is compiled for each of a program's types.

use std::{any::type_name, fmt, slice};

use serde::de::{
    self, DeserializeSeed, Deserializer, EnumAccess, Expected, MapAccess, SeqAccess, VariantAccess, Visitor,
};

use crate::manifest::Shape;

pub(crate) type Names = &'static [&'static str];

/// A made-up value.
#[derive(Clone)]
pub(crate) enum Input {
    Hole,
    /// The read ends with [`Stop::Accepted`] after this value, so what follows it need not be made up.
    Last(Box<Input>),
    Unit,
    True,
    One,
    Text(String),
    None,
    Some(Box<Input>),
    List(Vec<Input>),
    /// Keys and values by turns.
    Map(Vec<Input>),
    /// Its name and its content.
    Variant(Box<[Input; 2]>),
}

/// What a type has asked for. `name` is that of its Rust type, and `expects` is what its visitor says of itself.
#[derive(Debug)]
pub(crate) enum Asked {
    Scalar(Shape),
    Option,
    /// With the name of the Rust type.
    List(&'static str),
    Tuple(usize),
    Map,
    Struct {
        name: &'static str,
        fields: Names,
        expects: String,
    },
    StructVariant(Names),
    Enum {
        name: &'static str,
        variants: Names,
    },
    Identifier,
    Anything {
        expects: String,
    },
}

/// How a read has ended.
#[derive(Debug)]
pub(crate) enum Stop {
    Asked(Asked),
    Accepted,
    Missing(&'static str),
    Twice(&'static str),
    UnknownField,
    UnknownVariant(Names),
    Refused,
}

/// A [`Stop`] as the error of a read. Visitors pass it on at every field, so it is one word.
#[derive(Debug, thiserror::Error)]
#[error("a probe has ended")]
pub(crate) struct Ended(Box<Stop>);

impl Ended {
    #[inline(never)]
    fn by(stop: Stop) -> Self {
        Self(Box::new(stop))
    }

    pub(crate) fn into_stop(self) -> Stop {
        *self.0
    }
}

impl de::Error for Ended {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Self::by(Stop::Refused)
    }
    fn missing_field(field: &'static str) -> Self {
        Self::by(Stop::Missing(field))
    }
    fn duplicate_field(field: &'static str) -> Self {
        Self::by(Stop::Twice(field))
    }
    fn unknown_field(_: &str, _: Names) -> Self {
        Self::by(Stop::UnknownField)
    }
    fn unknown_variant(_: &str, known: Names) -> Self {
        Self::by(Stop::UnknownVariant(known))
    }
}

impl Input {
    /// The error for a type that cannot have what it has asked for.
    fn stop(&self, asked: Asked) -> Ended {
        Ended::by(if matches!(self, Self::Hole) { Stop::Asked(asked) } else { Stop::Refused })
    }

    fn stop_at_struct(&self, name: &'static str, fields: Names, visitor: &dyn Expected) -> Ended {
        self.stop(Asked::Struct { name, fields, expects: visitor.to_string() })
    }

    fn stop_at_list(&self, len: Option<usize>, rust_type: &'static str) -> Ended {
        self.stop(match len {
            Some(len) => Asked::Tuple(len),
            None => Asked::List(rust_type),
        })
    }

    fn stop_at_anything(&self, visitor: &dyn Expected) -> Ended {
        self.stop(Asked::Anything { expects: visitor.to_string() })
    }

    #[inline(never)]
    fn feed<'de, S: DeserializeSeed<'de>>(&self, seed: S) -> Result<S::Value, Ended> {
        let (input, is_last) = if let Self::Last(value) = self { (&**value, true) } else { (self, false) };
        match seed.deserialize(input) {
            Ok(_) if is_last => Err(Ended::by(Stop::Accepted)),
            read => read,
        }
    }

    /// Reads a list of `len` items, or of any length.
    fn list<'de, V: Visitor<'de>>(&self, len: Option<usize>, visitor: V) -> Result<V::Value, Ended> {
        let Self::List(items) = self else {
            return Err(self.stop_at_list(len, std::any::type_name::<V::Value>()));
        };
        visitor.visit_seq(Items(items.iter()))
    }
}

macro_rules! scalars {
    ($($($method:ident $shape:ident)*: $input:pat => $visit:ident $arguments:tt;)*) => {$($(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Ended> {
            let $input = self else { return Err(self.stop(Asked::Scalar(Shape::$shape))) };
            visitor.$visit $arguments
        }
    )*)*};
}

impl<'de> Deserializer<'de> for &Input {
    type Error = Ended;

    scalars! {
        deserialize_u8 U8 deserialize_u16 U16 deserialize_u32 U32 deserialize_u64 U64 deserialize_u128 U128
        deserialize_i8 I8 deserialize_i16 I16 deserialize_i32 I32 deserialize_i64 I64 deserialize_i128 I128:
            Input::One => visit_u64(1);
        deserialize_f32 F32 deserialize_f64 F64: Input::One => visit_f64(1.0);
        deserialize_bool Bool: Input::True => visit_bool(true);
        deserialize_unit Unit: Input::Unit => visit_unit();
        deserialize_char Char deserialize_str Text deserialize_string Text: Input::Text(text) => visit_str(text);
        deserialize_bytes Bytes deserialize_byte_buf Bytes: Input::Text(text) => visit_bytes(text.as_bytes());
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Ended> {
        match self {
            Input::One => visitor.visit_u64(1),
            Input::Text(text) => visitor.visit_str(text),
            Input::Map(items) => visitor.visit_map(Items(items.iter())),
            _ => Err(self.stop_at_anything(&visitor)),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Ended> {
        visitor.visit_unit()
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Ended> {
        let Input::Text(name) = self else { return Err(self.stop(Asked::Identifier)) };
        visitor.visit_str(name)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Ended> {
        match self {
            Input::None => visitor.visit_none(),
            Input::Some(value) => visitor.visit_some(&**value),
            _ => Err(self.stop(Asked::Option)),
        }
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Ended> {
        self.deserialize_unit(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Ended> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Ended> {
        self.list(None, visitor)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Ended> {
        self.list(Some(len), visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &str,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, Ended> {
        self.list(Some(len), visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Ended> {
        let Input::Map(items) = self else { return Err(self.stop(Asked::Map)) };
        visitor.visit_map(Items(items.iter()))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        fields: Names,
        visitor: V,
    ) -> Result<V::Value, Ended> {
        let Input::Map(items) = self else {
            return Err(self.stop_at_struct(type_name::<V::Value>(), fields, &visitor));
        };
        visitor.visit_map(Items(items.iter()))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &str,
        variants: Names,
        visitor: V,
    ) -> Result<V::Value, Ended> {
        match self {
            Input::Variant(parts) => visitor.visit_enum(Variant(&parts[0], &parts[1])),
            Input::Text(_) => visitor.visit_enum(Variant(self, &Input::Unit)),
            _ => Err(self.stop(Asked::Enum { name: type_name::<V::Value>(), variants })),
        }
    }
}

struct Items<'a>(slice::Iter<'a, Input>);

impl<'de> SeqAccess<'de> for Items<'_> {
    type Error = Ended;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Ended> {
        let Some(item) = self.0.next() else { return Ok(None) };
        match item.feed(seed) {
            Ok(item) => Ok(Some(item)),
            Err(stop) => Err(stop),
        }
    }
}

impl<'de> MapAccess<'de> for Items<'_> {
    type Error = Ended;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Ended> {
        self.next_element_seed(seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Ended> {
        self.0.next().unwrap_or(&Input::Unit).feed(seed)
    }
}

/// A variant's name and content.
struct Variant<'a>(&'a Input, &'a Input);

impl<'de, 'a> EnumAccess<'de> for Variant<'a> {
    type Error = Ended;
    type Variant = &'a Input;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, &'a Input), Ended> {
        match seed.deserialize(self.0) {
            Ok(name) => Ok((name, self.1)),
            Err(stop) => Err(stop),
        }
    }
}

impl<'de> VariantAccess<'de> for &Input {
    type Error = Ended;

    fn unit_variant(self) -> Result<(), Ended> {
        de::Deserialize::deserialize(self)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Ended> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Ended> {
        self.list(Some(len), visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: Names, visitor: V) -> Result<V::Value, Ended> {
        let Input::Map(items) = self else { return Err(self.stop(Asked::StructVariant(fields))) };
        visitor.visit_map(Items(items.iter()))
    }
}
