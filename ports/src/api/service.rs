//! The one dynamic gRPC service: `/{interface}/{method}` for every interface of the registry.
//!
//! The metadata has the key (`millet-key`, or `millet-key-bin` if it is not printable ASCII), the deadline
//! (`grpc-timeout`) and a request id for retries (`millet-request-id` or `idempotency-key`). The content type
//! `application/grpc+json` or `millet-form: json` selects JSON. W3C `traceparent` and `tracestate` are forwarded.
//! Arguments are checked first. The activation owns the turn, so a caller that disconnects loses only the answer.

use std::{
    convert::Infallible,
    pin::{Pin, pin},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll},
};

use base64::Engine as _;
use bytes::Bytes;
use futures::{FutureExt as _, future::BoxFuture};
use http::{HeaderMap, Method as Verb, Request, Response, StatusCode, request::Parts};
use millet_core::{
    AppError, Call, CallError, Caller, Clock, ErrorKind, GrainId, Outcome, Refusal, RequestId, limits,
    trace::{TRACEPARENT, TRACESTATE, TraceParent, tracestate},
    wait::yield_once,
    world::Entropy,
};
use millet_proto::status::{Told, tell, to_status};
use tokio::sync::Semaphore;
use tonic::{Code, Status, body::Body};

use crate::{
    api::{
        byte_budget::{API_BYTES, MEMORY_DIVISOR, Reservation, overloaded},
        events::{self, Position},
        headers::{Form, HOW, KEY, KEY_BIN},
        interfaces::{CodeOf, Interface, Interfaces, KeyOf, Method, Types},
        json,
        post::WantsEvents,
        protocol::Protocol,
        streaming::{Ends, Framing, Opened, Streams},
        validate,
    },
    grpc::{
        Authenticated,
        frame::{Unread, awaits_continue, discard},
        timeout,
    },
};

/// The most calls in flight on one API listener; more are `Overloaded`. Each costs a few KiB beside its message.
pub const API_CALLS: usize = 16_384;

/// The dynamic service. Cheap to clone.
#[derive(Clone)]
pub struct Api(Arc<Inner>);

struct Inner {
    interfaces: Arc<Interfaces>,
    caller: Arc<dyn Caller>,
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
    calls: Semaphore,
    bytes: Semaphore,
    streams: Arc<Streams>,
    /// Only methods that are marked for outside callers may be called.
    secured: bool,
    /// Counts refused calls of unmarked methods.
    denied_calls: AtomicU64,
}

impl Api {
    /// Serves `interfaces` through `caller`. If `secured`, serves only the methods that are marked for outside callers.
    pub fn new(
        interfaces: Arc<Interfaces>,
        caller: Arc<dyn Caller>,
        clock: Arc<dyn Clock>,
        entropy: Arc<dyn Entropy>,
        secured: bool,
    ) -> Self {
        let (calls, bytes) = (Semaphore::new(API_CALLS), Semaphore::new(API_BYTES));
        let denied_calls = AtomicU64::new(0);
        let streams = Streams::new(caller.clone(), clock.clone(), entropy.clone());
        Self(Arc::new(Inner {
            interfaces,
            caller,
            clock,
            entropy,
            calls,
            bytes,
            streams,
            secured,
            denied_calls,
        }))
    }

    /// Shrinks [`API_BYTES`] to fit the process's memory limit in bytes, if it has one. Call this before serving.
    #[must_use]
    pub fn within(self, memory: Option<u64>) -> Self {
        let excess = API_BYTES - limits::share(API_BYTES, memory, MEMORY_DIVISOR);
        self.0.bytes.forget_permits(excess);
        self.0.streams.bytes.forget_permits(excess);
        self
    }

    /// Ends all streams with `Unavailable` when `closing` resolves. Ends a stream with `Unauthenticated` when
    /// `is_shut_out`, which sees its request's headers before each page. Call this once, before serving.
    #[must_use]
    pub fn ending_streams(
        self,
        closing: impl Future<Output = ()> + Send + 'static,
        is_shut_out: impl Fn(&HeaderMap) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.0
            .streams
            .ends
            .get_or_init(|| Ends { closing: closing.boxed().shared(), is_shut_out: Box::new(is_shut_out) });
        self
    }

    /// The registry it offers.
    pub fn interfaces(&self) -> &Interfaces {
        &self.0.interfaces
    }
}

