//! Reads the arguments of a Rust-first method as a derived struct of `Option`s would. Their names are data here, so methods
//! with the same types share one compiled reader.

use std::{fmt, marker::PhantomData};

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{DeserializeOwned, DeserializeSeed, Error, IgnoredAny, MapAccess, SeqAccess, Visitor},
    ser::SerializeMap,
};

use crate::json::{self, parameters::Parameters, travel};

/// So many names of one call are matched to parameters. Later ones count as not sent, which can only refuse the call.
const MATCHED_NAMES: usize = 1024;

/// Reads an argument that was sent. Nil counts as not sent only where the type has no value for it.
///
/// # Errors
/// The type's own.
pub fn argument<'de, D: Deserializer<'de>, T: Deserialize<'de>>(from: D) -> Result<Option<T>, D::Error> {
    match Option::deserialize(from) {
        Ok(None) => Ok(travel::null()),
        read => read,
    }
}

/// The arguments of a method as nested pairs: `(Option<Option<A>>, (Option<Option<B>>, ()))`. The outer `Option` says
/// whether the field was there, and the inner one is what [`argument`] returns.
pub trait Arguments: Default {
    /// Reads the next value as the argument at `index`, or passes over it if there is none. False if it was read before.
    ///
    /// # Errors
    /// Those of the argument's type.
    fn read_one<'de, M: MapAccess<'de>>(&mut self, index: usize, map: &mut M) -> Result<bool, M::Error>;

    /// Reads all in their order.
    ///
    /// # Errors
    /// Those of their types.
    fn read_all<'de, S: SeqAccess<'de>>(list: S) -> Result<Self, S::Error>;
}

/// Arguments that can be written again, to compare them with what was sent.
#[doc(hidden)]
pub trait WritableArguments: Arguments {
    /// Writes all under these `names`.
    fn write_all<M: SerializeMap>(&self, names: &[&str], map: M) -> Result<M::Ok, M::Error>;
}

impl WritableArguments for () {
    fn write_all<M: SerializeMap>(&self, _: &[&str], map: M) -> Result<M::Ok, M::Error> {
        map.end()
    }
}

impl Arguments for () {
    fn read_one<'de, M: MapAccess<'de>>(&mut self, _: usize, map: &mut M) -> Result<bool, M::Error> {
        map.next_value().map(|IgnoredAny| true)
    }

    fn read_all<'de, S: SeqAccess<'de>>(_: S) -> Result<Self, S::Error> {
        Ok(())
    }
}

impl<T: DeserializeOwned, Rest: Arguments> Arguments for (Option<Option<T>>, Rest) {
    #[inline]
    fn read_one<'de, M: MapAccess<'de>>(&mut self, index: usize, map: &mut M) -> Result<bool, M::Error> {
        match index {
            0 => match map.next_value_seed(Sent(PhantomData)) {
                Ok(argument) => {
                    let is_first = self.0.is_none();
                    self.0 = Some(argument);
                    Ok(is_first)
                }
                Err(error) => Err(error),
            },
            _ => self.1.read_one(index - 1, map),
        }
    }

    fn read_all<'de, S: SeqAccess<'de>>(mut list: S) -> Result<Self, S::Error> {
        match list.next_element_seed(Sent(PhantomData)) {
            Ok(first) => Ok((first, Rest::read_all(list)?)),
            Err(error) => Err(error),
        }
    }
}

impl<T: Serialize + DeserializeOwned, Rest: WritableArguments> WritableArguments
    for (Option<Option<T>>, Rest)
{
    #[inline]
    fn write_all<M: SerializeMap>(&self, names: &[&str], mut map: M) -> Result<M::Ok, M::Error> {
        let [name, rest @ ..] = names else { return map.end() };
        map.serialize_key(name)?;
        match &self.0 {
            Some(Some(argument)) => map.serialize_value(argument)?,
            Some(None) | None => map.serialize_value(&())?,
        }
        self.1.write_all(rest, map)
    }
}

/// Arguments with their names, which are written as a caller of this build writes them.
pub(super) struct WithNames<'a, A>(pub(super) &'a A, pub(super) &'static [&'static str]);

impl<A: WritableArguments> Serialize for WithNames<'_, A> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        self.0.write_all(self.1, to.serialize_map(Some(self.1.len()))?)
    }
}

