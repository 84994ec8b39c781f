//! The context of a turn: what it can read and do beyond its grain's own fields.
//!
//! Every output (reply, call, save) passes the exit check on its way out: a fresh clock read against the
//! activation's own session (R12). A frozen session makes it wait, a dead one drops it (R4, R13).

use std::{
    fmt,
    future::Future,
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicU8, AtomicU32, Ordering},
    },
    time::{Duration, SystemTime},
};

use futures::future::{AbortHandle, Abortable};
use millet_commit::{Cause, Try, rules::fault::Fault};
use millet_core::{
    BootTime, BoxFuture, CallError, Chain, Epoch, ErrorKind, Frame, GrainId, Key, PlatformError, RequestId,
    Sender, Service as _, SessionId,
    callee::{Addressable, IntoKey},
};
use millet_directory::NoId;

use super::{create::find_resource, timer::TimerHandle};
use crate::{
    Detached, Grain, GrainOptions, GrainRef, Hosted, Many, Routed, To,
    activation::{Activation, Lease, cold::System, flags::Flag},
    calling::{
        message::{Header, Trail},
        origin::{Fence, Ids, Origin},
        routed,
    },
    tasks::note_woken_task,
    unwind::{caught, caught_now},
};

/// Between two tries to get an id.
const ID_PAUSE: Duration = Duration::from_millis(20);

/// A piece of work that runs as an exclusive turn.
pub(crate) type Work<G> = Box<dyn for<'a> FnOnce(&'a mut G, &'a Ctx<G>) -> BoxFuture<'a, ()> + Send>;

/// What a timer runs.
pub(crate) type Fire<G> = Box<dyn for<'a> Fn(&'a mut G, &'a Ctx<G>) -> BoxFuture<'a, ()> + Send + Sync>;

/// The context of one turn.
#[repr(C)] // Behind the padding of `origin`, the header would be copied by unaligned loads, which stall.
pub struct Ctx<G: Grain> {
    pub(super) header: Header,
    pub(super) act: Arc<Activation<G>>,
    pub(super) shared: bool,
    /// `millet-commit` runs the turn, and decides what becomes of its changes and its answer.
    pub(super) lent_for: Option<Cause>,
    /// A bit for each [`Note`].
    notes: AtomicU8,
    origin: OnceLock<Arc<Origin>>,
}

/// What has happened in a turn.
#[derive(Clone, Copy)]
pub(crate) enum Note {
    /// It has saved, or begun something beside its calls.
    Acted = 1,
    /// One of its sends was refused.
    SendFailed = 2,
    /// Its method has returned an error.
    Failed = 4,
    /// Its method is `#[once(argument)]`.
    NamedByArgument = 8,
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

impl<G: Grain> Ctx<G> {
    pub(crate) fn new(act: Arc<Activation<G>>, header: Header, shared: bool) -> Self {
        Self { act, header, shared, lent_for: None, notes: AtomicU8::new(0), origin: OnceLock::new() }
    }

    pub(crate) fn lent(act: Arc<Activation<G>>, header: Header, cause: Cause) -> Self {
        Self { lent_for: Some(cause), ..Self::new(act, header, false) }
    }

    /// Reuses this context for the activation's next exclusive turn.
    #[inline]
    pub(crate) fn next(&mut self, header: Header) {
        self.header = header;
        self.shared = false;
        *self.notes.get_mut() = 0;
        self.origin.take();
    }

    pub(crate) fn activation(&self) -> &Arc<Activation<G>> {
        &self.act
    }

    /// Whether the reply wakes a connection task that serves other calls as well.
    pub(crate) fn wakes_a_lane(&self) -> bool {
        self.header.wakes_a_lane()
    }

    pub(super) fn note_act(&self) {
        self.note(Note::Acted);
        self.running().inspect(|running| running.note_effect());
    }

    pub(crate) fn note(&self, note: Note) {
        self.notes.fetch_or(note as u8, Ordering::Relaxed);
    }

    pub(crate) fn has(&self, note: Note) -> bool {
        self.notes.load(Ordering::Relaxed) & note as u8 != 0
    }

