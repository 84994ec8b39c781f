//! A serde codec for JSON that round-trips exactly, for grain state and calls. [`named`] does the same for MessagePack.
//!
//! Stored state must survive two things that serde_json does not handle.
//!
//! **Round trips.** serde_json writes values that it cannot read again: NaN, a map with integer keys inside a tagged
//! enum, lists nested more than 128 deep. This codec reads them. It writes numbers and strings as serde_json does, and
//! adds these forms:
//!
//! | value | JSON |
//! |---|---|
//! | `NaN`, the infinities | `"NaN"`, `"Infinity"`, `"-Infinity"` |
//! | `Some` of something that is null itself | `{"$some":null}` ([`Form::Stored`]) |
//! | an integer beyond ±(2^53 − 1) | a string, for readers that would round it ([`Form::Sent`]) |
//!
//! **Rolling upgrades.** An old build loads what a new one has saved. As in protobuf, unknown fields are preserved:
//!
//! ```plain
//! stored  {"gold":5,"pet":"cat"}   by a new build
//! load    Player { gold: 5 }       by an old build; `pet` goes into `Kept`
//! save    {"gold":6,"pet":"cat"}
//! ```
//!
//! Invariants:
//!
//! - [`save`] returns only JSON that it has read back as a value with the same digest. Otherwise it fails.
//! - An unknown field goes back only into an object that `keep` recognises as the same. Else it is dropped and reported.
//! - Nesting is limited to [`LEVELS`], and a deep value continues on a new stack instead of overflowing (`stack`).
//!
//! | modules | purpose |
//! |---|---|
//! | `write`, `read`, `inside`, `key` | the serializer and the deserializer |
//! | `scan`, `raw`, `error` | the tokenizer; an untyped tree; error messages with paths |
//! | `digest`, `erased` | a hash of any value; type erasure, so that [`load`] and [`save`] are compiled once |
//! | `keep`, `shape`, `variants`, `lost`, `twice`, `known`, `versioned` | unknown fields, and versions, of stored values |
//! | `shrunk` | what a value loses when it is read and written again |
//! | `resolve`, `mismatch`, `quote` | numbers and bytes that callers send as strings |
//! | `travel`, `parameters`, `skips` | a call's arguments: from JSON to MessagePack, renamed ones, unknown ones |
//!
//! In this module, a *text* is a JSON string, a *member* a name with its value, and an *item* an element of a list.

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
mod shrunk;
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
    shrunk::shrunk,
};
use self::{
    erased::{Place, Read, Value},
    keep::Merged,
    read::{Reader, Seen, read_sent},
    resolve::Guess,
    shape::Shapes,
    stack::ensure_stack,
    write::Writer,
};

/// The deepest nesting of lists and objects.
pub const LEVELS: usize = 1000;
/// The only key of the object that stands for `Some` of a value that is written as null.
const SOME: &str = "\"$some\"";
/// The struct name of serde_json's `RawValue`. Its one field holds JSON, not a string.
const RAW: &str = "$serde_json::private::RawValue";

/// Who will read the JSON, which decides how some values are written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Form {
    /// The same type again, perhaps in another build.
    Stored,
    /// A caller in any language. Integers that JavaScript would round are strings, and bytes are base64. The reader
    /// accepts both forms.
    Sent,
}

/// Serializes a value as JSON.
///
/// # Errors
/// A map whose keys are lists or objects, more than [`LEVELS`] levels, or an error of the type's own `Serialize`.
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

/// A value's JSON, with the shapes of its objects.
struct Written {
    json: String,
    shapes: Shapes,
}

/// Deserializes JSON that a caller has sent.
///
/// # Errors
/// With the path of the field that is wrong.
pub fn parse<T: for<'de> Deserialize<'de>>(json: &str) -> Result<T, Error> {
    read_sent(json)
}

/// Splits a JSON object into its members, in order. The values stay JSON.
///
/// # Errors
/// The input is not a JSON object.
pub fn members(json: &str) -> Result<Vec<(String, &str)>, Error> {
    raw::members(json)
}

/// Sent JSON that serializes as the value it holds, to transcode it without a type.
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
    /// Its unknown fields. Pass them to [`save`].
    pub kept: Option<Kept>,
}

/// Deserializes a stored value, and preserves the fields that its type does not know.
///
/// # Errors
/// With the path of the field that is wrong.
pub fn load<T: Serialize + for<'de> Deserialize<'de>>(json: &[u8]) -> Result<Loaded<T>, Error> {
    let mut value = None;
    match (load_erased(json, &mut value, erased::read::<T>), value) {
        (Ok(kept), Some(value)) => Ok(Loaded { value, kept }),
        (Ok(_), None) => unreachable!("a load that succeeds fills its place"),
        (Err(error), _) => Err(error),
    }
}

fn load_erased(json: &[u8], place: &mut dyn Place, read: Read) -> Result<Option<Kept>, Error> {
    let json = text_of(json)?;
    let mut seen = Seen { notes_variants: true, ..Seen::default() };
    let error = match place.fill(json, &mut seen) {
        Ok(value) => return Ok(seen.unread.then(|| keep::unknown_fields(json, value, read)).flatten()),
        Err(error) => error,
    };
    let Some((json, names)) = mend_conflicts(json, &error, read) else { return Err(error) };
    let Ok(value) = place.fill(&json, &mut seen) else { return Err(error) };
    Ok(Kept::with_lost(keep::unknown_fields(&json, value, read), names))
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
    /// The unknown fields that `json` has. Pass these to the next [`save`], instead of the earlier ones.
    pub kept: Option<Kept>,
    /// The names of unknown fields that could not be preserved.
    pub dropped: BTreeSet<&'a str>,
}

/// Serializes a value with its preserved unknown fields, and checks that [`load`] reads the same value back.
///
/// # Errors
/// The value would not be read back unchanged. The error has the path of the field at fault.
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
            let Merged { json, kept, dropped } = kept.merge_into(&value.written(marked)?);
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

/// Serializes a value for display: as [`save`], but without the check by reading back.
///
/// # Errors
/// As [`write_up_to`]. Unknown fields do not count toward the limit.
pub fn show<T: Serialize>(value: &T, kept: Option<&Kept>, limit: usize) -> Result<String, Error> {
    show_erased(value, kept, limit)
}

fn show_erased(value: &dyn Value, kept: Option<&Kept>, limit: usize) -> Result<String, Error> {
    let plain = value.json(limit)?;
    match kept {
        Some(kept) => Ok(kept.merge_into(&value.written(false)?).json),
        None => Ok(plain),
    }
}
