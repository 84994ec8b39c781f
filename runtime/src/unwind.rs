//! Catches panics of users' code. A reply that is dropped while a panic unwinds is kept, so that its caller
//! can be told of the panic.

use std::{
    any::Any,
    cell::{Cell, RefCell},
    future::Future,
    panic::AssertUnwindSafe,
    pin::{Pin, pin},
    task::{Context, Poll},
};

pub(crate) use millet_commit::fields::stored::panic_message;
use millet_core::PlatformError;

/// Answers a caller whose turn panicked.
pub(crate) type Orphan = Box<dyn FnOnce(PlatformError) + Send>;

thread_local! {
    /// How many polls of turns are on this thread's stack.
    pub(crate) static TURNS: Cell<u32> = const { Cell::new(0) };
    /// Replies dropped by a panic that unwinds through a turn, until the turn's `catch_unwind` takes them.
    pub(crate) static ORPHANS: RefCell<Vec<Orphan>> = const { RefCell::new(Vec::new()) };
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
        match caught_now(|| self.0.as_mut().poll(cx)) {
            Ok(Poll::Pending) => Poll::Pending,
            Ok(Poll::Ready(done)) => Poll::Ready(Ok(done)),
            Err(panic) => Poll::Ready(Err(panic)),
        }
    }
}

/// As [`caught`], for synchronous code.
pub(crate) fn caught_now<T>(work: impl FnOnce() -> T) -> Result<T, Panic> {
    TURNS.set(TURNS.get() + 1);
    let done = std::panic::catch_unwind(AssertUnwindSafe(work));
    TURNS.set(TURNS.get() - 1);
    done.map_err(Panic::with_orphans)
}
