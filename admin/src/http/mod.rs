//! Plain HTTP on the admin listener, for load balancers, kubelets and metrics collectors. gRPC passes through.
//!
//! - `pages`: the paths and their responses. `signs`: the state behind the probes.
//! - `scrape_cache`: one metrics text for all scrapes within a second.
//! - `console`: the web page for operators.

mod console;
mod pages;
mod scrape_cache;

use std::{
    sync::Arc,
    task::{Context, Poll},
};

use bytes::Bytes;
#[doc(hidden)]
pub use console::{PortService, ProgramPage, ProgramPages, with_console, with_console_and_pages};
use futures::future::{BoxFuture, FutureExt as _, ready};
use http::{HeaderMap, Method, Request, Response, StatusCode};
pub use pages::{Answer, Pages};
use tonic::body::Body;
use tower::{Layer, Service};

/// Answers GET and HEAD from [`Pages`], in front of gRPC services.
#[derive(Clone)]
pub struct HttpLayer(Arc<Pages>);

impl Pages {
    /// A layer that serves these pages in front of a listener's other services.
    pub fn layer(self) -> HttpLayer {
        HttpLayer(Arc::new(self))
    }
}

impl<S> Layer<S> for HttpLayer {
    type Service = WithPages<S>;
    fn layer(&self, inner: S) -> WithPages<S> {
        WithPages { inner, pages: self.0.clone() }
    }
}

/// Services behind [`Pages`].
#[derive(Clone)]
pub struct WithPages<S> {
    inner: S,
    pages: Arc<Pages>,
}

impl<S> Service<Request<Body>> for WithPages<S>
where
    S: Service<Request<Body>, Response = Response<Body>>,
    S::Future: Send + 'static,
    S::Error: Send + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<Response<Body>, S::Error>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let get = matches!(*request.method(), Method::GET | Method::HEAD);
        // The services refuse POSTs without gRPC's content type. They only get HTTP/2, which a web page cannot make a
        // browser use on this port.
        if request.version() >= http::Version::HTTP_2 && (!get || is_grpc(request.headers())) {
            return self.inner.call(request).boxed();
        }
        let answer = if get {
            self.pages.answer(request.uri().path(), request.headers())
        } else {
            Answer::only_gets()
        };
        ready(Ok(response(answer, &request))).boxed()
    }
}

/// Answers a request to a node that has not opened its stores yet. Only `/livez` succeeds.
#[doc(hidden)]
pub fn while_opening(request: &Request<Body>) -> Response<Body> {
    let answer = Answer::while_opening(request.uri().path());
    match is_grpc(request.headers()) {
        true => tonic::Status::unavailable(String::from_utf8_lossy(&answer.text).trim_end()).into_http(),
        false => response(answer, request),
    }
}

fn is_grpc(headers: &HeaderMap) -> bool {
    let value = headers.get(http::header::CONTENT_TYPE).and_then(|v| v.to_str().ok());
    value.is_some_and(|v| v.starts_with("application/grpc"))
}

fn response(answer: Answer, request: &Request<Body>) -> Response<Body> {
    let length = answer.text.len();
    let text = if request.method() == Method::HEAD { Bytes::new() } else { answer.text };
    let mut response = Response::new(Body::new(http_body_util::Full::from(text)));
    *response.status_mut() = answer.status;
    let headers = response.headers_mut();
    headers.insert(http::header::CONTENT_TYPE, http::HeaderValue::from_static(answer.content));
    headers.insert(http::header::CONTENT_LENGTH, length.into());
    if answer.status == StatusCode::METHOD_NOT_ALLOWED {
        headers.insert(http::header::ALLOW, http::HeaderValue::from_static("GET, HEAD"));
    }
    if answer.status == StatusCode::UNAUTHORIZED {
        headers.insert(http::header::WWW_AUTHENTICATE, http::HeaderValue::from_static("Bearer"));
    }
    if request.version() < http::Version::HTTP_2 {
        // One request a connection: an idle one costs a file descriptor, a new one next to nothing.
        headers.insert(http::header::CONNECTION, http::HeaderValue::from_static("close"));
    }
    response
}
