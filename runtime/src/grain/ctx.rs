//! The context of a turn: what it can read and do beyond its grain's own fields.
//!
//! Every output (reply, call, save) passes the exit check on its way out: a fresh clock read against the
//! activation's own session (R12). A frozen session makes it wait, a dead one drops it (R4, R13).

use std::{
    fmt,
    future::Future,
    pin::Pin,
    sync::{Arc, OnceLock, Weak, atomic::AtomicU32},
    task::{Context, Poll},
    time::Duration,
};

use futures::future::{AbortHandle, Abortable};
use millet_core::{
    BootTime, BoxFuture, CallError, Epoch, ErrorKind, Frame, GrainId, Key, Method, PlatformError, RequestId,
    Sender, SessionId,
};

use super::{create::find_resource, timer::TimerHandle};
use crate::{
    Detached, Grain, GrainRef, Hosted, Many, Persistent, Reply, Routed, Storable, To,
    activation::{Activation, Lease, cold::System, flags::Flag},
    calling::{
        message::{Header, Trail},
        origin::{Fence, Origin},
        routed,
    },
    checks::LeaseStatus,
    state::{
        persistent::Field as _,
        saving::{self, Changed, encoded, save, write},
    },
    tasks::note_woken_task,
    unwind::{caught, caught_now},
};

/// A piece of work that runs as an exclusive turn.
pub(crate) type Work<G> = Box<dyn for<'a> FnOnce(&'a mut G, &'a Ctx<G>) -> BoxFuture<'a, ()> + Send>;

/// What a timer runs.
pub(crate) type Fire<G> = Box<dyn for<'a> Fn(&'a mut G, &'a Ctx<G>) -> BoxFuture<'a, ()> + Send + Sync>;

/// The context of one turn.
pub struct Ctx<G: Grain> {
    act: Arc<Activation<G>>,
    header: Header,
    shared: bool,
    origin: OnceLock<Arc<Origin>>,
}

/// Identifies one external effect of one request. It is the same on every retry, so receivers can detect duplicates
/// (R14).
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct EffectKey {
    /// The grain that causes the effect.
    pub grain: GrainId,
    /// The request, as its first caller numbered it.
    pub request: RequestId,
    /// Which effect of the turn.
    pub n: u32,
}

impl fmt::Display for EffectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{:032x}:{}", self.grain, self.request.0, self.n)
    }
}

/// The end of a turn. Ready at once if nothing needs saving and the lease is valid.
#[must_use = "the turn ends when this has ended"]
pub struct Ending<'a>(Option<BoxFuture<'a, ()>>);

impl Future for Ending<'_> {
    type Output = ();

    #[inline]
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().map_or(Poll::Ready(()), |ending| ending.as_mut().poll(cx))
    }
}

impl<G: Grain> Ctx<G> {
    pub(crate) fn new(act: Arc<Activation<G>>, header: Header, shared: bool) -> Self {
        Self { act, header, shared, origin: OnceLock::new() }
    }

    /// Reuses this context for the activation's next exclusive turn.
    #[inline]
    pub(crate) fn next(&mut self, header: Header) {
        self.header = header;
        self.shared = false;
        self.origin.take();
    }

    pub(crate) fn activation(&self) -> &Arc<Activation<G>> {
        &self.act
    }

    /// Whether the reply wakes a connection task that serves other calls as well.
    pub(crate) fn wakes_a_lane(&self) -> bool {
        self.header.wakes_a_lane()
    }

    fn lease(&self) -> &Lease {
        self.act.lease.get().expect("turns run only on activations that have a lease")
    }

    /// The grain's key.
    pub fn key(&self) -> &Key {
        &self.act.key
    }

    /// The grain's full name.
    pub fn grain(&self) -> GrainId {
        self.act.id()
    }

    /// This activation's fencing token, for receivers that can refuse lower ones.
    pub fn epoch(&self) -> Epoch {
        self.lease().epoch()
    }

    /// The session this activation lives under.
    pub fn session(&self) -> SessionId {
        self.lease().session.id()
    }

    /// When the caller stops waiting, on this process's boot clock.
    pub fn deadline(&self) -> BootTime {
        self.header.deadline
    }

    /// How long the caller still waits.
    pub fn deadline_left(&self) -> Duration {
        self.header.deadline.since(self.act.host.deps.clock.boottime())
    }

