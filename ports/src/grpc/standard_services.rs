//! Corrects the status codes that tonic gives for unreadable requests to the health and reflection services.

use std::{
    convert::Infallible,
    task::{Context, Poll},
};

use futures::{TryFutureExt as _, future::MapOk};
use http::{HeaderValue, Request, Response};
use tonic::{Code, body::Body, server::NamedService};
use tower::Service;

/// Wraps a service that never returns OUT_OF_RANGE or INTERNAL itself. tonic uses them for oversized and malformed
/// messages. They become RESOURCE_EXHAUSTED (gRPC's specification) and INVALID_ARGUMENT (docs/errors.md).
#[derive(Clone, Debug)]
pub struct Questions<S>(pub(crate) S);

impl<S: NamedService> NamedService for Questions<S> {
    const NAME: &'static str = S::NAME;
}

type CorrectStatus = fn(Response<Body>) -> Response<Body>;

impl<S> Service<Request<Body>> for Questions<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = MapOk<S::Future, CorrectStatus>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        self.0.call(request).map_ok(|mut response| {
            for (from, to) in
                [(Code::OutOfRange, Code::ResourceExhausted), (Code::Internal, Code::InvalidArgument)]
            {
                replace(&mut response, from, to);
            }
            response
        })
    }
}

/// Replaces one status code by another in a trailers-only response.
pub(crate) fn replace<B>(response: &mut Response<B>, from: Code, to: Code) {
    let code = response.headers().get("grpc-status").map(|code| Code::from_bytes(code.as_bytes()));
    if code == Some(from) {
        response.headers_mut().insert("grpc-status", HeaderValue::from(i32::from(to)));
    }
}