    /// As `note_act`, for what a transaction could not take back (T8).
    #[doc(hidden)]
    pub fn note_lasting(&self, what: &str) -> Result<(), ErrorKind> {
        self.note_act();
        self.act.commits().and_then(|commits| commits.scope()).map_or(Ok(()), |scope| scope.refuse(what))
    }

    /// Whether the turn may have had an effect, as far as the runtime sees.
    pub(super) fn has_acted(&self) -> bool {
        let has_called = |origin: &Arc<Origin>| {
            origin.calls.load(Ordering::Relaxed) > origin.refused.load(Ordering::Relaxed)
        };
        self.origin.get().is_some_and(has_called)
            || self.has(Note::Acted)
            || self.act.has_called_detached_since(self.header.sent)
    }

    fn lease(&self) -> &Lease {
        self.act.lease.get().expect("turns run only on activations that have a lease")
    }

    /// The node's wall clock, in milliseconds. Reminders go by it, and a test can move it.
    pub fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_millis(self.act.host.deps.clock.wall_ms())
    }

    /// 64 random bits from the kernel, fit for secrets. A test's cluster draws them from a seed instead.
    pub fn random_u64(&self) -> u64 {
        self.act.host.deps.entropy.next_for_grain()
    }

    /// A number that no node of this cluster issues again. Later ones are mostly higher. It waits only while the node
    /// has reserved none, as just after its start.
    ///
    /// # Errors
    /// `Unavailable` if the node's session is not valid by the turn's deadline, or its clock is far off.
    ///
    /// Cancel safety: may be dropped at any time.
    pub async fn new_id(&self) -> Result<u64, PlatformError> {
        loop {
            match self.act.host.deps.owners.new_id() {
                Ok(id) => return Ok(id),
                Err(NoId::NotReserved { .. } | NoId::NoSession) if self.deadline_left() > 2 * ID_PAUSE => {
                    tokio::time::sleep(ID_PAUSE).await;
                }
                Err(why) => {
                    let error = ErrorKind::Unavailable { what: why.to_string() };
                    self.note_fault(&error);
                    return Err(error.into());
                }
            }
        }
    }

    /// What [`Grain::options`] has returned.
    pub fn grain_options(&self) -> &GrainOptions {
        &self.act.host.options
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

    /// The request this turn serves, as its first caller numbered it. With `#[once(argument)]` it follows from grain,
    /// method and argument instead (T13).
    pub fn request_id(&self) -> RequestId {
        self.running().map_or(self.header.request, |running| running.request())
    }

    /// The try that this turn is, if it may run again.
    pub(crate) fn running(&self) -> Option<&Arc<Try>> {
        self.header.trail.running()
    }

    /// Notes whose fault it is if the turn fails with this error (T16).
    pub(super) fn note_fault(&self, error: &ErrorKind) {
        self.running().inspect(|running| running.note(Fault::of(error)));
    }

    /// The id that the caller gave this call. It differs from `request_id` where an argument names the request.
    #[doc(hidden)]
    pub fn call_id(&self) -> RequestId {
        self.header.request
    }

    /// Whether an argument names the request, so that other callers can get this turn's stored answer. The ids do not
    /// tell that: they are equal while a node of 0.1.1 runs.
    #[doc(hidden)]
    pub fn is_named_by_argument(&self) -> bool {
        self.has(Note::NamedByArgument)
    }

    /// The grain whose turn waits for this call. `None` for other callers, and for tells, sends and detached references.
    pub fn calling_grain(&self) -> Option<&GrainId> {
        self.header.trail.chain().frames().last().map(|frame| &frame.grain)
    }

    /// Request context: small pairs that travel with the chain of calls.
    pub fn context(&self) -> &[(String, String)] {
        self.header.trail.context().map_or(&[], |c| c.as_slice())
    }

    /// Names the `n`-th outside effect of this turn (R14).
    pub fn effect_key(&self, n: u32) -> EffectKey {
        self.running().inspect(|running| running.note_effect());
        EffectKey { grain: self.grain(), request: self.request_id(), n }
    }

    /// A resource given to the builder; `Unavailable` names its type if there is none.
    pub fn resource<T: Send + Sync + 'static>(&self) -> Result<Arc<T>, PlatformError> {
        find_resource(&*self.act.host).map_err(|what| ErrorKind::Unavailable { what }.into())
    }

