//! A tower layer that follows the gRPC specification where tonic does not: for a wrong content type or a malformed
//! `grpc-timeout` (tonic runs the call), a deadline (tonic answers CANCELLED) and a panic (tonic resets the stream). It
//! also trims status headers to a size that clients accept. It never interprets a status message.

use std::{
    panic::AssertUnwindSafe,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use futures::{FutureExt as _, future::BoxFuture};
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode};
use millet_core::{CallError, ErrorKind, limits};
use millet_proto::status::{fit, to_status};
use tonic::{Code, Status};

use crate::grpc::{frame::discard_request, standard_services::replace, timeout};

/// The layer. One per listener: it numbers the panics it has seen.
#[derive(Clone, Debug)]
pub struct Repair {
    panics: Arc<AtomicU64>,
    default: Duration,
    unhurried: &'static str,
    also_unhurried: &'static [&'static str],
    /// Maps OUT_OF_RANGE, tonic's code for an oversized message. Off for `api`, where a grain may return that code.
    is_inner: bool,
}

impl Default for Repair {
    /// For callers from outside.
    fn default() -> Self {
        Self {
            panics: Arc::default(),
            default: limits::DEFAULT_DEADLINE,
            unhurried: "",
            also_unhurried: &[],
            is_inner: false,
        }
    }
}

impl Repair {
    /// For calls between nodes, which enforce their own time limits and mostly omit `grpc-timeout`. Without the header
    /// the limit is [`limits::MAX_DEADLINE`], or none for the path `unhurried`.
    pub fn inner(unhurried: &'static str) -> Self {
        Self { default: limits::MAX_DEADLINE, unhurried, is_inner: true, ..Self::default() }
    }

    /// Gives these paths no default limit either.
    pub fn also_unhurried(self, paths: &'static [&'static str]) -> Self {
        Self { also_unhurried: paths, ..self }
    }

    fn is_unhurried(&self, path: &str) -> bool {
        path == self.unhurried || self.also_unhurried.contains(&path)
    }
}

impl<S> tower::Layer<S> for Repair {
    type Service = Repaired<S>;
    fn layer(&self, inner: S) -> Repaired<S> {
        Repaired { inner, layer: self.clone() }
    }
}

/// A service behind [`Repair`].
#[derive(Clone, Debug)]
pub struct Repaired<S> {
    inner: S,
    layer: Repair,
}

impl<S, A, B> tower::Service<Request<A>> for Repaired<S>
where
    S: tower::Service<Request<A>, Response = Response<B>> + Clone + Send + 'static,
    S::Future: Send,
    S::Error: Send,
    A: http_body::Body<Data = Bytes> + Send + 'static,
    A::Error: Send,
    B: Default + Send + 'static,
{
    type Response = Response<B>;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<Response<B>, S::Error>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: Request<A>) -> Self::Future {
        let refuse = |request: Request<A>, response| {
            let answer = async move {
                discard_request(request).await;
                Ok(response)
            };
            answer.boxed()
        };
        if !is_grpc(request.headers()) {
            let mut response = Response::new(B::default());
            *response.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
            return refuse(request, response);
        }
        let is_for_grain = !self.layer.is_inner && !request.uri().path().starts_with("/grpc.");
        let wanted = if is_for_grain { timeout::of_grain_call } else { timeout::in_header };
        let limit = match wanted(request.headers()) {
            Ok(Some(limit)) => Some(limit),
            Ok(None) if self.layer.is_unhurried(request.uri().path()) => None,
            Ok(None) => Some(self.layer.default),
            Err(kind) => return refuse(request, refused(kind, false)),
        };
        // The limit covers only the response's head, so it does not end a streaming watch.
        let (panics, is_inner) = (Arc::clone(&self.layer.panics), self.layer.is_inner);
        let path = request.uri().path().to_owned();
        let answer = AssertUnwindSafe(self.inner.call(request)).catch_unwind();
        async move {
            let answered = match limit {
                Some(limit) => {
                    tokio::time::timeout(timeout::for_answer(limit), answer).await.map_err(|_| limit)
                }
                None => Ok(answer.await),
            };
            match answered {
                Ok(Ok(Ok(mut response))) => {
                    if is_inner {
                        replace(&mut response, Code::OutOfRange, Code::ResourceExhausted);
                    }
                    fit(response.headers_mut());
                    Ok(response)
                }
                Ok(Ok(Err(e))) => Err(e),
                Ok(Err(_)) => {
                    let id = panics.fetch_add(1, Ordering::Relaxed);
                    tracing::error!(id = format_args!("{id:016x}"), path, "a service panicked");
                    Ok(refused(ErrorKind::Panicked { id }, false))
                }
                Err(limit) => {
                    let why = format!("no answer within the deadline of {limit:?}");
                    Ok(refused(ErrorKind::Unknown { why }, true))
                }
            }
        }
        .boxed()
    }
}

/// tonic's generated services take every content type.
fn is_grpc(headers: &HeaderMap) -> bool {
    let value = headers.get(http::header::CONTENT_TYPE).and_then(|v| v.to_str().ok());
    value.is_some_and(|v| v.starts_with("application/grpc"))
}

fn refused<B: Default>(kind: ErrorKind, late: bool) -> Response<B> {
    answer(&to_status(CallError::Platform(kind.into()), late))
}

fn answer<B: Default>(status: &Status) -> Response<B> {
    let mut response = Response::new(B::default());
    let headers = response.headers_mut();
    headers.insert(http::header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    if status.add_header(headers).is_err() {
        headers.insert("grpc-status", HeaderValue::from_static("2"));
    }
    response
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http_body_util::Empty;
    use tower::{Layer as _, ServiceExt as _};

    use super::*;

    async fn slow(_: Request<Empty<Bytes>>) -> Result<Response<()>, Infallible> {
        // tidy: sleep: the clock is paused
        tokio::time::sleep(limits::MAX_DEADLINE * 100).await;
        Ok(Response::new(()))
    }

    #[tokio::test(start_paused = true)]
    async fn only_its_caller_limits_an_unhurried_call() {
        for (path, named, is_cut) in
            [("/a", None, false), ("/b", None, false), ("/b", Some("5S"), true), ("/c", None, true)]
        {
            let mut request = Request::post(path).header("content-type", "application/grpc");
            if let Some(named) = named {
                request = request.header("grpc-timeout", named);
            }
            let service = Repair::inner("/a").also_unhurried(&["/b"]).layer(tower::service_fn(slow));
            let response = service.oneshot(request.body(Empty::<Bytes>::new()).unwrap()).await.unwrap();
            assert_eq!(response.headers().contains_key("grpc-status"), is_cut, "{path} {named:?}");
        }
    }
}
