//! How arguments and results become bytes and back: protobuf for contract-first interfaces, MessagePack
//! with named fields for Rust-first ones. Generated code calls these functions, hosts and callers alike.
//!
//! An error that a receiver finds in arguments is `BadArgument` (nothing ran); one found in a result is
//! `Unknown` (the turn may have run).

mod arguments;
#[doc(hidden)]
pub mod fingerprint;
#[doc(hidden)]
pub mod pages;
mod protobuf;
mod reading;
#[doc(hidden)]
pub mod returned;
mod weight;

use std::{convert::Infallible, marker::PhantomData};

pub use arguments::{Arguments, WritableArguments, argument};
use bytes::Bytes;
#[doc(inline)]
pub use millet_core::retries::is_result_too_large;
use millet_core::{
    AppError, CallError, ErrorKind, MethodId, MethodInfo, Outcome, PlatformError, Refusal,
    causes::{Causes, Condition},
    limits,
    retries::{LARGE_RESULT, UNSENT},
};
use serde::{Serialize, de::DeserializeOwned};
pub use weight::heap_bytes;

use crate::json::{
    named::{self, Writer, Written, ambiguous},
    parameters::Parameters,
    travel,
};
#[doc(hidden)]
pub use crate::manifest::signature;

/// What may travel as an argument, result or error of a Rust-first method.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot travel between nodes",
    note = "add #[derive(serde::Serialize, serde::Deserialize)] to it"
)]
pub trait Wire: Serialize + DeserializeOwned + Send + 'static {}
impl<T: Serialize + DeserializeOwned + Send + 'static> Wire for T {}

/// Does nothing. Generated code names each argument's type here, so that the compiler's error points at it.
pub fn must_travel<T: Wire>() {}

/// As [`heap_bytes`], for protobuf arguments.
pub fn message_bytes<T: prost::Message>(args: &T) -> usize {
    if std::mem::needs_drop::<T>() { args.encoded_len().min(limits::MESSAGE_BYTES) } else { 0 }
}

/// Protobuf arguments to bytes.
///
/// # Errors
/// `TooLarge` over [`limits::MESSAGE_BYTES`].
pub fn encode_message<T: prost::Message>(args: &T, place: &str) -> Result<Bytes, ErrorKind> {
    let bytes = args.encoded_len();
    if bytes > limits::MESSAGE_BYTES {
        return Err(too_large("arguments", bytes, place));
    }
    Ok(protobuf::encode(args, bytes))
}

/// Protobuf arguments from bytes.
///
/// # Errors
/// `BadArgument` with the message and field that prost names.
pub fn decode_message<T: prost::Message + Default>(args: Bytes, place: &str) -> Result<T, ErrorKind> {
    protobuf::decode(args).map_err(|e| ErrorKind::BadArgument { why: format!("{place}: {e}") })
}

/// The outcome of a contract-first method.
pub fn encode_message_result<T: prost::Message>(result: Result<T, Refusal>, place: &str) -> Outcome {
    let value = result.map_err(|refusal| CallError::App(AppError::Refusal(refusal)))?;
    match value.encoded_len() {
        bytes @ ..=limits::MESSAGE_BYTES => Ok(protobuf::encode(&value, bytes)),
        more => Err(unsent(too_large(LARGE_RESULT, more, place))),
    }
}

/// The result of a contract-first method.
///
/// # Errors
/// The refusal, the platform's error, or `Unknown` where the bytes cannot be read.
pub fn decode_message_result<T: prost::Message + Default>(
    outcome: Outcome,
    place: &str,
) -> Result<T, CallError<Refusal>> {
    match outcome {
        Ok(bytes) => protobuf::decode(bytes).map_err(|e| unreadable(place, &e).into()),
        Err(CallError::App(AppError::Refusal(r))) => Err(CallError::App(r)),
        Err(CallError::App(AppError::Encoded(_))) => {
            Err(unreadable(place, &"a Rust-first error; the grain is of another version").into())
        }
        Err(CallError::Platform(p)) => Err(CallError::Platform(p)),
    }
}

