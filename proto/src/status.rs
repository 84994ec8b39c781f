//! The error table as gRPC statuses, both ways: what a gateway sends to any client in any language, and
//! how Millet's own client gets the typed error back.
//!
//! Foreign clients read the code, the message, `google.rpc` details (RetryInfo, ErrorInfo) and the
//! metadata `millet-error-kind` and `millet-error-grain`. Millet's client reads `millet-error-bin`, the
//! outcome in wire form; where that does not fit, it gets the whole outcome as the answer's message, if it
//! has asked for it ([`WHOLE`]).
//!
//! - `cause`: why an operator's request has failed.
//! - `headers`: how much a status may take.
//! - `rpc`: the messages in its details.

#[doc(hidden)]
pub mod cause;
mod headers;
mod rpc;

use std::time::Duration;

use bytes::Bytes;
use millet_core::{AppError, CallError, ErrorKind, PlatformError, Refusal};
use prost::Message as _;
use tonic::{Code, Status, metadata::MetadataValue};

pub use headers::fit;

use crate::{
    common::{outcome_from_wire, outcome_to_wire},
    wire,
};

/// Metadata: the name of the error kind, `App` for an application's own error.
pub const KIND: &str = "millet-error-kind";
/// Metadata: the innermost grain that failed, `type/key`, percent-encoded outside printable ASCII.
pub const GRAIN: &str = "millet-error-grain";
/// Metadata: the outcome in wire form.
pub const OUTCOME: &str = "millet-error-bin";
/// Metadata of a call, with any value: its caller reads errors that do not fit into headers from the answer's message.
pub const WHOLE: &str = "millet-whole-errors";

/// The longest text in a status; longer ones are cut.
const TEXT_BYTES: usize = 1024;
/// What clients are told to wait where the error itself does not say.
const RETRY_AFTER: Duration = Duration::from_millis(250);

/// What to leave out of a status, until its headers fit.
#[derive(Clone, Copy)]
struct Room {
    /// For each text.
    text: usize,
    /// The application's error goes along as it is, for Millet's own client.
    whole: bool,
}

/// From everything to what always fits.
const ROOMS: [Room; 7] = [
    Room { text: TEXT_BYTES, whole: true },
    Room { text: TEXT_BYTES / 2, whole: true },
    Room { text: TEXT_BYTES / 4, whole: true },
    Room { text: TEXT_BYTES, whole: false },
    Room { text: TEXT_BYTES / 2, whole: false },
    Room { text: TEXT_BYTES / 4, whole: false },
    Room { text: TEXT_BYTES / 16, whole: false },
];

/// What a caller is told of a failed call.
#[derive(Debug)]
pub struct Told {
    /// As headers.
    pub status: Status,
    /// The error, if the status does not hold all of it and of what is shown: see [`WHOLE`].
    pub cut: Option<CallError<AppError>>,
}

/// The status for a failed call. `late`: its deadline has passed, which decides between the two codes
/// that an unknown outcome may have.
pub fn to_status(error: CallError<AppError>, late: bool) -> Status {
    tell(error, late, None).status
}

/// As [`to_status`]; `shown` is said instead of the error's own text.
pub fn tell(error: CallError<AppError>, late: bool, shown: Option<&str>) -> Told {
    let mut rooms = ROOMS.into_iter();
    loop {
        let room = rooms.next();
        let made = Made::of(&error, late, shown, room.unwrap_or(ROOMS[ROOMS.len() - 1]));
        if room.is_none() || headers::fits(&made.status) {
            return Told { status: made.status, cut: (!made.is_whole).then_some(error) };
        }
    }
}

/// A status that may still be too large.
struct Made {
    status: Status,
    /// Its outcome is the error itself.
    is_whole: bool,
}

impl Made {
    fn of(error: &CallError<AppError>, late: bool, shown: Option<&str>, room: Room) -> Self {
        match error {
            CallError::App(error) => Self::app(error, shown, room),
            CallError::Platform(error) => Self::platform(error, late, shown, room),
        }
    }

