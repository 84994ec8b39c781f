//! Reads a whole text as a type, and again with another guess where the first may be wrong.

use serde::Deserialize;

use super::{Reader, Seen};
use crate::{
    Error, Form,
    resolve::{self, Guess},
};

/// A value from JSON that somebody has sent.
pub(crate) fn read_sent<T: for<'de> Deserialize<'de>>(text: &str) -> Result<T, Error> {
    let mut value = None;
    resolve::read(std::iter::once(text), &mut 0, &mut |guess, seen| {
        match read_once(Reader::new(text, Form::Sent, guess, &[]), seen) {
            Ok(_) if guess.is_probe() => {}
            Ok(read) => value = Some(read),
            Err(error) => return Err(error),
        }
        Ok(())
    })?;
    let Some(value) = value else { unreachable!("an attempt has succeeded") };
    Ok(value)
}

/// A value from stored JSON. Fails if a member at one of the places `unwanted` is read.
pub(crate) fn read_stored<T: for<'de> Deserialize<'de>>(
    text: &str,
    unwanted: &[usize],
    seen: &mut Seen,
) -> Result<T, Error> {
    match read_once(Reader::new(text, Form::Stored, Guess::Text, unwanted), seen) {
        Err(first) if seen.doubtful => {
            match read_once(Reader::new(text, Form::Stored, Guess::Number, unwanted), seen) {
                Ok(value) => Ok(value),
                Err(_) => Err(first),
            }
        }
        read => read,
    }
}

#[inline]
fn read_once<T: for<'de> Deserialize<'de>>(mut reader: Reader<'_>, seen: &mut Seen) -> Result<T, Error> {
    reader.seen.notes_variants = seen.notes_variants;
    let value = match T::deserialize(&mut reader) {
        Ok(_) if let Err(error) = reader.cursor.end() => Err(error),
        value => value,
    };
    *seen = Seen { end: reader.cursor.at, ..reader.seen };
    value
}
