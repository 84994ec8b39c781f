//! Turns the head of a plain POST into that of a gRPC call. Pure; the body stays as it is.

use base64::Engine as _;
use http::{HeaderMap, HeaderValue, StatusCode, header, request::Parts};
use millet_core::{ErrorKind, limits};
use percent_encoding::percent_decode_str;
use tonic::Code;

use super::{Unframed, answer::Failure};
use crate::api::headers::{FORM, Form, HOW, KEY, KEY_BIN};

/// Connect's deadline, in milliseconds.
const TIMEOUT: &str = "connect-timeout-ms";

pub(super) fn rewrite(head: &mut Parts) -> Result<Form, Failure> {
    let Some(form) = form(&head.headers).filter(|_| !head.uri.path().starts_with("/grpc.")) else {
        let message = format!("{HOW} as application/json; gRPC, its health and its reflection need HTTP/2");
        return Err(
            Failure::early(Code::Unimplemented, message).with_status(StatusCode::UNSUPPORTED_MEDIA_TYPE)
        );
    };
    let encoding = head.headers.get(header::CONTENT_ENCODING);
    if encoding.is_some_and(|encoding| !encoding.as_bytes().eq_ignore_ascii_case(b"identity")) {
        let message =
            "the body is compressed; turn the client's compression off, or send content-encoding identity";
        return Err(Failure::early(Code::Unimplemented, message.into()));
    }
    if head.uri.query().is_some() {
        return Err(bad("arguments go in the body, not behind a \"?\"; in a key, write it as %3F"));
    }
    take_key(head)?;
    take_timeout(&mut head.headers)?;
    let grpc = if form == Form::Json { "application/grpc+json" } else { "application/grpc" };
    head.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(grpc));
    head.headers.remove(FORM);
    head.extensions.insert(Unframed);
    Ok(form)
}

fn form(headers: &HeaderMap) -> Option<Form> {
    let Some(value) = headers.get(header::CONTENT_TYPE) else { return Some(Form::Json) };
    match value.to_str().ok()?.split(';').next()?.trim().to_ascii_lowercase().as_str() {
        // `curl -d` sends the form content type by default.
        "application/json" | "application/x-www-form-urlencoded" => Some(Form::Json),
        "application/proto" => Some(Form::Binary),
        _ => None,
    }
}

/// Moves a key from the path to the metadata. The key is all text between interface and method, slashes included.
fn take_key(head: &mut Parts) -> Result<(), Failure> {
    let has_header = head.headers.contains_key(KEY) || head.headers.contains_key(KEY_BIN);
    let path = head.uri.path().strip_prefix('/').and_then(|path| path.split_once('/'));
    let Some((interface, rest)) = path else { return Err(bad(&format!("the path names no method; {HOW}"))) };
    // The API knows whether the method needs a key.
    let Some((key, method)) = rest.rsplit_once('/') else { return Ok(()) };
    if has_header {
        let why = format!("there is a key in the path and one in the header {KEY}; leave one out");
        return Err(ErrorKind::BadKey { why }.into());
    }
    let key = base64::prelude::BASE64_STANDARD_NO_PAD.encode(percent_decode_str(key).collect::<Vec<_>>());
    head.uri = format!("/{interface}/{method}").parse().map_err(|_| bad(HOW))?;
    head.headers.insert(KEY_BIN, HeaderValue::try_from(key).expect("base64 is ASCII"));
    Ok(())
}

fn take_timeout(headers: &mut HeaderMap) -> Result<(), Failure> {
    let Some(value) = headers.remove(TIMEOUT) else { return Ok(()) };
    let digits =
        value.to_str().ok().filter(|text| text.len() <= 10 && text.bytes().all(|b| b.is_ascii_digit()));
    let ms: u128 = digits
        .and_then(|digits| digits.parse().ok())
        .ok_or_else(|| bad(&format!("{TIMEOUT} is a number of milliseconds, 1 to 10 digits")))?;
    let timeout = format!("{}m", ms.min(limits::LONGEST_DEADLINE.as_millis()));
    headers.insert("grpc-timeout", HeaderValue::try_from(timeout).expect("digits and a letter"));
    Ok(())
}

pub(super) fn bad(why: &str) -> Failure {
    ErrorKind::BadArgument { why: why.to_owned() }.into()
}