    fn app(error: &AppError, shown: Option<&str>, room: Room) -> Self {
        let (bytes, code, text, stand_in) = match error {
            AppError::Refusal(r) => {
                let code = if (1..=16).contains(&r.code) { Code::from(r.code) } else { Code::Unknown };
                let stand_in = Refusal::new(r.code, shorten(&r.message, room.text));
                (r.message.len() + r.details.len(), code, r.message.clone(), stand_in)
            }
            AppError::Encoded(bytes) => {
                let text = format!("the grain's own error, {} bytes of MessagePack", bytes.len());
                // A refusal, whatever does not fit: never an outcome that is unknown.
                let stand_in = format!("{text}, which do not fit into a status");
                (bytes.len(), Code::Unknown, text, Refusal::new(Code::Unknown.into(), stand_in))
            }
        };
        let mut status = Status::new(code, shorten(shown.unwrap_or(&text), room.text));
        let fits = room.whole && bytes <= headers::CLIENTS_TAKE;
        let sent = if fits { error.clone() } else { AppError::Refusal(stand_in) };
        mark(&mut status, "App", None, outcome_to_wire(Err(CallError::App(sent))));
        Self { status, is_whole: fits && shown.is_none_or(|text| text.len() <= room.text) }
    }

    fn platform(error: &PlatformError, late: bool, shown: Option<&str>, room: Room) -> Self {
        let (code, text) = (code(error.kind(), late), error.to_string());
        let grain = error.grain().map(|grain| shorten(&grain.to_string(), room.text));
        let details = details(error.kind(), grain.as_deref());
        let message = shorten(shown.unwrap_or(&text), room.text);
        let details = rpc::Status { code: code.into(), message: message.clone(), details };
        let mut status = Status::with_details(code, message, details.encode_to_vec().into());
        let mut outcome = outcome_to_wire(Err(CallError::Platform(error.clone())));
        let mut is_whole = true;
        if let Some(wire::outcome::Kind::Error(e)) = &mut outcome.kind {
            for text in [&mut e.text, &mut e.text2] {
                is_whole &= text.len() <= room.text;
                *text = shorten(text, room.text);
            }
        }
        mark(&mut status, error.kind().name(), grain.as_deref(), outcome);
        Self { status, is_whole }
    }
}

/// The gRPC code of a kind (the table of docs/errors.md).
pub fn code(kind: &ErrorKind, late: bool) -> Code {
    match kind {
        ErrorKind::Unauthenticated => Code::Unauthenticated,
        ErrorKind::PermissionDenied { .. } => Code::PermissionDenied,
        ErrorKind::Moved { .. }
        | ErrorKind::Fenced
        | ErrorKind::Unavailable { .. }
        | ErrorKind::ActivateFailed { .. }
        | ErrorKind::Quarantined { .. } => Code::Unavailable,
        ErrorKind::Overloaded { .. } | ErrorKind::TooLarge { .. } => Code::ResourceExhausted,
        ErrorKind::DeadlineExceeded { .. } => Code::DeadlineExceeded,
        ErrorKind::Unknown { .. } if late => Code::DeadlineExceeded,
        ErrorKind::Aborted { .. } => Code::Aborted,
        ErrorKind::CallCycle { .. } => Code::FailedPrecondition,
        ErrorKind::NoSuchGrain { .. } => Code::NotFound,
        ErrorKind::NoSuchMethod { .. } => Code::Unimplemented,
        ErrorKind::BadKey { .. } | ErrorKind::BadArgument { .. } => Code::InvalidArgument,
        ErrorKind::Panicked { .. } => Code::Internal,
        // `Unknown` itself, and kinds this crate does not know yet: claim least.
        _ => Code::Unknown,
    }
}

fn details(kind: &ErrorKind, grain: Option<&str>) -> Vec<rpc::Any> {
    let retry_after = match kind {
        ErrorKind::Overloaded { retry_after, .. } | ErrorKind::Quarantined { retry_after } => {
            Some(*retry_after)
        }
        kind if kind.is_retryable() => Some(RETRY_AFTER),
        _ => None,
    };
    let info = rpc::ErrorInfo {
        reason: kind.name().to_owned(),
        domain: "millet".to_owned(),
        metadata: grain.map(|g| ("grain".to_owned(), g.to_owned())).into_iter().collect(),
    };
    let mut details = vec![rpc::Any::of("google.rpc.ErrorInfo", &info)];
    if let Some(d) = retry_after {
        let delay = rpc::Duration {
            seconds: i64::try_from(d.as_secs()).unwrap_or(i64::MAX),
            nanos: i32::try_from(d.subsec_nanos()).unwrap_or(0),
        };
        details.push(rpc::Any::of("google.rpc.RetryInfo", &rpc::RetryInfo { retry_delay: Some(delay) }));
    }
    details
}