/// A value as MessagePack with named fields.
///
/// # Errors
/// `TooLarge` over [`limits::MESSAGE_BYTES`]; `BadArgument` if the type's `Serialize` fails.
pub fn encode_named<T: Serialize>(value: &T, place: &str) -> Result<Bytes, ErrorKind> {
    Ok(within_limit(named::write(value), place)?.0)
}

/// As [`encode_named`], for a value that its receiver will `decode`.
///
/// # Errors
/// Also `BadArgument` if it would arrive as another value.
pub fn encode_named_exactly<T: Serialize>(
    value: &T,
    place: &str,
    decode: fn(Bytes) -> Result<T, ErrorKind>,
) -> Result<Bytes, ErrorKind> {
    encode_checked(&value, place, &decode)
}

/// How a receiver reads a value. It is no closure, because a `dyn Fn` compiles two more functions for each type.
trait ReadBack {
    /// The digest of the value that is read from these bytes. `None` if they cannot be read.
    fn digest(&self, bytes: Bytes) -> Option<Result<u64, crate::json::Error>>;
}

impl<T: Serialize> ReadBack for fn(Bytes) -> Result<T, ErrorKind> {
    fn digest(&self, bytes: Bytes) -> Option<Result<u64, crate::json::Error>> {
        match &self(bytes) {
            Ok(read) => Some(ambiguous::digest(&read)),
            Err(_) => None,
        }
    }
}

fn encode_checked(
    value: named::Value<'_>,
    place: &str,
    read_back: &dyn ReadBack,
) -> Result<Bytes, ErrorKind> {
    let (bytes, is_ambiguous) = within_limit(Writer::new().write(value), place)?;
    if is_ambiguous {
        ambiguous::check(value, read_back.digest(bytes.clone())).map_err(|why| unencodable(place, &why))?;
    }
    Ok(bytes)
}

/// The bytes of a value, and whether they are ambiguous.
#[inline]
fn within_limit(
    written: Result<Written, crate::json::Error>,
    place: &str,
) -> Result<(Bytes, bool), ErrorKind> {
    let Written { bytes, is_ambiguous } = written.map_err(|e| unencodable(place, &e))?;
    match bytes.len() {
        ..=limits::MESSAGE_BYTES => Ok((bytes.into(), is_ambiguous)),
        more => Err(too_large("arguments", more, place)),
    }
}

fn unencodable(place: &str, why: &crate::json::Error) -> ErrorKind {
    ErrorKind::BadArgument { why: format!("{place}: cannot be encoded: {why}") }
}

/// A result, or a method's own error.
#[inline]
fn encode_answer<T: Wire>(value: &T, place: &str) -> Outcome {
    encode_any_answer(&value, place, &AsAnswer::<T>(PhantomData))
}

struct AsAnswer<T>(PhantomData<T>);

impl<T: Wire> ReadBack for AsAnswer<T> {
    fn digest(&self, bytes: Bytes) -> Option<Result<u64, crate::json::Error>> {
        let mut read = None::<T>;
        match (reading::answer(&bytes, &mut read), &read) {
            (Ok(()), Some(read)) => Some(ambiguous::digest(&read)),
            _ => None,
        }
    }
}

fn encode_any_answer(value: named::Value<'_>, place: &str, read_back: &dyn ReadBack) -> Outcome {
    encode_checked(value, place, read_back).map_err(unsent)
}

/// Reads a result, or a method's own error.
fn decode_answer<T: Wire>(bytes: &[u8], place: &str) -> Result<T, PlatformError> {
    let mut answer = None;
    match (reading::answer_of(bytes, place, &mut answer), answer) {
        (Ok(()), Some(answer)) => Ok(answer),
        (Ok(()), None) => reading::not_read(),
        (Err(error), _) => Err(error),
    }
}

/// A value from MessagePack with named fields.
///
/// # Errors
/// `BadArgument` with the path of the field. Arguments that a caller wrote as JSON are read by its rules, and
/// none may be missing.
pub fn decode_named<T: DeserializeOwned>(bytes: &[u8], place: &str) -> Result<T, ErrorKind> {
    let read =
        || if travel::is_packed(bytes) { travel::unpack(bytes) } else { named::read(bytes, PhantomData) };
    named::reading(bytes, read).flatten().map_err(|why| reading::bad(place, &why))
}

