//! Writes a snapshot while serde_json reads the text. Equal values get equal bytes.

use std::{fmt, ops::Range};

use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

use crate::patch::{
    error::{Error, MAX_BYTES, check_size, deeper},
    wire::{FALSE, Kind, NULL, TRUE, enclose, put_head, put_number},
};

pub(crate) fn snapshot(json: &str) -> Result<Vec<u8>, Error> {
    let mut writer = Writer { out: Vec::with_capacity(json.len().min(MAX_BYTES)), ..Writer::default() };
    writer.append(json, 0)?;
    Ok(writer.out)
}

#[derive(Clone, Default)]
pub(crate) struct Writer {
    pub(crate) out: Vec<u8>,
    depth: usize,
    /// Where the bytes of the last text are in `out`.
    last_text: Range<usize>,
    /// The members of all objects that are open.
    members: Vec<Place>,
    /// serde's errors carry only text.
    over_limit: Option<Error>,
}

/// Where a member is in `Writer::out`.
#[derive(Clone)]
struct Place {
    key: Range<usize>,
    whole: Range<usize>,
}

impl Writer {
    /// Writes a value that lies inside `depth` lists and objects. An error may leave a part of it in `out`.
    pub(crate) fn append(&mut self, json: &str, depth: usize) -> Result<(), Error> {
        self.depth = depth;
        self.members.clear();
        let mut reader = serde_json::Deserializer::from_str(json);
        let written = DeserializeSeed::deserialize(&mut *self, &mut reader).and_then(|()| reader.end());
        written.map_err(|why| self.over_limit.take().unwrap_or_else(|| Error::Json(why.to_string())))
    }

    fn within_limit<T, E: de::Error>(&mut self, checked: Result<T, Error>) -> Result<T, E> {
        checked.map_err(|error| E::custom(self.over_limit.insert(error)))
    }

    /// Begins a list or an object, and returns where.
    fn open<E: de::Error>(&mut self) -> Result<usize, E> {
        self.depth = self.within_limit(deeper(self.depth))?;
        Ok(self.out.len())
    }

    fn close(&mut self, start: usize, kind: Kind) {
        self.depth -= 1;
        enclose(&mut self.out, start, kind);
    }

    /// Sorts the members from `first` on, whose bytes begin at `start`. The last of equal keys stays.
    fn sort(&mut self, first: usize, start: usize) {
        let (out, members) = (&mut self.out, &mut self.members[first..]);
        if members.is_sorted_by(|a, b| out[a.key.clone()] < out[b.key.clone()]) {
            return;
        }
        members.sort_by_key(|member| &out[member.key.clone()]);
        let end = out.len();
        for (index, member) in members.iter().enumerate() {
            if members.get(index + 1).is_none_or(|next| out[next.key.clone()] != out[member.key.clone()]) {
                out.extend_from_within(member.whole.clone());
            }
        }
        out.drain(start..end);
    }
}

impl<'de> DeserializeSeed<'de> for &mut Writer {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        from.deserialize_any(&mut *self)?;
        self.within_limit(check_size(&self.out))
    }
}

impl<'de> Visitor<'de> for &mut Writer {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        put_head(&mut self.out, Kind::Simple, NULL);
        Ok(())
    }

    fn visit_bool<E>(self, value: bool) -> Result<(), E> {
        put_head(&mut self.out, Kind::Simple, if value { TRUE } else { FALSE });
        Ok(())
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<(), E> {
        self.visit_f64(number as f64)
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<(), E> {
        self.visit_f64(number as f64)
    }

    fn visit_f64<E>(self, number: f64) -> Result<(), E> {
        put_number(&mut self.out, number);
        Ok(())
    }

    fn visit_str<E>(self, text: &str) -> Result<(), E> {
        put_head(&mut self.out, Kind::Text, text.len() as u64);
        self.last_text = self.out.len()..self.out.len() + text.len();
        self.out.extend(text.as_bytes());
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let start = self.open()?;
        while items.next_element_seed(&mut *self)?.is_some() {}
        self.close(start, Kind::List);
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        let (start, first) = (self.open()?, self.members.len());
        let mut at = start;
        while members.next_key_seed(&mut *self)?.is_some() {
            let key = self.last_text.clone();
            members.next_value_seed(&mut *self)?;
            self.members.push(Place { key, whole: at..self.out.len() });
            at = self.out.len();
        }
        self.sort(first, start);
        self.members.truncate(first);
        self.close(start, Kind::Object);
        Ok(())
    }
}
