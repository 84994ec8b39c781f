//! The client: where a call goes, how long it may take, and what its failure means.

use std::{
    collections::{HashMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use http::uri::PathAndQuery;
use millet_core::{
    CallError, ErrorKind, Key, Method, Outcome, PlatformError, RequestId, Secret, Service, limits,
    retries::{Budget, Tries, is_repeatable},
};
use millet_proto::status::{WHOLE, from_message};
use parking_lot::{Mutex, RwLock};
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep},
};
use tonic::{
    Code, Request, Status,
    metadata::{AsciiMetadataValue, BinaryMetadataValue},
    transport,
};

use crate::{
    Tls,
    dial::{BadAddress, endpoint},
    endpoint::{Endpoint, Endpoints, Unsent, never_sent},
    failure::{Failure, for_people, meaning, reason, refused, unknown},
    options::Options,
    wire::Plain,
};

/// Result bytes that a client takes beside the message limit: framing.
const SLACK_BYTES: usize = 64 * 1024;
/// How often a call goes back to addresses whose connections were closed under it. More than once: the closed one may
/// be handed out again before its end is known everywhere.
const REOPENED: usize = 3;
/// With less time, a repeat would likely turn "did not run" into `Unknown`.
const SHORTEST_TRY: Duration = Duration::from_millis(100);
/// Paths remembered; a program has a method or two per grain type.
const PATHS: usize = 4096;

/// Calls grains from outside the cluster through any of its nodes. Cheap to clone.
#[derive(Clone)]
pub struct Client {
    inner: Arc<Inner>,
    repeats: bool,
}

struct Inner {
    endpoints: Endpoints,
    places: Semaphore,
    paths: Mutex<HashMap<(&'static str, &'static str), PathAndQuery>>,
    requests: Requests,
    budget: Mutex<Budget<Instant>>,
    authorization: RwLock<Option<AsciiMetadataValue>>,
}

impl Client {
    /// A client of the nodes whose API listeners are at `addresses` (`host:port`). Connections are made
    /// on first use. Call it within a tokio runtime.
    ///
    /// # Errors
    /// An address does not parse, or there is none; a token would leave this machine in plaintext.
    pub fn connect<A: AsRef<str>>(addresses: impl IntoIterator<Item = A>) -> Result<Self, BadAddress> {
        Self::with(addresses, &Options::default())
    }

    /// As [`Client::connect`], with other options.
    ///
    /// # Errors
    /// As [`Client::connect`].
    pub fn with<A: AsRef<str>>(
        addresses: impl IntoIterator<Item = A>,
        options: &Options,
    ) -> Result<Self, BadAddress> {
        let tls = options.authority.as_deref().map(Tls::new).transpose().map_err(BadAddress::Authority)?;
        let all: Vec<Endpoint> = addresses
            .into_iter()
            .map(|a| endpoint(a.as_ref(), options, tls.as_ref()))
            .collect::<Result<_, _>>()?;
        Self::of(all, options)
    }

    /// A client over channels that the caller has made, each with the address it leads to: for networks
    /// that are not the system's, a simulated one among them. Of the options, only `in_flight` and `token` count.
    ///
    /// # Errors
    /// There is no channel.
    pub fn over(
        channels: impl IntoIterator<Item = (String, transport::Channel)>,
        options: &Options,
    ) -> Result<Self, BadAddress> {
        let all = channels.into_iter().map(|(address, channel)| Endpoint::new(address, channel)).collect();
        Self::of(all, options)
    }

    fn of(all: Vec<Endpoint>, options: &Options) -> Result<Self, BadAddress> {
        if all.is_empty() {
            return Err(BadAddress::None);
        }
        let inner = Arc::new(Inner {
            endpoints: Endpoints::new(all),
            places: Semaphore::new(options.in_flight.clamp(1, Semaphore::MAX_PERMITS)),
            paths: Mutex::default(),
            requests: Requests::new(),
            authorization: RwLock::default(),
            budget: Mutex::default(),
        });
        let client = Self { inner, repeats: true };
        options.token.as_ref().map_or(Ok(()), |token| client.set_token(token))?;
        Ok(client)
    }

    /// A client on the same connections that repeats no call: each runs one turn at most.
    #[must_use]
    pub fn without_repeats(&self) -> Self {
        Self { inner: self.inner.clone(), repeats: false }
    }

