//! Catches panics of users' code. A reply that is dropped while a panic unwinds is kept, so that its caller
//! can be told of the panic.

use std::{
    any::Any,
    cell::{Cell, RefCell},
    future::Future,
    num::NonZeroUsize,
    panic::AssertUnwindSafe,
    pin::{Pin, pin},
    ptr::NonNull,
    task::{Context, Poll},
};

pub(crate) use millet_commit::fields::stored::panic_message;
use millet_core::PlatformError;

/// Answers a caller whose turn panicked.
pub(crate) type Orphan = Box<dyn FnOnce(PlatformError) + Send>;

thread_local! {
    /// See [`running_code`].
    static RUNNING: Cell<Option<CodeId>> = const { Cell::new(None) };
    /// Replies dropped by a panic that unwinds through a turn, until the turn's `catch_unwind` takes them.
    pub(crate) static ORPHANS: RefCell<Vec<Orphan>> = const { RefCell::new(Vec::new()) };
}

/// Names a piece of users' code while that exists, by an address.
pub(crate) type CodeId = NonZeroUsize;

/// The users' code that is innermost on this thread's stack, such as a turn. A future has the same id in each poll.
#[inline]
pub(crate) fn running_code() -> Option<CodeId> {
    RUNNING.get()
}

/// A caught panic: its payload, and the callers it left without an answer.
pub(crate) struct Panic {
    pub(crate) payload: Box<dyn Any + Send>,
    pub(crate) orphans: Vec<Orphan>,
}

impl Panic {
    #[cold]
    fn with_orphans(payload: Box<dyn Any + Send>) -> Self {
        Self { payload, orphans: ORPHANS.take() }
    }

    /// Says that it happened in this hook of a grain.
    pub(crate) fn in_hook(&self, hook: &str) -> String {
        format!("`{hook}` panicked: {}", panic_message(&*self.payload))
    }
}

/// Runs user code: a panic becomes a value. Through `dyn`, so that the catching is not compiled for every future.
pub(crate) async fn caught<T>(work: impl Future<Output = T> + Send) -> Result<T, Panic> {
    let work: Pin<&mut (dyn Future<Output = T> + Send)> = pin!(work);
    Caught(work).await
}

/// As [`caught`], for a pinned future. It avoids moving the future and storing it twice.
pub(crate) struct Caught<'a, F: ?Sized>(pub(crate) Pin<&'a mut F>);

impl<F: Future + ?Sized> Future for Caught<'_, F> {
    type Output = Result<F::Output, Panic>;

    #[inline]
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match catch(NonNull::from(&*self.0).addr(), || self.0.as_mut().poll(cx)) {
            Ok(Poll::Pending) => Poll::Pending,
            Ok(Poll::Ready(done)) => Poll::Ready(Ok(done)),
            Err(panic) => Poll::Ready(Err(panic)),
        }
    }
}

/// As [`caught`], for synchronous code.
pub(crate) fn caught_now<T>(work: impl FnOnce() -> T) -> Result<T, Panic> {
    let on_stack = 0_u8;
    catch(NonNull::from(&on_stack).addr(), work)
}

#[inline]
fn catch<T>(id: CodeId, work: impl FnOnce() -> T) -> Result<T, Panic> {
    let outer = RUNNING.replace(Some(id));
    let done = std::panic::catch_unwind(AssertUnwindSafe(work));
    RUNNING.set(outer);
    done.map_err(Panic::with_orphans)
}