impl<B> tower::Service<Request<B>> for Api
where
    B: http_body::Body<Data = Bytes> + Send + 'static,
    B::Error: std::fmt::Display + Send,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let inner = Arc::clone(&self.0);
        async move { Ok(inner.respond(request).await) }.boxed()
    }
}

impl Inner {
    async fn respond<B>(&self, request: Request<B>) -> Response<Body>
    where
        B: http_body::Body<Data = Bytes>,
        B::Error: std::fmt::Display,
    {
        if request.method() != Verb::POST {
            return plain(StatusCode::METHOD_NOT_ALLOWED);
        }
        let Some(form) = Form::of(request.headers()) else {
            return plain(StatusCode::UNSUPPORTED_MEDIA_TYPE);
        };
        // Other standard services (channelz, …) get the status that every gRPC server gives.
        if request.uri().path().starts_with("/grpc.") {
            let message = format!("{} is not offered here", request.uri().path());
            return Protocol::Grpc { wants_whole_error: false }
                .failure(grpc_error(Code::Unimplemented, &message), form);
        }
        let (head, body) = request.into_parts();
        let protocol = Protocol::of(&head);
        let sends_no_body = awaits_continue(&head.headers);
        let mut body = pin!(body);
        match self.call(head, body.as_mut(), protocol, form).await {
            Ok(response) => response,
            Err(told) => {
                // After the deadline there is no time left to drain the request.
                if told.status.code() != Code::DeadlineExceeded && !sends_no_body {
                    discard(body).await;
                }
                protocol.failure(told, form)
            }
        }
    }

    async fn call<B>(
        &self,
        head: Parts,
        body: Pin<&mut B>,
        protocol: Protocol,
        form: Form,
    ) -> Result<Response<Body>, Told>
    where
        B: http_body::Body<Data = Bytes>,
        B::Error: std::fmt::Display,
    {
        let _permit = self.calls.try_acquire().map_err(|_| early(overloaded("calls under way")))?;
        let caller =
            timeout::of_grain_call(&head.headers).map_err(early)?.unwrap_or(limits::DEFAULT_DEADLINE);
        let deadline = self.clock.boottime().after(timeout::for_call(caller));
        let (interface, method) = self.interfaces.by_path(head.uri.path()).map_err(early)?;
        let token = head.extensions.get::<Authenticated>();
        self.allow(method, token, head.uri.path()).map_err(early)?;
        let framing = framing(&head, protocol, method).map_err(early)?;
        let target = Target::of(&head.headers, protocol, interface, method).map_err(early)?;
        let chosen = self.interfaces.once.request_id(method.info.id, &head).map_err(early)?;
        let request = chosen.unwrap_or_else(|| RequestId(self.entropy.next_u128()));
        let context = context(&head.headers);

        let left = deadline.since(self.clock.boottime()).min(timeout::for_call(limits::MAX_DEADLINE));
        let mut reservation = Reservation::of(&self.bytes);
        let arrival = tokio::time::timeout(left, protocol.read(&head, body, form, &mut reservation)).await;
        let message = arrival.map_err(|_| arrived_late())?.map_err(unreadable)?;
        let args = method.arguments(message, form).map_err(early)?;
        let target = target.resolve(interface, &args).map_err(early)?;
        let mut call = Call { target, method: method.info.id, args, request, deadline, context };
        if let Some(framing) = framing {
            let (token, method) = (token.cloned(), method.clone());
            let opened = Opened { call, method, framing, token, headers: head.headers };
            return self.stream(opened, protocol, form).map_err(early);
        }
        method.callers.identify(token, &mut call);

        // Lets the server drop a cancelled call before its turn runs. After a pause of this process there may be
        // thousands, which their callers may have retried already.
        yield_once().await;
        let outcome = if self.clock.boottime() < deadline {
            self.caller.call(call).await
        } else {
            Err(CallError::Platform(ErrorKind::DeadlineExceeded { blocker: None }.into()))
        };
        let message = method.answer(outcome, protocol, form, self.clock.boottime() >= deadline)?;
        Ok(protocol.success(message, form))
    }