    /// Shows another token from the next call on: tokens expire.
    ///
    /// # Errors
    /// [`BadAddress::Token`] and [`BadAddress::Exposed`]; the old one stays.
    pub fn set_token(&self, token: &Secret) -> Result<(), BadAddress> {
        if let Some(address) = self.inner.endpoints.exposed() {
            return Err(BadAddress::Exposed { address: address.to_owned() });
        }
        *self.inner.authorization.write() = Some(bearer(token)?);
        Ok(())
    }

    /// Calls a method of a grain and waits for its end, at most `deadline` (itself at most
    /// [`limits::MAX_DEADLINE`], unless the type allows more and the call is not repeated). Within that time it repeats a `#[once]` or `#[idempotent]` method through
    /// a failover (docs/requests.md).
    ///
    /// # Errors
    /// The grain's own, or the platform's; `ran()` says whether the turn ran, in any of the tries.
    ///
    /// Cancel safety: dropping the future abandons the reply; a turn that has started runs to its end.
    pub async fn call<M: Method>(
        &self,
        key: impl Into<Key>,
        args: M::Args,
        deadline: Duration,
    ) -> Result<M::Res, CallError<M::Error>> {
        self.call_as::<M>(self.new_request(), key, args, deadline).await
    }

    /// As [`Client::call`], under a request id of the caller's: the same over retries of one deed.
    ///
    /// # Errors
    /// As [`Client::call`].
    ///
    /// Cancel safety: as [`Client::call`].
    pub async fn call_as<M: Method>(
        &self,
        request: RequestId,
        key: impl Into<Key>,
        args: M::Args,
        deadline: Duration,
    ) -> Result<M::Res, CallError<M::Error>> {
        let key = key.into();
        if key.kind() != M::Service::KEYS {
            let why =
                format!("{} has {:?} keys, {key:?} is another kind", M::Service::NAME, M::Service::KEYS);
            return Err(refused(ErrorKind::BadKey { why }));
        }
        let args = M::encode_args(&args).map_err(refused)?;
        let path = self.inner.path(M::Service::NAME, M::INFO.name).map_err(refused)?;
        let outgoing = self.inner.outgoing(path, key, request, args);
        M::decode_result(self.inner.send(outgoing, deadline, self.repeats && is_repeatable::<M>()).await)
    }

    /// Calls a method by name: arguments and result are JSON (proto3-JSON for contract-first grains). The
    /// gateway knows the types; a Rust-first grain's own error comes as JSON in `App`, a contract-first
    /// refusal as its message. It is never repeated, since the client does not know the method's marks.
    ///
    /// # Errors
    /// As [`Client::call`].
    ///
    /// Cancel safety: as [`Client::call`].
    pub async fn call_json(
        &self,
        service: &str,
        key: &str,
        method: &str,
        args: &str,
        deadline: Duration,
    ) -> Result<String, CallError<String>> {
        self.call_json_as(self.new_request(), service, key, method, args, deadline).await
    }

    /// As [`Client::call_json`], under a request id of the caller's.
    ///
    /// # Errors
    /// As [`Client::call`].
    ///
    /// Cancel safety: as [`Client::call`].
    pub async fn call_json_as(
        &self,
        request: RequestId,
        service: &str,
        key: &str,
        method: &str,
        args: &str,
        deadline: Duration,
    ) -> Result<String, CallError<String>> {
        let path = format!("/{service}/{method}");
        let path: PathAndQuery = path
            .parse()
            .map_err(|_| refused(ErrorKind::NoSuchMethod { method: format!("{service:?}.{method:?}") }))?;
        // The gateway knows the kind of key and parses its text form.
        let key = Key::text(key).map_err(refused)?;
        let args = Bytes::copy_from_slice(args.as_bytes());
        let outgoing = Outgoing { json: true, ..self.inner.outgoing(path, key, request, args) };
        let bytes = self.inner.send_json(outgoing, deadline).await?;
        String::from_utf8(bytes.into()).map_err(|e| unknown(format!("the answer is not text: {e}")))
    }

    /// A request id that no other call of any client has.
    pub fn new_request(&self) -> RequestId {
        self.inner.requests.next()
    }
}

/// Numbers requests: 64 random bits per client, then a count.
struct Requests {
    client: u64,
    count: AtomicU64,
}

