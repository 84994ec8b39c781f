//! What a turn starts beside itself: spawned work, and timers that run a closure. Both come back as exclusive turns.

use std::{
    any::Any,
    future::poll_fn,
    sync::{Arc, Weak},
    time::Duration,
};

use futures::future::{AbortHandle, AbortRegistration, Abortable};
use millet_core::BoxFuture;

use super::timer::TimerHandle;
use crate::{
    Ctx, Grain,
    activation::{
        Activation,
        any_ctx::AnyCtx,
        any_grain::{AnyGrain, Fire, Work},
        cold::System,
        flags::Flag,
        work::Counted,
    },
    calling::{
        erased::{AnyValue, take, wrong_type},
        header::Header,
        origin::kept::Code,
    },
    tasks::note_woken_task,
    unwind::{Panic, caught, caught_now},
};

/// The turn that gets the result of spawned work.
pub(super) type Then =
    Box<dyn for<'a> FnOnce(&'a mut dyn AnyGrain, &'a AnyCtx, Box<AnyValue>) -> BoxFuture<'a, ()> + Send>;

/// What a piece of work is to a drain.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Work,
    /// A caller waits for its result.
    Wait,
    Unawaited,
}

impl<G: Grain> Ctx<G> {
    /// Runs `work` off the turn; `then` runs as an exclusive turn with its result. Both end with the
    /// activation; while work is under way it is not collected, and a drain gives it some time. Returns false, and drops
    /// both, if 1,024 pieces of work are under way already or the activation is ending.
    pub fn spawn<R: Send + 'static>(
        &self,
        work: impl Future<Output = R> + Send + 'static,
        then: impl FnOnce(&mut G, &Ctx<G>, R) + Send + 'static,
    ) -> bool {
        self.any.spawn(Box::pin(async { erased(work.await) }), continuation(then), Kind::Work)
    }

    /// As [`spawn`](Self::spawn), for a timer or a watch: no drain waits for it, and its loss is not counted.
    #[doc(hidden)]
    pub fn spawn_unawaited(&self, work: impl Future<Output = ()> + Send + 'static) -> bool {
        let work = async {
            work.await;
            erased(())
        };
        self.any.spawn(Box::pin(work), Box::new(|_, _, _| nothing()), Kind::Unawaited)
    }

    /// Whether a drain waits for this grain's spawned work, so that it should start no more. Once this is true, it stays
    /// so, and the activation ends.
    #[doc(hidden)]
    pub fn is_draining(&self) -> bool {
        self.any.act.is_draining()
    }

    /// As [`spawn`](Self::spawn), with an async continuation: `|g, ctx, r| Box::pin(async move { … })`.
    pub fn spawn_async<R: Send + 'static, F>(
        &self,
        work: impl Future<Output = R> + Send + 'static,
        then: F,
    ) -> bool
    where
        F: for<'a> FnOnce(&'a mut G, &'a Ctx<G>, R) -> BoxFuture<'a, ()> + Send + 'static,
    {
        let then: Then =
            Box::new(move |g, ctx, mut result| then(downcast(g), Ctx::of(ctx), take(&mut *result)));
        self.any.spawn(Box::pin(async { erased(work.await) }), then, Kind::Work)
    }

    /// Runs `then` as an exclusive turn after this one. In a transaction it runs only if that commits, in the order of
    /// the commits. It is not stored, so it costs much less than a send, and a crash loses it. A drain waits for it.
    #[doc(hidden)]
    pub fn after_commit<F>(&self, then: F)
    where
        F: for<'a> FnOnce(&'a mut G, &'a Ctx<G>) -> BoxFuture<'a, ()> + Send + 'static,
    {
        self.any.after_commit(Box::new(move |g, ctx| then(downcast(g), Ctx::of(ctx))));
    }

    /// As [`spawn`](Self::spawn), for work that blocks its thread. It cannot be aborted: the end of the
    /// activation waits for it.
    pub fn spawn_blocking<R: Send + 'static>(
        &self,
        work: impl FnOnce() -> R + Send + 'static,
        then: impl FnOnce(&mut G, &Ctx<G>, R) + Send + 'static,
    ) -> bool {
        self.any.spawn_blocking(Box::new(|| erased(work())), continuation(then))
    }

    /// Runs `fire` as an exclusive turn after `after`, and then `every` so often at a fixed rate:
    /// `|g, ctx| Box::pin(async move { … })`. [`TimerHandle::late_ticks`] says what becomes of overdue ticks. A timer does
    /// not keep its activation from being collected (see [`idle_after`](crate::GrainOptions::idle_after)), and ends with it.
    pub fn timer<F>(&self, after: Duration, every: Option<Duration>, fire: F) -> TimerHandle
    where
        F: for<'a> Fn(&'a mut G, &'a Ctx<G>) -> BoxFuture<'a, ()> + Send + Sync + 'static,
    {
        self.any.timer(after, every, Box::new(move |g, ctx| fire(downcast(g), Ctx::of(ctx))))
    }
}

