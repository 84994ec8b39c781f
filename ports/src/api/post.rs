//! Calls by a plain POST over HTTP/1.1 or HTTP/2: the unary form of the Connect protocol
//! (<https://connectrpc.com/docs/protocol>), with the key in the path or in the header `millet-key`.
//!
//! `request` rewrites the POST as a gRPC request, and `answer` rewrites the response. Tokens, `outside` marks and
//! limits are checked behind this layer, so they are the same for both protocols. A GET for server-sent events first
//! becomes such a POST, in `get`.

mod answer;
mod get;
mod request;

use std::{
    sync::Arc,
    task::{Context, Poll},
};

use answer::Failure;
pub(crate) use answer::error_as_json;
use futures::{
    FutureExt as _,
    future::{BoxFuture, Either},
};
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, Version, header, request::Parts};
use http_body_util::Full;
use tonic::{Code, body::Body};
use tower::{Layer, Service};

use crate::{
    api::{
        events,
        headers::{Form, HOW},
    },
    grpc::frame::{awaits_continue, discard},
};

/// Marks a request whose body is the bare message, without a gRPC prefix. The response body is bare too. An error
/// response has a gRPC status in its headers, and may have the complete error in its extensions.
#[derive(Clone, Copy)]
pub(crate) struct Unframed;

/// Marks a request that asks for server-sent events.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WantsEvents {
    /// A method that is no stream answers as usual.
    ByPost,
    /// Only a stream method may run. With `needs_token`, a page that is not listed may have sent the request.
    ByGet { needs_token: bool },
}

/// CORS: the request headers that a web page may send.
const ALLOWED_HEADERS: &str = "authorization, content-type, connect-protocol-version, connect-timeout-ms, millet-key, \
                               millet-key-bin, millet-request-id, traceparent, tracestate, x-user-agent, \
                               baggage, sentry-trace, idempotency-key, last-event-id, cache-control";
/// CORS: the response headers that a web page may read.
const EXPOSED_HEADERS: &str = "millet-error-kind, millet-error-grain, retry-after";
/// Seconds for which a browser may cache a preflight response: Chromium's maximum.
const PREFLIGHT_AGE: &str = "7200";

/// Translates plain POST to gRPC. The outermost layer of an API listener.
#[derive(Clone, Debug)]
pub struct PlainPost {
    origins: Arc<[String]>,
}

impl PlainPost {
    /// Accepts calls from the web pages at `origins` (`*`: all), and calls without an `Origin`. Other pages are
    /// refused: a browser posts a form to any address without a preflight, even to a developer's local node.
    pub fn new(origins: &[String]) -> Self {
        Self { origins: origins.into() }
    }

    fn allows(&self, origin: &[u8]) -> bool {
        self.origins.iter().any(|listed| listed == "*" || listed.as_bytes().eq_ignore_ascii_case(origin))
    }

    /// Rewrites a GET or POST as a gRPC request. Returns its form, and for a GET the body that takes its own body's place.
    fn rewrite(&self, head: &mut Parts) -> Result<(Form, Option<Body>), Failure> {
        if head.method == Method::GET {
            let needs_token = !head.headers.contains_key(header::ORIGIN)
                && !self.allows(b"*")
                && get::may_be_unlisted(head, |origin| self.allows(origin));
            let args = get::rewrite(head)?;
            head.headers.remove(header::CONTENT_TYPE);
            head.extensions.insert(WantsEvents::ByGet { needs_token });
            return Ok((request::rewrite(head)?, Some(Body::new(Full::new(args)))));
        }
        let form = request::rewrite(head)?;
        if form == Form::Json && accepts_events(&head.headers) {
            head.extensions.insert(WantsEvents::ByPost);
        }
        Ok((form, None))
    }
}

impl<S> Layer<S> for PlainPost {
    type Service = Posted<S>;
    fn layer(&self, inner: S) -> Posted<S> {
        Posted { inner, layer: self.clone() }
    }
}

