//! Serves the console under `/console/`. Its page is in `admin/page`, and docs/operate/console.md is its manual.
//!
//! - `files`: the page's files, built into the program.
//! - `origin`: refuses requests that another site may have caused.
//! - `bridge`: turns the page's JSON into gRPC requests, which pass the same guard and audit as those of `milletctl`.
//! - `program_pages`: the pages that a program has added, and their calls.

mod bridge;
mod files;
mod origin;
#[cfg(test)]
mod page_types;
mod program_pages;

use std::{convert::Infallible, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::FutureExt as _;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt as _, Full};
use millet_ports::grpc::{FIRST_BYTES, HTTP1_ANSWER, discard};
use millet_proto::permission::{Permission, needed};
use millet_proto::status::cause::StatusCause;
pub use program_pages::{ProgramPage, ProgramPages};
use prost_reflect::MethodDescriptor;
use serde_json::json;
use tokio::{sync::Semaphore, time::timeout};
use tonic::{Code, Status, body::Body};
use tower::{ServiceExt as _, service_fn, util::BoxCloneService};

use crate::service::Guard;

/// Everything that the admin port serves.
pub type PortService = BoxCloneService<Request<Body>, Response<Body>, Infallible>;

/// Reads that run at once; others wait. Open pages thus leave half of the fan-outs to `milletctl`.
const READS: usize = 4;
/// The largest request.
const REQUEST_BYTES: usize = 64 * 1024;
/// Leaves time to say so before the port closes an HTTP/1.1 connection.
const ANSWER_TIME: Duration = HTTP1_ANSWER.saturating_sub(Duration::from_secs(1));

/// The headers of every response. The page loads only its own files, cannot turn text into markup, and cannot be framed.
const HEADERS: [(&str, &str); 7] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
    ),
    ("x-frame-options", "DENY"),
    ("x-content-type-options", "nosniff"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "same-origin"),
    ("cache-control", "no-store"),
];

/// Puts the console in front of the port's other services, which are behind `guard`.
pub fn with_console(port: PortService, guard: Guard) -> PortService {
    with_console_and_pages(port, guard, ProgramPages::default())
}

/// As [`with_console`], with a program's own pages.
pub fn with_console_and_pages(port: PortService, guard: Guard, pages: ProgramPages) -> PortService {
    let (reads, pages) = (Arc::new(Semaphore::new(READS)), Arc::new(pages));
    PortService::new(service_fn(move |request: Request<Body>| {
        let (port, path) = (port.clone(), request.uri().path());
        let is_get = matches!(*request.method(), Method::GET | Method::HEAD);
        if request.method() == Method::POST && path.starts_with(program_pages::PREFIX) {
            let call = timeout(ANSWER_TIME, call_for_page(pages.clone(), request, guard.clone()));
            call.map(|answer| match answer.unwrap_or_else(|_| Err(late())) {
                Ok((status, json)) => Ok(response(status, "application/json", json)),
                Err(refusal) => Ok(as_json(Err(refusal))),
            })
            .boxed()
        } else if request.method() == Method::POST && path.starts_with(bridge::PREFIX) {
            let call = timeout(ANSWER_TIME, call(port, request, guard.clone(), reads.clone()));
            call.map(|answer| Ok(as_json(answer.unwrap_or_else(|_| Err(late()))))).boxed()
        } else if is_get && let Some(page) = page(path, &pages) {
            let page = page.map(|body| if request.method() == Method::HEAD { Body::empty() } else { body });
            std::future::ready(Ok(page)).boxed()
        } else {
            port.oneshot(request).boxed()
        }
    }))
}

fn page(path: &str, pages: &ProgramPages) -> Option<Response<Body>> {
    if matches!(path, "/" | "/console") {
        let mut moved = response(StatusCode::FOUND, "text/plain", "the console is at /console/\n".into());
        moved.headers_mut().insert(header::LOCATION, HeaderValue::from_static("console/"));
        return Some(moved);
    }
    let name = path.strip_prefix("/console/")?;
    let (content, text) = files::find(name).or_else(|| pages.file(name))?;
    Some(response(StatusCode::OK, content, text.into()))
}

