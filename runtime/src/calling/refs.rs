//! A reference to a grain. It delivers to the mailbox if the grain is here, and hands the call to the directory if not.
//!
//! Local calls move the value; remote calls encode it once. They differ only in speed.

mod telling;

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use millet_core::{
    BootTime, BoxFuture, CallError, Chain, Envelope, ErrorKind, GrainId, GrainType, Key, Method, MethodInfo,
    Outcome, PlatformError, RequestId, Service, limits,
    marks::{Marks, OnceMark},
    retries::is_repeatable,
};
use millet_json::named::skipped;
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::{
    binding::{Activate, Binding, NotDelivered},
    message::{FirstPoll, Header, Message, Trail, check_chain, merged},
    origin::{Gate, Ids, Origin},
    reply::Answer,
    retrying,
    wait::{Heard, hear, too_late},
    wire_reply::unanswered,
};
use crate::{Hosted, HostedMethod, Reply, deps::Deps};

/// A reference to one grain of service `S`: what generated references wrap.
pub struct GrainRef<S: Hosted> {
    binding: Arc<Binding<S>>,
    /// The grain's key, or why there can be no such grain.
    key: Result<Key, PlatformError>,
    origin: Option<Arc<Origin>>,
    limit: Duration,
    /// No turn runs on the caller's stack.
    is_apart: bool,
    has_retries: bool,
    context: Vec<(String, String)>,
}

impl<S: Hosted> Clone for GrainRef<S> {
    fn clone(&self) -> Self {
        Self {
            binding: self.binding.clone(),
            key: self.key.clone(),
            origin: self.origin.clone(),
            limit: self.limit,
            is_apart: self.is_apart,
            has_retries: self.has_retries,
            context: self.context.clone(),
        }
    }
}

impl<S: Hosted> GrainRef<S> {
    #[inline]
    pub(crate) fn new(binding: Arc<Binding<S>>, key: Key, origin: Option<Arc<Origin>>) -> Self {
        Self::of(binding, Ok(key), origin)
    }

    #[inline]
    pub(crate) fn of(
        binding: Arc<Binding<S>>,
        key: Result<Key, ErrorKind>,
        origin: Option<Arc<Origin>>,
    ) -> Self {
        let key = key.map_err(PlatformError::new).and_then(|key| {
            let is_valid = binding.ty.is_ok() && key.kind() == <S as Service>::KEYS;
            if is_valid { Ok(key) } else { Err(no_such_grain(&binding, key)) }
        });
        Self {
            binding,
            key,
            origin,
            limit: limits::DEFAULT_DEADLINE,
            is_apart: false,
            has_retries: false,
            context: Vec::new(),
        }
    }

    /// For one of many calls, whose turns are to use all cores.
    pub(super) fn apart(self) -> Self {
        Self { is_apart: true, ..self }
    }

    /// Calls made through the result end after `d` (at most [`limits::MAX_DEADLINE`], and at most what is
    /// left to the turn they are made in).
    #[must_use]
    pub fn with_deadline(mut self, d: Duration) -> Self {
        self.limit = d.min(limits::MAX_DEADLINE);
        self
    }

    /// A typed reference that retries calls of `#[once]` and `#[idempotent]` methods after a lost answer or `Unavailable`,
    /// within the call's deadline and the node's budget. A circuit breaker fails them at once while the grain does not
    /// answer. Calls of other methods, calls within a transaction, and tells are sent once.
    #[must_use]
    pub fn with_retries(&self) -> S::Ref {
        Self { has_retries: true, ..self.clone() }.into()
    }

    #[inline(always)]
    fn retries<M: Method>(&self) -> bool {
        self.has_retries && (M::IS_IDEMPOTENT_READ || is_repeatable::<M>())
    }

    /// Adds an entry to the request context of calls made through the result.
    #[must_use]
    pub fn with_context(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.context.push((name.into(), value.into()));
        self
    }

    /// A reference that belongs to no turn, for grain fields and spawned work: default deadline, no chain.
    /// What it sends from an activation is still fenced by that activation's lease. In the turn of a message, a reminder
    /// or a `#[once]` method, its calls get that turn's ids.
    #[must_use]
    pub fn detached(mut self) -> Self {
        self.origin = self.origin.map(|o| {
            Arc::new(Origin {
                grain: o.grain.clone(),
                deadline: BootTime::NEVER,
                request: self.binding.deps.fresh_request(),
                trail: Trail::new(Chain(None), o.trail.context().cloned()),
                session: o.session,
                epoch: o.epoch,
                fence: o.fence.clone(),
                calls: 0.into(),
                refused: 0.into(),
                ids: Ids::Detached,
            })
        });
        self
    }

