//! JSON that is read back as what was written.
//!
//! serde_json writes values that it does not read again: a float that is no number, a map with numbers as keys
//! inside a tagged enum, a list in 128 others. Here they have a form, written with serde_json's own numbers and
//! texts and so the same for everything that serde_json does read:
//!
//! | value | JSON |
//! |---|---|
//! | `NaN`, the infinities | `"NaN"`, `"Infinity"`, `"-Infinity"` |
//! | `Some` of something that is null itself | `{"$some":null}` ([`Form::Stored`]) |
//! | an integer beyond ±(2^53 − 1) | text for readers who would round it ([`Form::Sent`]) |
//!
//! [`save`] and [`load`] are for what is kept: a value is written only if it can be read back and is the same,
//! and what its type does not know of it stays.
//!
//! - `write`, `read` with `inside` and `key`: values; `scan`: letters; `error`: what people are told.
//! - `digest`: whether two values are the same; `raw`: JSON without types; `keep`: what a type does not know;
//!   `shape`: which variant an object is; `variants`: those that a type does not know; `twice`: a field under two names.
//! - `erased`: values without their types, so that [`load`] and [`save`] are compiled once.
//! - `lost`: what a type does not know, and `keep` has no place for; `skips`: what it has skipped of a message.
//! - `known`: recognises a value that has moved; `versioned`: the form of a value with a version.
//! - `resolve` with `mismatch`: which texts stand for numbers or bytes; `quote`: long integers in JSON that others wrote.
//! - `named`: the same care for MessagePack; `travel`: JSON arguments as MessagePack; `stack`: room for deep values.

mod collect;
mod copy;
mod digest;
mod erased;
mod error;
mod inside;
mod keep;
mod key;
pub mod known;
mod lost;
mod mismatch;
pub mod named;
pub mod parameters;
mod quote;
mod raw;
mod read;
mod resolve;
mod scan;
mod shape;
mod skips;
mod stack;
pub mod travel;
mod twice;
mod variants;
pub mod versioned;
mod write;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize, Serializer};

pub use self::{
    copy::Copy,
    error::{Error, Missing},
    keep::Kept,
    quote::quote_long_integers,
};
use self::{
    erased::{Read, Value},
    keep::Back,
    read::{Reader, Seen, read_sent, read_stored},
    resolve::Guess,
    shape::Shapes,
    stack::roomy,
    write::Writer,
};

/// Lists and objects that may lie in one another.
pub const LEVELS: usize = 1000;
/// The one member of an object that stands for `Some` of what is null itself.
const SOME: &str = "\"$some\"";
/// What serde_json's `RawValue` says of itself: its one field is JSON, not text.
const RAW: &str = "$serde_json::private::RawValue";

/// Who will read the JSON, which decides how some values are written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Form {
    /// The same type again, perhaps in another build.
    Stored,
    /// Somebody else, in any language: integers that JavaScript would round are text, bytes are base64. Both are
    /// read, too.
    Sent,
}

/// A value as JSON.
///
/// # Errors
/// What has no form: a map whose keys are lists or objects, more than [`LEVELS`] levels, or what the type's own
/// `Serialize` says.
pub fn write<T: Serialize + ?Sized>(value: &T, form: Form) -> Result<String, Error> {
    write_up_to(value, form, usize::MAX)
}

/// As [`write()`], at most `limit` bytes; longer ones are an error.
///
/// # Errors
/// As [`write()`].
pub fn write_up_to<T: Serialize + ?Sized>(value: &T, form: Form, limit: usize) -> Result<String, Error> {
    let mut writer = Writer::new(form, limit);
    let result = value.serialize(&mut writer);
    writer.finish(result)
}

/// What a type has written.
struct Written {
    json: String,
    shapes: Shapes,
}

/// A value from JSON that somebody has sent.
///
/// # Errors
/// With the path of the field that is wrong.
pub fn parse<T: for<'de> Deserialize<'de>>(json: &str) -> Result<T, Error> {
    read_sent(json)
}

/// The members of a JSON object that somebody has sent, in order, as JSON.
///
/// # Errors
/// It is no object, or no JSON.
pub fn members(json: &str) -> Result<Vec<(String, &str)>, Error> {
    raw::members(json)
}

/// JSON that somebody has sent, as a value of any type: to write it in another encoding.
pub struct Any<'a>(pub &'a str);

impl Serialize for Any<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        Copy::new(&mut Reader::new(self.0, Form::Sent, Guess::Text, &[])).serialize(to)
    }
}

/// A value that was loaded.
pub struct Loaded<T> {
    /// The value, as its type has read it.
    pub value: T,
    /// What its type does not know of it. Give it to [`save`].
    pub kept: Option<Kept>,
}