/// The turn that passes the result of spawned work to a synchronous `then`.
fn continuation<G: Grain, R: 'static>(then: impl FnOnce(&mut G, &Ctx<G>, R) + Send + 'static) -> Then {
    Box::new(move |g, ctx, mut result| {
        then(downcast(g), Ctx::of(ctx), take(&mut *result));
        nothing()
    })
}

/// The grain for a closure that one of its own turns has left.
pub(super) fn downcast<G: Grain>(grain: &mut dyn AnyGrain) -> &mut G {
    match (grain as &mut dyn Any).downcast_mut() {
        Some(grain) => grain,
        None => wrong_type(),
    }
}

pub(super) fn erased<R: Send + 'static>(result: R) -> Box<AnyValue> {
    Box::new(Some(result))
}

pub(super) fn nothing() -> BoxFuture<'static, ()> {
    Box::pin(std::future::ready(()))
}

impl AnyCtx {
    fn spawn(&self, mut work: BoxFuture<'static, Box<AnyValue>>, then: Then, kind: Kind) -> bool {
        let (handle, registration) = AbortHandle::new_pair();
        let Some(ticket) = self.ticket(handle, kind) else { return false };
        let turn = Arc::downgrade(&self.origin());
        let work = poll_fn(move |cx| {
            let _entered = Code::Work(turn.clone()).enter();
            work.as_mut().poll(cx)
        });
        ticket.start(registration, work, then, None);
        true
    }

    fn after_commit(&self, then: Work) {
        self.note_act();
        let act = Arc::downgrade(&self.act);
        let queue = move || _ = act.upgrade().map(|act| act.push_system(System::Continue(then, None)));
        match self.act.scope() {
            Some(scope) => scope.on_commit(Box::new(queue)),
            None => queue(),
        }
    }

    fn spawn_blocking(&self, work: Box<dyn FnOnce() -> Box<AnyValue> + Send>, then: Then) -> bool {
        let Some(ticket) = self.ticket(AbortHandle::new_pair().0, Kind::Work) else { return false };
        let turn = Arc::downgrade(&self.origin());
        let work = move || {
            let _entered = Code::Work(turn).enter();
            work()
        };
        let job = Box::new(move || ticket.done(caught_now(work), then, None));
        self.act.host.deps.spawner.spawn_blocking("grain-blocking-work", job);
        true
    }

    pub(super) fn ticket(&self, handle: AbortHandle, kind: Kind) -> Option<Ticket> {
        self.note_lasting("spawned work").ok()?;
        // Millet's own grains store what they must not lose, and much of their work is a pause.
        let is_awaited = kind != Kind::Unawaited && !self.act.host.is_system;
        let is_wait = kind == Kind::Wait;
        let id = self.act.add_work(handle, is_awaited, is_wait);
        if id.is_none() {
            self.act.host.deps.counters.spawns_refused.add(1);
            tracing::warn!(grain = %self.act.id(), "spawned work refused: too much is under way, or the activation is ending");
        }
        let counted = || is_awaited.then(|| Counted::new(&self.act.host.deps, is_wait));
        id.map(|id| Ticket { act: Arc::downgrade(&self.act), id, counted: counted() })
    }

    fn timer(&self, after: Duration, every: Option<Duration>, fire: Fire) -> TimerHandle {
        let may_set = self.note_lasting("a timer").ok();
        TimerHandle::of(&self.act, may_set.and_then(|()| self.act.add_timer(after, every, fire, None)))
    }
}

/// Held by a piece of spawned work; dropping it tells the activation that the work is gone.
pub(super) struct Ticket {
    act: Weak<Activation>,
    id: u32,
    counted: Option<Counted>,
}

impl Ticket {
    /// Runs the work as a task of its own. `call` is that of a later answer.
    pub(super) fn start(
        self,
        registration: AbortRegistration,
        work: impl Future<Output = Box<AnyValue>> + Send + 'static,
        then: Then,
        call: Option<Box<Header>>,
    ) {
        let Some(act) = self.act.upgrade() else { return };
        let task = async move {
            if let Ok(done) = Abortable::new(caught(work), registration).await {
                self.done(done, then, call);
            }
        };
        note_woken_task();
        act.host.deps.spawner.spawn(act.host.grain.service.name, Box::pin(task));
    }

    /// Queues the result as a turn.
    fn done(mut self, result: Result<Box<AnyValue>, Panic>, then: Then, call: Option<Box<Header>>) {
        let counted = self.counted.take();
        let result = result.map(|result| -> Work {
            Box::new(move |g, ctx| {
                counted.into_iter().for_each(Counted::has_run);
                then(g, ctx, result)
            })
        });
        if let Some(act) = self.act.upgrade() {
            // Queue before the ticket drops: an activation with no work and no queued item may be collected.
            act.push_system(match result {
                Ok(work) => System::Continue(work, call),
                Err(panic) => System::WorkPanicked(panic),
            });
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        if let Some(act) = self.act.upgrade() {
            act.remove_work(self.id);
            if act.flags.has(Flag::EndWhenIdle) {
                // This work may have been all that kept it active. An empty turn makes the run check again.
                act.push_system(System::Continue(Box::new(|_, _| nothing()), None));
            }
        }
    }
}