async fn call(
    port: PortService,
    request: Request<Body>,
    guard: Guard,
    reads: Arc<Semaphore>,
) -> Result<Bytes, Status> {
    let (head, body) = request.into_parts();
    let ((method, head), json) = with_body(admit(head, &guard), body).await?;
    let is_read = needed(head.uri().path()) == Some(Permission::View);
    let _turn = if is_read { reads.acquire().await.ok() } else { None };
    bridge::call(port, method, head, &json).await
}

async fn call_for_page(
    pages: Arc<ProgramPages>,
    request: Request<Body>,
    guard: Guard,
) -> Result<(StatusCode, Bytes), Status> {
    let (head, body) = request.into_parts();
    let (admitted, json) = with_body(pages.admit(&head, &guard), body).await?;
    pages.answer(admitted, json).await
}

/// Reads the body of an admitted request, and discards that of a refused one.
async fn with_body<T>(admitted: Result<T, Status>, mut body: Body) -> Result<(T, Vec<u8>), Status> {
    let admitted = match admitted {
        Ok(admitted) => read(&mut body).await.map(|json| (admitted, json)),
        Err(refusal) => Err(refusal),
    };
    if admitted.is_err() {
        // Unread bytes reset the connection, and a reset ends `kubectl port-forward`.
        discard(body).await;
    }
    admitted
}

/// Decides by the head alone, so that no byte of a refused body is kept.
fn admit(
    head: http::request::Parts,
    guard: &Guard,
) -> Result<(&'static MethodDescriptor, Request<()>), Status> {
    let (method, grpc) = bridge::translate(&head)?;
    let has_token = guard.decide(&grpc)?.is_some();
    origin::check(&head, has_token).map_err(Status::permission_denied)?;
    Ok((method, grpc))
}

async fn read(body: &mut Body) -> Result<Vec<u8>, Status> {
    let whole = async {
        let mut json = Vec::new();
        while let Some(frame) = body.frame().await {
            json.extend_from_slice(&frame.ok()?.into_data().unwrap_or_default());
            if json.len() > REQUEST_BYTES {
                return None;
            }
        }
        Some(json)
    };
    timeout(FIRST_BYTES, whole).await.ok().flatten().ok_or_else(|| {
        Status::invalid_argument(format!(
            "send a request of at most {REQUEST_BYTES} bytes within {FIRST_BYTES:?}"
        ))
    })
}

fn late() -> Status {
    Status::deadline_exceeded(format!("no answer within {ANSWER_TIME:?}; a change may still take effect"))
}

fn as_json(answer: Result<Bytes, Status>) -> Response<Body> {
    let code = match answer.as_ref().map_err(Status::code) {
        Ok(_) => StatusCode::OK,
        Err(Code::Unauthenticated) => StatusCode::UNAUTHORIZED,
        Err(Code::PermissionDenied) => StatusCode::FORBIDDEN,
        Err(Code::NotFound | Code::Unimplemented) => StatusCode::NOT_FOUND,
        Err(Code::InvalidArgument | Code::FailedPrecondition) => StatusCode::BAD_REQUEST,
        Err(Code::ResourceExhausted) => StatusCode::TOO_MANY_REQUESTS,
        // Not 503, which proxies retry: a call may have run.
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR,
    };
    response(code, "application/json", answer.unwrap_or_else(|status| error_json(&status).to_string().into()))
}

/// A grain call that has run and failed says so in `ran`, as a plain POST does.
fn error_json(status: &Status) -> serde_json::Value {
    match (status.code(), StatusCause::of(status)) {
        (Code::Aborted, Some(StatusCause::GrainCallFailed)) => {
            json!({ "message": status.message(), "ran": "yes" })
        }
        _ => json!({ "message": status.message() }),
    }
}

fn response(status: StatusCode, content: &'static str, body: Bytes) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(body)));
    *response.status_mut() = status;
    for (name, value) in HEADERS.into_iter().chain([("content-type", content)]) {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}