    /// Opens a stream. A reader of events goes on where its last event has left it.
    fn stream(
        &self,
        mut opened: Opened,
        protocol: Protocol,
        form: Form,
    ) -> Result<Response<Body>, ErrorKind> {
        if opened.framing == Framing::Events {
            match Position::of(&opened.headers) {
                Position::Start => {}
                Position::Before(json) => {
                    opened.call.args = opened.method.arguments(json, form).map_err(|kind| {
                        let why = format!("last-event-id is no id of this stream; leave it out ({kind})");
                        ErrorKind::BadArgument { why }
                    })?;
                }
                Position::AfterLast => return Ok(events::only(events::end())),
                Position::Closed => return Ok(events::no_more()),
            }
        }
        let code_of = opened.method.code_of;
        self.streams.open(opened, move |e| failure(e, code_of, protocol, form, false))
    }

    /// In a secured cluster, refuses a method that is neither marked for outside callers nor open to this token.
    fn allow(&self, method: &Method, token: Option<&Authenticated>, path: &str) -> Result<(), ErrorKind> {
        if method.outside || !self.secured || method.callers.admits(token) {
            return Ok(());
        }
        let is_for_others = method.callers.names.is_some();
        let method = path.trim_start_matches('/').replace('/', ".");
        let count = self.denied_calls.fetch_add(1, Ordering::Relaxed) + 1;
        if is_for_others {
            if count.is_power_of_two() {
                let token = token.map(|token| token.name.as_str());
                tracing::warn!(method, token, count, "a method is not open to its caller's token");
            }
            let method =
                format!("{method} without the role destroy, or a token that the program names for it");
            return Err(ErrorKind::PermissionDenied { method });
        }
        if count.is_power_of_two() {
            tracing::warn!(
                method,
                count,
                "an outside caller asked for a method that is for grains only; to let them, mark it: \
                 option (millet.outside) = true in a .proto, #[outside] on a Rust method"
            );
        }
        Err(ErrorKind::PermissionDenied { method })
    }
}

/// How the response carries a stream; `None` if it has one message. Refuses what a GET may not do.
fn framing(head: &Parts, protocol: Protocol, method: &Method) -> Result<Option<Framing>, ErrorKind> {
    let name = method.info.name;
    match head.extensions.get::<WantsEvents>() {
        Some(WantsEvents::ByGet { needs_token: true })
            if head.extensions.get::<Authenticated>().is_none() =>
        {
            let method =
                format!("{name} by GET from a site or at a host name that node.api_origins does not list");
            Err(ErrorKind::PermissionDenied { method })
        }
        Some(WantsEvents::ByGet { .. }) if !method.streams => {
            Err(ErrorKind::BadArgument { why: format!("{name} is no stream, so GET cannot call it; {HOW}") })
        }
        _ if !method.streams => Ok(None),
        Some(WantsEvents::ByGet { .. } | WantsEvents::ByPost) => Ok(Some(Framing::Events)),
        None => Ok(Form::of(&head.headers).filter(|_| protocol.carries_streams()).map(Framing::Grpc)),
    }
}

/// The called grain, as far as the request's head identifies it.
enum Target {
    Known(GrainId),
    KeyInArguments(KeyOf),
}

impl Target {
    fn of(
        headers: &HeaderMap,
        protocol: Protocol,
        interface: &Interface,
        method: &Method,
    ) -> Result<Self, ErrorKind> {
        let has_key = [KEY, KEY_BIN].iter().any(|name| headers.contains_key(*name));
        match method.key_of.filter(|_| !has_key) {
            Some(key_of) => Ok(Self::KeyInArguments(key_of)),
            None if protocol == Protocol::Post && !has_key => Err(ErrorKind::BadKey {
                why: format!("no key; {HOW}, or name the grain in the header {KEY}"),
            }),
            None => interface.grain(&key(headers)?).map(Self::Known),
        }
    }

    fn resolve(self, interface: &Interface, args: &Bytes) -> Result<GrainId, ErrorKind> {
        match self {
            Self::Known(grain) => Ok(grain),
            Self::KeyInArguments(key_of) => interface.grain(&key_of(args.clone())?.to_string()),
        }
    }
}

impl Method {
    fn arguments(&self, message: Bytes, form: Form) -> Result<Bytes, ErrorKind> {
        match (form, &self.types) {
            (Form::Json, _) => {
                let text = millet_core::text::read(&message).map_err(|e| ErrorKind::BadArgument {
                    why: format!("{}: the JSON {e}", self.info.name),
                })?;
                self.args_from_json(&text)
            }
            (Form::Binary, Types::Protobuf { input, .. }) => match validate::check(input, &message) {
                Ok(()) => Ok(message),
                Err(e) => Err(ErrorKind::BadArgument { why: format!("{}: {e}", self.info.name) }),
            },
            // Rust-first: only the grain's own code knows the types.
            (Form::Binary, Types::Named(_)) => Ok(message),
        }
    }

