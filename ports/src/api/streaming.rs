//! Serves a stream method as a server-streaming gRPC call. The response's body asks the grain for a page when HTTP/2 has
//! room for it, so a slow caller slows only itself. A cancelled call drops the body, and with it all that it holds.

use std::{
    convert::Infallible,
    future::pending,
    pin::pin,
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::{BufMut as _, Bytes};
use futures::{
    FutureExt as _, StreamExt as _,
    future::{BoxFuture, Either, Shared, select},
    stream::unfold,
};
use http::{HeaderMap, HeaderValue, Response, header::CONTENT_TYPE};
use http_body::Frame;
use http_body_util::StreamBody;
use millet_codec::stream::{Page, Reader};
use millet_core::{
    AppError, Call, CallError, Caller, Clock, ErrorKind, PlatformError, RequestId, limits, world::Entropy,
};
use millet_proto::status::fit;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::{Status, body::Body};

use crate::{
    api::{
        byte_budget::{API_BYTES, SMALL_BYTES, overloaded},
        headers::Form,
        interfaces::Method,
    },
    grpc::timeout,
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
    pub(crate) form: Form,
    pub(crate) headers: HeaderMap,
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

    /// The response. `status` words the error that ends it.
    pub(crate) fn open(
        self: &Arc<Self>,
        mut opened: Opened,
        status: impl Fn(Error) -> Status + Send + 'static,
    ) -> Result<Response<Body>, ErrorKind> {
        let place = self.places.clone().try_acquire_owned().map_err(|_| overloaded("open streams"))?;
        let cut_off = self.cut_off(timeout::of_stream(&opened.headers)?);
        let (args, form) = (self.counted(std::mem::take(&mut opened.call.args))?, opened.form);
        let (streams, opened) = (self.clone(), Arc::new(opened));
        let reader = Reader::encoded(args, move |args| streams.clone().page(opened.clone(), args));
        let frames = unfold(Some((reader, cut_off, status, place)), |open| async move {
            let (mut reader, mut cut_off, status, place) = open?;
            let next = match select(&mut cut_off, pin!(reader.next())).await {
                Either::Left((kind, _)) => Some(Err(CallError::Platform(kind.into()))),
                Either::Right((next, _)) => next,
            };
            Some(match next {
                Some(Ok(messages)) => (Frame::data(messages), Some((reader, cut_off, status, place))),
                Some(Err(error)) => (trailers(&status(error)), None),
                None => (trailers(&Status::ok("")), None),
            })
        });
        let mut response = Response::new(Body::new(StreamBody::new(frames.fuse().map(Ok::<_, Infallible>))));
        response.headers_mut().insert(CONTENT_TYPE, form.content_type());
        Ok(response)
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
        let page = self.caller.call(Call { args, request, deadline, ..opened.call.clone() }).await?;
        Ok(self.framed(&opened, page).map_err(PlatformError::new)?)
    }

    /// Joins a page's items into one: their gRPC messages.
    fn framed(&self, opened: &Opened, page: Bytes) -> Result<Page<Bytes, Bytes>, ErrorKind> {
        let (mut page, mut messages) = (Page::decode(page)?, Vec::new());
        for item in std::mem::take(&mut page.items) {
            let item = match opened.form {
                Form::Binary => item,
                Form::Json => opened.method.value_to_json(&item)?.into(),
            };
            messages.put_u8(0);
            messages.put_u32(item.len() as u32);
            messages.put(item);
        }
        page.items.extend((!messages.is_empty()).then(|| Bytes::from(messages.into_boxed_slice())));
        page.try_map(|messages| self.counted(messages), |args| self.counted(args))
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