impl Requests {
    fn new() -> Self {
        use std::hash::{BuildHasher as _, RandomState};
        // std seeds its hashers from the system's entropy, once per thread, and makes each differ. Nothing
        // else goes in: a simulated run has its entropy from a seed, and its process id from nowhere.
        let client = RandomState::new().hash_one(now());
        Self { client, count: AtomicU64::new(1) }
    }
    fn next(&self) -> RequestId {
        RequestId((u128::from(self.client) << 64) | u128::from(self.count.fetch_add(1, Ordering::Relaxed)))
    }
}

/// The timer's own clock, which is what deadlines here are measured on.
fn now() -> Instant {
    sleep(Duration::ZERO).deadline()
}

/// Made from bytes, because a header made from a string must be ASCII, and a token need not be.
fn bearer(token: &Secret) -> Result<AsciiMetadataValue, BadAddress> {
    let mut value = AsciiMetadataValue::try_from(format!("Bearer {}", token.expose()).into_bytes())
        .map_err(|_| BadAddress::Token)?;
    value.set_sensitive(true);
    Ok(value)
}

/// A call ready to leave.
struct Outgoing {
    path: PathAndQuery,
    key: Key,
    request: RequestId,
    args: Bytes,
    json: bool,
    /// The same for all tries, because a request id belongs to its caller.
    authorization: Option<AsciiMetadataValue>,
    /// The endpoint to ask first.
    start: usize,
}

impl Outgoing {
    fn request(&self, left: Duration) -> Request<Bytes> {
        let mut request = Request::new(self.args.clone());
        let metadata = request.metadata_mut();
        let text = self.key.to_string();
        match AsciiMetadataValue::try_from(text.as_str()) {
            Ok(value) if text.bytes().all(|b| b.is_ascii_graphic()) => {
                metadata.insert("millet-key", value);
            }
            _ => {
                metadata.insert_bin("millet-key-bin", BinaryMetadataValue::from_bytes(text.as_bytes()));
            }
        }
        if let Ok(id) = AsciiMetadataValue::try_from(format!("{:032x}", self.request.0)) {
            metadata.insert("millet-request-id", id);
        }
        metadata.insert(WHOLE, AsciiMetadataValue::from_static("1"));
        request.set_timeout(left);
        request
    }
}

impl Inner {
    /// Paths are built once per method.
    fn path(&self, service: &'static str, method: &'static str) -> Result<PathAndQuery, ErrorKind> {
        if let Some(path) = self.paths.lock().get(&(service, method)) {
            return Ok(path.clone());
        }
        let path: PathAndQuery = format!("/{service}/{method}")
            .parse()
            .map_err(|_| ErrorKind::NoSuchMethod { method: format!("{service}.{method}") })?;
        let mut paths = self.paths.lock();
        if paths.len() < PATHS {
            paths.insert((service, method), path.clone());
        }
        Ok(path)
    }

    fn outgoing(&self, path: PathAndQuery, key: Key, request: RequestId, args: Bytes) -> Outgoing {
        let (authorization, start) = (self.authorization.read().clone(), self.endpoints.start());
        Outgoing { path, key, request, args, json: false, authorization, start }
    }

    async fn send(&self, mut outgoing: Outgoing, deadline: Duration, may_repeat: bool) -> Outcome {
        let mut left = deadline.min(if may_repeat { limits::MAX_DEADLINE } else { limits::LONGEST_DEADLINE });
        let (end, mut tries, mut is_repeat) = (now() + left, Tries::new(outgoing.request), false);
        loop {
            let result = self.send_raw(&outgoing, left).await;
            let is_final =
                !may_repeat || (!is_repeat && result.as_ref().is_err_and(Failure::has_found_no_node));
            let error = match result.map_err(Failure::into_error) {
                Err(CallError::Platform(error)) => error,
                answer => {
                    self.budget.lock().answered(is_repeat);
                    return answer;
                }
            };
            if is_final || !self.wait_to_repeat(&mut tries, &error, end).await {
                return Err(tries.error(error).into());
            }
            outgoing.start = outgoing.start.wrapping_add(1);
            (left, is_repeat) = (end.saturating_duration_since(now()), true);
        }
    }

    /// Waits for the call's pause and for the budget. False if the call ends with this error.
    async fn wait_to_repeat(&self, tries: &mut Tries, error: &PlatformError, end: Instant) -> bool {
        let Some(mut asked) = tries.failed(error) else { return false };
        loop {
            let pause = tries.pause().saturating_add(std::mem::take(&mut asked));
            if pause.saturating_add(SHORTEST_TRY) >= end.saturating_duration_since(now()) {
                return false;
            }
            sleep(pause).await;
            if self.budget.lock().take(now()) {
                return true;
            }
        }
    }

