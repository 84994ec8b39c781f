//! Turns a gRPC response into a plain POST's response: the bare result, or an HTTP status and the error as JSON.
//! Server-sent events pass as they are.

use base64::Engine as _;
use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode, header};
use http_body_util::{BodyExt as _, Full};
use millet_core::{AppError, CallError, ErrorKind, Ran};
use millet_proto::status::{GRAIN, KIND, Told, details_of, from_status, retry_after, to_status};
use serde_json::{Value, json};
use tonic::{Code, Status, body::Body};

use crate::api::{events, headers::Form, json::error_to_json};

const JSON: HeaderValue = HeaderValue::from_static("application/json");

pub(super) async fn rewrite(answer: Response<Body>, form: Form, gets_events: bool) -> Response<Body> {
    if answer.headers().get(header::CONTENT_TYPE).is_some_and(|value| value == events::CONTENT_TYPE) {
        return answer;
    }
    let (mut head, body) = answer.into_parts();
    if let Some(status) = Status::from_header_map(&head.headers) {
        if gets_events && status.code() == Code::ResourceExhausted && retry_after(&status).is_some() {
            return events::only(events::OVERLOADED);
        }
        return Failure::from(Told { status, cut: head.extensions.remove() }).into_response();
    }
    match (body.collect().await.map(|all| all.to_bytes()), form) {
        (Ok(result), Form::Json) => line(&result),
        (Ok(result), Form::Binary) => whole(result, HeaderValue::from_static("application/proto")),
        (Err(status), _) => Failure::new(status, None, Ran::Unknown).into_response(),
    }
}

/// The error as the body of a failed POST has it.
pub(crate) fn error_as_json(told: Told) -> Value {
    Failure::from(told).0.json()
}

/// A failed call or a refused request.
#[derive(Debug)]
pub(super) struct Failure(Box<Failed>);

#[derive(Debug)]
struct Failed {
    status: Status,
    /// `None` if docs/errors.md has no kind for the status.
    error: Option<CallError<AppError>>,
    ran: Ran,
    http: StatusCode,
}

impl From<ErrorKind> for Failure {
    fn from(kind: ErrorKind) -> Self {
        let error = CallError::Platform(kind.into());
        let ran = error.ran();
        Self::new(to_status(error.clone(), false), Some(error), ran)
    }
}

impl From<Told> for Failure {
    fn from(Told { status, cut }: Told) -> Self {
        let error = cut.or_else(|| from_status(&status));
        let ran = error.as_ref().map_or(Ran::Unknown, CallError::ran);
        Self::new(status, error, ran)
    }
}

impl Failure {
    fn new(status: Status, error: Option<CallError<AppError>>, ran: Ran) -> Self {
        let http = StatusCode::from_u16(in_connect(status.code()).1).expect("a status of three digits");
        Self(Box::new(Failed { status, error, ran, http }))
    }

    /// A request that breaks the rules of HTTP or Connect.
    pub(super) fn early(code: Code, message: String) -> Self {
        Self::new(Status::new(code, message), None, Ran::No)
    }

    /// Overrides the HTTP status that follows from the gRPC code.
    pub(super) fn with_status(mut self, http: StatusCode) -> Self {
        self.0.http = http;
        self
    }

    pub(super) fn into_response(self) -> Response<Body> {
        let Self(failed) = self;
        let mut response = line(failed.json().to_string().as_bytes());
        *response.status_mut() = failed.http;
        let headers = response.headers_mut();
        for name in [KIND, GRAIN] {
            let value = failed.status.metadata().get(name);
            if let Some(Ok(value)) = value.map(|value| HeaderValue::from_bytes(value.as_bytes())) {
                headers.insert(name, value);
            }
        }
        if let Some(wait) = retry_after(&failed.status) {
            headers.insert(header::RETRY_AFTER, (wait.as_secs() + u64::from(wait.subsec_nanos() > 0)).into());
        }
        match failed.http {
            StatusCode::UNAUTHORIZED => {
                headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"))
            }
            StatusCode::METHOD_NOT_ALLOWED => headers.insert(header::ALLOW, HeaderValue::from_static("POST")),
            _ => None,
        };
        response
    }
}

impl Failed {
    /// Connect's `code`, `message` and `details`, and beside them the fields of docs/errors.md.
    fn json(&self) -> Value {
        let ran = match self.ran {
            Ran::No => "no",
            Ran::Yes => "yes",
            Ran::Unknown => "unknown",
        };
        let code = in_connect(self.status.code()).0;
        let mut json = json!({ "code": code, "message": self.status.message(), "ran": ran });
        match &self.error {
            Some(CallError::App(error)) => {
                json["kind"] = "App".into();
                json["error"] = error_to_json(error);
                json["message"] = match error {
                    AppError::Refusal(refusal) => refusal.message.clone().into(),
                    AppError::Encoded(_) => json["error"].to_string().into(),
                };
            }
            Some(CallError::Platform(error)) => {
                json["kind"] = error.kind().name().into();
                if let Some(grain) = error.grain() {
                    json["grain"] = grain.to_string().into();
                }
            }
            None => {}
        }
        if let Some(wait) = retry_after(&self.status) {
            json["retry_after_ms"] = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX).into();
        }
        let base64 = base64::prelude::BASE64_STANDARD_NO_PAD;
        let detail =
            |(name, bytes): (String, Vec<u8>)| json!({ "type": name, "value": base64.encode(bytes) });
        let details: Vec<_> = details_of(&self.status).into_iter().map(detail).collect();
        if !details.is_empty() {
            json["details"] = details.into();
        }
        json
    }
}

/// Connect's name for a code, and its HTTP status.
fn in_connect(code: Code) -> (&'static str, u16) {
    match code {
        Code::Cancelled => ("canceled", 499),
        Code::Ok | Code::Unknown => ("unknown", 500),
        Code::InvalidArgument => ("invalid_argument", 400),
        Code::DeadlineExceeded => ("deadline_exceeded", 504),
        Code::NotFound => ("not_found", 404),
        Code::AlreadyExists => ("already_exists", 409),
        Code::PermissionDenied => ("permission_denied", 403),
        Code::ResourceExhausted => ("resource_exhausted", 429),
        Code::FailedPrecondition => ("failed_precondition", 400),
        Code::Aborted => ("aborted", 409),
        Code::OutOfRange => ("out_of_range", 400),
        Code::Unimplemented => ("unimplemented", 501),
        Code::Internal => ("internal", 500),
        Code::Unavailable => ("unavailable", 503),
        Code::DataLoss => ("data_loss", 500),
        Code::Unauthenticated => ("unauthenticated", 401),
    }
}

/// A JSON response that ends with a newline, so that a shell's prompt starts on its own line.
fn line(json: &[u8]) -> Response<Body> {
    whole([json, b"\n"].concat().into(), JSON)
}

fn whole(body: Bytes, content_type: HeaderValue) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(body)));
    response.headers_mut().insert(header::CONTENT_TYPE, content_type);
    response
}
