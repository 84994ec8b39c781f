//! The framing of unary gRPC calls, with the statuses of gRPC's statuscodes.md and compression.md. One deviation: a
//! truncated message is INVALID_ARGUMENT like all bad arguments (docs/errors.md), not INTERNAL.

use std::{
    convert::Infallible,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use http::{HeaderMap, HeaderValue};
use http_body::{Body, Frame, SizeHint};
use http_body_util::BodyExt as _;
use millet_core::ErrorKind;
use tonic::Code;

/// Compression flag and length.
const PREFIX: usize = 5;

/// Why a request's message could not be read.
#[derive(Debug)]
pub enum Unread {
    /// An error of docs/errors.md.
    Kind(ErrorKind),
    /// A violation of the gRPC protocol, with the code that its specification gives.
    Rules(Code, &'static str),
}

impl From<ErrorKind> for Unread {
    fn from(kind: ErrorKind) -> Self {
        Self::Kind(kind)
    }
}

const DOUBLED: Unread =
    Unread::Rules(Code::Unimplemented, "more than one message; a unary call sends exactly one");
const MISSING: Unread =
    Unread::Rules(Code::Unimplemented, "no message; a unary call sends exactly one, which may be empty");
const COMPRESSED: Unread =
    Unread::Rules(Code::Unimplemented, "the message is compressed; send it with grpc-encoding identity");
const ODD_FLAG: Unread =
    Unread::Rules(Code::Internal, "the message's compression flag is set, and no grpc-encoding says how");

/// [`discard`] gives up after this many bytes, or after [`DISCARD_TIMEOUT`].
const DISCARD_BYTES: usize = 64 * 1024;
const DISCARD_TIMEOUT: Duration = Duration::from_millis(100);

/// Drains a refused request before the response is sent. HTTP/2 allows an earlier response and then resets the stream,
/// but some clients (curl 7) report that as a lost connection. Most bodies have arrived already.
pub async fn discard(body: impl Body<Data = Bytes>) {
    let mut body = std::pin::pin!(body);
    let rest = async {
        let mut bytes = 0;
        while let Some(Ok(frame)) = body.frame().await {
            bytes += frame.data_ref().map_or(0, Bytes::len);
            if bytes > DISCARD_BYTES {
                break;
            }
        }
    };
    let _late = tokio::time::timeout(DISCARD_TIMEOUT, rest).await;
}

/// As [`discard`], unless the client waits for `100 Continue`.
pub async fn discard_request(request: http::Request<impl Body<Data = Bytes>>) {
    if !awaits_continue(request.headers()) {
        discard(request.into_body()).await;
    }
}

/// Whether the client waits for `100 Continue`, which [`discard`] would trigger (RFC 9110, section 10.1.1).
pub fn awaits_continue(headers: &HeaderMap) -> bool {
    headers
        .get(http::header::EXPECT)
        .is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"100-continue"))
}

/// Whether the headers of a request name an encoding for its messages.
pub fn names_encoding(headers: &HeaderMap) -> bool {
    headers
        .get("grpc-encoding")
        .is_some_and(|encoding| !encoding.as_bytes().eq_ignore_ascii_case(b"identity"))
}

/// Reads the one message of a unary call. Allocates for received bytes only, and reports each new total to `hold`.
/// `what` names the method in errors. `encoded` is the result of [`names_encoding`].
///
/// # Errors
/// `TooLarge` as soon as the length is known; `BadArgument` for a truncated message; gRPC's own codes for anything but
/// exactly one uncompressed message; any error of `hold`.
pub async fn read_one<B>(
    body: B,
    limit: usize,
    what: &str,
    encoded: bool,
    mut hold: impl FnMut(usize) -> Result<(), ErrorKind>,
) -> Result<Bytes, Unread>
where
    B: Body<Data = Bytes>,
    B::Error: std::fmt::Display,
{
    let mut body = std::pin::pin!(body);
    let mut buffer = Gathered::default();
    let mut wanted = None;
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|e| bad(format!("the request broke off: {e}")))?;
        let Ok(data) = frame.into_data() else { continue };
        hold(buffer.len() + data.len())?;
        buffer.push(data);
        if wanted.is_none() && buffer.len() >= PREFIX {
            wanted = Some(length(buffer.prefix(), limit, what, encoded)?);
        }
        if wanted.is_some_and(|n| buffer.len() > PREFIX + n) {
            return Err(DOUBLED);
        }
    }
    match wanted {
        Some(n) if buffer.len() == PREFIX + n => Ok(buffer.message()),
        Some(n) => Err(bad(format!("the message ends after {} of {n} bytes", buffer.len() - PREFIX))),
        None if buffer.len() == 0 => Err(MISSING),
        None => Err(bad(format!("the message ends after {} of its first {PREFIX} bytes", buffer.len()))),
    }
}

