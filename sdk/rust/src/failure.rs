//! What the failure of one try means for the caller.

use millet_core::{AppError, CallError, ErrorKind, PlatformError};
use millet_proto::status::from_status;
use tonic::{Code, Status};

use crate::endpoint::wants_tls;

/// Why a call failed: what the other side said, or what this side knows.
pub(crate) enum Failure {
    Status(Status),
    /// All of an error that did not fit into its status.
    Whole(CallError<AppError>),
    Kind(ErrorKind),
}

impl Failure {
    /// Such a first try is not repeated: the addresses are wrong, or the whole cluster is away.
    pub(crate) fn has_found_no_node(&self) -> bool {
        match self {
            Self::Status(status) => status.code() == Code::Unimplemented || wants_tls(status),
            Self::Whole(_) => false,
            Self::Kind(kind) => matches!(kind, ErrorKind::Unavailable { .. }),
        }
    }

    pub(crate) fn into_error(self) -> CallError<AppError> {
        match self {
            Self::Status(status) => meaning(&status),
            Self::Whole(error) => error,
            Self::Kind(kind) => refused(kind),
        }
    }
}

/// An error for callers of JSON: the text of an application's own one is what the gateway `shows`, or what is in it.
pub(crate) fn for_people(error: CallError<AppError>, shows: &str) -> CallError<String> {
    match error {
        CallError::App(AppError::Refusal(refusal)) => CallError::App(refusal.message),
        CallError::App(AppError::Encoded(_)) => CallError::App(shows.to_owned()),
        CallError::Platform(p) => CallError::Platform(p),
    }
}

/// What a status means for the caller: the gateway's own words where it has spoken. Where nobody knows the method
/// nothing ran; else the turn may have run.
pub(crate) fn meaning(status: &Status) -> CallError<AppError> {
    let foreign = || match status.code() {
        Code::Unimplemented => {
            let what = "this address serves no grains; name a node's API listener (node.api_listen)";
            refused(ErrorKind::Unavailable { what: what.into() })
        }
        _ => unknown(format!("link lost: {}", reason(status))),
    };
    from_status(status).unwrap_or_else(foreign)
}

/// The innermost cause, which says most.
pub(crate) fn reason(status: &Status) -> String {
    let mut text = status.message().to_owned();
    let mut source = std::error::Error::source(status);
    while let Some(error) = source {
        text = error.to_string();
        source = error.source();
    }
    text
}

pub(crate) fn refused<E>(kind: ErrorKind) -> CallError<E> {
    CallError::Platform(PlatformError::new(kind))
}

pub(crate) fn unknown<E>(why: String) -> CallError<E> {
    refused(ErrorKind::Unknown { why })
}