    async fn send_json(&self, outgoing: Outgoing, deadline: Duration) -> Result<Bytes, CallError<String>> {
        match self.send_raw(&outgoing, deadline).await {
            Ok(bytes) => Ok(bytes),
            Err(Failure::Status(status)) => Err(for_people(meaning(&status), status.message())),
            Err(Failure::Whole(error)) => Err(for_people(error, "")),
            Err(Failure::Kind(kind)) => Err(refused(kind)),
        }
    }

    async fn send_raw(&self, outgoing: &Outgoing, deadline: Duration) -> Result<Bytes, Failure> {
        let deadline = deadline.min(limits::LONGEST_DEADLINE);
        let end = now() + deadline;
        let sent = AtomicBool::new(false);
        match tokio::time::timeout_at(end, self.attempts(outgoing, end, &sent)).await {
            Ok(answer) => answer,
            Err(_) if sent.load(Ordering::Relaxed) => {
                Err(Failure::Kind(ErrorKind::Unknown { why: format!("no answer within {deadline:?}") }))
            }
            Err(_) => Err(Failure::Kind(ErrorKind::DeadlineExceeded {
                blocker: Some("this client's calls under way".into()),
            })),
        }
    }

    /// Asks one endpoint after the other, as long as the request surely was not sent; then those again that have only
    /// closed a connection.
    async fn attempts(&self, outgoing: &Outgoing, end: Instant, sent: &AtomicBool) -> Result<Bytes, Failure> {
        let Ok(_place) = self.places.acquire().await else {
            return Err(Failure::Kind(ErrorKind::Unavailable { what: "the client was closed".into() }));
        };
        let (mut order, mut again, mut reopened) = (self.endpoints.order(outgoing.start), VecDeque::new(), 0);
        let mut reasons = Vec::new();
        while let Some(endpoint) = order.next().or_else(|| again.pop_front()) {
            let left = end.saturating_duration_since(now());
            if left.is_zero() {
                return Err(Failure::Kind(ErrorKind::DeadlineExceeded { blocker: reasons.pop() }));
            }
            let status = match attempt(endpoint, outgoing, left, sent).await {
                Ok(answer) => {
                    endpoint.answered();
                    return answer.map_err(Failure::Whole);
                }
                Err(status) => status,
            };
            let Some(unsent) = never_sent(&status) else {
                // Only a status that this side has made, of a broken connection, has a source.
                if std::error::Error::source(&status).is_some() && status.code() != Code::Cancelled {
                    endpoint.failed();
                }
                return Err(Failure::Status(status));
            };
            endpoint.failed();
            sent.store(false, Ordering::Relaxed);
            reasons.push(format!("{}: {}", endpoint.address, reason(&status)));
            if unsent == Unsent::Closed && reopened < REOPENED {
                reopened += 1;
                again.push_back(endpoint);
            }
        }
        let what = format!("no node can be reached ({})", reasons.join("; "));
        Err(Failure::Kind(ErrorKind::Unavailable { what }))
    }
}

/// What the node answered, an error whose status had no room for it among it; else the status.
async fn attempt(
    endpoint: &Endpoint,
    outgoing: &Outgoing,
    left: Duration,
    sent: &AtomicBool,
) -> Result<Outcome, Status> {
    let mut request = outgoing.request(left);
    if let Some(shown) = outgoing.authorization.clone() {
        request.metadata_mut().insert("authorization", shown);
    }
    if outgoing.json {
        // tonic sets the content type itself, so the form is told apart.
        request.metadata_mut().insert("millet-form", AsciiMetadataValue::from_static("json"));
    }
    let mut grpc = tonic::client::Grpc::new(endpoint.channel.clone())
        .max_decoding_message_size(limits::MESSAGE_BYTES + SLACK_BYTES);
    grpc.ready().await.map_err(|e| Status::from_error(e.into()))?;
    sent.store(true, Ordering::Relaxed);
    // As a unary call, except that a message in front of an error counts.
    let mut answer = grpc.server_streaming(request, outgoing.path.clone(), Plain).await?.into_inner();
    let message = answer.message().await?;
    match (answer.trailers().await, message) {
        (Ok(_), Some(message)) => Ok(Ok(message)),
        (Ok(_), None) => Err(Status::internal("an answer without a message")),
        (Err(status), message) => message.and_then(from_message).map(Err).ok_or(status),
    }
}