/// Reads one [`argument`].
struct Sent<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> DeserializeSeed<'de> for Sent<T> {
    type Value = Option<T>;

    #[inline]
    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Option<T>, D::Error> {
        argument(from)
    }
}

/// How the names in a call are read.
pub(super) struct Names<'a> {
    pub(super) known: &'static [&'static str],
    /// What [`renamed`] has found; any other name is then skipped. `None`: an unknown name is an error.
    pub(super) renamed: Option<&'a [(String, String)]>,
}

impl Names<'_> {
    /// Replaces the arguments in `place`, if they can be read.
    #[inline]
    pub(super) fn read_into<'de, A: Arguments, D: Deserializer<'de>>(
        &self,
        place: &mut A,
        from: D,
    ) -> Result<(), D::Error> {
        #[expect(
            clippy::question_mark,
            reason = "`?` would compile more functions for each of a user's types"
        )]
        match from.deserialize_struct("Arguments", self.known, Named(self, PhantomData)) {
            Ok(arguments) => *place = arguments,
            Err(error) => return Err(error),
        }
        Ok(())
    }

    #[inline]
    fn index(&self, name: &[u8]) -> Option<usize> {
        self.known.iter().position(|known| known.as_bytes() == name)
    }

    #[cold]
    fn index_of_unknown<E: Error>(&self, name: &[u8]) -> Result<usize, E> {
        let renamed = self.renamed.ok_or_else(|| E::custom("an unknown argument"))?;
        let found = renamed.iter().find(|(_, sent)| sent.as_bytes() == name);
        Ok(found.and_then(|(known, _)| self.index(known.as_bytes())).unwrap_or(usize::MAX))
    }
}

/// Reads arguments with these names.
struct Named<'a, A>(&'a Names<'a>, PhantomData<A>);

impl<'de, A: Arguments> Visitor<'de> for Named<'_, A> {
    type Value = A;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("named arguments")
    }

    fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<A, M::Error> {
        let mut arguments = A::default();
        while let Some(index) = map.next_key_seed(IndexIn(self.0))? {
            if !arguments.read_one(index, &mut map)? {
                return Err(Error::duplicate_field(self.0.known.get(index).unwrap_or(&"")));
            }
        }
        Ok(arguments)
    }

    fn visit_seq<S: SeqAccess<'de>>(self, list: S) -> Result<A, S::Error> {
        A::read_all(list)
    }
}

/// Reads a field's name as its index among these names. That of an unknown one lies beyond them.
struct IndexIn<'a>(&'a Names<'a>);

impl<'de> DeserializeSeed<'de> for IndexIn<'_> {
    type Value = usize;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<usize, D::Error> {
        from.deserialize_identifier(self)
    }
}

impl Visitor<'_> for IndexIn<'_> {
    type Value = usize;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the name of an argument")
    }

    fn visit_u64<E: Error>(self, index: u64) -> Result<usize, E> {
        Ok(usize::try_from(index).unwrap_or(usize::MAX))
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<usize, E> {
        self.visit_bytes(name.as_bytes())
    }

    fn visit_bytes<E: Error>(self, name: &[u8]) -> Result<usize, E> {
        self.0.index(name).map_or_else(|| self.0.index_of_unknown(name), Ok)
    }
}

/// The parameters that a call has under another name, each with that name. Fails as [`Parameters::assign`] does.
pub(super) fn renamed(
    bytes: &[u8],
    parameters: Parameters<'_>,
) -> Result<Vec<(String, String)>, json::Error> {
    // What is no map of names has no renamed argument, and its reader reports what else is wrong.
    let sent = rmp_serde::Deserializer::from_read_ref(bytes).deserialize_map(SentNames).unwrap_or_default();
    let mut sent = Vec::from_iter(sent.into_iter().map(|name| (name.clone(), name)));
    parameters.assign(&mut sent)?;
    sent.retain(|(known, sent)| known != sent);
    Ok(sent)
}

struct SentNames;

impl<'de> Visitor<'de> for SentNames {
    type Value = Vec<String>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("named arguments")
    }

    fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<Vec<String>, M::Error> {
        let mut names = Vec::new();
        while let Some((name, IgnoredAny)) = map.next_entry()? {
            if names.len() < MATCHED_NAMES {
                names.push(name);
            }
        }
        Ok(names)
    }
}