/// A gRPC service behind [`PlainPost`].
#[derive(Clone, Debug)]
pub struct Posted<S> {
    inner: S,
    layer: PlainPost,
}

impl<S> Service<Request<Body>> for Posted<S>
where
    S: Service<Request<Body>, Response = Response<Body>>,
    S::Future: Send + 'static,
    S::Error: Send + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = Either<S::Future, BoxFuture<'static, Result<Response<Body>, S::Error>>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let content_type = request.headers().get(header::CONTENT_TYPE);
        let is_grpc = content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"));
        if is_grpc && request.version() == Version::HTTP_2 {
            return Either::Left(self.inner.call(request));
        }
        let (mut head, body) = request.into_parts();
        let origin = head.headers.get(header::ORIGIN).cloned();
        let page = origin.clone().filter(|origin| self.layer.allows(origin.as_bytes()));
        let gets_events = head.method == Method::GET && accepts_events(&head.headers);
        let decided = match origin {
            Some(origin) if page.is_none() => Err(unlisted(&origin).into_response()),
            Some(_) if head.method == Method::OPTIONS => Err(preflight()),
            _ if head.method != Method::POST && !gets_events => Err(only_post(head.version)),
            _ => self.layer.rewrite(&mut head).map_err(Failure::into_response),
        };
        let answer = match decided {
            Ok((form, query)) => {
                let answered = self.inner.call(Request::from_parts(head, query.unwrap_or(body)));
                async move { Ok(answer::rewrite(answered.await?, form, gets_events).await) }.boxed()
            }
            Err(response) if awaits_continue(&head.headers) => std::future::ready(Ok(response)).boxed(),
            Err(response) => discard(body).map(|()| Ok(response)).boxed(),
        };
        Either::Right(answer.map(|answer| answer.map(|response| with_cors(response, page))).boxed())
    }
}

/// Whether events are all that the caller accepts. One that also accepts JSON gets a page, as any POST does.
fn accepts_events(headers: &HeaderMap) -> bool {
    let accepted = headers.get(header::ACCEPT);
    accepted.is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(events::CONTENT_TYPE.as_bytes()))
}

fn unlisted(origin: &HeaderValue) -> Failure {
    let origin: String = String::from_utf8_lossy(origin.as_bytes()).chars().take(256).collect();
    let message = format!("the page at {origin:?} may not call this node; list it in node.api_origins");
    Failure::early(Code::PermissionDenied, message)
}

/// Refuses an HTTP method other than POST. Closes an HTTP/1.1 connection.
fn only_post(version: Version) -> Response<Body> {
    let message =
        format!("only POST calls a grain; {HOW}, or GET a stream with accept: {}", events::CONTENT_TYPE);
    let failure = Failure::early(Code::Unimplemented, message);
    let mut response = failure.with_status(StatusCode::METHOD_NOT_ALLOWED).into_response();
    let headers = response.headers_mut();
    headers.insert(header::ALLOW, HeaderValue::from_static("POST"));
    if version != Version::HTTP_2 {
        headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

/// The response to a CORS preflight.
fn preflight() -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    let headers = response.headers_mut();
    headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("GET, POST"));
    headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, HeaderValue::from_static(ALLOWED_HEADERS));
    headers.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static(PREFLIGHT_AGE));
    response
}

/// Adds the CORS headers that let the calling page read the response.
fn with_cors(mut response: Response<Body>, origin: Option<HeaderValue>) -> Response<Body> {
    if let Some(origin) = origin {
        let headers = response.headers_mut();
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static(EXPOSED_HEADERS));
        headers.insert(header::VARY, HeaderValue::from_static("origin"));
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_preflight_allows_the_headers_that_tracing_libraries_add() {
        let response = preflight();
        let allowed = response.headers()[header::ACCESS_CONTROL_ALLOW_HEADERS].to_str().expect("text");
        for name in ["traceparent", "tracestate", "baggage", "sentry-trace"] {
            assert!(allowed.split(", ").any(|other| other == name), "{name} is not in {allowed}");
        }
    }
}
