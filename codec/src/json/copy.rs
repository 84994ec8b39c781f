//! Transcodes without a type: passes each value of a deserializer on to a serializer.

use std::{cell::Cell, fmt};

use serde::{
    de::{DeserializeSeed, Deserializer, Error as _, MapAccess, SeqAccess, Visitor},
    ser::{Error as _, Serialize, SerializeMap, SerializeSeq, Serializer},
};

/// Serializes the value that a deserializer holds. A second use is an error.
pub struct Copy<D>(Cell<Option<D>>);

impl<D> Copy<D> {
    /// Wraps a deserializer.
    pub fn new(from: D) -> Self {
        Self(Cell::new(Some(from)))
    }
}

impl<'de, D: Deserializer<'de>> Serialize for Copy<D> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let from = self.0.take().ok_or_else(|| S::Error::custom("it was copied before"))?;
        from.deserialize_any(To(to)).map_err(S::Error::custom)
    }
}

struct To<S>(S);

macro_rules! scalars {
    ($($visit:ident $of:ty => $serialize:ident;)*) => {$(
        fn $visit<E: serde::de::Error>(self, v: $of) -> Result<S::Ok, E> {
            self.0.$serialize(v).map_err(E::custom)
        }
    )*};
}

impl<'de, S: Serializer> Visitor<'de> for To<S> {
    type Value = S::Ok;
    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    scalars! {
        visit_bool bool => serialize_bool;
        visit_i64 i64 => serialize_i64;
        visit_i128 i128 => serialize_i128;
        visit_u64 u64 => serialize_u64;
        visit_u128 u128 => serialize_u128;
        visit_f32 f32 => serialize_f32;
        visit_f64 f64 => serialize_f64;
        visit_str &str => serialize_str;
        visit_bytes &[u8] => serialize_bytes;
    }
    fn visit_unit<E: serde::de::Error>(self) -> Result<S::Ok, E> {
        self.0.serialize_unit().map_err(E::custom)
    }
    fn visit_none<E: serde::de::Error>(self) -> Result<S::Ok, E> {
        self.0.serialize_none().map_err(E::custom)
    }
    fn visit_some<D: Deserializer<'de>>(self, inner: D) -> Result<S::Ok, D::Error> {
        self.0.serialize_some(&Copy::new(inner)).map_err(D::Error::custom)
    }
    fn visit_newtype_struct<D: Deserializer<'de>>(self, inner: D) -> Result<S::Ok, D::Error> {
        inner.deserialize_any(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<S::Ok, A::Error> {
        let mut list = self.0.serialize_seq(items.size_hint()).map_err(A::Error::custom)?;
        while items.next_element_seed(Item(&mut list))?.is_some() {}
        list.end().map_err(A::Error::custom)
    }
    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<S::Ok, A::Error> {
        let mut map = self.0.serialize_map(members.size_hint()).map_err(A::Error::custom)?;
        while members.next_key_seed(Name(&mut map))?.is_some() {
            members.next_value_seed(Member(&mut map))?;
        }
        map.end().map_err(A::Error::custom)
    }
}

struct Item<'a, S>(&'a mut S);
struct Name<'a, S>(&'a mut S);
struct Member<'a, S>(&'a mut S);

macro_rules! parts {
    ($($part:ident: $of:ident => $serialize:ident;)*) => {$(
        impl<'de, S: $of> DeserializeSeed<'de> for $part<'_, S> {
            type Value = ();
            fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
                self.0.$serialize(&Copy::new(from)).map_err(D::Error::custom)
            }
        }
    )*};
}
parts! {
    Item: SerializeSeq => serialize_element;
    Name: SerializeMap => serialize_key;
    Member: SerializeMap => serialize_value;
}