    /// The grain's key; `BadKey` if it is not one of this type's.
    pub fn key(&self) -> Result<&Key, PlatformError> {
        self.key.as_ref().map_err(Clone::clone)
    }

    /// What is called, or why it cannot be.
    #[inline(always)]
    fn target(&self) -> Result<Target<'_>, PlatformError> {
        match (&self.binding.ty, &self.key) {
            (Ok(ty), Ok(key)) => Ok(Target { ty, key }),
            (Err(kind), _) => Err(kind.clone().into()),
            (_, Err(error)) => Err(error.clone()),
        }
    }

    /// Calls a method and waits for its end, at the latest at the deadline.
    ///
    /// # Errors
    /// Every kind of docs/errors.md except `Moved` and `Fenced`, which are followed. `Unknown` and
    /// `DeadlineExceeded` name what was in the way.
    ///
    /// Cancel safety: dropping the future abandons the reply; a turn that has started runs to its end.
    pub async fn call<M: HostedMethod<Service = S>>(
        &self,
        args: M::Args,
    ) -> Result<M::Res, CallError<M::Error>> {
        let to = self.target()?;
        if let Some(host) = &self.binding.host {
            host.prefetch(to.key);
        }
        let now = self.binding.deps.clock.boottime();
        let called = {
            let (request, deadline, trail) =
                self.prepare::<M>(to, now, false).inspect_err(|error| self.note_failed(error))?;
            let header = Header::local(request, now, deadline, trail, false);
            match self.leaves_now() && !self.retries::<M>() {
                true => self.send::<M>(to, args, header, now),
                false => Called::Waits(Box::pin(self.send_when_valid::<M>(to, args, header))),
            }
        };
        match called {
            Called::Ended(answer) => {
                // A call that is answered on its caller's stack never waits. A loop of such calls would starve its
                // thread's other tasks, including timers and the session probe (R26). Yield only after delivery, or a
                // later tell could overtake the call.
                tokio::task::coop::consume_budget().await;
                answer
            }
            Called::Waits(answer) => answer.await,
            Called::Away(outcome) => decode_result::<M>(outcome.await, &self.binding.deps),
        }
        .map_err(|error| {
            match &error {
                CallError::Platform(error) => self.note_failed(error),
                CallError::App(_) => self.note_refusal(to, &M::INFO),
            }
            error.at(&to.id())
        })
    }

    /// A call that Millet makes for its node while a turn waits. It is not one of the turn's, and joins no transaction.
    #[doc(hidden)]
    pub async fn call_for_node<M: HostedMethod<Service = S>>(&self, args: M::Args) -> Ended<M> {
        let until = self.origin.as_ref().map_or(BootTime::NEVER, |origin| origin.deadline);
        let limit = until.since(self.binding.deps.clock.boottime()).min(self.limit);
        let answer = Self { origin: None, limit, is_apart: true, ..self.clone() }.call::<M>(args).await;
        if let (Err(CallError::Platform(error)), Some(origin)) = (&answer, &self.origin) {
            origin.note_fault(error);
        }
        answer
    }

    #[cold]
    fn note_refusal(&self, to: Target<'_>, method: &MethodInfo) {
        let is_safe = !method.shared && Marks::of::<S>(method.id) != Marks::default();
        let running = self.origin.as_ref().and_then(|origin| origin.running());
        running.inspect(|running| running.note_refusal((to.ty, to.key, method.id), is_safe));
    }

    #[cold]
    fn note_failed(&self, error: &PlatformError) {
        self.origin.iter().for_each(|origin| origin.note_failed(error));
    }

    /// Delivers a call. If the method's turns are short, an idle grain that is active here runs on this stack until its
    /// turn first waits.
    #[inline(always)]
    fn send<'a, M: HostedMethod<Service = S>>(
        &'a self,
        to: Target<'a>,
        args: M::Args,
        header: Header,
        now: BootTime,
    ) -> Called<'a, M> {
        let Some(host) = &self.binding.host else { return self.send_elsewhere(to, args, header) };
        let deadline = header.deadline;
        let (tx, mut rx) = oneshot::channel();
        let message = Message { header, msg: M::into_msg(args, Reply::caller(tx)), bounce: bounce::<M> };
        let delivered = match self.is_apart {
            false => host.ask(to.key, message, now),
            true => host.deliver(to.key, message, FirstPoll::Apart(now), Activate::IfPreferred),
        };
        let back = match delivered.map(|()| rx.try_recv()) {
            Ok(Ok(Answer::Done(result))) => return Called::Ended(result),
            Ok(Ok(Answer::Back(back))) => Ok(*back),
            Ok(Err(TryRecvError::Empty)) => {
                host.note_delivery(M::INFO.id, now);
                return Called::Waits(Box::pin(self.answered_later::<M>(to, rx, deadline, now)));
            }
            Ok(Err(TryRecvError::Closed)) => Err(unanswered().into()),
            Err(back) => taken_back::<M>(*back),
        };
        match back {
            Ok((args, header)) => self.send_elsewhere(to, args, header),
            Err(error) => Called::Ended(Err(error.into())),
        }
    }

    /// Sends the call of an activation whose session is frozen or whose commit is under way, once it may leave. In a
    /// transaction, the call joins. Also sends every call that has retries.
    async fn send_when_valid<M: HostedMethod<Service = S>>(
        &self,
        to: Target<'_>,
        args: M::Args,
        header: Header,
    ) -> Ended<M> {
        if let Some(Gate::Transaction(scope)) = self.origin.as_ref().and_then(|origin| origin.gate()) {
            let call = self.envelope::<M>(to, &args, &header).map_err(|kind| to.refused(kind))?;
            return decode_result::<M>(scope.call(call).await, &self.binding.deps);
        }
        if let Some(origin) = &self.origin
            && !origin.leave(header.deadline).await
        {
            return Err(self.fenced().into());
        }
        if self.retries::<M>() {
            let call = self.envelope::<M>(to, &args, &header).map_err(|kind| to.refused(kind))?;
            let outcome =
                retrying::call(&self.binding.deps, self.origin.as_deref(), M::INFO.name, call).await;
            return decode_result::<M>(outcome, &self.binding.deps);
        }
        self.send::<M>(to, args, header, self.binding.deps.clock.boottime()).ended(&self.binding.deps).await
    }

    /// Waits for the answer of a grain that is here, or was when it was called.
    async fn answered_later<M: HostedMethod<Service = S>>(
        &self,
        to: Target<'_>,
        mut answer: oneshot::Receiver<Answer<M>>,
        deadline: BootTime,
        pushed: BootTime,
    ) -> Ended<M> {
        let heard = match hear(&self.binding.deps, &mut answer, deadline).await {
            Heard::Answer(answer) => Ok(answer),
            Heard::Nothing => Err(unanswered()),
            Heard::Late => {
                let blocker = || self.binding.host.as_ref().and_then(|host| host.blocker(to.key));
                too_late(&mut answer, blocker, pushed)
            }
        };
        match heard {
            Ok(Answer::Done(result)) => result,
            Ok(Answer::Back(back)) => {
                self.send_elsewhere::<M>(to, back.0, back.1).ended(&self.binding.deps).await
            }
            Err(kind) => Err(PlatformError::new(kind).into()),
        }
    }

    /// Sends the call through the directory, which enforces its deadline.
    #[inline(never)]
    fn send_elsewhere<M: HostedMethod<Service = S>>(
        &self,
        to: Target<'_>,
        args: M::Args,
        header: Header,
    ) -> Called<'static, M> {
        match self.envelope::<M>(to, &args, &header) {
            Ok(envelope) => Called::Away(self.binding.deps.call_away(envelope)),
            Err(kind) => Called::Ended(Err(to.refused(kind).into())),
        }
    }

    /// A message's id, deadline and trail. Refuses a call without time, a call cycle, and a context that is too large.
    /// A whole `Header` would leave the `Result` in overlapping pieces, whose loads stall the processor.
    #[inline(always)]
    fn prepare<M: HostedMethod<Service = S>>(
        &self,
        to: Target<'_>,
        now: BootTime,
        one_way: bool,
    ) -> Result<(RequestId, BootTime, Trail), PlatformError> {
        let mut trail = match self.origin.is_none() && self.context.is_empty() {
            true => Trail::default(),
            false => self.trail(to, M::INFO.shared, one_way).map_err(|kind| {
                // It has had its position.
                self.origin.iter().for_each(|origin| _ = origin.calls.fetch_add(1, Relaxed));
                to.refused(kind)
            })?,
        };
        let request = match &self.origin {
            Some(origin) => origin.next_request((to.ty, to.key, M::INFO.id), M::INFO.shared, &mut trail, now),
            None => {
                if Marks::of::<S>(M::INFO.id).once == Some(OnceMark::ByRequest) {
                    self.binding.deps.commits.note_fresh_id(M::INFO.name);
                }
                self.binding.deps.fresh_request()
            }
        };
        // Nobody waits for a tell, so it has a deadline of its own.
        let inherited = self.origin.as_ref().filter(|_| !one_way).map_or(BootTime::NEVER, |o| o.deadline);
        let deadline = now.after(self.limit).min(inherited);
        // Refused here, it is known not to have run. In a busy grain's mailbox it would be `Unknown`.
        if deadline <= now && !one_way {
            return Err(to.refused(ErrorKind::DeadlineExceeded { blocker: None }));
        }
        Ok((request, deadline, trail))
    }

    /// What a message inherits, with this reference's context. A tell has no chain: it cannot close a cycle.
    fn trail(&self, to: Target<'_>, shared: bool, one_way: bool) -> Result<Trail, ErrorKind> {
        let inherited = self.origin.as_ref().map(|origin| &origin.trail);
        let context = merged(inherited.and_then(Trail::context), &self.context)?;
        let Some(inherited) = inherited.filter(|_| !one_way) else {
            return Ok(Trail::new(Chain(None), context));
        };
        check_chain(inherited.chain(), to.ty, to.key, shared)?;
        Ok(if self.context.is_empty() {
            inherited.clone()
        } else {
            Trail::new(inherited.chain().clone(), context)
        })
    }

    /// A call made by an activation is an output of it: it leaves only under a valid lease.
    #[inline]
    fn leaves_now(&self) -> bool {
        self.origin.as_ref().is_none_or(|origin| origin.is_open())
    }

    fn fenced(&self) -> PlatformError {
        let error = PlatformError::new(ErrorKind::Fenced);
        match &self.origin {
            Some(o) => error.at(&o.grain),
            None => error,
        }
    }

    fn envelope<M: HostedMethod<Service = S>>(
        &self,
        to: Target<'_>,
        args: &M::Args,
        header: &Header,
    ) -> Result<Envelope, ErrorKind> {
        Ok(Envelope {
            target: to.id(),
            method: M::INFO.id,
            args: M::encode_args(args)?,
            request: header.request,
            deadline: header.deadline,
            chain: header.trail.chain().clone(),
            sender: self.origin.as_ref().map(|o| o.sender()),
            grant: None,
            one_way: header.one_way,
            context: header.trail.wire_context(),
        })
    }
}