/// As [`decode_named`], for the arguments of a method, which have these `names`.
///
/// # Errors
/// Also if the call both lacks an argument and has one that is not among `names`: it may have been renamed (T15).
pub fn decode_arguments<A: Arguments>(
    bytes: &[u8],
    names: &'static [&'static str],
    place: &str,
) -> Result<A, ErrorKind> {
    let mut arguments = A::default();
    reading::arguments(bytes, Parameters { names, aliases: &[] }, place, &mut arguments)?;
    Ok(arguments)
}

/// As [`decode_arguments`], with the `#[formerly]` names. It also notes what tagged and flattened types skip.
#[doc(hidden)]
#[inline(never)]
pub fn decode_aliased_arguments<A: WritableArguments>(
    bytes: &[u8],
    names: &'static [&'static str],
    aliases: &'static [(&'static str, &'static str)],
    place: &str,
) -> Result<A, ErrorKind> {
    let mut arguments = A::default();
    match reading::checked_arguments(bytes, Parameters { names, aliases }, place, &mut arguments) {
        Ok(()) => Ok(arguments),
        Err(error) => Err(error),
    }
}

/// The outcome of a Rust-first method that may fail.
pub fn encode_named_result<T: Wire, E: Wire>(result: Result<T, E>, place: &str) -> Outcome {
    match result {
        Ok(v) => encode_answer(&v, place),
        Err(e) => as_own_error(encode_answer(&e, place)),
    }
}

fn as_own_error(encoded: Outcome) -> Outcome {
    Err(CallError::App(AppError::Encoded(encoded?)))
}

/// The result of a Rust-first method that may fail.
///
/// # Errors
/// The method's, the platform's, or `Unknown` where the bytes cannot be read.
pub fn decode_named_result<T: Wire, E: Wire>(outcome: Outcome, place: &str) -> Result<T, CallError<E>> {
    let (mut value, mut error) = (None, None);
    match (reading::outcome(outcome, place, &mut value, Some(&mut error)), value, error) {
        (Err(error), ..) => Err(CallError::Platform(error)),
        (Ok(()), Some(value), _) => Ok(value),
        (Ok(()), None, Some(error)) => Err(CallError::App(error)),
        (Ok(()), None, None) => reading::not_read(),
    }
}

/// The outcome of a Rust-first method that cannot fail.
pub fn encode_named_value<T: Wire>(result: Result<T, Infallible>, place: &str) -> Outcome {
    match result {
        Ok(v) => encode_answer(&v, place),
        Err(never) => match never {},
    }
}

/// The result of a Rust-first method that cannot fail.
///
/// # Errors
/// The platform's, or `Unknown` where the bytes cannot be read.
pub fn decode_named_value<T: Wire>(outcome: Outcome, place: &str) -> Result<T, CallError<Infallible>> {
    let mut value = None;
    match (reading::outcome(outcome, place, &mut value, None), value) {
        (Err(error), _) => Err(CallError::Platform(error)),
        (Ok(()), Some(value)) => Ok(value),
        (Ok(()), None) => reading::not_read(),
    }
}

/// An event as the JSON that clients get.
///
/// # Errors
/// Why it has no such form.
pub fn event_json<T: Serialize>(event: &T) -> Result<String, String> {
    crate::json::write(event, crate::json::Form::Sent).map_err(|e| e.to_string())
}

/// An event from that JSON.
///
/// # Errors
/// Why the JSON does not fit the type.
pub fn event_from_json<T: DeserializeOwned>(json: &str) -> Result<T, String> {
    crate::json::parse(json).map_err(|e| e.to_string())
}

/// The error for a method id that an interface does not have.
pub fn no_such_method(interface: &str, method: MethodId, known: &[MethodInfo]) -> ErrorKind {
    let known: Vec<&str> = known.iter().map(|m| m.name).collect();
    ErrorKind::NoSuchMethod {
        method: format!("{:#010x} on {interface}; known: {}", method.0, known.join(", ")),
    }
}

