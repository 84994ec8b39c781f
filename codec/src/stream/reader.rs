//! Reads a stream page by page. Stream methods change nothing, so a failed call is retried.

use std::{
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use futures::{
    Stream, StreamExt as _, TryStreamExt as _,
    stream::{self, BoxStream},
};
use millet_core::{
    CallError, ErrorKind, PlatformError,
    wait::{Backoff, yield_once},
};
use tokio::time::{Instant, sleep};

use crate::stream::page::{Next, Page, Streaming};

/// How long the call for one page is retried: several failovers. Then the reader gets the error.
const RETRY_FOR: Duration = Duration::from_secs(30);
const BACKOFF: Backoff = Backoff::from_millis(20, 1000);
/// The pause after [`Next::Later`].
const POLL: Duration = Duration::from_millis(100);
/// A call that times out sooner had no time at all: the reading turn is past its deadline, so a retry cannot help.
const AT_ONCE: Duration = Duration::from_millis(1);

/// The items of a stream. It holds one page, and asks for the next when that is used up. Drop it to cancel.
#[must_use = "nothing is called until an item is asked for"]
pub struct Reader<T, E>(BoxStream<'static, Result<T, CallError<E>>>);

impl<T: Send + 'static, E: Send + 'static> Reader<T, E> {
    /// The next item, or `None` after the last. An error also ends the stream: the method's own, or one of the platform
    /// that repeats cannot mend or have not mended in 30 seconds.
    ///
    /// Cancel safety: no item is lost; the next call goes on.
    pub async fn next(&mut self) -> Option<Result<T, CallError<E>>> {
        self.0.next().await
    }

    /// Reads the method `M` through `call`.
    #[doc(hidden)]
    pub fn of<M, F>(args: &M::Args, call: impl Fn(M::Args) -> F + Send + 'static) -> Self
    where
        M: Streaming<Item = T, Error = E>,
        F: Future<Output = Result<M::Res, CallError<E>>> + Send + 'static,
    {
        let call = move |args| {
            let called = M::decode_args(args).map(&call).map_err(PlatformError::new);
            async move {
                let page = M::page(called?.await?);
                Ok(page.try_map(Ok, |args| M::encode_args(&args)).map_err(PlatformError::new)?)
            }
        };
        match M::encode_args(args) {
            Ok(args) => Self::encoded(args, call),
            Err(kind) => Self(stream::iter([Err(CallError::Platform(kind.into()))]).boxed()),
        }
    }

    /// Reads through `call`, which takes encoded arguments.
    #[doc(hidden)]
    pub fn encoded<F>(args: Bytes, call: impl FnMut(Bytes) -> F + Send + 'static) -> Self
    where
        F: Future<Output = Result<Page<T, Bytes>, CallError<E>>> + Send + 'static,
    {
        let pages = stream::try_unfold((call, args, Next::Again), |(mut call, mut args, next)| async move {
            match next {
                Next::End => return Ok::<_, CallError<E>>(None),
                Next::Call(next) => args = next,
                Next::Again => {}
                Next::Later => sleep(POLL).await,
            }
            // Pages without items, from a grain on this thread, must not starve its other tasks.
            yield_once().await;
            let page = call_with_retries(&mut call, &args).await?;
            Ok(Some((stream::iter(page.items).map(Ok), (call, args, page.next))))
        });
        Self(pages.try_flatten().fuse().boxed())
    }
}

impl<T, E> Stream for Reader<T, E> {
    type Item = Result<T, CallError<E>>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(cx)
    }
}

async fn call_with_retries<P, E, F>(
    call: &mut impl FnMut(Bytes) -> F,
    args: &Bytes,
) -> Result<P, CallError<E>>
where
    F: Future<Output = Result<P, CallError<E>>>,
{
    // Counted from the first failure: a reader may leave a call unpolled for any time.
    let (mut backoff, mut failing_since) = (BACKOFF, None);
    loop {
        let start = now();
        let error = match call(args.clone()).await {
            Err(CallError::Platform(error)) => error,
            ended => return ended,
        };
        let end = now();
        if !is_transient(error.kind(), end - start) || end - *failing_since.get_or_insert(end) >= RETRY_FOR {
            return Err(error.into());
        }
        sleep(backoff.pause()).await;
    }
}

/// The clock of the timers, which a simulation controls.
fn now() -> Instant {
    sleep(Duration::ZERO).deadline()
}

/// Whether a retry may succeed. `took` is the duration of the failed call.
fn is_transient(kind: &ErrorKind, took: Duration) -> bool {
    match kind {
        // The activation that reads has ended.
        ErrorKind::Fenced => false,
        ErrorKind::DeadlineExceeded { .. } => took >= AT_ONCE,
        ErrorKind::Unknown { .. } => true,
        kind => kind.is_retryable(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_failure_that_lasts_is_told_once_and_ends_the_stream() {
        for (kind, seconds) in [
            (ErrorKind::Unknown { why: "link lost".into() }, 30),
            (ErrorKind::Unavailable { what: "no quorum".into() }, 30),
            (ErrorKind::DeadlineExceeded { blocker: None }, 0),
            (ErrorKind::Unauthenticated, 0),
            (ErrorKind::Fenced, 0),
        ] {
            let (error, start) = (CallError::<()>::Platform(kind.into()), now());
            let wanted = [Ok(1), Err(error.clone())];
            let reader = Reader::encoded(Bytes::new(), move |args| {
                let page = args.is_empty().then(|| Page::more(vec![1], "next".into()));
                std::future::ready(page.ok_or(error.clone()))
            });
            assert_eq!(reader.collect::<Vec<_>>().await, wanted);
            assert_eq!((now() - start).as_secs(), seconds, "{wanted:?}");
        }
    }
}