    /// The request this turn serves, as its first caller numbered it.
    pub fn request_id(&self) -> RequestId {
        self.header.request
    }

    /// Request context: small pairs that travel with the chain of calls.
    pub fn context(&self) -> &[(String, String)] {
        self.header.trail.context().map_or(&[], |c| c.as_slice())
    }

    /// Names the `n`-th outside effect of this turn (R14).
    pub fn effect_key(&self, n: u32) -> EffectKey {
        EffectKey { grain: self.grain(), request: self.header.request, n }
    }

    /// A resource given to the builder; `Unavailable` names its type if there is none.
    pub fn resource<T: Send + Sync + 'static>(&self) -> Result<Arc<T>, PlatformError> {
        find_resource(&*self.act.host).map_err(|what| ErrorKind::Unavailable { what }.into())
    }

    /// A reference to another grain, for use in this turn: its calls inherit the turn's deadline and call chain. To keep
    /// it in a field or in spawned work, call `.detached()`.
    pub fn get<S: Hosted>(&self, key: impl Into<Key>) -> S::Ref {
        self.reference::<S>(key.into()).into()
    }

    /// As [`get`](Self::get), for calls that end earlier than this turn's deadline.
    pub fn get_with_deadline<S: Hosted>(&self, key: impl Into<Key>, deadline: Duration) -> S::Ref {
        self.reference::<S>(key.into()).with_deadline(deadline).into()
    }

    /// Many grains of a type, for one call to each: `ctx.many::<S>(To::all()).each(|grain| async move { … })`.
    pub fn many<S: Hosted>(&self, to: To) -> Many<S> {
        Many::new(self.act.host.deps.binding::<S>(), to, Some(self.origin().clone()))
    }

    /// Calls the grain that [`Routed::key`] names for these arguments.
    ///
    /// # Errors
    /// Those of `key`; else as [`GrainRef::call`].
    ///
    /// Cancel safety: as [`GrainRef::call`].
    pub async fn route<M: Routed>(&self, args: M::Args) -> Result<M::Res, CallError<M::Error>> {
        routed::call::<M>(args, |key| self.reference(key)).await
    }

    /// A handle for work outside the turn: it calls grains by name, reads the clock and waits for sessions to end.
    pub fn detached(&self) -> Detached {
        let fence: Arc<dyn Fence> = self.act.clone();
        let sender = Sender { session: self.session(), epoch: Some(self.epoch()) };
        Detached { deps: self.act.host.deps.clone(), from: Some((sender, Arc::downgrade(&fence))) }
    }

    fn reference<S: Hosted>(&self, key: Key) -> GrainRef<S> {
        GrainRef::new(self.act.host.deps.binding::<S>(), key, Some(self.origin().clone()))
    }

    fn origin(&self) -> &Arc<Origin> {
        self.origin.get_or_init(|| {
            let grain = self.grain();
            let fence: Arc<dyn Fence> = self.act.clone();
            let chain = self.header.trail.chain().with(Frame { grain: grain.clone(), shared: self.shared });
            Arc::new(Origin {
                trail: Trail::new(chain, self.header.trail.context().cloned()),
                grain,
                deadline: self.header.deadline,
                request: self.header.request,
                session: self.session(),
                epoch: self.epoch(),
                fence: Arc::downgrade(&fence),
                calls: AtomicU32::new(0),
            })
        })
    }

    // ------------------------------------------------------------ the end of a turn (generated code)

    /// Ends an exclusive turn: saves what it changed, checks that its output may leave, replies. Called by
    /// generated code, which waits for the result.
    ///
    /// Cancel safety: runs inside the turn, which is never dropped half-way.
    #[inline]
    pub fn complete<'a, M: Method>(
        &'a self,
        g: &'a mut G,
        reply: Reply<M>,
        result: Result<M::Res, M::Error>,
    ) -> Ending<'a> {
        if self.act.flags.has(Flag::SaveFailed) || saving::is_dirty(g) {
            return Ending(Some(Box::pin(self.save_and_reply(g, reply, result))));
        }
        self.complete_shared(reply, result)
    }

    async fn save_and_reply<M: Method>(&self, g: &mut G, reply: Reply<M>, result: Result<M::Res, M::Error>) {
        if self.act.flags.has(Flag::SaveFailed) {
            let why = "a save of this turn failed; its state is loaded again".into();
            return reply.send(Err(self.error(ErrorKind::Unknown { why })));
        }
        if let Err(kind) = saving::settle(&self.act, g, self.header.deadline).await {
            // The turn ran and some of its states may be stored, so the error must not say that it did not run (R13).
            let why = match kind {
                ErrorKind::Unknown { why } => why,
                kind => format!("a save of this turn failed: {kind}"),
            };
            return reply.send(Err(self.error(ErrorKind::Unknown { why })));
        }
        self.complete_shared(reply, result).await;
    }

    /// Ends a shared turn: checks that its output may leave, replies. Called by generated code, which waits
    /// for the result.
    #[inline(always)]
    pub fn complete_shared<M: Method>(
        &self,
        reply: Reply<M>,
        result: Result<M::Res, M::Error>,
    ) -> Ending<'_> {
        if self.leaves_at_once(&reply) {
            reply.send(result.map_err(CallError::App));
            return Ending(None);
        }
        Ending(Some(Box::pin(self.wait_and_reply(reply, result))))
    }

    /// The exit check, with a fresh clock read (R12). A tell has no reply to check, so it reads the clock only if its
    /// turn is timed.
    #[inline]
    fn leaves_at_once<M: Method>(&self, reply: &Reply<M>) -> bool {
        let waited = self.header.waited.read();
        if waited.is_none() && reply.is_to_nobody() {
            return true;
        }
        let now = self.act.host.deps.clock.boottime();
        if let Some(waited) = waited {
            self.act.host.meter.ended(M::INFO.id, waited, now.since(self.header.sent));
        }
        self.act.lease_status_at(now) == LeaseStatus::Valid
    }

    /// Waits for a valid lease and replies. Answers `Unknown` if the lease ends or the deadline passes first.
    async fn wait_and_reply<M: Method>(&self, reply: Reply<M>, result: Result<M::Res, M::Error>) {
        reply.send(if self.act.may_leave(self.header.deadline).await {
            result.map_err(CallError::App)
        } else {
            let why =
                format!("the lease of {} ended while the turn ran; its output was dropped", self.act.id());
            Err(self.error(ErrorKind::Unknown { why }))
        });
    }

    fn error<E>(&self, kind: ErrorKind) -> CallError<E> {
        CallError::Platform(PlatformError::new(kind).at(&self.act.id()))
    }

    // ------------------------------------------------------------ off the turn

    /// Runs `work` off the turn; `then` runs as an exclusive turn with its result. Both end with the
    /// activation; while work is under way it is not collected. Returns false, and drops both, if 1,024
    /// pieces of work are under way already or the activation is ending.
    pub fn spawn<R: Send + 'static>(
        &self,
        work: impl Future<Output = R> + Send + 'static,
        then: impl FnOnce(&mut G, &Ctx<G>, R) + Send + 'static,
    ) -> bool {
        self.launch(work, move |r| continuation(then, r))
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
        self.launch(work, move |r| -> Work<G> { Box::new(move |g, ctx| then(g, ctx, r)) })
    }

    /// As [`spawn`](Self::spawn), for work that blocks its thread. It cannot be aborted: the end of the
    /// activation waits for it.
    pub fn spawn_blocking<R: Send + 'static>(
        &self,
        work: impl FnOnce() -> R + Send + 'static,
        then: impl FnOnce(&mut G, &Ctx<G>, R) + Send + 'static,
    ) -> bool {
        let Some(ticket) = self.ticket(AbortHandle::new_pair().0) else { return false };
        let job = Box::new(move || {
            let done = caught_now(work);
            ticket.done(done.map(|r| continuation(then, r)));
        });
        self.act.host.deps.spawner.spawn_blocking("grain-blocking-work", job);
        true
    }

    fn launch<R: Send + 'static>(
        &self,
        work: impl Future<Output = R> + Send + 'static,
        then: impl FnOnce(R) -> Work<G> + Send + 'static,
    ) -> bool {
        let (handle, registration) = AbortHandle::new_pair();
        let Some(ticket) = self.ticket(handle) else { return false };
        let task = async move {
            if let Ok(done) = Abortable::new(caught(work), registration).await {
                ticket.done(done.map(then));
            }
        };
        note_woken_task();
        self.act.host.deps.spawner.spawn("grain-work", Box::pin(task));
        true
    }

    fn ticket(&self, handle: AbortHandle) -> Option<Ticket<G>> {
        let id = self.act.add_work(handle);
        if id.is_none() {
            self.act.host.deps.counters.spawns_refused.add(1);
            tracing::warn!(grain = %self.act.id(), "spawned work refused: too much is under way, or the activation is ending");
        }
        id.map(|id| Ticket { act: Arc::downgrade(&self.act), id })
    }

    /// Runs `fire` as an exclusive turn after `after`, and then `every` so often, counted from the end of
    /// the turn before: `|g, ctx| Box::pin(async move { … })`. Steps of 10 ms. A timer does not keep its
    /// activation from being collected (see [`crate::GrainOptions::idle_after`]), and ends with it.
    pub fn timer<F>(&self, after: Duration, every: Option<Duration>, fire: F) -> TimerHandle
    where
        F: for<'a> Fn(&'a mut G, &'a Ctx<G>) -> BoxFuture<'a, ()> + Send + Sync + 'static,
    {
        TimerHandle::of(&self.act, self.act.add_timer(after, every, Box::new(fire), None))
    }

    /// Ends the activation in good order once no message waits and no spawned work is running.
    pub fn deactivate_when_idle(&self) {
        self.act.flags.set(Flag::EndWhenIdle);
    }
}

