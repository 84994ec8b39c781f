//! Token authentication. It runs after a listener's limits and before its services. Health checks need no token.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use futures::{
    FutureExt as _,
    future::{BoxFuture, Either},
};
use http::{HeaderMap, Request, Response, header::AUTHORIZATION};
use millet_core::{CallError, ErrorKind};
use tonic::{Status, body::Body};
use tower::{Layer, Service};

use crate::{
    grpc::{Authenticated, Principal},
    security::{Bearer, Current, Denied, Tokens, grant::Holder},
};

/// The path prefix of the health service.
pub const HEALTH: &str = "/grpc.health.v1.Health/";
/// The path prefixes of the reflection services.
pub const REFLECTION: &[&str] =
    &["/grpc.reflection.v1.ServerReflection/", "/grpc.reflection.v1alpha.ServerReflection/"];

/// The tokens that callers of one listener must show, if any.
#[derive(Clone)]
pub struct Access(Option<Arc<Inner>>);

struct Inner {
    tokens: Arc<Current<Tokens>>,
    listener: &'static str,
    denied: AtomicU64,
}

impl Access {
    /// Requires one of `tokens` from callers of `listener`. `None` admits every caller.
    pub fn new(listener: &'static str, tokens: Option<Arc<Current<Tokens>>>) -> Self {
        Self(tokens.map(|tokens| Arc::new(Inner { tokens, listener, denied: AtomicU64::new(0) })))
    }

    /// Authenticates a request. `None`: no token is required.
    ///
    /// # Errors
    /// The reason for the refusal. It is also logged each time the count of refusals doubles.
    /// A token with the role `push`, `metrics` or `support` is [`Denied::Roleless`].
    pub fn bearer(&self, headers: &HeaderMap) -> Result<Option<Bearer>, Denied> {
        self.identify(headers)?
            .map(|(holder, _)| holder.into_bearer())
            .transpose()
            .inspect_err(|denied| self.count(*denied))
    }

    /// Whether the request's token may read the metrics. `None`: no token is required.
    ///
    /// # Errors
    /// The token is missing or invalid.
    #[doc(hidden)]
    pub fn may_scrape(&self, headers: &HeaderMap) -> Result<Option<bool>, Denied> {
        Ok(self.identify(headers)?.map(|(holder, _)| holder.grant.may_scrape()))
    }

    /// As [`Access::bearer`], for every role. It authorizes nothing.
    ///
    /// # Errors
    /// The token is missing or invalid.
    #[doc(hidden)]
    pub fn authenticate(&self, headers: &HeaderMap) -> Result<Option<Authenticated>, Denied> {
        let found = self.identify(headers)?;
        Ok(found.map(|(Holder { grant, name }, principal)| Authenticated {
            principal,
            name,
            role: grant.name(),
        }))
    }

    fn identify(&self, headers: &HeaderMap) -> Result<Option<(Holder, Principal)>, Denied> {
        let Some(inner) = &self.0 else { return Ok(None) };
        let shown = headers.get(AUTHORIZATION).map(http::HeaderValue::as_bytes);
        inner.tokens.get().identify(shown).map(Some).inspect_err(|denied| self.count(*denied))
    }

    fn count(&self, denied: Denied) {
        let Some(inner) = &self.0 else { return };
        let count = inner.denied.fetch_add(1, Ordering::Relaxed) + 1;
        if count.is_power_of_two() {
            tracing::warn!(listener = inner.listener, count, "a caller was not let in: {denied}");
        }
    }
}

/// The status for a failed authentication.
pub fn unauthenticated(why: Denied) -> Status {
    let kind = match why {
        Denied::Busy => {
            ErrorKind::Overloaded { retry_after: Duration::from_secs(1), what: "unknown tokens".into() }
        }
        _ => ErrorKind::Unauthenticated,
    };
    status_with(kind, &format!("not authenticated: {why}"))
}

/// The standard status for `kind`, with a custom message.
fn status_with(kind: ErrorKind, text: &str) -> Status {
    let status = millet_proto::status::to_status(CallError::Platform(kind.into()), false);
    let details = status.details().to_vec().into();
    Status::with_details_and_metadata(status.code(), text, details, status.metadata().clone())
}

/// Discards a refused request and answers with `status`.
#[doc(hidden)]
pub async fn turned_away<E>(request: Request<Body>, status: Status) -> Result<Response<Body>, E> {
    crate::grpc::discard_request(request).await;
    Ok(status.into_http())
}

/// Whether this caller may call this path of the API, and who it is.
fn decide(access: &Access, headers: &HeaderMap, path: &str) -> Result<Option<Authenticated>, Status> {
    if path.starts_with(HEALTH) {
        return Ok(None);
    }
    let Some((holder, principal)) = access.identify(headers).map_err(unauthenticated)? else {
        return Ok(None);
    };
    let is_reflection = REFLECTION.iter().any(|r| path.starts_with(r));
    let Some(why) = holder.grant.refusal(path, is_reflection) else {
        return Ok(Some(Authenticated { principal, name: holder.name, role: holder.grant.name() }));
    };
    let method: String = path.trim_start_matches('/').replace('/', ".").chars().take(128).collect();
    let text = format!("not allowed to call {method}: {why}");
    Err(status_with(ErrorKind::PermissionDenied { method }, &text))
}

impl<S> Layer<S> for Access {
    type Service = Checked<S>;
    fn layer(&self, inner: S) -> Checked<S> {
        Checked { access: self.clone(), inner }
    }
}

/// Services behind [`Access`].
#[derive(Clone)]
pub struct Checked<S> {
    access: Access,
    inner: S,
}

impl<S, B> Service<Request<B>> for Checked<S>
where
    B: hyper::body::Body<Data = bytes::Bytes, Error: Into<Box<dyn std::error::Error + Send + Sync>>>
        + Send
        + 'static,
    S: Service<Request<B>, Response = Response<Body>>,
    S::Error: 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = Either<S::Future, BoxFuture<'static, Result<S::Response, S::Error>>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, mut request: Request<B>) -> Self::Future {
        match decide(&self.access, request.headers(), request.uri().path()) {
            Ok(caller) => {
                if let Some(caller) = caller {
                    request.extensions_mut().insert(caller);
                }
                Either::Left(self.inner.call(request))
            }
            Err(status) => Either::Right(turned_away(request.map(Body::new), status).boxed()),
        }
    }
}
