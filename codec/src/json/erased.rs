//! A stored value and its type behind trait objects, so that loading and saving are compiled once for all types.
//!
//! A type adds only its reader, its writer and its digest. Each is called through a pointer once for a whole value.

use serde::{Deserialize, Serialize};

use crate::json::{
    Error, Form, Written,
    digest::digest,
    read::{Seen, read_stored},
    write::Writer,
};

/// A value of any type.
pub(crate) trait Value {
    fn write_to(&self, writer: &mut Writer) -> Result<(), Error>;
    fn digest(&self) -> Result<u64, Error>;
}

impl<T: Serialize> Value for T {
    fn write_to(&self, writer: &mut Writer) -> Result<(), Error> {
        self.serialize(writer)
    }
    fn digest(&self) -> Result<u64, Error> {
        digest(self)
    }
}

impl dyn Value + '_ {
    /// Its stored JSON, of at most `limit` bytes.
    #[inline]
    pub fn json(&self, limit: usize) -> Result<String, Error> {
        let mut writer = Writer::new(Form::Stored, limit);
        let result = self.write_to(&mut writer);
        writer.finish(result)
    }

    /// Its stored JSON, with the shapes of its objects.
    pub fn written(&self, marked: bool) -> Result<Written, Error> {
        let mut writer = Writer::new(Form::Stored, usize::MAX);
        (writer.marked, writer.shapes) = (marked, Some(Default::default()));
        let result = self.write_to(&mut writer);
        let shapes = writer.shapes.take().unwrap_or_default();
        Ok(Written { json: writer.finish(result)?, shapes })
    }
}

/// A place for a value of one type.
pub(crate) trait Place {
    /// Reads stored JSON into it, and lends the value.
    fn fill(&mut self, json: &str, seen: &mut Seen) -> Result<&dyn Value, Error>;
}

impl<T: Serialize + for<'de> Deserialize<'de>> Place for Option<T> {
    fn fill(&mut self, json: &str, seen: &mut Seen) -> Result<&dyn Value, Error> {
        match read_stored(json, &[], seen) {
            Ok(value) => Ok(self.insert(value)),
            Err(error) => Err(error),
        }
    }
}

/// [`read`] for one type.
pub(crate) type Read = fn(&str, &[usize], &mut Seen, &mut dyn FnMut(&dyn Value)) -> Result<(), Error>;

/// As [`read_stored`], but it only lends the value to `look`.
pub(crate) fn read<T: Serialize + for<'de> Deserialize<'de>>(
    json: &str,
    poisoned: &[usize],
    seen: &mut Seen,
    look: &mut dyn FnMut(&dyn Value),
) -> Result<(), Error> {
    #[expect(clippy::question_mark, reason = "`?` would compile more functions for each of a user's types")]
    match read_stored::<T>(json, poisoned, seen) {
        Ok(ref value) => look(value),
        Err(error) => return Err(error),
    }
    Ok(())
}

/// The digest of the value that is read from `json`. `None` if it is unreadable, or has no digest.
#[inline]
pub(crate) fn digest_in(json: &str, read: Read) -> Option<u64> {
    let mut found = None;
    read(json, &[], &mut Seen::default(), &mut |value| found = value.digest().ok()).ok()?;
    found
}