fn too_large(what: &str, bytes: usize, place: &str) -> ErrorKind {
    ErrorKind::TooLarge { what: format!("{what} of {bytes} bytes ({place})"), limit: limits::MESSAGE_BYTES }
}

/// The turn ran, but its result cannot be sent: the caller must not take this for "did not run".
fn unsent<E>(mut kind: ErrorKind) -> CallError<E> {
    let mut causes = Causes::default();
    if let ErrorKind::TooLarge { what, .. } = &mut kind {
        *what = what.replacen("arguments", LARGE_RESULT, 1);
        causes.condition = Some(Condition::ResultTooLarge);
    }
    PlatformError::new(ErrorKind::Unknown { why: format!("{UNSENT}{kind}") }).with_causes(causes).into()
}

#[cold]
fn unreadable(place: &str, why: &dyn std::fmt::Display) -> PlatformError {
    PlatformError::new(ErrorKind::Unknown { why: format!("{place}: the answer cannot be read: {why}") })
}

/// A field that was not sent. With both traits in scope, `(&Missing::<T>::new(place)).missing(field)` is the
/// default of a type that has one, and an error for one that has not (method resolution tries the first
/// before the second).
pub struct Missing<'a, T>(&'a str, PhantomData<T>);

impl<'a, T> Missing<'a, T> {
    /// A missing field of the method `place`.
    pub fn new(place: &'a str) -> Self {
        Self(place, PhantomData)
    }
}

/// Gives a field that was not sent its default, where the field's type has one.
pub trait MissingDefault<T> {
    /// Returns the default of the field's type.
    ///
    /// # Errors
    /// None.
    fn missing(&self, field: &str) -> Result<T, ErrorKind>;
}
impl<T: Default> MissingDefault<T> for Missing<'_, T> {
    fn missing(&self, _: &str) -> Result<T, ErrorKind> {
        Ok(T::default())
    }
}

/// Refuses a field that was not sent, where the field's type has no default.
pub trait MissingRequired<T> {
    /// An error that names the field.
    ///
    /// # Errors
    /// Always.
    fn missing(&self, field: &str) -> Result<T, ErrorKind>;
}
impl<T> MissingRequired<T> for &Missing<'_, T> {
    fn missing(&self, field: &str) -> Result<T, ErrorKind> {
        Err(missing_field(self.0, field))
    }
}

#[cold]
fn missing_field(place: &str, field: &str) -> ErrorKind {
    ErrorKind::BadArgument { why: format!("{place}: field {field} is missing, and its type has no default") }
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU32;

    use super::*;

    #[expect(clippy::needless_borrow, reason = "the borrow is what chooses between the two traits")]
    #[test]
    fn a_missing_field_is_its_default_or_an_error_that_names_it() {
        assert_eq!((&Missing::<u64>::new("T.m")).missing("gold"), Ok(0));
        let error = (&Missing::<NonZeroU32>::new("T.m")).missing("level").expect_err("no default");
        assert_eq!(
            error.to_string(),
            "bad argument: T.m: field level is missing, and its type has no default"
        );
    }

    #[derive(serde::Serialize, serde::Deserialize, Debug)]
    struct Outer {
        inner: Inner,
    }
    #[derive(serde::Serialize, serde::Deserialize, Debug)]
    struct Inner {
        gold: u64,
    }

    #[test]
    fn a_bad_field_is_named_by_its_path() {
        #[derive(serde::Serialize)]
        struct Other {
            inner: std::collections::BTreeMap<&'static str, &'static str>,
        }
        let bytes = encode_named(&Other { inner: [("gold", "lots")].into() }, "T.m").expect("small");
        let error = decode_named::<Outer>(&bytes, "T.m").expect_err("a string is no number").to_string();
        assert!(error.contains("T.m: field inner.gold"), "{error}");
    }

    #[test]
    fn a_result_that_cannot_be_sent_is_unknown_never_not_run() {
        let outcome = encode_named_value(Ok(vec![7u32; limits::MESSAGE_BYTES]), "T.m");
        let Err(CallError::Platform(p)) = outcome else { panic!("too large") };
        assert_eq!(p.ran(), millet_core::Ran::Unknown);
    }
}
