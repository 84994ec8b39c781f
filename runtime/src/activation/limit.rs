//! Stops a turn at its limit, or by an operator's force (W12).
//!
//! A turn can be stopped only where it waits, so a turn that never waits pays nothing. One that waits leaves a waker. The
//! timer of `waiting` and an operator's force use that to have the run look again. The run then drops the turn's future,
//! and the activation ends as after a panic. That holds also if a destructor panics meanwhile.

use std::{
    future::poll_fn,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::Pin,
    sync::{Arc, atomic::Ordering},
    task::{Poll, Waker},
    time::Duration,
};

use millet_core::{BoxFuture, MethodId};

use super::{
    Activation,
    any_ctx::{AnyCtx, Note},
    flags::Flag,
};
use crate::{
    calling::wire_reply::unanswered,
    hooks::End,
    unwind::{ORPHANS, panic_message},
};

/// The boxed code of a turn, which may be dropped where it waits. A panic of its destructors does not reach the run.
pub(crate) struct Stoppable<'a, T>(Option<BoxFuture<'a, T>>);

impl<'a, T> Stoppable<'a, T> {
    #[inline(always)]
    pub(crate) fn new(code: BoxFuture<'a, T>) -> Self {
        Self(Some(code))
    }

    #[inline(always)]
    pub(crate) fn as_mut(&mut self) -> Pin<&mut (dyn Future<Output = T> + Send + 'a)> {
        self.0.as_mut().expect("only its destructor takes the code").as_mut()
    }
}

impl<T> Drop for Stoppable<'_, T> {
    #[inline(always)]
    fn drop(&mut self) {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| self.0 = None)) {
            note_destructor_panic(&*panic);
        }
    }
}

/// Logs the panic of a stopped turn's destructor. Its caller hears what that of any stopped turn does.
#[cold]
pub(crate) fn note_destructor_panic(panic: &(dyn std::any::Any + Send)) {
    tracing::error!(said = panic_message(panic), "a destructor of a stopped turn panicked");
    ORPHANS.take().into_iter().for_each(|orphan| orphan(unanswered().into()));
}

impl Activation {
    /// Keeps the waker of code that waits now. True if a force or a limit may stop that code: then ask
    /// [`why_to_stop`](Self::why_to_stop).
    #[inline]
    pub(crate) fn note_waiting(&self, waker: &Waker) -> bool {
        // The first poll of a run is often on its caller's stack. The run's own task polls it again.
        if waker.will_wake(Waker::noop()) {
            return false;
        }
        self.inner.lock().turn_wake = Some(waker.clone());
        // Not before the waker is there: a force in between would wake nobody.
        self.flags.has(Flag::Forced) || self.host.turn_limit().is_some()
    }

    /// Whether the code that waits now is to stop, and why. `since_ms` gets the time, and says since when the code waits.
    pub(crate) fn why_to_stop(self: &Arc<Self>, since_ms: impl FnOnce(u32) -> u32) -> Option<String> {
        if self.flags.has(Flag::Forced) {
            self.flags.set(Flag::Excused);
            return Some("stopped by an operator".into());
        }
        let limit = self.host.turn_limit()?;
        self.watch();
        let now_ms = self.host.deps.ms(self.host.deps.clock.boottime());
        let waited = Duration::from_millis(now_ms.wrapping_sub(since_ms(now_ms)).into());
        (waited >= limit).then(|| format!("stopped at its limit of {limit:?}"))
    }

    /// Logs and counts a turn that is stopped.
    pub(crate) fn note_stopped(&self, turn: &'static str, why: &str) {
        tracing::error!(grain = %self.id(), turn, why, "a turn is stopped; see docs/operate/stuck-turn.md");
        self.host.deps.counters.turns_stopped.add(1);
        self.host.failed(&self.key, turn, why);
        self.host.meter.note_failed_call(&self.key, MethodId::of(turn), &|| why.to_owned());
    }

    /// Has the turn that waits now stopped, and any that begins to wait before the activation ends.
    pub(crate) fn force(&self) {
        self.flags.set(Flag::Forced);
        self.wake_turn();
    }

    pub(super) fn wake_turn(&self) {
        let waker = self.inner.lock().turn_wake.take();
        waker.into_iter().for_each(Waker::wake);
    }
}

impl AnyCtx {
    /// The code of this exclusive turn waits. True if the turn stops here.
    #[inline(never)]
    pub(crate) fn stops(&self, waker: &Waker, name: &'static str) -> bool {
        !self.has(Note::Storing) && self.act.note_waiting(waker) && self.stops_if_due(name)
    }

    #[inline(never)]
    fn stops_if_due(&self, name: &'static str) -> bool {
        let since_ms = |now_ms| {
            if !self.has(Note::Waited) {
                self.note(Note::Waited);
                self.waits_since.store(now_ms, Ordering::Relaxed);
            }
            self.waits_since.load(Ordering::Relaxed)
        };
        let Some(why) = self.act.why_to_stop(since_ms) else { return false };
        self.note(Note::Stopped);
        self.excuse_stored_work();
        self.release_references(true);
        self.act.note_stopped(name, &why);
        self.hooked().inspect(|turn| turn.end(&End::Panicked));
        true
    }

    /// One piece of stored work counts as one panic at most (T16).
    pub(crate) fn excuse_stored_work(&self) {
        if self.is_stored_work() || self.running().is_some_and(|running| running.has_failed_before()) {
            self.act.flags.set(Flag::Excused);
        }
    }

    /// Polls the code of a turn that serves no message. `None` if it is stopped.
    pub(crate) fn limited<F: Future + Unpin>(
        &self,
        mut code: F,
        name: &'static str,
    ) -> impl Future<Output = Option<F::Output>> {
        poll_fn(move |cx| match Pin::new(&mut code).poll(cx) {
            Poll::Ready(done) => Poll::Ready(Some(done)),
            Poll::Pending if self.stops(cx.waker(), name) => Poll::Ready(None),
            Poll::Pending => Poll::Pending,
        })
    }
}
