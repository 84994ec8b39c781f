//! Serves a stream method as a server-streaming gRPC call, or as server-sent events. The response's body asks the grain
//! for a page when the connection has room for it, so a slow caller slows only itself. A cancelled call drops the body,
//! and with it all that it holds.

use std::{
    convert::Infallible,
    future::pending,
    pin::pin,
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::{BufMut as _, Bytes};
use futures::{
    FutureExt as _, Stream, StreamExt as _,
    future::{BoxFuture, Either, Shared, select},
    stream::{iter, unfold},
};
use http::{HeaderMap, HeaderValue, Response, header::CONTENT_TYPE};
use http_body::Frame;
use http_body_util::StreamBody;
use millet_codec::stream::{Next, Page, Reader};
use millet_core::{
    AppError, Call, CallError, Caller, Clock, ErrorKind, PlatformError, RequestId, limits, world::Entropy,
};
use millet_proto::status::{Told, fit};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::{Status, body::Body};

use crate::{
    api::{
        byte_budget::{API_BYTES, SMALL_BYTES, overloaded},
        events,
        headers::Form,
        interfaces::Method,
        post::error_as_json,
    },
    grpc::{Authenticated, timeout},
};

/// The most open streams on one API listener; more are `Overloaded`.
pub const API_STREAMS: usize = 4096;

/// What the streams of one listener share. They have their own limits, so that slow readers cannot keep calls out.
pub(crate) struct Streams {
    caller: Arc<dyn Caller>,
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
    places: Arc<Semaphore>,
    /// For pages that are not sent yet, and the arguments of the next.
    pub(crate) bytes: Arc<Semaphore>,
    pub(crate) ends: OnceLock<Ends>,
}

/// See [`Api::ending_streams`](crate::api::Api::ending_streams).
pub(crate) struct Ends {
    pub(crate) closing: Shared<BoxFuture<'static, ()>>,
    pub(crate) is_shut_out: Box<dyn Fn(&HeaderMap) -> bool + Send + Sync>,
}

/// A call that has passed all checks.
pub(crate) struct Opened {
    pub(crate) call: Call,
    pub(crate) method: Method,
    pub(crate) framing: Framing,
    pub(crate) token: Option<Authenticated>,
    pub(crate) headers: HeaderMap,
}

/// How a response carries a stream.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Framing {
    /// A gRPC message for each item.
    Grpc(Form),
    /// A server-sent event for each page.
    Events,
}

type Error = CallError<AppError>;

impl Streams {
    pub(crate) fn new(
        caller: Arc<dyn Caller>,
        clock: Arc<dyn Clock>,
        entropy: Arc<dyn Entropy>,
    ) -> Arc<Self> {
        let [places, bytes] = [API_STREAMS, API_BYTES].map(|permits| Arc::new(Semaphore::new(permits)));
        Arc::new(Self { caller, clock, entropy, places, bytes, ends: OnceLock::new() })
    }

    /// The response. `tell` words the error that ends it.
    pub(crate) fn open(
        self: &Arc<Self>,
        mut opened: Opened,
        tell: impl Fn(Error) -> Told + Send + 'static,
    ) -> Result<Response<Body>, ErrorKind> {
        let place = self.places.clone().try_acquire_owned().map_err(|_| overloaded("open streams"))?;
        let cut_off = self.cut_off(timeout::of_stream(&opened.headers)?);
        let (args, framing) = (self.counted(std::mem::take(&mut opened.call.args))?, opened.framing);
        let (streams, opened) = (self.clone(), Arc::new(opened));
        let reader = Reader::encoded(args, move |args| streams.clone().page(opened.clone(), args));
        let frames = unfold(Some((reader, cut_off, tell, place)), move |open| async move {
            let (mut reader, mut cut_off, tell, place) = open?;
            let next = match select(&mut cut_off, pin!(framing.next_of(&mut reader))).await {
                Either::Left((ErrorKind::Unavailable { .. }, _)) if framing == Framing::Events => {
                    return Some((Frame::data(events::LEAVING), None));
                }
                Either::Left((kind, _)) => Some(Err(CallError::Platform(kind.into()))),
                Either::Right((next, _)) => next,
            };
            Some(match next {
                Some(Ok(bytes)) => (Frame::data(bytes), Some((reader, cut_off, tell, place))),
                Some(Err(error)) => (framing.last(Some(tell(error))), None),
                None => (framing.last(None), None),
            })
        });
        Ok(framing.response(frames.fuse()))
    }

