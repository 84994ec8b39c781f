//! The context of a turn: what it can read and do beyond its grain's own fields.
//!
//! Every output (reply, call, save) passes the exit check on its way out: a fresh clock read against the
//! activation's own session (R12). A frozen session makes it wait, a dead one drops it (R4, R13).
//!
//! [`Ctx`] is compiled for every grain type, so its methods only pass on to [`AnyCtx`].

use std::{
    fmt,
    marker::PhantomData,
    pin::Pin,
    sync::Arc,
    time::{Duration, SystemTime},
};

use millet_core::{
    BootTime, CallError, Epoch, ErrorKind, GrainId, Key, PlatformError, RequestId, Sender, SessionId,
    callee::{Addressable, IntoKey},
};
use millet_directory::NoId;
use ref_cast::{RefCastCustom, ref_cast_custom};

use crate::{
    Address, Addressee, Detached, Grain, GrainOptions, GrainRef, HandleDeadline, Hosted, Many, Routed, To,
    activation::{
        any_ctx::{AnyCtx, Note},
        flags::Flag,
        source::find_resource,
    },
    calling::{any_ref::AnyRef, origin::Fence, routed, service::ServiceTable},
};

/// Between two tries to get an id.
const ID_PAUSE: Duration = Duration::from_millis(20);

/// The context of one turn.
#[derive(RefCastCustom)]
#[repr(transparent)]
pub struct Ctx<G: Grain> {
    pub(crate) any: AnyCtx,
    _grain: PhantomData<fn(G) -> G>,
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
    /// `any` is the context of a grain of type `G`.
    #[ref_cast_custom]
    #[inline(always)]
    pub(crate) fn of(any: &AnyCtx) -> &Self;

    /// Notes an effect that a transaction could not take back, and refuses it in one (T8).
    #[doc(hidden)]
    pub fn note_lasting(&self, what: &str) -> Result<(), ErrorKind> {
        self.any.note_lasting(what)
    }

    /// The node's wall clock, in milliseconds. Reminders go by it, and a test can move it.
    pub fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_millis(self.any.act.host.deps.clock.wall_ms())
    }

    /// 64 random bits from the kernel, fit for secrets. A test's cluster draws them from a seed instead.
    pub fn random_u64(&self) -> u64 {
        self.any.act.host.deps.entropy.next_for_grain()
    }

    /// A number that no node of this cluster issues again. Later ones are mostly higher. It waits only while the node
    /// has reserved none, as just after its start.
    ///
    /// # Errors
    /// `Unavailable` if the node's session is not valid by the turn's deadline, or its clock is far off.
    ///
    /// Cancel safety: may be dropped at any time.
    pub async fn new_id(&self) -> Result<u64, PlatformError> {
        self.any.new_id().await
    }

    /// What [`Grain::options`] has returned.
    pub fn grain_options(&self) -> &GrainOptions {
        &self.any.act.host.options
    }

    /// The grain's full name.
    pub fn grain(&self) -> GrainId {
        self.any.act.id()
    }

    /// This activation's fencing token, for receivers that can refuse lower ones.
    pub fn epoch(&self) -> Epoch {
        self.any.lease().epoch()
    }

    /// The session this activation lives under.
    pub fn session(&self) -> SessionId {
        self.any.lease().session.id()
    }

    /// When the caller stops waiting, on this process's boot clock.
    pub fn deadline(&self) -> BootTime {
        self.any.header.deadline
    }

    /// How long the caller still waits.
    pub fn deadline_left(&self) -> Duration {
        self.any.deadline_left()
    }

    /// Resolves when this call's caller waits no more: it has dropped the call or hung up, or its deadline has passed. The
    /// future can move into a wait or into spawned work.
    ///
    /// It never resolves unless the type is [`cancellable`](GrainOptions::cancellable), nor in a turn that has no caller
    /// or that Millet may retry.
    pub fn cancelled(&self) -> impl Future<Output = ()> + Send + Sync + Unpin + use<G> {
        self.any.cancelled()
    }

    /// The request this turn serves, as its first caller numbered it. With `#[once(argument)]` it follows from grain,
    /// method and argument instead (T13).
    pub fn request_id(&self) -> RequestId {
        self.any.request_id()
    }

    /// The id that the caller gave this call. It differs from `request_id` where an argument names the request.
    #[doc(hidden)]
    pub fn call_id(&self) -> RequestId {
        self.any.header.request
    }

    /// Whether an argument names the request, so that other callers can get this turn's stored answer. The ids do not
    /// tell that: they are equal while a node of 0.1.1 runs.
    #[doc(hidden)]
    pub fn is_named_by_argument(&self) -> bool {
        self.any.has(Note::NamedByArgument)
    }

    /// The grain whose turn waits for this call. `None` for other callers, and for tells, sends and spawned work that has detached its reference.
    pub fn calling_grain(&self) -> Option<&GrainId> {
        self.any.calling_grain()
    }

    /// Request context: small pairs that travel with the chain of calls.
    pub fn context(&self) -> &[(String, String)] {
        self.any.context()
    }

    /// Names the `n`-th outside effect of this turn (R14).
    pub fn effect_key(&self, n: u32) -> EffectKey {
        self.any.effect_key(n)
    }

    /// A resource given to the builder; `Unavailable` names its type if there is none.
    pub fn resource<T: Send + Sync + 'static>(&self) -> Result<Arc<T>, PlatformError> {
        self.any.resource()
    }

    /// A reference to another grain. Its calls inherit the request context, deadline and call chain of the turn that makes
    /// them, so it may be kept in a field. With an invalid key, its calls fail with `BadKey`.
    ///
    /// For spawned work, call `.detached()` in the turn that spawns it. Once this turn has ended, a call from neither a turn
    /// of this activation nor this turn's spawned work inherits nothing.
    pub fn get<S: Addressable<Interface: Hosted>>(
        &self,
        key: impl IntoKey<S>,
    ) -> <S::Interface as Hosted>::Ref {
        self.any.reference::<S::Interface>(key.into_key()).into()
    }

    /// As [`get`](Self::get), for calls that end earlier than this turn's deadline.
    pub fn get_with_deadline<S: Addressable<Interface: Hosted>>(
        &self,
        key: impl IntoKey<S>,
        deadline: Duration,
    ) -> <S::Interface as Hosted>::Ref {
        self.any.reference::<S::Interface>(key.into_key()).with_deadline(deadline).into()
    }

    /// As [`get`](Self::get), for an address.
    pub fn at<S: Addressee>(&self, address: &Address<S>) -> S::Ref {
        address.bind(&|service, key| self.any.any_reference(service, key))
    }

    /// This grain's address, for others to store and call back.
    pub fn address(&self) -> Address<G::Service> {
        Address::of_key(self.any.act.key.clone())
    }

    /// Waits until the commits of earlier turns are stored, as a call does. False if they are not by the turn's deadline.
    #[doc(hidden)]
    pub fn earlier_turns_stored(&self) -> millet_core::BoxFuture<'static, bool> {
        Fence::leave(self.any.act.clone(), self.any.header.deadline)
    }

    /// Many grains of a type, for one call to each: `ctx.many::<S>(To::all()).each(|grain| async move { … })`.
    pub fn many<S: Hosted>(&self, to: To) -> Many<S> {
        Many::new(self.any.act.host.deps.binding(ServiceTable::of::<S>()), to, Some(self.any.origin()))
    }

    /// Calls the grain that [`Routed::key`] names for these arguments.
    ///
    /// # Errors
    /// Those of `key`; else as [`GrainRef::call`].
    ///
    /// Cancel safety: as [`GrainRef::call`].
    pub async fn route<M: Routed>(&self, args: M::Args) -> Result<M::Res, CallError<M::Error>> {
        routed::call::<M>(args, |key| self.any.reference(Ok(key))).await
    }

    /// A handle for work outside the turn: it calls grains by name, reads the clock and waits for sessions to end.
    pub fn detached(&self) -> Detached {
        self.any.detached()
    }

    /// Ends the activation in good order once no message waits and no spawned work is running.
    pub fn deactivate_when_idle(&self) {
        self.any.act.flags.set(Flag::EndWhenIdle);
    }

    /// Ends the activation in good order after this turn and its commit, however busy it is. Waiting calls go to the next
    /// activation, which loads the states again. Timers and spawned work are dropped.
    ///
    /// Turns that belong with this one still run here: `&self` turns that have begun, the rest of its transaction, and
    /// messages that share its commit. In `activate` it does what [`deactivate_when_idle`](Self::deactivate_when_idle) does.
    pub fn deactivate_after_turn(&self) {
        self.any.act.end_after_turn();
    }
}

