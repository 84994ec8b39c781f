//! Reads arguments and results into trait objects, so that a type adds only its visitors to a program. The stack, the
//! other formats, skipped fields and the wording of errors are compiled once, here.

use millet_core::{AppError, CallError, ErrorKind, Outcome, PlatformError};

use super::{
    Wire,
    arguments::{self, Arguments, Names, WithNames, WritableArguments},
    unreadable,
};
use crate::json::{
    Error,
    named::{self, Reader, Written, skipped},
    parameters::Parameters,
    travel,
};

/// A place for a result, or for a method's own error.
pub(super) trait Answer {
    fn read(&mut self, from: &mut Reader<'_>) -> Result<(), Error>;
    /// Writes what was read.
    fn write(&self) -> Result<Written, Error>;
    /// An empty place of the same type.
    fn another(&self) -> Box<dyn Answer>;
}

impl<T: Wire> Answer for Option<T> {
    fn read(&mut self, from: &mut Reader<'_>) -> Result<(), Error> {
        #[expect(
            clippy::question_mark,
            reason = "`?` would compile more functions for each of a user's types"
        )]
        match T::deserialize(from) {
            Ok(value) => *self = Some(value),
            Err(error) => return Err(error),
        }
        Ok(())
    }
    fn write(&self) -> Result<Written, Error> {
        match self {
            Some(value) => named::write(value),
            None => not_read(),
        }
    }
    fn another(&self) -> Box<dyn Answer> {
        Box::new(None::<T>)
    }
}

#[cold]
pub(super) fn not_read() -> ! {
    unreachable!("a read that succeeds fills its place")
}

/// Reads an answer into `place`.
pub(super) fn answer(bytes: &[u8], place: &mut dyn Answer) -> Result<(), Error> {
    named::reading(bytes, || {
        place.read(&mut Reader::new(bytes, true))?;
        if skipped::has_buffered() {
            skipped::check_written(bytes, &|| place.write(), &|other| {
                let mut place = place.another();
                place.read(&mut Reader::new(other, true)).and_then(|()| place.write()).ok()
            });
        }
        Ok(())
    })?
}

/// As [`answer`], with the error that a caller of `method` gets.
#[inline]
pub(super) fn answer_of(bytes: &[u8], method: &str, place: &mut dyn Answer) -> Result<(), PlatformError> {
    answer(bytes, place).map_err(|why| unreadable(method, &why))
}

/// Reads the outcome of `method` into one of two places. A method that cannot fail has none for its own `error`.
pub(super) fn outcome(
    outcome: Outcome,
    method: &str,
    value: &mut dyn Answer,
    error: Option<&mut dyn Answer>,
) -> Result<(), PlatformError> {
    match (outcome, error) {
        (Ok(bytes), _) => answer_of(&bytes, method, value),
        (Err(CallError::App(AppError::Encoded(bytes))), Some(error)) => answer_of(&bytes, method, error),
        (Err(CallError::App(AppError::Refusal(refusal))), Some(_)) => Err(unreadable(method, &refusal)),
        (Err(CallError::App(other)), None) => Err(unreadable(method, &other)),
        (Err(CallError::Platform(error)), _) => Err(error),
    }
}

/// A place for the arguments of a method.
pub(super) trait Place {
    fn read(&mut self, names: &Names<'_>, from: &mut Reader<'_>) -> Result<(), Error>;
    /// Reads what a caller wrote as JSON. A probe leaves the place as it is.
    fn read_json(&mut self, names: &Names<'_>, from: travel::Arguments<'_>) -> Result<(), Error>;
}

impl<A: Arguments> Place for A {
    fn read(&mut self, names: &Names<'_>, from: &mut Reader<'_>) -> Result<(), Error> {
        names.read_into(self, from)
    }
    fn read_json(&mut self, names: &Names<'_>, from: travel::Arguments<'_>) -> Result<(), Error> {
        let mut probed = A::default();
        names.read_into(if from.is_probe() { &mut probed } else { self }, from)
    }
}

/// A [`Place`] whose arguments can be written again.
pub(super) trait WritablePlace: Place {
    fn write(&self, names: &'static [&'static str]) -> Result<Written, Error>;
    /// An empty place of the same type.
    fn another(&self) -> Box<dyn WritablePlace + '_>;
}

impl<A: WritableArguments> WritablePlace for A {
    fn write(&self, names: &'static [&'static str]) -> Result<Written, Error> {
        named::write(&WithNames(self, names))
    }
    fn another(&self) -> Box<dyn WritablePlace + '_> {
        Box::new(A::default())
    }
}

/// Reads the arguments of `method` into `place`.
pub(super) fn arguments(
    bytes: &[u8],
    parameters: Parameters<'static>,
    method: &str,
    place: &mut dyn Place,
) -> Result<(), ErrorKind> {
    named::reading(bytes, || in_any_form(bytes, parameters, place)).flatten().map_err(|why| bad(method, &why))
}

/// As [`arguments()`]. It also notes what tagged and flattened types skip.
pub(super) fn checked_arguments(
    bytes: &[u8],
    parameters: Parameters<'static>,
    method: &str,
    place: &mut dyn WritablePlace,
) -> Result<(), ErrorKind> {
    let read = || {
        in_any_form(bytes, parameters, place)?;
        if skipped::has_buffered() {
            skipped::check_written(bytes, &|| place.write(parameters.names), &|other| {
                let mut place = place.another();
                in_any_form(other, parameters, &mut *place).and_then(|()| place.write(parameters.names)).ok()
            });
        }
        Ok(())
    };
    named::reading(bytes, read).flatten().map_err(|why| bad(method, &why))
}

#[inline]
fn in_any_form(bytes: &[u8], parameters: Parameters<'static>, place: &mut dyn Place) -> Result<(), Error> {
    let exact = Names { known: parameters.names, renamed: None };
    if travel::is_packed(bytes) {
        return travel::unpack_erased(bytes, Some(parameters), &mut |from| place.read_json(&exact, from));
    }
    place.read(&exact, &mut Reader::new(bytes, true)).or_else(|_| from_other_build(bytes, parameters, place))
}

/// Only calls with an unknown name, and bad ones, pay for matching names.
#[cold]
fn from_other_build(
    bytes: &[u8],
    parameters: Parameters<'static>,
    place: &mut dyn Place,
) -> Result<(), Error> {
    let renamed = arguments::renamed(bytes, parameters)?;
    place.read(&Names { known: parameters.names, renamed: Some(&renamed) }, &mut Reader::new(bytes, true))
}

#[cold]
pub(super) fn bad(method: &str, why: &Error) -> ErrorKind {
    ErrorKind::BadArgument { why: format!("{method}: {why}") }
}
