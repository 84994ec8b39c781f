//! The headers of a call from outside, and the form of its message.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, header::CONTENT_TYPE};

/// How to call with a plain POST, for errors.
pub(crate) const HOW: &str = "POST JSON to /INTERFACE/KEY/METHOD";

pub(crate) const KEY: &str = "millet-key";
pub(crate) const KEY_BIN: &str = "millet-key-bin";
pub(crate) const REQUEST: &str = "millet-request-id";
pub(crate) const IDEMPOTENCY_KEY: &str = "idempotency-key";

/// `json`: as the content type `application/grpc+json`, for clients whose library sets that header itself.
pub(crate) const FORM: &str = "millet-form";

/// How message and answer are written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Form {
    /// Protobuf, or MessagePack for an interface that is written in Rust.
    Binary,
    Json,
}

impl Form {
    pub(crate) fn of(headers: &HeaderMap) -> Option<Self> {
        let value = headers.get(CONTENT_TYPE)?.to_str().ok()?;
        let json = headers.get(FORM).is_some_and(|v| v == "json");
        match value.split(';').next()?.trim() {
            "application/grpc" if json => Some(Self::Json),
            "application/grpc" | "application/grpc+proto" => Some(Self::Binary),
            "application/grpc+json" => Some(Self::Json),
            _ => None,
        }
    }

    /// The message in a POST body. Empty JSON means `{}`, and a byte order mark before JSON is dropped.
    pub(crate) fn message_in(self, body: Bytes) -> Bytes {
        match (self, &body[..]) {
            (Self::Json, []) => Bytes::from_static(b"{}"),
            (Self::Json, [0xef, 0xbb, 0xbf, ..]) => body.slice(3..),
            _ => body,
        }
    }

    pub(crate) fn content_type(self) -> HeaderValue {
        HeaderValue::from_static(match self {
            Self::Binary => "application/grpc",
            Self::Json => "application/grpc+json",
        })
    }
}
