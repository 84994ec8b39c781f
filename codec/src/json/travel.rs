//! Carries arguments that a caller wrote as JSON to a grain, whose types only its own node knows.
//!
//! They travel as MessagePack with named fields, like the arguments of calls between nodes. One extra field, `MARK`,
//! says that they were JSON; builds that do not know it skip it. The receiver then accepts numbers in strings, and
//! refuses a missing argument.
//!
//! MessagePack has no integer beyond 64 bits, so one travels as a string. `MARK` then holds that argument's JSON, in
//! which it is still a number.

use std::{cell::Cell, collections::BTreeMap};

use serde::{
    Deserialize,
    de::{DeserializeSeed, Deserializer, IntoDeserializer as _, MapAccess, Visitor},
    forward_to_deserialize_any,
    ser::{SerializeMap as _, Serializer as _},
};

use crate::json::{
    Any, Copy, Error, Form, members,
    parameters::Parameters,
    parse,
    read::{Reader, Seen, read_guessing},
    resolve::Guess,
    skips, write,
};

/// No argument of a Rust method has this name.
const MARK: &str = "$json";
/// What `MARK` and its nil add to a message.
pub(crate) const MARK_BYTES: usize = MARK.len() + 2;

/// A JSON object with arguments as MessagePack, ready to travel.
///
/// # Errors
/// It is no object, or has a field twice or one that is not among `known`.
pub fn pack(json: &str, known: &[&str]) -> Result<Vec<u8>, Error> {
    pack_for(json, Parameters { names: known, aliases: &[] })
}

/// As [`pack`]. An argument under another name of its parameter travels under the one that every build reads.
///
/// # Errors
/// The same.
pub fn pack_for(json: &str, parameters: Parameters<'_>) -> Result<Vec<u8>, Error> {
    let mut members = members(json)
        .map_err(|e| Error::new(format!("arguments are one JSON object with named fields: {e}")))?;
    if members.iter().any(|(name, _)| !parameters.knows(name)) {
        parameters.rename(&mut members);
        if let Some((name, _)) = members.iter().find(|(name, _)| !parameters.knows(name)) {
            return Err(unknown_field(name, parameters));
        }
    }
    for (at, (name, _)) in members.iter().enumerate() {
        if members[..at].iter().any(|(other, _)| other == name) {
            return Err(Error::new(format!("field {name} is there twice")));
        }
    }
    let exact: BTreeMap<_, _> = members.iter().filter(|(_, json)| has_large_integer(json)).cloned().collect();
    let mut packed = Vec::with_capacity(json.len() + 8);
    let mut to = rmp_serde::Serializer::new(&mut packed).with_struct_map();
    let mut write = || {
        let mut map = to.serialize_map(Some(members.len() + 1))?;
        map.serialize_entry(MARK, &(!exact.is_empty()).then_some(&exact))?;
        members.iter().try_for_each(|(name, value)| map.serialize_entry(name, &Any(value)))?;
        map.end()
    };
    write().map_err(|e: rmp_serde::encode::Error| Error::new(e.to_string()))?;
    Ok(packed)
}

fn unknown_field(name: &str, parameters: Parameters<'_>) -> Error {
    let known = parameters.names;
    if let Some(meant) = known.iter().find(|parameter| parameters.means(name, parameter)) {
        return Error::new(format!("field {meant} is there twice, also as {name:?}"));
    }
    let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
    Error::new(format!("unknown field {name:?}; known: {known}"))
}

fn has_large_integer(json: &str) -> bool {
    /// Every integer with fewer digits fits into 64 bits.
    const DIGITS: usize = 19;
    let mut reader = Reader::new(json, Form::Sent, Guess::Text, &[]);
    json.as_bytes().split(|byte| !byte.is_ascii_digit()).any(|digits| digits.len() >= DIGITS)
        && write(&Copy::new(&mut reader), Form::Stored).is_ok()
        && reader.seen.large
}

/// Whether [`pack`] made it.
pub fn is_packed(arguments: &[u8]) -> bool {
    let first = match arguments.first() {
        Some(0x80..=0x8f) => 1,
        Some(0xde) => 3,
        Some(0xdf) => 5,
        _ => return false,
    };
    let mark = arguments.get(first..).and_then(|rest| rest.strip_prefix(&[0xa0 | 5]));
    mark.is_some_and(|rest| rest.starts_with(MARK.as_bytes()))
}

/// Deserializes the output of [`pack`] as a struct whose fields are the arguments. A missing or null argument is
/// refused unless its own type accepts null. That also holds if the struct wraps each field in an `Option`, as
/// generated code does for callers that know fewer fields.
///
/// # Errors
/// With the path of the field, in the words of JSON.
pub fn unpack<T: for<'de> Deserialize<'de>>(arguments: &[u8]) -> Result<T, Error> {
    unpack_seed(arguments, std::marker::PhantomData)
}

/// As [`unpack`], by a seed.
///
/// # Errors
/// The same.
pub fn unpack_seed<T>(
    arguments: &[u8],
    seed: impl for<'de> DeserializeSeed<'de, Value = T> + Clone,
) -> Result<T, Error> {
    unpack_for(arguments, None, seed)
}

