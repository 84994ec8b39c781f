//! A reference to a grain, without the type of its service. It delivers to the mailbox if the grain is here, and hands the
//! message to the directory if not.
//!
//! Local calls move the value; remote calls encode it once. They differ only in speed. This file makes a message's header;
//! `asking` sends calls, and `telling` tells.

mod asking;
mod telling;

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use millet_core::{
    BootTime, Chain, Envelope, ErrorKind, GrainId, GrainType, Key, MethodInfo, PlatformError, RequestId,
    limits, marks::OnceMark,
};

use super::{
    binding::Binding,
    header::{Trail, merged},
    message::{Message, check_chain},
    origin::Origin,
};

/// What a [`GrainRef`](crate::GrainRef) wraps. Its methods are documented there.
#[derive(Clone)]
pub(crate) struct AnyRef {
    binding: Arc<Binding>,
    /// The grain's key, or why there can be no such grain.
    key: Result<Key, PlatformError>,
    origin: Option<Arc<Origin>>,
    /// How long a call may take. A `Duration` would be converted for every call.
    limit_ns: u64,
    /// No turn runs on the caller's stack.
    is_apart: bool,
    has_retries: bool,
    context: Vec<(String, String)>,
}

impl AnyRef {
    #[inline(always)]
    pub(crate) fn new(
        binding: Arc<Binding>,
        key: Result<Key, ErrorKind>,
        origin: Option<Arc<Origin>>,
    ) -> Self {
        let key = key.map_err(PlatformError::new).and_then(|key| {
            let is_valid = binding.ty.is_ok() && key.kind() == binding.service.keys;
            if is_valid { Ok(key) } else { Err(no_such_grain(&binding, key)) }
        });
        Self {
            binding,
            key,
            origin,
            limit_ns: nanos(limits::DEFAULT_DEADLINE),
            is_apart: false,
            has_retries: false,
            context: Vec::new(),
        }
    }

    /// For one of many calls, whose turns are to use all cores.
    pub(super) fn apart(self) -> Self {
        Self { is_apart: true, ..self }
    }

    pub(super) fn with_deadline(self, limit: Duration) -> Self {
        Self { limit_ns: nanos(self.binding.deps.deadlines.allow(self.binding.service.name, limit)), ..self }
    }

    pub(super) fn with_retries(&self) -> Self {
        Self { has_retries: true, ..self.clone() }
    }

    pub(super) fn with_context(mut self, name: String, value: String) -> Self {
        self.context.push((name, value));
        self
    }

    pub(super) fn detached(mut self) -> Self {
        self.origin = self.origin.map(|origin| origin.detached(self.binding.deps.fresh_request()));
        self
    }

    /// A reference that has the turn's deadline, and nothing else of it.
    pub(super) fn for_node(&self) -> Self {
        let until = self.origin.as_ref().map_or(BootTime::NEVER, Origin::deadline_now);
        let limit_ns = nanos(until.since(self.binding.deps.clock.boottime())).min(self.limit_ns);
        Self { origin: None, limit_ns, is_apart: true, ..self.clone() }
    }

    /// Whether this node hosts the type.
    #[inline]
    pub(super) fn has_host(&self) -> bool {
        self.binding.host.is_some()
    }

    pub(super) fn key(&self) -> Result<&Key, PlatformError> {
        self.key.as_ref().map_err(Clone::clone)
    }

    /// Notes whose fault it is if the turn fails with this error (T16).
    pub(super) fn note_fault(&self, error: &PlatformError) {
        self.origin.iter().for_each(|origin| origin.note_fault(error));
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

    /// A message's id, deadline and trail. Refuses a call without time, a call cycle, and a context that is too large.
    /// A whole `Header` would leave the `Result` in overlapping pieces, whose loads stall the processor.
    #[inline(always)]
    fn prepare(
        &self,
        to: Target<'_>,
        method: &MethodInfo,
        now: BootTime,
        one_way: bool,
    ) -> Result<(RequestId, BootTime, Trail), PlatformError> {
        let current;
        let origin = match &self.origin {
            Some(origin) if origin.depends_on_user() => {
                current = self.origin_of_kept(origin);
                Some(&current)
            }
            own => own.as_ref(),
        };
        let refused = |kind| {
            // It has had its position.
            origin.iter().for_each(|origin| _ = origin.calls.fetch_add(1, Relaxed));
            to.refused(kind)
        };
        let mut trail = match (origin, self.context.is_empty()) {
            (None, true) => Trail::default(),
            (Some(origin), true) if !one_way => origin.trail.clone(),
            _ => self.new_trail(origin, one_way).map_err(refused)?,
        };
        if let Some(origin) = origin.filter(|_| !one_way) {
            check_chain(origin.trail.chain(), to.ty, to.key, method.shared).map_err(refused)?;
        }
        let request = match origin {
            Some(origin) => origin.next_request((to.ty, to.key, method.id), method.shared, &mut trail, now),
            None => {
                let service = self.binding.service;
                if !service.marks.is_empty() && service.marks_of(method.id).once == Some(OnceMark::ByRequest)
                {
                    self.binding.deps.commits.note_fresh_id(method.name);
                }
                self.binding.deps.fresh_request()
            }
        };
        // Nobody waits for a tell, so it has a deadline of its own.
        let inherited = origin.filter(|_| !one_way).map_or(BootTime::NEVER, |o| o.deadline);
        let deadline = BootTime(now.0.saturating_add(self.limit_ns)).min(inherited);
        // Refused here, it is known not to have run. In a busy grain's mailbox it would be `Unknown`.
        if deadline <= now && !one_way {
            return Err(to.refused(ErrorKind::DeadlineExceeded { blocker: None }));
        }
        Ok((request, deadline, trail))
    }

    #[cold]
    fn origin_of_kept(&self, origin: &Arc<Origin>) -> Arc<Origin> {
        let deps = &self.binding.deps;
        origin.for_message(deps.owners.is_pool(&origin.grain.ty), || deps.fresh_request())
    }

    /// What a message inherits, with this reference's context. A tell has no chain: it cannot close a cycle.
    fn new_trail(&self, origin: Option<&Arc<Origin>>, one_way: bool) -> Result<Trail, ErrorKind> {
        let inherited = origin.map(|origin| &origin.trail);
        let chain = inherited.filter(|_| !one_way).map_or(Chain(None), |trail| trail.chain().clone());
        Ok(Trail::new(chain, merged(inherited.and_then(Trail::context), &self.context)?))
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

    /// Puts the message into wire form, which empties it.
    #[inline]
    fn envelope(&self, to: Target<'_>, message: &mut Message) -> Result<Envelope, ErrorKind> {
        let local = message.local.expect("a reference sends only the messages that it has made");
        let (method, args) = (message.info.id, (local.encode_args)(&mut message.msg)?);
        let header = &message.header;
        Ok(Envelope {
            target: to.id(),
            method,
            args,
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

#[inline(always)]
fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

/// Why a reference names no grain.
#[cold]
fn no_such_grain(binding: &Binding, key: Key) -> PlatformError {
    let why = format!("{} has keys of kind {:?}, not {key}", binding.service.name, binding.service.keys);
    binding.ty.clone().err().unwrap_or(ErrorKind::BadKey { why }).into()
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
