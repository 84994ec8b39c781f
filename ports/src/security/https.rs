//! Outgoing requests over HTTP/1.1 and TLS, through the node's `World`.
//!
//! Each request has its own connection. There are no retries, redirects or proxies.

use std::{
    fmt::Display,
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use http::{Method, Uri, header};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper_util::rt::TokioIo;
use millet_core::{BoxFuture, address::is_loopback, limits};
use millet_world::World;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rustls::{ClientConfig, pki_types::ServerName};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::Semaphore,
};
use tokio_rustls::TlsConnector;

use super::{SecurityError, authorities, host};

/// Two requests in a row fit the default deadline of a call.
const TIMEOUT: Duration = Duration::from_secs(4);
/// Bounds sockets and buffers. Further requests wait, within their timeout.
const CONNECTIONS: usize = 256;
/// All but the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Sends requests to other services. Every node has one: `ctx.resource::<Https>()`.
#[derive(Clone)]
pub struct Https {
    pub(super) world: World,
    tls: Arc<OnceLock<Arc<ClientConfig>>>,
    connections: Arc<Semaphore>,
}

/// A request. It has no `Debug`, because its URL, headers and body may hold secrets.
#[derive(Clone)]
#[must_use = "pass it to `Https::send`"]
pub struct Request {
    method: Method,
    url: String,
    headers: Vec<(&'static str, String)>,
    body: Bytes,
    timeout: Duration,
}

/// An answer with any status.
#[derive(Clone)]
#[non_exhaustive]
pub struct Response {
    /// The HTTP status code.
    pub status: u16,
    /// At most 1 MiB.
    pub body: Vec<u8>,
}

/// No complete answer has come. The server may have acted on the request. The text shows only the request's host.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{host} {why}")]
pub struct HttpsError {
    host: String,
    pub(super) why: String,
}

impl Https {
    /// A client that trusts the system's certificate authorities, which it reads at its first `https` request.
    pub fn new(world: &World) -> Self {
        Self { world: world.clone(), tls: Arc::default(), connections: Arc::new(Semaphore::new(CONNECTIONS)) }
    }

    /// Reads the authorities now, from `ca_file`, or the system's if that is empty.
    pub(super) fn trusting(world: &World, ca_file: &str) -> Result<Self, SecurityError> {
        Ok(Self { tls: Arc::new(OnceLock::from(authorities::load(world, ca_file)?)), ..Self::new(world) })
    }

    /// Sends the request once. Never let a client choose the URL: it can name the node's own network.
    ///
    /// Cancel safety: dropping the future closes the connection.
    ///
    /// # Errors
    /// The URL fails [`check_url`], the connection fails, the time is over, or the body exceeds 1 MiB.
    pub async fn send(&self, request: Request) -> Result<Response, HttpsError> {
        let (url, limit) = (parse(&request.url)?, request.timeout);
        let answer = tokio::time::timeout(limit, self.sending(&url, request)).await;
        answer
            .unwrap_or_else(|_| Err(format!("has not answered in {limit:?}")))
            .map_err(|why| HttpsError { host: url.host().unwrap_or_default().to_owned(), why })
    }

    /// An `async fn` is compiled again in each crate that awaits it, and this one has a whole HTTP client in it.
    #[inline(never)]
    fn sending<'a>(&'a self, url: &'a Uri, request: Request) -> BoxFuture<'a, Result<Response, String>> {
        Box::pin(self.connect_and_send(url, request))
    }

    async fn connect_and_send(&self, url: &Uri, request: Request) -> Result<Response, String> {
        let request = request.encode(url).map_err(failed)?;
        let tls = if url.scheme_str() == Some("https") { Some(self.tls()?) } else { None };
        let port = url.port_u16().unwrap_or(if tls.is_some() { 443 } else { 80 });
        let addr = format!("{}:{port}", url.host().unwrap_or_default());
        let _permit = self.connections.acquire().await.map_err(failed)?;
        let stream = self.world.net.connect(&addr).await.map_err(failed)?;
        let Some(config) = tls else { return exchange(stream, request).await };
        let name = ServerName::try_from(host(&addr).to_owned()).map_err(failed)?;
        exchange(TlsConnector::from(config).connect(name, stream).await.map_err(failed)?, request).await
    }

