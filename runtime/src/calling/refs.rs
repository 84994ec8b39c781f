//! A reference to a grain. It delivers to the mailbox if the grain is here, and hands the call to the directory if not.
//!
//! Local calls move the value; remote calls encode it once. They differ only in speed.

use std::{sync::Arc, time::Duration};

use millet_core::{
    BootTime, BoxFuture, CallError, Envelope, ErrorKind, GrainId, GrainType, Key, Method, Outcome,
    PlatformError, Service, envelope::no_context, limits,
};
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::{
    binding::{Activate, Binding, NotDelivered},
    message::{Context, FirstPoll, Header, Message, check_chain},
    origin::{Origin, frozen},
    reply::Answer,
    wait::{Heard, hear, too_late, unanswered},
};
use crate::{Hosted, HostedMethod, Reply, checks::LeaseStatus, metrics::meter::Waited};

/// A reference to one grain of service `S`: what generated references wrap.
pub struct GrainRef<S: Hosted> {
    binding: Arc<Binding<S>>,
    /// The grain's key, or why there can be no such grain.
    key: Result<Key, PlatformError>,
    origin: Option<Arc<Origin>>,
    limit: Duration,
    context: Vec<(String, String)>,
}

impl<S: Hosted> Clone for GrainRef<S> {
    fn clone(&self) -> Self {
        Self {
            binding: self.binding.clone(),
            key: self.key.clone(),
            origin: self.origin.clone(),
            limit: self.limit,
            context: self.context.clone(),
        }
    }
}

impl<S: Hosted> GrainRef<S> {
    #[inline]
    pub(crate) fn new(binding: Arc<Binding<S>>, key: Key, origin: Option<Arc<Origin>>) -> Self {
        let is_valid = binding.ty.is_ok() && key.kind() == <S as Service>::KEYS;
        let key = if is_valid { Ok(key) } else { Err(no_such_grain(&binding, key)) };
        Self { binding, key, origin, limit: limits::DEFAULT_DEADLINE, context: Vec::new() }
    }

    /// Calls made through the result end after `d` (at most [`limits::MAX_DEADLINE`], and at most what is
    /// left to the turn they are made in).
    #[must_use]
    pub fn with_deadline(mut self, d: Duration) -> Self {
        self.limit = d.min(limits::MAX_DEADLINE);
        self
    }

    /// Adds an entry to the request context of calls made through the result.
    #[must_use]
    pub fn with_context(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.context.push((name.into(), value.into()));
        self
    }