    fn answer(&self, outcome: Outcome, protocol: Protocol, form: Form, late: bool) -> Result<Bytes, Told> {
        match (outcome, form) {
            (Ok(result), Form::Binary) => Ok(result),
            (Ok(result), Form::Json) => self
                .result_to_json(&result)
                .map(Bytes::from)
                .map_err(|e| tell(CallError::Platform(e.into()), late, None)),
            (Err(e), _) => Err(failure(e, self.code_of, protocol, form, late)),
        }
    }
}

/// How a call's error is told.
fn failure(
    error: CallError<AppError>,
    code_of: Option<CodeOf>,
    protocol: Protocol,
    form: Form,
    late: bool,
) -> Told {
    let code = match (&error, code_of) {
        (CallError::App(e @ AppError::Encoded(_)), Some(code_of)) => code_of(json::error_to_json(e)),
        _ => None,
    };
    let mut told = match (error, form) {
        // The response to a POST carries the complete error in its body.
        (e @ CallError::App(_), _) if protocol == Protocol::Post => {
            Told { status: to_status(e.clone(), late), cut: Some(e) }
        }
        // A JSON caller gets the error's JSON as the status message.
        (CallError::App(e @ AppError::Encoded(_)), Form::Json) => {
            let text = json::error_to_json(&e).to_string();
            let Told { status, cut } = tell(CallError::App(e), late, Some(&text));
            let shown = |_| CallError::App(AppError::Refusal(Refusal::new(status.code().into(), text)));
            Told { cut: cut.map(shown), status }
        }
        (e, _) => tell(e, late, None),
    };
    if let Some(code) = code.map(Code::from).filter(|code| *code != Code::Ok) {
        told.status = Status::with_metadata(code, told.status.message(), told.status.metadata().clone());
    }
    told
}

/// A refusal by gRPC's own rules: there was no call yet.
fn grpc_error(code: Code, why: &str) -> Told {
    Told { status: Status::new(code, why), cut: None }
}

/// An error that occurred before the call was sent.
fn early(kind: ErrorKind) -> Told {
    tell(CallError::Platform(kind.into()), false, None)
}

fn arrived_late() -> Told {
    early(ErrorKind::DeadlineExceeded { blocker: Some("the request's own arrival".into()) })
}

fn unreadable(error: Unread) -> Told {
    match error {
        Unread::Kind(kind) => early(kind),
        Unread::Rules(code, why) => grpc_error(code, why),
    }
}

/// Request context.
type Entries = Arc<Vec<(String, String)>>;

/// Builds the request context from the trace headers alone. A malformed `traceparent` drops both, as W3C specifies.
fn context(headers: &HeaderMap) -> Entries {
    let text = headers.get(TRACEPARENT).and_then(|value| value.to_str().ok());
    let Some(parent) = text.and_then(TraceParent::read) else { return Entries::default() };
    let state = headers.get_all(TRACESTATE).into_iter().map(|value| value.to_str().unwrap_or_default());
    let state = tracestate(state).map(|state| (TRACESTATE.to_owned(), state));
    Arc::new([(TRACEPARENT.to_owned(), parent.to_string())].into_iter().chain(state).collect())
}

/// The key in text form.
fn key(headers: &HeaderMap) -> Result<String, ErrorKind> {
    let bad = |why: String| ErrorKind::BadKey { why };
    if let Some(value) = headers.get(KEY_BIN) {
        let raw = value.as_bytes();
        let raw = raw.strip_suffix(b"==").or_else(|| raw.strip_suffix(b"=")).unwrap_or(raw);
        let bytes = base64::prelude::BASE64_STANDARD_NO_PAD
            .decode(raw)
            .map_err(|e| bad(format!("metadata {KEY_BIN} is not base64: {e}")))?;
        return String::from_utf8(bytes).map_err(|_| bad(format!("metadata {KEY_BIN} is not UTF-8")));
    }
    match headers.get(KEY) {
        Some(value) => std::str::from_utf8(value.as_bytes())
            .map(str::to_owned)
            .map_err(|_| bad(format!("metadata {KEY} is not UTF-8"))),
        None => Err(bad(format!("no key; name the grain in the metadata {KEY}"))),
    }
}

fn plain(status: StatusCode) -> Response<Body> {
    let mut response = Response::new(Body::default());
    *response.status_mut() = status;
    response
}