/// The turn that passes the result of spawned work to a synchronous `then`.
fn continuation<G: Grain, R: Send + 'static>(
    then: impl FnOnce(&mut G, &Ctx<G>, R) + Send + 'static,
    result: R,
) -> Work<G> {
    Box::new(move |g, ctx| {
        then(g, ctx, result);
        Box::pin(std::future::ready(()))
    })
}

/// Held by a piece of spawned work; dropping it tells the activation that the work is gone.
struct Ticket<G: Grain> {
    act: Weak<Activation<G>>,
    id: u32,
}

impl<G: Grain> Ticket<G> {
    /// Queues the result as a turn.
    fn done(self, result: Result<Work<G>, crate::unwind::Panic>) {
        if let Some(act) = self.act.upgrade() {
            // Queue before the ticket drops: an activation with no work and no queued item may be collected.
            act.push_system(match result {
                Ok(work) => System::Continue(work),
                Err(panic) => System::WorkPanicked(panic),
            });
        }
    }
}

impl<G: Grain> Drop for Ticket<G> {
    fn drop(&mut self) {
        if let Some(act) = self.act.upgrade() {
            act.remove_work(self.id);
            if act.flags.has(Flag::EndWhenIdle) {
                // This work may have been all that kept it active. An empty turn makes the run check again.
                let nothing: Work<G> = Box::new(|_, _| Box::pin(std::future::ready(())));
                act.push_system(System::Continue(nothing));
            }
        }
    }
}