    fn tls(&self) -> Result<Arc<ClientConfig>, String> {
        if let Some(config) = self.tls.get() {
            return Ok(config.clone());
        }
        let config = authorities::load(&self.world, "").map_err(|_| {
            format!("cannot be verified; put certificate authorities in {}", authorities::SYSTEM[0])
        })?;
        Ok(self.tls.get_or_init(|| config).clone())
    }
}

impl Request {
    /// A GET.
    pub fn get(url: impl Into<String>) -> Self {
        Self {
            method: Method::GET,
            url: url.into(),
            headers: Vec::new(),
            body: Bytes::new(),
            timeout: TIMEOUT,
        }
    }

    /// A POST.
    pub fn post(url: impl Into<String>, content_type: &str, body: impl Into<Vec<u8>>) -> Self {
        let body: Vec<u8> = body.into();
        // Some servers refuse a POST without a length, and hyper states none for an empty body.
        let request = Self::get(url).header("content-length", &body.len().to_string());
        Self { method: Method::POST, body: body.into(), ..request.header("content-type", content_type) }
    }

    /// Adds a header. An invalid one fails [`Https::send`].
    pub fn header(mut self, name: &'static str, value: &str) -> Self {
        self.headers.push((name, value.to_owned()));
        self
    }

    /// Allows so long for connecting, sending and reading together, instead of four seconds.
    pub fn timeout(self, limit: Duration) -> Self {
        Self { timeout: limit, ..self }
    }

    fn encode(self, url: &Uri) -> Result<http::Request<Full<Bytes>>, http::Error> {
        let query = url.query().map(|query| format!("?{query}")).unwrap_or_default();
        let mut request = http::Request::builder()
            .method(self.method)
            .uri(format!("{}{query}", url.path()))
            .header(header::HOST, url.authority().map_or("", |authority| authority.as_str()))
            .header(header::ACCEPT, "application/json")
            .header(header::USER_AGENT, "millet");
        for (name, value) in self.headers {
            request = request.header(name, value.into_bytes());
        }
        request.body(Full::new(self.body))
    }
}

/// Percent-encodes a value in a path, a query or a form. Dots stay, so refuse `.` and `..` as segments of a path.
pub fn escape(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// Checks a URL as [`Https::send`] does, without a request.
///
/// # Errors
/// It is neither `https` nor `http` to this machine, or it has a user's name.
pub fn check_url(url: &str) -> Result<(), HttpsError> {
    parse(url).map(drop)
}

fn parse(url: &str) -> Result<Uri, HttpsError> {
    let is_safe = |url: &Uri| match (url.scheme_str(), url.authority()) {
        (_, Some(authority)) if authority.as_str().contains('@') => false,
        (Some("https"), Some(_)) => true,
        (Some("http"), Some(authority)) => is_loopback(authority.host()),
        _ => false,
    };
    url.parse::<Uri>().ok().filter(is_safe).ok_or_else(|| HttpsError {
        host: "the address".into(),
        why: "must be an https URL without a user's name; http works for this machine only".into(),
    })
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: http::Request<Full<Bytes>>,
) -> Result<Response, String> {
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.map_err(failed)?;
    // The connection ends when this future drops `sender`.
    let reading = async move {
        let answer = sender.send_request(request).await.map_err(failed)?;
        let status = answer.status().as_u16();
        let body = Limited::new(answer.into_body(), limits::TEXT_FILE_BYTES).collect().await;
        Ok(Response { status, body: body.map_err(failed)?.to_bytes().into() })
    };
    futures::future::join(reading, connection).await.0
}

fn failed(error: impl Display) -> String {
    format!("cannot be fetched: {error}")
}
