//! A stream's pages as server-sent events (<https://html.spec.whatwg.org/multipage/server-sent-events.html>). Pure.
//!
//! A page is one event, and its id is the arguments of the next page. A browser drops an event that arrives in part, so
//! `Last-Event-ID` always lies between two pages. An id within a page could not be resumed: a stream is no snapshot, and
//! the same arguments may give other items the next time.
//!
//! Invariants:
//!
//! - Data is compact JSON, which escapes line breaks, so an item cannot end its line or add a field.
//! - Only an event with an id ends in an empty line. On a new connection, any other empty line would clear the
//!   browser's last id.

use std::{convert::Infallible, time::Duration};

use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use http_body::Frame;
use http_body_util::StreamBody;
use millet_core::ErrorKind;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode, utf8_percent_encode};
use tonic::body::Body;

pub(crate) const CONTENT_TYPE: &str = "text/event-stream";
/// How long a stream may be silent. The specification advises this against proxies that close idle connections.
pub(crate) const KEEP_ALIVE: Duration = Duration::from_secs(15);
/// A comment, which readers ignore.
pub(crate) const ALIVE: Bytes = Bytes::from_static(b":\n");
/// The first bytes of a stream: a browser that loses it connects again after a second.
pub(crate) const START: Bytes = Bytes::from_static(b"retry: 1000\n");
/// The last bytes at a node that leaves. They are no event, so the browser connects again.
pub(crate) const LEAVING: Bytes = Bytes::from_static(b": this node is leaving; open the stream again\n");
/// The whole answer of an overloaded node. After an error status a browser would never try again.
pub(crate) const OVERLOADED: Bytes = Bytes::from_static(b"retry: 5000\n: this node is overloaded\n");

/// The longest id. It comes back as a header, and proxies commonly refuse one of 8 KiB.
const ID_BYTES: usize = 4096;
/// The id of the last page.
const LAST: &str = "last";
/// The id of the events `end` and `failure`.
const CLOSED: &str = "closed";
/// What ids escape, so that they are valid in a header and in a URL's query.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// Where a reader is, by its `Last-Event-ID`.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Position {
    /// It has had no event.
    Start,
    /// Its next page has these arguments, as JSON.
    Before(Bytes),
    /// It has all items, but has not heard of the end.
    AfterLast,
    /// It has had `end` or `failure`.
    Closed,
}

impl Position {
    pub(crate) fn of(headers: &HeaderMap) -> Self {
        match headers.get("last-event-id").map(HeaderValue::as_bytes) {
            None | Some([]) => Self::Start,
            Some(id) if id == LAST.as_bytes() => Self::AfterLast,
            Some(id) if id == CLOSED.as_bytes() => Self::Closed,
            Some(id) => Self::Before(percent_decode(id).collect()),
        }
    }
}

/// The event of a page. `items` and `next`, the arguments of the next page if there is one, are JSON.
pub(crate) fn page(items: &[String], next: Option<&str>) -> Result<Bytes, ErrorKind> {
    let id = next.map_or_else(|| LAST.to_owned(), |next| utf8_percent_encode(next, ESCAPED).to_string());
    if id.len() > ID_BYTES {
        let what = format!("an event's id of {} bytes (give the next page shorter arguments)", id.len());
        return Err(ErrorKind::TooLarge { what, limit: ID_BYTES });
    }
    Ok(format!("id: {id}\ndata: [{}]\n\n", items.join(",")).into_bytes().into_boxed_slice().into())
}

/// The event after the last page. Browsers drop an event without data.
pub(crate) fn end() -> Bytes {
    format!("event: end\nid: {CLOSED}\ndata: {{}}\n\n").into()
}

/// The event for the error that ends a stream. It is not named `error`, which browsers raise for a lost connection.
pub(crate) fn failure(error: &serde_json::Value) -> Bytes {
    format!("event: failure\nid: {CLOSED}\ndata: {error}\n\n").into()
}

/// A response that caches and proxies are to pass on as it comes.
pub(crate) fn response(frames: impl Stream<Item = Frame<Bytes>> + Send + 'static) -> Response<Body> {
    let mut response = Response::new(Body::new(StreamBody::new(frames.map(Ok::<_, Infallible>))));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(CONTENT_TYPE));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store, no-transform"));
    // nginx buffers responses by default.
    headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}

/// A response with these bytes alone.
pub(crate) fn only(bytes: Bytes) -> Response<Body> {
    response(futures::stream::iter([Frame::data(bytes)]))
}

/// The response that stops a browser from connecting again.
pub(crate) fn no_more() -> Response<Body> {
    let mut response = response(futures::stream::empty()).map(|_| Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    response
}