    /// A reference to another grain, for use in this turn: its calls inherit the turn's deadline and call chain. To keep
    /// it in a field or in spawned work, call `.detached()`. With an invalid key, its calls fail with `BadKey`.
    pub fn get<S: Addressable<Interface: Hosted>>(
        &self,
        key: impl IntoKey<S>,
    ) -> <S::Interface as Hosted>::Ref {
        self.reference::<S::Interface>(key.into_key()).into()
    }

    /// As [`get`](Self::get), for calls that end earlier than this turn's deadline.
    pub fn get_with_deadline<S: Addressable<Interface: Hosted>>(
        &self,
        key: impl IntoKey<S>,
        deadline: Duration,
    ) -> <S::Interface as Hosted>::Ref {
        self.reference::<S::Interface>(key.into_key()).with_deadline(deadline).into()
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
        routed::call::<M>(args, |key| self.reference(Ok(key))).await
    }

    /// A handle for work outside the turn: it calls grains by name, reads the clock and waits for sessions to end.
    pub fn detached(&self) -> Detached {
        self.note_act();
        let fence: Arc<dyn Fence> = self.act.clone();
        let sender = Sender { session: self.session(), epoch: Some(self.epoch()) };
        Detached { deps: self.act.host.deps.clone(), from: Some((sender, Arc::downgrade(&fence))) }
    }

    #[inline]
    fn reference<S: Hosted>(&self, key: Result<Key, ErrorKind>) -> GrainRef<S> {
        GrainRef::of(self.act.host.deps.binding::<S>(), key, Some(self.origin().clone()))
    }

    /// Whether this turn is the call of a reminder, whose context holds nothing else.
    pub(crate) fn is_repeated(&self) -> bool {
        self.context().iter().any(|(name, _)| name == crate::REPEATED_CALL)
    }

    fn origin(&self) -> &Arc<Origin> {
        self.origin.get_or_init(|| {
            let grain = self.grain();
            let frame = Frame { grain: grain.clone(), shared: self.shared };
            let chain = match self.header.trail.chain() {
                Chain(None) => Chain(Some(Arc::new([frame]))),
                callers => callers.with(frame),
            };
            // What a reminder's turn calls or tells is not repeated by Millet, and its panics are not excused.
            let context = self.header.trail.context().filter(|_| !self.is_repeated());
            Arc::new(Origin {
                trail: Trail::new(chain, context.cloned()),
                grain,
                deadline: self.header.deadline,
                request: self.header.request,
                session: self.session(),
                epoch: self.epoch(),
                fence: Arc::downgrade(&self.act) as _,
                calls: AtomicU32::new(0),
                refused: AtomicU32::new(0),
                ids: match self.running() {
                    Some(running) => Ids::OfTry(running.clone()),
                    None if self.act.host.deps.owners.has_old_nodes() => Ids::ByPosition,
                    None => Ids::ByCallee(Default::default()),
                },
            })
        })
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
        self.act.host.deps.spawner.spawn(G::Service::NAME, Box::pin(task));
        true
    }

    fn ticket(&self, handle: AbortHandle) -> Option<Ticket<G>> {
        self.note_lasting("spawned work").ok()?;
        let id = self.act.add_work(handle);
        if id.is_none() {
            self.act.host.deps.counters.spawns_refused.add(1);
            tracing::warn!(grain = %self.act.id(), "spawned work refused: too much is under way, or the activation is ending");
        }
        id.map(|id| Ticket { act: Arc::downgrade(&self.act), id })
    }

    /// Runs `fire` as an exclusive turn after `after`, and then `every` so often at a fixed rate:
    /// `|g, ctx| Box::pin(async move { … })`. [`TimerHandle::late_ticks`] says what becomes of overdue ticks. A timer does
    /// not keep its activation from being collected (see [`GrainOptions::idle_after`]), and ends with it.
    pub fn timer<F>(&self, after: Duration, every: Option<Duration>, fire: F) -> TimerHandle
    where
        F: for<'a> Fn(&'a mut G, &'a Ctx<G>) -> BoxFuture<'a, ()> + Send + Sync + 'static,
    {
        let may_set = self.note_lasting("a timer").ok();
        TimerHandle::of(
            &self.act,
            may_set.and_then(|()| self.act.add_timer(after, every, Box::new(fire), None)),
        )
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