/// Why a reference names no grain.
#[cold]
fn no_such_grain<S: Hosted>(binding: &Binding<S>, key: Key) -> PlatformError {
    let why = format!("{} has keys of kind {:?}, not {key}", S::NAME, S::KEYS);
    binding.ty.clone().err().unwrap_or(ErrorKind::BadKey { why }).into()
}

/// How a call ended.
type Ended<M> = Result<<M as Method>::Res, CallError<<M as Method>::Error>>;

/// A call that has been made. What waits is boxed, so that the future of every call stays small.
enum Called<'a, M: Method> {
    /// It has ended on its caller's stack.
    Ended(Ended<M>),
    /// It waits on this node.
    Waits(BoxFuture<'a, Ended<M>>),
    /// The directory routes it.
    Away(BoxFuture<'static, Outcome>),
}

impl<M: Method> Called<'_, M> {
    async fn ended(self, deps: &Deps) -> Ended<M> {
        match self {
            Self::Ended(answer) => answer,
            Self::Waits(answer) => answer.await,
            Self::Away(outcome) => decode_result::<M>(outcome.await, deps),
        }
    }
}

/// Counts a result with fields that this build does not know (G12).
#[inline]
fn decode_result<M: Method>(outcome: Outcome, deps: &Deps) -> Ended<M> {
    let report = |fields| deps.commits.drops().note_skipped(M::Service::NAME, M::INFO.name, fields);
    skipped::during(|| M::decode_result(outcome), report)
}