/// As [`unpack_seed`], after the arguments were assigned to these `parameters`.
///
/// # Errors
/// Also those of [`Parameters::assign`].
pub fn unpack_for<T>(
    arguments: &[u8],
    parameters: Option<Parameters<'_>>,
    seed: impl for<'de> DeserializeSeed<'de, Value = T> + Clone,
) -> Result<T, Error> {
    let mut value = None;
    unpack_erased(arguments, parameters, &mut |from| match seed.clone().deserialize(from) {
        Ok(_) if from.is_probe() => Ok(()),
        Ok(read) => {
            value = Some(read);
            Ok(())
        }
        Err(error) => Err(error),
    })?;
    let Some(value) = value else { unreachable!("an attempt has succeeded") };
    Ok(value)
}

/// The part of [`unpack_for`] that is the same for all types. `attempt` reads, and keeps the value unless it is a probe.
pub(crate) fn unpack_erased(
    arguments: &[u8],
    parameters: Option<Parameters<'_>>,
    attempt: &mut dyn FnMut(Arguments<'_>) -> Result<(), Error>,
) -> Result<(), Error> {
    let json = write(&Copy::new(&mut rmp_serde::Deserializer::from_read_ref(arguments)), Form::Stored)?;
    let mut members = members(&json)?;
    let exact: BTreeMap<String, String> = match members.first() {
        Some((name, json)) if name == MARK && *json != "null" => parse(json)?,
        _ => BTreeMap::new(),
    };
    for (name, json) in &mut members {
        *json = exact.get(name).map_or(*json, String::as_str);
    }
    if let (Some(parameters), [_mark, sent @ ..]) = (parameters, &mut members[..]) {
        parameters.assign(sent)?;
    }
    let seen = Cell::new(Seen::default());
    let mut reads = 0;
    let mut guessing = |compact| {
        read_guessing(members.iter().map(|(_, json)| *json), &mut reads, &mut |guess, seen_so_far| {
            let read = attempt(Arguments { members: &members, guess, compact, seen: &seen });
            *seen_so_far = seen.get();
            read
        })
    };
    // Results have the compact form of a type, and callers send them back.
    guessing(false).or_else(|first| guessing(true).map_err(|_| first))
}

/// The value that a type reads from null, if it accepts null.
pub fn null<'de, T: Deserialize<'de>>() -> Option<T> {
    let Ok(value) = T::deserialize(Absent) else { return None };
    Some(value)
}

/// Deserializes the arguments of one attempt.
#[derive(Clone, std::marker::Copy)]
pub(crate) struct Arguments<'de> {
    members: &'de [(String, &'de str)],
    guess: Guess<'de>,
    compact: bool,
    seen: &'de Cell<Seen>,
}

impl Arguments<'_> {
    /// Whether the attempt only asks what the type accepts. Its value must not be kept.
    pub(crate) fn is_probe(&self) -> bool {
        self.guess.is_probe()
    }
}

impl<'de> Deserializer<'de> for Arguments<'de> {
    type Error = Error;
    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(Error::new("arguments are the fields of a struct"))
    }
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_map(Fields { of: self, left: fields.iter(), next: "" })
    }
    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}

/// Every field that the struct has, given or not.
struct Fields<'de> {
    of: Arguments<'de>,
    left: std::slice::Iter<'static, &'static str>,
    next: &'static str,
}

impl<'de> MapAccess<'de> for Fields<'de> {
    type Error = Error;
    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Error> {
        let Some(next) = self.left.next() else { return Ok(None) };
        self.next = next;
        seed.deserialize((*next).into_deserializer()).map(Some)
    }
    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, Error> {
        match seed.deserialize(self.argument()) {
            Ok(value) => Ok(value),
            Err(error) => Err(error.in_member(self.next)),
        }
    }
}

impl<'de> Fields<'de> {
    fn argument(&self) -> Argument<'de> {
        let given = self.of.members.iter().find(|(name, _)| name == self.next).map(|(_, json)| *json);
        Argument { given: given.filter(|json| *json != "null"), of: self.of }
    }
}

/// One argument, which its struct has as an `Option`.
struct Argument<'de> {
    given: Option<&'de str>,
    of: Arguments<'de>,
}

impl<'de> Deserializer<'de> for Argument<'de> {
    type Error = Error;
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_option(visitor)
    }
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let Some(json) = self.given else { return visitor.visit_some(Absent) };
        let mut reader = Reader::new(json, Form::Sent, self.of.guess, &[]);
        (reader.compact, reader.seen) = (self.of.compact, self.of.seen.get());
        let read = visitor.visit_some(&mut reader);
        self.of.seen.set(reader.seen);
        if reader.seen.buffered {
            skips::note_buffered();
        }
        read
    }
    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct
        newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}

/// Deserializes as null for a type that accepts it, and fails for all others.
struct Absent;

impl<'de> Deserializer<'de> for Absent {
    type Error = Error;
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match visitor.visit_unit::<Error>() {
            Ok(value) => Ok(value),
            Err(_) => Err(Error::new("is missing or null")),
        }
    }
    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }
    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        seq tuple tuple_struct map struct enum identifier ignored_any
    }
}
