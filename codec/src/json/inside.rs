//! serde's accessors for the contents of a list, an object and an enum variant.

use serde::de::{
    Deserialize, DeserializeSeed, Deserializer as _, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor,
};

use crate::json::{
    Error,
    key::{Key, Poisoned},
    read::Reader,
    scan::Cursor,
};

/// The items of a list.
pub(crate) struct Items<'a, 'de> {
    reader: &'a mut Reader<'de>,
    pub next: usize,
}

impl<'a, 'de> Items<'a, 'de> {
    pub fn new(reader: &'a mut Reader<'de>) -> Self {
        Self { reader, next: 0 }
    }
}

impl<'de> SeqAccess<'de> for &mut Items<'_, 'de> {
    type Error = Error;
    #[inline]
    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Error> {
        if self.reader.cursor.peek()? == b']' {
            return Ok(None);
        }
        if self.next > 0 {
            self.reader.cursor.need(b',')?;
        }
        self.next += 1;
        match seed.deserialize(&mut *self.reader) {
            Ok(value) => Ok(Some(value)),
            Err(e) => Err(e.in_item(self.next - 1)),
        }
    }
}

/// The members of an object.
pub(crate) struct Members<'a, 'de> {
    reader: &'a mut Reader<'de>,
    first: bool,
    /// Where the name of the current member stands. Only an error reads it again.
    key_at: usize,
}

impl<'a, 'de> Members<'a, 'de> {
    pub fn new(reader: &'a mut Reader<'de>) -> Self {
        Self { reader, first: true, key_at: 0 }
    }
}

/// Adds the member whose name stands at `at` to the path of an error.
#[cold]
fn in_member(error: Error, reader: &Reader<'_>, at: usize) -> Error {
    error.in_member(&Cursor { at, ..reader.cursor }.key().unwrap_or_default())
}

/// Adds the unknown members of the object at `start` to the error for a missing field.
#[cold]
pub(crate) fn beside_others(error: Error, start: Cursor<'_>, fields: &'static [&'static str]) -> Error {
    error.beside(|| crate::json::raw::others(start, fields))
}

/// The error for an object or a list that has more entries than its type reads.
#[cold]
pub(crate) fn too_long(item_count: Option<usize>) -> Error {
    match item_count {
        None => Error::new("expected an object with fewer fields"),
        Some(0) => Error::new("expected an empty list"),
        Some(count) => Error::new(format!("expected a list of {count} items, found more")),
    }
}

impl<'de> MapAccess<'de> for Members<'_, 'de> {
    type Error = Error;
    #[inline]
    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Error> {
        if self.reader.cursor.peek()? == b'}' {
            return Ok(None);
        }
        if !std::mem::replace(&mut self.first, false) {
            self.reader.cursor.need(b',')?;
        }
        self.key_at = self.reader.cursor.at;
        let key = Key { text: self.reader.cursor.key()?, reader: self.reader };
        match seed.deserialize(key) {
            Ok(key) => Ok(Some(key)),
            Err(e) => Err(in_member(e, self.reader, self.key_at)),
        }
    }

    #[inline]
    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, Error> {
        let reader = &mut *self.reader;
        let value = match reader.is_poisoned()? {
            true => seed.deserialize(Poisoned(reader)),
            false => seed.deserialize(reader),
        };
        match value {
            Ok(value) => Ok(value),
            Err(e) => Err(in_member(e, self.reader, self.key_at)),
        }
    }
}

/// Reads an enum variant that is written as `{"Variant": value}`.
pub(crate) struct Variant<'a, 'de>(pub &'a mut Reader<'de>);

impl<'de> EnumAccess<'de> for Variant<'_, 'de> {
    type Error = Error;
    type Variant = Self;
    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self), Error> {
        let text = self.0.cursor.key()?;
        let variant = seed.deserialize(Key { text, reader: &mut *self.0 })?;
        if self.0.is_poisoned()? {
            return Err(Error::new("a variant that nobody may read"));
        }
        Ok((variant, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, 'de> {
    type Error = Error;
    fn unit_variant(self) -> Result<(), Error> {
        Deserialize::deserialize(self.0)
    }
    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Error> {
        seed.deserialize(self.0)
    }
    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.0.deserialize_seq(visitor)
    }
    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.0.deserialize_struct("", fields, visitor)
    }
}