impl HandleDeadline {
    /// For a handle that this turn makes.
    pub fn of<G: Grain>(ctx: &Ctx<G>) -> Self {
        Self::of_origin(ctx.any.origin())
    }
}

impl AnyCtx {
    fn new_id(&self) -> Pin<Box<dyn Future<Output = Result<u64, PlatformError>> + Send + Sync + '_>> {
        Box::pin(async move {
            loop {
                match self.act.host.deps.owners.new_id() {
                    Ok(id) => return Ok(id),
                    Err(NoId::NotReserved { .. } | NoId::NoSession)
                        if self.deadline_left() > 2 * ID_PAUSE =>
                    {
                        tokio::time::sleep(ID_PAUSE).await;
                    }
                    Err(why) => {
                        let error = ErrorKind::Unavailable { what: why.to_string() }.into();
                        self.note_fault(&error);
                        return Err(error);
                    }
                }
            }
        })
    }

    fn cancelled(&self) -> Pin<Box<dyn Future<Output = ()> + Send + Sync>> {
        match self.header.trail.hangup().cloned() {
            Some(hangup) => Box::pin(async move { hangup.gone().await }),
            None => Box::pin(std::future::pending()),
        }
    }

    fn request_id(&self) -> RequestId {
        self.running().map_or(self.header.request, |running| running.request())
    }

    fn calling_grain(&self) -> Option<&GrainId> {
        self.header.trail.chain().frames().last().map(|frame| &frame.grain)
    }

    fn effect_key(&self, n: u32) -> EffectKey {
        self.running().inspect(|running| running.note_effect());
        EffectKey { grain: self.act.id(), request: self.request_id(), n }
    }

    fn resource<T: Send + Sync + 'static>(&self) -> Result<Arc<T>, PlatformError> {
        find_resource(&*self.act.host).map_err(|what| ErrorKind::Unavailable { what }.into())
    }

    pub(crate) fn detached(&self) -> Detached {
        self.note_act();
        let fence: Arc<dyn Fence> = self.act.clone();
        let sender = Sender { session: self.lease().session.id(), epoch: Some(self.lease().epoch()) };
        Detached { deps: self.act.host.deps.clone(), from: Some((sender, Arc::downgrade(&fence))) }
    }

    #[inline]
    fn reference<S: Hosted>(&self, key: Result<Key, ErrorKind>) -> GrainRef<S> {
        GrainRef::of(self.any_reference(ServiceTable::of::<S>(), key))
    }

    fn any_reference(&self, service: &'static ServiceTable, key: Result<Key, ErrorKind>) -> AnyRef {
        AnyRef::new(self.act.host.deps.binding(service), key, Some(self.origin()))
    }
}