    /// A reference that belongs to no turn, for grain fields and spawned work: default deadline, no chain.
    /// What it sends from an activation is still fenced by that activation's lease.
    #[must_use]
    pub fn detached(mut self) -> Self {
        self.origin = self.origin.map(|o| {
            Arc::new(Origin {
                grain: o.grain.clone(),
                deadline: BootTime::NEVER,
                request: self.binding.deps.fresh_request(),
                chain: millet_core::Chain(None),
                context: o.context.clone(),
                session: o.session,
                epoch: o.epoch,
                fence: o.fence.clone(),
                calls: std::sync::atomic::AtomicU32::new(0),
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
        let now = self.binding.deps.clock.boottime();
        let header = self.header::<M>(to, now, false).map_err(|kind| to.refused(kind))?;
        let now =
            if self.leaves_now() { now } else { Box::pin(self.until_it_leaves(header.deadline)).await? };
        match self.call_here::<M>(to, args, header, now) {
            Ok(answer) => {
                // A call that is answered on its caller's stack never waits. A loop of such calls would starve its
                // thread's other tasks, including timers and the session probe (R26). Yield only after delivery, or a
                // later tell could overtake the call.
                tokio::task::coop::consume_budget().await;
                answer.map_err(|e| e.at(&to.id()))
            }
            Err(Unanswered::Elsewhere(args, header)) => {
                let outcome = self.send_elsewhere::<M>(to, args, header)?.await;
                M::decode_result(outcome).map_err(|e| e.at(&to.id()))
            }
            // Boxed, so that the futures of all other calls stay small.
            Err(Unanswered::Waits(answer, header, pushed)) => {
                let answered = self.answered_later::<M>(to, answer, header, pushed);
                Box::pin(answered).await.map_err(|e| e.at(&to.id()))
            }
        }
    }

    /// The fast path: an idle grain that is active here runs on this stack until its turn first waits.
    #[inline]
    fn call_here<M: HostedMethod<Service = S>>(
        &self,
        to: Target<'_>,
        args: M::Args,
        header: Header,
        now: BootTime,
    ) -> Result<Ended<M>, Unanswered<M>> {
        let Some(host) = &self.binding.host else { return Err(Unanswered::Elsewhere(args, header)) };
        let (tx, mut rx) = oneshot::channel();
        let message = Message {
            header: header.clone(),
            msg: M::into_msg(args, Reply::caller(tx)),
            bounce: bounce::<M>,
        };
        let kind = match host.deliver(to.key, message, FirstPoll::Inline(now), Activate::IfPreferred) {
            Ok(()) => match rx.try_recv() {
                Ok(Answer::Done(result)) => return Ok(result),
                Ok(Answer::Back(args)) => return Err(Unanswered::Elsewhere(args, header)),
                Err(TryRecvError::Empty) => return Err(Unanswered::Waits(rx, header, now)),
                Err(TryRecvError::Closed) => unanswered(),
            },
            Err(back) => match *back {
                (NotDelivered::Refused(kind), _) => kind,
                (NotDelivered::Elsewhere, message) => match M::from_msg(message.msg) {
                    Ok((args, _reply)) => return Err(Unanswered::Elsewhere(args, header)),
                    Err(_) => unanswered(),
                },
            },
        };
        Ok(Err(PlatformError::new(kind).into()))
    }

    /// Waits for the answer of a grain that is here, or was when it was called.
    async fn answered_later<M: HostedMethod<Service = S>>(
        &self,
        to: Target<'_>,
        mut answer: oneshot::Receiver<Answer<M>>,
        header: Header,
        pushed: BootTime,
    ) -> Result<M::Res, CallError<M::Error>> {
        let heard = match hear(&self.binding.deps, &mut answer, header.deadline).await {
            Heard::Answer(answer) => Ok(answer),
            Heard::Nothing => Err(unanswered()),
            Heard::Late => {
                let blocker = || self.binding.host.as_ref().and_then(|host| host.blocker(to.key));
                too_late(&mut answer, blocker, pushed)
            }
        };
        match heard {
            Ok(Answer::Done(result)) => result,
            Ok(Answer::Back(args)) => M::decode_result(self.send_elsewhere::<M>(to, args, header)?.await),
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
    ) -> Result<BoxFuture<'static, Outcome>, PlatformError> {
        let envelope = self.envelope::<M>(to, &args, header).map_err(|kind| to.refused(kind))?;
        Ok(self.binding.deps.owners.call(envelope))
    }

    /// Sends without waiting for a reply, at most once. `Ok` means that the tell was accepted here or is on its way. A
    /// later loss is counted and logged (R29). A grain that is active here gets one sender's tells and calls in order. On
    /// another node, a later call may overtake a tell.
    ///
    /// # Errors
    /// Why the tell was refused before it left. It will not run.
    pub fn tell<M: HostedMethod<Service = S>>(&self, args: M::Args) -> Result<(), PlatformError> {
        let to = self.target()?;
        let now = self.binding.deps.clock.boottime();
        let header = self.header::<M>(to, now, true).map_err(|kind| to.refused(kind))?;
        match self.origin.as_ref().map_or(LeaseStatus::Valid, |o| o.lease_status()) {
            LeaseStatus::Valid => {}
            LeaseStatus::Frozen => return Err(to.refused(frozen())),
            LeaseStatus::Ended => return Err(self.fenced()),
        }
        let (args, header) = match &self.binding.host {
            None => (args, header),
            Some(host) => {
                let message = Message {
                    header,
                    msg: M::into_msg(args, Reply::nobody()),
                    bounce: <S as Hosted>::reject,
                };
                match host.deliver(to.key, message, FirstPoll::Spawned, Activate::IfPreferred) {
                    Ok(()) => return Ok(()),
                    Err(back) => match *back {
                        (NotDelivered::Refused(kind), _) => return Err(to.refused(kind)),
                        (NotDelivered::Elsewhere, message) => match M::from_msg(message.msg) {
                            Ok((args, _)) => (args, message.header),
                            Err(_) => return Err(to.refused(unanswered())),
                        },
                    },
                }
            }
        };
        self.envelope::<M>(to, &args, header)
            .and_then(|envelope| self.binding.deps.send_away(envelope, Duration::ZERO))
            .map_err(|kind| to.refused(kind))
    }

    /// Builds the header. Refuses a call without time, a call cycle and a context that is too large.
    #[inline(always)]
    fn header<M: HostedMethod<Service = S>>(
        &self,
        to: Target<'_>,
        now: BootTime,
        one_way: bool,
    ) -> Result<Header, ErrorKind> {
        let own = now.after(self.limit);
        let header = |deadline, request, chain, context| Header {
            sent: now,
            deadline,
            request,
            chain,
            context,
            one_way,
            is_routed: false,
            waited: Waited::default(),
        };
        // Refused here, it is known not to have run. In a busy grain's mailbox it would be `Unknown`.
        if self.limit.is_zero() && !one_way {
            return Err(ErrorKind::DeadlineExceeded { blocker: None });
        }
        let Some(origin) = &self.origin else {
            let context = merged(None, &self.context)?;
            let request = self.binding.deps.fresh_request();
            return Ok(header(own, request, millet_core::Chain(None), context));
        };
        let context = merged(origin.context.as_ref(), &self.context)?;
        if one_way {
            // Nobody waits for a tell, so it cannot close a cycle and has a deadline of its own.
            let request = origin.next_request();
            return Ok(header(own, request, millet_core::Chain(None), context));
        }
        check_chain(&origin.chain, (to.ty, to.key), M::INFO.shared)?;
        let deadline = own.min(origin.deadline);
        if deadline <= now {
            return Err(ErrorKind::DeadlineExceeded { blocker: None });
        }
        Ok(header(deadline, origin.next_request(), origin.chain.clone(), context))
    }

    /// A call made by an activation is an output of it: it leaves only under a valid lease.
    #[inline]
    fn leaves_now(&self) -> bool {
        self.origin.as_ref().is_none_or(|origin| origin.lease_status() == LeaseStatus::Valid)
    }

    /// Waits until the call may leave. Returns the time at that point.
    async fn until_it_leaves(&self, until: BootTime) -> Result<BootTime, PlatformError> {
        match &self.origin {
            Some(origin) if !origin.leave(until).await => Err(self.fenced()),
            Some(_) | None => Ok(self.binding.deps.clock.boottime()),
        }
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
        header: Header,
    ) -> Result<Envelope, ErrorKind> {
        Ok(Envelope {
            target: to.id(),
            method: M::INFO.id,
            args: M::encode_args(args)?,
            request: header.request,
            deadline: header.deadline,
            chain: header.chain,
            sender: self.origin.as_ref().map(|o| o.sender()),
            grant: None,
            one_way: header.one_way,
            context: header.context.unwrap_or_else(no_context),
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

/// A call that was not answered on its caller's stack.
enum Unanswered<M: HostedMethod> {
    /// The call has been in the grain's mailbox since this time.
    Waits(oneshot::Receiver<Answer<M>>, Header, BootTime),
    /// The grain is not here: the directory must route the call.
    Elsewhere(M::Args, Header),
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
    fn refused(self, kind: ErrorKind) -> PlatformError {
        PlatformError::new(kind).at(&self.id())
    }
}

/// The inherited context, overridden by this reference's entries. Fails if that exceeds the limits.
#[inline]
fn merged(inherited: Option<&Context>, own: &[(String, String)]) -> Result<Option<Context>, ErrorKind> {
    if own.is_empty() { Ok(inherited.cloned()) } else { over(inherited, own) }
}

#[cold]
fn over(inherited: Option<&Context>, own: &[(String, String)]) -> Result<Option<Context>, ErrorKind> {
    let mut all: Vec<_> = inherited.map(|i| i.to_vec()).unwrap_or_default();
    all.retain(|(name, _)| own.iter().all(|(n, _)| n != name));
    all.extend_from_slice(own);
    let bytes: usize = all.iter().map(|(n, v)| n.len() + v.len()).sum();
    if all.len() > limits::CONTEXT_ENTRIES || bytes > limits::CONTEXT_BYTES {
        let what = format!("request context of {} entries and {bytes} bytes", all.len());
        return Err(ErrorKind::TooLarge { what, limit: limits::CONTEXT_BYTES });
    }
    Ok(Some(Arc::new(all)))
}

/// Answers a local caller's message that will not run. `Moved` and `Fenced` give the arguments back, so that the caller
/// can resend them through the directory.
pub(crate) fn bounce<M: HostedMethod>(msg: <M::Service as Hosted>::Msg, error: PlatformError) {
    if !error.kind().is_followed() {
        return <M::Service as Hosted>::reject(msg, error);
    }
    match M::from_msg(msg) {
        Ok((args, reply)) => reply.give_back(args, error),
        Err(msg) => <M::Service as Hosted>::reject(msg, error),
    }
}