/// Reads a stored value, and keeps what its type does not know.
///
/// # Errors
/// With the path of the field that is wrong.
pub fn load<T: Serialize + for<'de> Deserialize<'de>>(json: &[u8]) -> Result<Loaded<T>, Error> {
    let json = text_of(json)?;
    let mut seen = Seen { notes_variants: true, ..Seen::default() };
    let (value, mended) = match read_stored::<T>(json, &[], &mut seen) {
        Ok(value) => (value, None),
        Err(error) => {
            let Some(mended) = mend_conflicts(json, &error, erased::read::<T>) else { return Err(error) };
            let Ok(value) = read_stored(&mended.0, &[], &mut seen) else { return Err(error) };
            (value, Some(mended))
        }
    };
    let kept = match mended {
        None if !seen.unread => None,
        None => keep::unread(json, &value, erased::read::<T>),
        Some((json, names)) => Kept::with_lost(keep::unread(&json, &value, erased::read::<T>), names),
    };
    Ok(Loaded { value, kept })
}

/// Mends a value whose only fault is a field under two of its names. Also returns the names that were set aside.
#[cold]
fn mend_conflicts(json: &str, error: &Error, read: Read) -> Option<(String, BTreeSet<String>)> {
    let twice_at = |json: &str| {
        let mut seen = Seen::default();
        read(json, &[], &mut seen, &mut |_| ()).is_err_and(|e| e.is_twice()).then_some(seen.end)
    };
    if error.is_twice() { twice::set_aside(json, &twice_at) } else { None }
}

#[inline]
fn text_of(json: &[u8]) -> Result<&str, Error> {
    std::str::from_utf8(json).map_err(|e| Error::new(format!("this is no JSON: {e}")))
}

/// A value as it is to be stored.
pub struct Saved<'a> {
    /// The JSON text to store.
    pub json: String,
    /// What its type does not know of it. Give it to the next [`save`], and no longer what this one got.
    pub kept: Option<Kept>,
    /// Names of what was kept and has no place in it any more.
    pub dropped: BTreeSet<&'a str>,
}

/// A value as JSON that [`load`] makes the same value of, with what was kept.
///
/// # Errors
/// It would not be read back, or not as it is: with the path of the field that is in the way.
pub fn save<'a, T: Serialize + for<'de> Deserialize<'de>>(
    value: &T,
    kept: Option<&'a Kept>,
) -> Result<Saved<'a>, Error> {
    save_erased(value, erased::read::<T>, kept)
}

fn save_erased<'a>(value: &dyn Value, read: Read, kept: Option<&'a Kept>) -> Result<Saved<'a>, Error> {
    let wanted = value.digest()?;
    let is_read_back = |json: &str| erased::digest_in(json, read) == Some(wanted);
    if let Some(kept) = kept {
        for marked in [false, true] {
            let Back { json, kept, dropped } = kept.put_back(&value.written(marked)?);
            if is_read_back(&json) {
                return Ok(Saved { json, kept, dropped });
            }
        }
    }
    let mut json = value.json(usize::MAX)?;
    if !is_read_back(&json) {
        let marked = value.written(true)?.json;
        if !is_read_back(&marked) {
            return Err(why_not_read_back(&json, read));
        }
        json = marked;
    }
    Ok(Saved { json, kept: None, dropped: kept.map(Kept::all).unwrap_or_default() })
}

#[cold]
fn why_not_read_back(written: &str, read: Read) -> Error {
    let mut back = String::new();
    let mut write_again = |value: &dyn Value| back = value.json(usize::MAX).unwrap_or_default();
    if let Err(why) = read(written, &[], &mut Seen::default(), &mut write_again) {
        return why.read_back();
    }
    let differs = match (raw::parse(written), raw::parse(&back)) {
        (Ok(written), Ok(back)) => raw::difference(&written, &back),
        (Err(e), _) | (_, Err(e)) => Some(e),
    };
    let another = "is read back as another variant: an enum without tags takes the first one that fits";
    differs.unwrap_or_else(|| Error::new(another))
}

/// A value for people, with what was kept: as [`save`] has it, but not read back.
///
/// # Errors
/// As [`write_up_to`]; what was kept does not count.
pub fn show<T: Serialize>(value: &T, kept: Option<&Kept>, limit: usize) -> Result<String, Error> {
    show_erased(value, kept, limit)
}

fn show_erased(value: &dyn Value, kept: Option<&Kept>, limit: usize) -> Result<String, Error> {
    let plain = value.json(limit)?;
    match kept {
        Some(kept) => Ok(kept.put_back(&value.written(false)?).json),
        None => Ok(plain),
    }
}
