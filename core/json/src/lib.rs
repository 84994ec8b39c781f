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
//! - `lost`: what a type does not know, and `keep` has no place for; `skips`: what it has skipped of a message.
//! - `known`: recognises a value that has moved; `versioned`: the form of a value with a version.
//! - `resolve` with `mismatch`: which texts stand for numbers or bytes; `quote`: long integers in JSON that others wrote.
//! - `named`: the same care for MessagePack; `travel`: JSON arguments as MessagePack.

mod copy;
mod digest;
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
    digest::digest,
    keep::Back,
    read::{Reader, Seen, read, read_with},
    resolve::Guess,
    shape::Shapes,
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
    let mut out = Vec::with_capacity(128);
    let mut writer = Writer::new(&mut out, form);
    writer.limit = limit;
    value.serialize(&mut writer)?;
    String::from_utf8(out).map_err(|e| Error::new(e.to_string()))
}

/// What a type has written.
struct Written {
    json: String,
    shapes: Shapes,
}

fn written<T: Serialize + ?Sized>(value: &T, form: Form, marked: bool) -> Result<Written, Error> {
    let mut out = Vec::with_capacity(128);
    let mut writer = Writer::new(&mut out, form);
    (writer.marked, writer.shapes) = (marked, Some(Shapes::default()));
    value.serialize(&mut writer)?;
    let shapes = writer.shapes.take().unwrap_or_default();
    Ok(Written { json: String::from_utf8(out).map_err(|e| Error::new(e.to_string()))?, shapes })
}

/// A value from JSON that somebody has sent.
///
/// # Errors
/// With the path of the field that is wrong.
pub fn parse<T: for<'de> Deserialize<'de>>(json: &str) -> Result<T, Error> {
    read(json, Form::Sent)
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
    let json = std::str::from_utf8(json).map_err(|e| Error::new(format!("this is no JSON: {e}")))?;
    let mut seen = Seen { notes_variants: true, ..Seen::default() };
    let value = match read_with(json, Form::Stored, &[], &mut seen) {
        Ok(value) => value,
        Err(error) => return load_conflicting(json, error),
    };
    let kept = if seen.unread { keep::unread(json, &value) } else { None };
    Ok(Loaded { value, kept })
}

/// Reads a value whose only fault is a field under two of its names.
#[cold]
fn load_conflicting<T: Serialize + for<'de> Deserialize<'de>>(
    json: &str,
    error: Error,
) -> Result<Loaded<T>, Error> {
    let twice_at = |json: &str| {
        let mut seen = Seen::default();
        matches!(read_with::<T>(json, Form::Stored, &[], &mut seen), Err(e) if e.is_twice())
            .then_some(seen.end)
    };
    let mut seen = Seen { notes_variants: true, ..Seen::default() };
    if error.is_twice()
        && let Some((json, names)) = twice::set_aside(json, &twice_at)
        && let Ok(value) = read_with(&json, Form::Stored, &[], &mut seen)
    {
        return Ok(Loaded { kept: Kept::with_lost(keep::unread(&json, &value), names), value });
    }
    Err(error)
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
    let wanted = digest(value)?;
    if let Some(kept) = kept {
        for marked in [false, true] {
            let Back { json, kept, dropped } = kept.put_back(&written(value, Form::Stored, marked)?);
            if read_back::<T>(&json, wanted).is_ok() {
                return Ok(Saved { json, kept, dropped });
            }
        }
    }
    let dropped = kept.map(Kept::all).unwrap_or_default();
    let plain = write(value, Form::Stored)?;
    let Err(why) = read_back::<T>(&plain, wanted) else {
        return Ok(Saved { json: plain, kept: None, dropped });
    };
    let marked = written(value, Form::Stored, true)?.json;
    match read_back::<T>(&marked, wanted) {
        Ok(()) => Ok(Saved { json: marked, kept: None, dropped }),
        Err(_) => Err(why.explain(&plain)),
    }
}

/// A value for people, with what was kept: as [`save`] has it, but not read back.
///
/// # Errors
/// As [`write_up_to`]; what was kept does not count.
pub fn show<T: Serialize>(value: &T, kept: Option<&Kept>, limit: usize) -> Result<String, Error> {
    let plain = write_up_to(value, Form::Stored, limit)?;
    match kept {
        Some(kept) => Ok(kept.put_back(&written(value, Form::Stored, false)?).json),
        None => Ok(plain),
    }
}

/// What became of a value that was written.
enum Lost<T> {
    Unreadable(Error),
    Changed(T),
}

/// Whether `json` is read as the value of this digest.
fn read_back<T: Serialize + for<'de> Deserialize<'de>>(json: &str, wanted: u64) -> Result<(), Lost<T>> {
    let back = read::<T>(json, Form::Stored).map_err(Lost::Unreadable)?;
    match digest(&back) {
        Ok(found) if found == wanted => Ok(()),
        Ok(_) | Err(_) => Err(Lost::Changed(back)),
    }
}

impl<T: Serialize> Lost<T> {
    #[cold]
    fn explain(self, written: &str) -> Error {
        let back = match self {
            Self::Unreadable(why) => return why.read_back(),
            Self::Changed(back) => write(&back, Form::Stored).unwrap_or_default(),
        };
        let differs = match (raw::parse(written), raw::parse(&back)) {
            (Ok(written), Ok(back)) => raw::difference(&written, &back),
            (Err(e), _) | (_, Err(e)) => Some(e),
        };
        let another = "is read back as another variant: an enum without tags takes the first one that fits";
        differs.unwrap_or_else(|| Error::new(another))
    }
}

/// A stack grows before it is full: how much is left is looked at every so many levels.
const LOOK_EVERY: usize = 8;
/// What so many levels take at most, in a build without optimisation.
const RED_ZONE: usize = 256 * 1024;
const MORE: usize = 2 * 1024 * 1024;
/// What one level takes at most.
const LEVEL: usize = RED_ZONE / LOOK_EVERY;

/// Runs what goes one level deeper.
#[inline]
fn roomy<T>(level: usize, deeper: impl FnOnce() -> T) -> T {
    if level.is_multiple_of(LOOK_EVERY) && is_stack_low() { on_new_stack(deeper) } else { deeper() }
}

fn is_stack_low() -> bool {
    stacker::remaining_stack().is_none_or(|left| left < RED_ZONE)
}

/// Out of line, so that [`roomy`] stays small enough to be inlined for every field.
#[cold]
#[inline(never)]
fn on_new_stack<T>(deeper: impl FnOnce() -> T) -> T {
    stacker::grow(MORE, deeper)
}

/// Runs what goes so many levels deeper without asking again.
#[inline]
fn room_for<T>(levels: usize, deeper: impl FnOnce() -> T) -> T {
    if levels > LOOK_EVERY {
        stacker::maybe_grow(levels * LEVEL, levels * LEVEL + MORE, deeper)
    } else {
        deeper()
    }
}
