//! Transcodes without a type: passes each value of a deserializer on to a serializer.

use std::{
    cell::{Cell, RefCell},
    fmt::{self, Display},
};

use serde::{
    de::{DeserializeSeed, Deserializer, Error as _, MapAccess, SeqAccess, Visitor},
    ser::{Error as _, Serialize, SerializeMap, SerializeSeq, Serializer},
};

/// How often the text of an error may grow on its way out. That is about five levels of a value.
const RETELLINGS: usize = 10;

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
        let failure = Failure::default();
        Inner { from: Cell::new(self.0.take()), failure: &failure }.serialize(to)
    }
}

/// serde hands an error from reader to writer and back as text, at every level, and each level adds its place to it.
/// This ends that growth, so that the cause is not lost behind a thousand steps.
#[derive(Default)]
struct Failure {
    retellings: Cell<usize>,
    text: RefCell<String>,
}

impl Failure {
    #[cold]
    fn retell(&self, error: &dyn Display) -> String {
        let count = self.retellings.replace(self.retellings.get() + 1);
        if count <= RETELLINGS {
            self.text.replace(if count < RETELLINGS { error.to_string() } else { format!("… {error}") });
        }
        self.text.borrow().clone()
    }

    fn for_reader<E: serde::de::Error>(&self, error: impl Display) -> E {
        E::custom(self.retell(&error))
    }
}

/// A value at any level of a copy.
struct Inner<'a, D> {
    from: Cell<Option<D>>,
    failure: &'a Failure,
}

impl<'a, D> Inner<'a, D> {
    fn new(from: D, failure: &'a Failure) -> Self {
        Self { from: Cell::new(Some(from)), failure }
    }
}

impl<'de, D: Deserializer<'de>> Serialize for Inner<'_, D> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let from = self.from.take().ok_or_else(|| S::Error::custom("it was copied before"))?;
        from.deserialize_any(To(to, self.failure))
            .map_err(|error| S::Error::custom(self.failure.retell(&error)))
    }
}

struct To<'a, S>(S, &'a Failure);

macro_rules! scalars {
    ($($visit:ident $of:ty => $serialize:ident;)*) => {$(
        fn $visit<E: serde::de::Error>(self, v: $of) -> Result<S::Ok, E> {
            self.0.$serialize(v).map_err(E::custom)
        }
    )*};
}

impl<'de, S: Serializer> Visitor<'de> for To<'_, S> {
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
        self.0.serialize_some(&Inner::new(inner, self.1)).map_err(|error| self.1.for_reader(error))
    }
    fn visit_newtype_struct<D: Deserializer<'de>>(self, inner: D) -> Result<S::Ok, D::Error> {
        inner.deserialize_any(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<S::Ok, A::Error> {
        let mut list = self.0.serialize_seq(items.size_hint()).map_err(A::Error::custom)?;
        while items.next_element_seed(Item(&mut list, self.1))?.is_some() {}
        list.end().map_err(A::Error::custom)
    }
    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<S::Ok, A::Error> {
        let mut map = self.0.serialize_map(members.size_hint()).map_err(A::Error::custom)?;
        while members.next_key_seed(Name(&mut map, self.1))?.is_some() {
            members.next_value_seed(Member(&mut map, self.1))?;
        }
        map.end().map_err(A::Error::custom)
    }
}

struct Item<'a, S>(&'a mut S, &'a Failure);
struct Name<'a, S>(&'a mut S, &'a Failure);
struct Member<'a, S>(&'a mut S, &'a Failure);

macro_rules! parts {
    ($($part:ident: $of:ident => $serialize:ident;)*) => {$(
        impl<'de, S: $of> DeserializeSeed<'de> for $part<'_, S> {
            type Value = ();
            fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
                self.0.$serialize(&Inner::new(from, self.1)).map_err(|error| self.1.for_reader(error))
            }
        }
    )*};
}
parts! {
    Item: SerializeSeq => serialize_element;
    Name: SerializeMap => serialize_key;
    Member: SerializeMap => serialize_value;
}

#[cfg(test)]
mod tests {
    use crate::json::Any;

    #[test]
    fn the_cause_of_a_deep_failure_stays_near_the_start_of_its_text() {
        let failure = |levels: usize| {
            let json = r#"{"a":"#.repeat(levels) + "oops";
            rmp_serde::to_vec(&Any(&json)).unwrap_err().to_string()
        };
        let (shallow, deep) = (failure(1), failure(100));
        let cause = shallow.strip_prefix("field a: ").unwrap().split(" at ").next().unwrap();
        assert!(deep.len() < 200 && deep.contains(cause), "{shallow}; {deep}");
    }
}
