//! Deserializes a whole document, and retries with another guess if the first may be wrong.

use serde::Deserialize;

use super::{Reader, Seen};
use crate::json::{
    Error, Form, mismatch,
    resolve::{self, Guess},
};

/// Deserializes JSON that a caller has sent.
pub(crate) fn read_sent<T: for<'de> Deserialize<'de>>(text: &str) -> Result<T, Error> {
    let mut value = None;
    read_guessing(std::iter::once(text), &mut 0, &mut |guess, seen| {
        match read_once(text, Form::Sent, guess, &[], seen) {
            Ok(_) if guess.is_probe() => {}
            Ok(read) => value = Some(read),
            Err(error) => return Err(error),
        }
        Ok(())
    })?;
    let Some(value) = value else { unreachable!("an attempt has succeeded") };
    Ok(value)
}

/// Calls `attempt`, which reads sent `texts`, and again where [`resolve::decide`] has another guess.
pub(crate) fn read_guessing<'a>(
    texts: impl Iterator<Item = &'a str>,
    reads: &mut usize,
    attempt: &mut dyn FnMut(Guess<'_>, &mut Seen) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut seen = Seen::default();
    let (first, has_refused) = mismatch::watched(|| attempt(Guess::Text, &mut seen));
    let Some(doubts) = seen.doubts(has_refused) else { return first };
    resolve::decide(&Vec::from_iter(texts), first, doubts, reads, &mut |guess| attempt(guess, &mut seen))
}

/// Deserializes stored JSON. Fails if the type reads a value at one of the offsets in `poisoned`.
#[inline(never)]
pub(crate) fn read_stored<T: for<'de> Deserialize<'de>>(
    text: &str,
    poisoned: &[usize],
    seen: &mut Seen,
) -> Result<T, Error> {
    match read_once(text, Form::Stored, Guess::Text, poisoned, seen) {
        Err(first) if seen.doubtful => match read_once(text, Form::Stored, Guess::Number, poisoned, seen) {
            Ok(value) => Ok(value),
            Err(_) => Err(first),
        },
        read => read,
    }
}

#[inline]
fn read_once<T: for<'de> Deserialize<'de>>(
    text: &str,
    form: Form,
    guess: Guess<'_>,
    poisoned: &[usize],
    seen: &mut Seen,
) -> Result<T, Error> {
    let mut reader = Reader::new(text, form, guess, poisoned);
    reader.seen.notes_variants = seen.notes_variants;
    let value = match T::deserialize(&mut reader) {
        Ok(_) if let Err(error) = reader.cursor.end() => Err(error),
        value => value,
    };
    *seen = Seen { end: reader.cursor.at, ..reader.seen };
    value
}