/// How long whoever sent this status wants to be left alone, if its details say so.
pub fn retry_after(status: &Status) -> Option<Duration> {
    let details = rpc::Status::decode(status.details()).ok()?.details;
    let info = details.into_iter().find(|any| any.is("google.rpc.RetryInfo"))?;
    let delay = rpc::RetryInfo::decode(&*info.value).ok()?.retry_delay?;
    let (seconds, nanos) = (u64::try_from(delay.seconds).ok()?, u32::try_from(delay.nanos).ok()?);
    Some(Duration::from_secs(seconds).saturating_add(Duration::from_nanos(nanos.into())))
}

/// The messages in a status's details, each with the full name of its type.
pub fn details_of(status: &Status) -> Vec<(String, Vec<u8>)> {
    let details = rpc::Status::decode(status.details()).unwrap_or_default().details;
    let name = |url: &str| url.rsplit('/').next().unwrap_or_default().to_owned();
    details.into_iter().map(|any| (name(&any.type_url), any.value)).collect()
}

fn mark(status: &mut Status, kind: &'static str, grain: Option<&str>, outcome: wire::Outcome) {
    let metadata = status.metadata_mut();
    metadata.insert(KIND, MetadataValue::from_static(kind));
    if let Some(value) = grain.and_then(|g| MetadataValue::try_from(percent(g)).ok()) {
        metadata.insert(GRAIN, value);
    }
    metadata.insert_bin(OUTCOME, MetadataValue::from_bytes(&outcome.encode_to_vec()));
}

/// The error of a status that a Millet gateway made; `None` for any other status.
pub fn from_status(status: &Status) -> Option<CallError<AppError>> {
    from_message(status.metadata().get_bin(OUTCOME)?.to_bytes().ok()?)
}

/// An error as the message of an answer, for callers that have said [`WHOLE`].
pub fn to_message(error: CallError<AppError>) -> Bytes {
    outcome_to_wire(Err(error)).encode_to_vec().into()
}

/// The error in such a message; `None` if there is none.
pub fn from_message(message: Bytes) -> Option<CallError<AppError>> {
    outcome_from_wire(wire::Outcome::decode(message).ok()?).ok()?.err()
}

/// At most 1 KiB of a text, cut between characters and marked.
pub fn cut(text: &str) -> String {
    shorten(text, TEXT_BYTES)
}

fn shorten(text: &str, bytes: usize) -> String {
    if text.len() <= bytes {
        return text.to_owned();
    }
    format!("{}…", &text[..text.floor_char_boundary(bytes)])
}