    /// Resolves when the listener closes, or when the caller's own time is over.
    fn cut_off(&self, time: Option<Duration>) -> BoxFuture<'static, ErrorKind> {
        let what = "this node is leaving; open the stream again at another".into();
        let closing = self.ends.get().map_or_else(|| pending().boxed(), |ends| ends.closing.clone().boxed());
        let closing = closing.map(|()| ErrorKind::Unavailable { what });
        let Some(time) = time else { return closing.boxed() };
        let late = tokio::time::timeout(timeout::for_call(time), closing);
        late.map(|ended| ended.unwrap_or(ErrorKind::DeadlineExceeded { blocker: None })).boxed()
    }

    async fn page(self: Arc<Self>, opened: Arc<Opened>, args: Bytes) -> Result<Page<Bytes, Bytes>, Error> {
        if self.ends.get().is_some_and(|ends| (ends.is_shut_out)(&opened.headers)) {
            return Err(PlatformError::new(ErrorKind::Unauthenticated).into());
        }
        let deadline = self.clock.boottime().after(limits::DEFAULT_DEADLINE);
        // The ids of a turn's own calls follow from this one, so pages must not share it.
        let request = RequestId(self.entropy.next_u128());
        let mut call = Call { args: args.clone(), request, deadline, ..opened.call.clone() };
        opened.method.callers.identify(opened.token.as_ref(), &mut call);
        let page = self.caller.call(call).await?;
        Ok(self.framed(&opened, &args, page).map_err(PlatformError::new)?)
    }

    /// Joins the items of the page for `args` into one: the bytes to send.
    fn framed(&self, opened: &Opened, args: &[u8], page: Bytes) -> Result<Page<Bytes, Bytes>, ErrorKind> {
        let mut page = Page::decode(page)?;
        let items = std::mem::take(&mut page.items);
        page.items.extend(match opened.framing {
            Framing::Grpc(form) => messages(&opened.method, form, items)?,
            Framing::Events => event(&opened.method, args, &items, &page.next)?,
        });
        page.try_map(|bytes| self.counted(bytes), |args| self.counted(args))
    }

    /// The same bytes. They count against the budget until their last user, such as the connection, drops them.
    fn counted(&self, bytes: Bytes) -> Result<Bytes, ErrorKind> {
        if bytes.len() <= SMALL_BYTES {
            return Ok(bytes);
        }
        let permit =
            self.bytes.clone().try_acquire_many_owned(u32::try_from(bytes.len()).unwrap_or(u32::MAX));
        let _permit = permit.map_err(|_| overloaded("bytes of pages that readers have not taken"))?;
        Ok(Bytes::from_owner(Counted { bytes, _permit }))
    }
}

impl Framing {
    /// The reader's next bytes. While events wait for them, a comment keeps the connection in use.
    async fn next_of(self, reader: &mut Reader<Bytes, AppError>) -> Option<Result<Bytes, Error>> {
        match self {
            Self::Grpc(_) => reader.next().await,
            Self::Events => tokio::time::timeout(events::KEEP_ALIVE, reader.next())
                .await
                .unwrap_or(Some(Ok(events::ALIVE))),
        }
    }

    /// The frame that ends a stream, with or without an error.
    fn last(self, error: Option<Told>) -> Frame<Bytes> {
        match (self, error) {
            (Self::Grpc(_), Some(told)) => trailers(&told.status),
            (Self::Grpc(_), None) => trailers(&Status::ok("")),
            (Self::Events, Some(told)) => Frame::data(events::failure(&error_as_json(told))),
            (Self::Events, None) => Frame::data(events::end()),
        }
    }

    fn response(self, frames: impl Stream<Item = Frame<Bytes>> + Send + 'static) -> Response<Body> {
        match self {
            Self::Grpc(form) => {
                let mut response = Response::new(Body::new(StreamBody::new(frames.map(Ok::<_, Infallible>))));
                response.headers_mut().insert(CONTENT_TYPE, form.content_type());
                response
            }
            Self::Events => events::response(iter([Frame::data(events::START)]).chain(frames)),
        }
    }
}

/// The gRPC messages of these items, if there are any.
fn messages(method: &Method, form: Form, items: Vec<Bytes>) -> Result<Option<Bytes>, ErrorKind> {
    let mut messages = Vec::new();
    for item in items {
        let item = match form {
            Form::Binary => item,
            Form::Json => method.value_to_json(&item)?.into(),
        };
        messages.put_u8(0);
        messages.put_u32(item.len() as u32);
        messages.put(item);
    }
    Ok((!messages.is_empty()).then(|| Bytes::from(messages.into_boxed_slice())))
}

/// The event of the page for `args`. A page without items has one too if it moves the reader, as "from now" does.
fn event(
    method: &Method,
    args: &[u8],
    items: &[Bytes],
    next: &Next<Bytes>,
) -> Result<Option<Bytes>, ErrorKind> {
    let next = match next {
        Next::End => None,
        Next::Call(next) => Some(&next[..]),
        Next::Again | Next::Later => Some(args),
    };
    if items.is_empty() && next.is_none_or(|next| next == args) {
        return Ok(None);
    }
    let items = items.iter().map(|item| method.value_to_json(item)).collect::<Result<Vec<_>, _>>()?;
    let next = next.map(|next| method.next_to_json(next)).transpose()?;
    events::page(&items, next.as_deref()).map(Some)
}

struct Counted {
    bytes: Bytes,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

fn trailers(status: &Status) -> Frame<Bytes> {
    let mut trailers = HeaderMap::new();
    if status.add_header(&mut trailers).is_err() {
        trailers.insert("grpc-status", HeaderValue::from_static("2"));
    }
    fit(&mut trailers);
    Frame::trailers(trailers)
}