impl<T: Storable> Persistent<T> {
    /// Saves now, in any mode, even if nothing changed. An error ends the activation, so return from the turn: no more
    /// output leaves, and the caller gets `Unknown`.
    ///
    /// Cancel safety: a dropped future leaves the outcome unknown and so ends the activation (R3).
    pub async fn save<G: Grain>(&mut self, ctx: &Ctx<G>) -> Result<(), PlatformError> {
        let changed = Changed { slot: self.slot().clone(), version: self.version(), value: encoded(self) };
        let version = save(ctx.activation(), &changed, ctx.deadline()).await;
        self.saved(version.map_err(|kind| PlatformError::new(kind).at(&ctx.grain()))?);
        Ok(())
    }

    /// Removes the value from the store and sets it to its default. Errors and cancel safety as [`save`](Self::save).
    pub async fn clear<G: Grain>(&mut self, ctx: &Ctx<G>) -> Result<(), PlatformError> {
        let act = ctx.activation();
        let version =
            write(act, self.slot(), self.version(), None, ctx.deadline()).await.map_err(|kind| {
                act.flags.set(Flag::SaveFailed);
                act.host.deps.counters.saves_failed.add(1);
                act.host.failed(&act.key, act.does(), &kind.to_string());
                PlatformError::new(kind).at(&ctx.grain())
            })?;
        self.reset();
        self.saved(version);
        Ok(())
    }
}