fn percent(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for b in text.bytes() {
        if b.is_ascii_graphic() && b != b'%' {
            out.push(char::from(b));
        } else {
            out.push_str(&format!("%{b:02X}"));
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use millet_core::{GrainId, GrainType, Key, Refusal};

    use super::*;

    fn grain() -> GrainId {
        GrainId::new(GrainType::new("realm.Player").expect("a name"), Key::text("änna %").expect("a key"))
    }

    /// The table of docs/errors.md, every kind, both ways.
    #[test]
    fn every_kind_has_its_code_and_comes_back_as_it_was() {
        let wanted = [
            ("Moved", 14),
            ("Fenced", 14),
            ("Unauthenticated", 16),
            ("PermissionDenied", 7),
            ("Unavailable", 14),
            ("Overloaded", 8),
            ("DeadlineExceeded", 4),
            ("Unknown", 2),
            ("CallCycle", 9),
            ("NoSuchGrain", 5),
            ("NoSuchMethod", 12),
            ("BadKey", 3),
            ("BadArgument", 3),
            ("TooLarge", 8),
            ("Panicked", 13),
            ("ActivateFailed", 14),
            ("Quarantined", 14),
            ("Aborted", 10),
        ];
        let seen: Vec<(&str, i32)> =
            ErrorKind::one_of_each().iter().map(|k| (k.name(), i32::from(code(k, false)))).collect();
        assert_eq!(seen, wanted);
        for kind in ErrorKind::one_of_each() {
            let error = CallError::Platform(PlatformError::new(kind.clone()).at(&grain()));
            let status = to_status(error.clone(), false);
            assert_eq!(status.metadata().get(KIND).and_then(|v| v.to_str().ok()), Some(kind.name()));
            let shown = status.metadata().get(GRAIN).and_then(|v| v.to_str().ok());
            assert_eq!(shown, Some("realm.Player/%C3%A4nna%20%25"));
            assert_eq!(retry_after(&status).is_some(), kind.is_retryable(), "{kind}");
            assert!(status.message().contains(&kind.to_string()));
            assert_eq!(from_status(&status), Some(error));
        }
    }

    #[test]
    fn an_unknown_outcome_after_the_deadline_is_deadline_exceeded() {
        let kind = ErrorKind::Unknown { why: "timed out while running".into() };
        assert_eq!(to_status(CallError::Platform(kind.into()), true).code(), Code::DeadlineExceeded);
    }

    #[test]
    fn an_application_error_keeps_its_code_and_details() {
        let refusal = CallError::App(AppError::Refusal(Refusal {
            code: 9,
            message: "closed".into(),
            details: vec![1, 2],
        }));
        let status = to_status(refusal.clone(), false);
        assert_eq!((status.code(), status.message()), (Code::FailedPrecondition, "closed"));
        assert_eq!(from_status(&status), Some(refusal));
        let own = CallError::App(AppError::Encoded(vec![0x81, 0xa1].into()));
        assert_eq!(from_status(&to_status(own.clone(), false)), Some(own));
    }

    /// Code 0 would read as success, 99 is no code: both are UNKNOWN on the wire and themselves again after it.
    #[test]
    fn a_refusal_with_an_impossible_code_is_still_a_refusal() {
        for code in [0, 99, -1] {
            let refusal = CallError::App(AppError::Refusal(Refusal::new(code, "no")));
            let status = to_status(refusal.clone(), false);
            assert_eq!(status.code(), Code::Unknown);
            assert_eq!(from_status(&status), Some(refusal));
        }
    }

    /// Whatever the application says, in any script, and whatever the platform quotes.
    #[test]
    fn no_error_takes_more_headers_than_clients_take() {
        let kinds = |text: &str| {
            let text = || text.to_owned();
            [
                ErrorKind::NoSuchGrain { ty: text(), known: text() },
                ErrorKind::ActivateFailed { why: text() },
                ErrorKind::BadArgument { why: text() },
            ]
        };
        let key = Key::text(&"語".repeat(341)).expect("a key");
        let grain = GrainId::new(GrainType::new(&"x".repeat(128)).expect("a name"), key);
        for character in ["x", "é", "語", "😀", "\n", "%"] {
            for count in [1, 300, 650, 1_000, 3_000, 60_000] {
                let text = character.repeat(count);
                let refusal =
                    |details| AppError::Refusal(Refusal { code: 9, message: text.clone(), details });
                let errors =
                    kinds(&text).map(|kind| CallError::Platform(PlatformError::new(kind).at(&grain)));
                let own =
                    [refusal(Vec::new()), refusal(vec![7; count]), AppError::Encoded(text.clone().into())];
                for error in errors.into_iter().chain(own.map(CallError::App)) {
                    let told = tell(error.clone(), false, Some(&text));
                    assert!(headers::fits(&told.status), "{count} of {character:?}: {told:?}");
                    let read = from_status(&told.status).expect("one of ours");
                    match told.cut {
                        None => assert_eq!(read, error),
                        Some(cut) => {
                            assert_eq!((read.ran(), &cut), (error.ran(), &error), "{count} of {character:?}");
                            assert_eq!(from_message(to_message(cut)), Some(error));
                        }
                    }
                }
            }
        }
    }

    /// Clients of the first release read refusals of up to 4 KiB whole.
    #[test]
    fn a_long_refusal_keeps_its_code_and_its_beginning() {
        let refuse =
            |bytes: usize| CallError::App(AppError::Refusal(Refusal::new(9, "no".repeat(bytes / 2))));
        assert_eq!(from_status(&to_status(refuse(4_000), false)), Some(refuse(4_000)));
        let long = to_status(refuse(60_000), false);
        let Some(CallError::App(AppError::Refusal(read))) = from_status(&long) else { panic!("{long:?}") };
        assert_eq!((long.code(), read.code), (Code::FailedPrecondition, 9));
        assert!(read.message.len() > 1_000 && read.message.ends_with('…') && long.message() == read.message);
    }

    #[test]
    fn a_foreign_status_is_not_taken_for_ours() {
        assert_eq!(from_status(&Status::unavailable("a proxy")), None);
    }
}
