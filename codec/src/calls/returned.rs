//! What the return type of a `#[grain]` method means. The macro sees only how a type is spelled, so it leaves this to
//! the compiler: [`Probe`] finds the method's [`Form`], which has its types, its codec and the end of its turn.

use std::{convert::Infallible, marker::PhantomData};

pub use millet_core::passed::Passed;
use millet_core::{AppError, CallError, Outcome};

use super::{
    Wire, decode_answer, decode_named_result, decode_named_value, encode_named_result, encode_named_value,
};

/// No `Result`: the method cannot fail.
pub const VALUE: u8 = 0;
/// A `Result` whose `Err` callers get as a `CallError`.
pub const FLAT: u8 = 1;
/// A `Result` under another name. Callers get it whole, as released programs expect. Its `Err` still fails the turn.
pub const NESTED: u8 = 2;
/// As [`NESTED`], in a transaction. Its `Err` travels as an error, which makes every build's coordinator roll back.
pub const NESTED_TRANSACTION: u8 = 3;

/// Facts about the type `R`. An inherent constant hides the one of [`Otherwise`], for the types that have it.
pub struct Probe<R>(PhantomData<R>);

impl<T, E> Probe<Result<T, E>> {
    /// It is the `Result` of the standard library.
    pub const IS_RESULT: bool = true;
}

impl<T, E: serde::Serialize> Probe<Result<T, E>> {
    /// Its error is the program's own. As in [`Passed`], those of the platform do not implement `Serialize`.
    pub const HAS_OWN_ERROR: bool = true;
}

impl<R: serde::Serialize> Probe<R> {
    /// The value as the JSON that callers get.
    pub fn json(value: &R) -> Option<String> {
        super::event_json(value).ok()
    }
}

/// The facts about all other types.
pub trait Otherwise {
    /// It is no `Result`.
    const IS_RESULT: bool = false;
    /// It has no error, or one that may be the platform's.
    const HAS_OWN_ERROR: bool = false;

    /// It has no JSON.
    fn json<R>(_: &R) -> Option<String> {
        None
    }
}

impl<R> Otherwise for Probe<R> {}

/// The form of a type with these facts. `of_result` is the one that the method has with an ordinary `Result`.
pub const fn form(is_result: bool, passes_errors: bool, of_result: u8) -> u8 {
    match (is_result, passes_errors) {
        (false, _) => VALUE,
        (true, true) => FLAT,
        (true, false) => of_result,
    }
}

/// One of the four forms, as a type.
pub struct Form<const FORM: u8>;

/// How a form presents the return type `R` to callers.
#[diagnostic::on_unimplemented(
    message = "a grain method cannot return `{R}` under this name",
    note = "`Result<T, E>` must be that of the standard library; import a type of your own under another name"
)]
pub trait Returns<R> {
    /// `Method::Res`.
    type Value;
    /// `Method::Error`.
    type Error;

    /// What callers get of a method that passes no errors on.
    fn result(returned: R) -> Result<Self::Value, Self::Error>;

    /// What callers get of any method.
    fn answer(returned: R) -> Result<Self::Value, CallError<Self::Error>> {
        Self::result(returned).map_err(CallError::App)
    }

    /// Whether the turn has failed although callers get a value.
    fn is_nested_err(_: &R) -> bool {
        false
    }

    /// Whether `is_nested_err` can be true.
    const IS_NESTED: bool = false;
}

impl<R> Returns<R> for Form<VALUE> {
    type Value = R;
    type Error = Infallible;

    #[inline(always)]
    fn result(returned: R) -> Result<R, Infallible> {
        Ok(returned)
    }
}

impl Form<VALUE> {
    /// `Method::encode_result`.
    #[inline(always)]
    pub fn encode<T: Wire>(result: Result<T, Infallible>, place: &str) -> Outcome {
        encode_named_value(result, place)
    }

    /// `Method::decode_result`.
    #[inline(always)]
    pub fn decode<T: Wire>(outcome: Outcome, place: &str) -> Result<T, CallError<Infallible>> {
        decode_named_value(outcome, place)
    }
}

impl<T, E: Passed> Returns<Result<T, E>> for Form<FLAT> {
    type Value = T;
    type Error = E::Own;

    #[inline(always)]
    fn result(returned: Result<T, E>) -> Result<T, E::Own> {
        E::only_own(returned)
    }

    #[inline(always)]
    fn answer(returned: Result<T, E>) -> Result<T, CallError<E::Own>> {
        returned.map_err(E::split)
    }
}

impl Form<FLAT> {
    /// `Method::encode_result`.
    #[inline(always)]
    pub fn encode<T: Wire, E: Wire>(result: Result<T, E>, place: &str) -> Outcome {
        encode_named_result(result, place)
    }

    /// `Method::decode_result`.
    #[inline(always)]
    pub fn decode<T: Wire, E: Wire>(outcome: Outcome, place: &str) -> Result<T, CallError<E>> {
        decode_named_result(outcome, place)
    }
}

macro_rules! nested {
    ($($form:ident)*) => {$(
        impl<T, E> Returns<Result<T, E>> for Form<$form> {
            type Value = Result<T, E>;
            type Error = Infallible;
            const IS_NESTED: bool = true;

            fn result(returned: Result<T, E>) -> Result<Result<T, E>, Infallible> {
                Ok(returned)
            }

            fn is_nested_err(returned: &Result<T, E>) -> bool {
                returned.is_err()
            }
        }

        impl Form<$form> {
            /// `Method::encode_result`.
            pub fn encode<T: Wire, E: Wire>(result: Result<Result<T, E>, Infallible>, place: &str) -> Outcome {
                encode_nested($form, result, place)
            }

            /// `Method::decode_result`.
            pub fn decode<T: Wire, E: Wire>(outcome: Outcome, place: &str) -> Result<Result<T, E>, CallError<Infallible>> {
                decode_nested($form, outcome, place)
            }
        }
    )*};
}
nested!(NESTED NESTED_TRANSACTION);

fn encode_nested<T: Wire, E: Wire>(
    form: u8,
    result: Result<Result<T, E>, Infallible>,
    place: &str,
) -> Outcome {
    match result {
        Ok(Err(error)) if form == NESTED_TRANSACTION => encode_named_result::<(), E>(Err(error), place),
        whole => encode_named_value(whole, place),
    }
}

/// Reads an `Err` in every encoding: the answer may be stored, or come from a build with other attributes.
fn decode_nested<T: Wire, E: Wire>(
    form: u8,
    outcome: Outcome,
    place: &str,
) -> Result<Result<T, E>, CallError<Infallible>> {
    let Err(CallError::App(AppError::Encoded(error))) = outcome else {
        return decode_named_value(outcome, place);
    };
    // `Ctx::note_err` makes the whole value a reminder's error, and `#[once]` stores that.
    let whole = (form == NESTED).then(|| decode_answer::<Result<T, E>>(&error, place).ok()?.err()).flatten();
    whole.map_or_else(|| decode_answer(&error, place), Ok).map(Err).map_err(CallError::Platform)
}