/// Reads a body that is one message without a frame, under the same limits as [`read_one`].
pub async fn read_unframed<B>(
    body: B,
    limit: usize,
    what: &str,
    mut hold: impl FnMut(usize) -> Result<(), ErrorKind>,
) -> Result<Bytes, Unread>
where
    B: Body<Data = Bytes>,
    B::Error: std::fmt::Display,
{
    let mut body = std::pin::pin!(body);
    let mut buffer = Gathered::default();
    let announced = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    let too_large = |size| ErrorKind::TooLarge { what: format!("a message of {size} bytes ({what})"), limit };
    if announced > limit {
        return Err(too_large(announced.to_string()).into());
    }
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|e| bad(format!("the request broke off: {e}")))?;
        let Ok(data) = frame.into_data() else { continue };
        if buffer.len() + data.len() > limit {
            return Err(too_large(format!("more than {limit}")).into());
        }
        hold(buffer.len() + data.len())?;
        buffer.push(data);
    }
    Ok(buffer.whole())
}

fn bad(why: String) -> Unread {
    Unread::Kind(ErrorKind::BadArgument { why })
}

fn length(prefix: [u8; PREFIX], limit: usize, what: &str, encoded: bool) -> Result<usize, Unread> {
    let [flag, length @ ..] = prefix;
    match flag {
        0 => {}
        1 if encoded => return Err(COMPRESSED),
        _ => return Err(ODD_FLAG),
    }
    let n = u32::from_be_bytes(length) as usize;
    if n > limit {
        return Err(ErrorKind::TooLarge { what: format!("a message of {n} bytes ({what})"), limit }.into());
    }
    Ok(n)
}

/// The bytes received so far. They are copied only if a second chunk arrives; most messages have one.
#[derive(Default)]
struct Gathered {
    first: Bytes,
    rest: BytesMut,
}

impl Gathered {
    fn push(&mut self, data: Bytes) {
        if self.first.is_empty() && self.rest.is_empty() {
            self.first = data;
        } else {
            if self.rest.is_empty() {
                self.rest.put(std::mem::take(&mut self.first));
            }
            self.rest.put(data);
        }
    }
    fn len(&self) -> usize {
        self.first.len() + self.rest.len()
    }
    fn prefix(&self) -> [u8; PREFIX] {
        let bytes = if self.rest.is_empty() { &self.first[..] } else { &self.rest[..] };
        bytes.first_chunk().copied().expect("called with at least a prefix")
    }
    fn whole(self) -> Bytes {
        if self.rest.is_empty() { self.first } else { self.rest.freeze() }
    }
    fn message(self) -> Bytes {
        let mut bytes = self.whole();
        bytes.advance(PREFIX);
        bytes
    }
}

/// The answer of a unary call: one message, then the status.
pub struct Answer {
    prefix: Option<Bytes>,
    message: Option<Bytes>,
    trailers: Option<HeaderMap>,
}

impl Answer {
    /// A message with the status OK.
    pub fn new(message: Bytes) -> Self {
        let mut trailers = HeaderMap::with_capacity(1);
        trailers.insert("grpc-status", HeaderValue::from_static("0"));
        Self::with(message, trailers)
    }

    /// A message with the status in `trailers`.
    pub fn with(message: Bytes, trailers: HeaderMap) -> Self {
        let mut prefix = BytesMut::with_capacity(PREFIX);
        prefix.put_u8(0);
        prefix.put_u32(u32::try_from(message.len()).expect("results are limited to a few MiB"));
        Self { prefix: Some(prefix.freeze()), message: Some(message), trailers: Some(trailers) }
    }
}

impl Body for Answer {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        if let Some(prefix) = self.prefix.take() {
            return Poll::Ready(Some(Ok(Frame::data(prefix))));
        }
        if let Some(message) = self.message.take().filter(|m| !m.is_empty()) {
            return Poll::Ready(Some(Ok(Frame::data(message))));
        }
        Poll::Ready(self.trailers.take().map(|trailers| Ok(Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.trailers.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::default()
    }
}