/// The parts of a message whose grain is elsewhere, or why it was refused.
fn taken_back<M: HostedMethod>(
    (why, message): (NotDelivered, Message<M::Service>),
) -> Result<(M::Args, Header), PlatformError> {
    if let NotDelivered::Refused(kind) = why {
        return Err(kind.into());
    }
    M::from_msg(message.msg).map(|(args, _reply)| (args, message.header)).map_err(|_| unanswered().into())
}

/// The called grain, borrowed. Its `GrainId` is built only for an error or an envelope.
#[derive(Clone, Copy)]
struct Target<'a> {
    ty: &'a GrainType,
    key: &'a Key,
}

impl Target<'_> {
    fn id(self) -> GrainId {
        GrainId::new(self.ty.clone(), self.key.clone())
    }
    #[cold]
    fn refused(self, kind: ErrorKind) -> PlatformError {
        PlatformError::new(kind).at(&self.id())
    }
}

/// Answers a local caller's message that will not run. `Moved` and `Fenced` give the arguments back, so that the caller
/// can resend them through the directory.
fn bounce<M: HostedMethod>(Message { header, msg, .. }: Message<M::Service>, error: PlatformError) {
    if !error.kind().is_followed() {
        return <M::Service as Hosted>::reject(msg, error);
    }
    match M::from_msg(msg) {
        Ok((args, reply)) => reply.give_back(args, header, error),
        Err(msg) => <M::Service as Hosted>::reject(msg, error),
    }
}
