//! The queue of a client's calls.
//!
//! One call to each grain is in flight at a time, which keeps their order (E7). A call whose outcome is unknown counts as in
//! flight until its deadline has passed, because it may still start a turn (E2).

use std::{
    collections::VecDeque,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use bytes::Bytes;
use millet_core::{BootTime, CallError, ClientMark, ErrorKind, GrainId, MethodId, Outcome, Ran, RequestId};

use super::{Link, Now, forms::SentArguments};
use crate::{
    Reason, limits,
    middleware::Screening,
    protocol::{EncodedReply, context},
    routes::{OPEN_KEY, OUTBOX, Route},
    wire::Id,
};

/// A call that leaves the gateway. The driver reports its end with [`Link::answered`].
pub(crate) struct Outgoing {
    pub(crate) number: u64,
    pub(crate) target: GrainId,
    pub(crate) method: MethodId,
    pub(crate) args: Bytes,
    /// `None`: the driver draws one.
    pub(crate) request: Option<RequestId>,
    pub(crate) deadline: BootTime,
    pub(crate) context: Vec<(String, String)>,
}

pub(super) struct Call {
    /// The client's id for it; a notify has none.
    pub(super) id: Option<Id>,
    pub(super) number: u64,
    pub(super) route: Arc<Route>,
    pub(super) target: GrainId,
    pub(super) args: Bytes,
    request: Option<RequestId>,
    /// While the call is queued, the deadline for sending it. Afterwards, that of its turn or its deferred reply.
    pub(super) deadline: BootTime,
    /// A client without a login has chosen its key (E32).
    has_anonymous_key: bool,
    /// Its arguments were binary, so its result will be.
    pub(super) is_binary: bool,
    /// The user whom its method has named, and the device class.
    pub(super) named: Option<(String, Option<Arc<str>>)>,
    pub(super) deferred: Option<Box<Deferred>>,
    /// It waits for the middleware, and has no `args` yet.
    pub(super) check: Option<Box<Screening>>,
}

/// A running call's method has said that it replies later.
pub(super) struct Deferred {
    pub(super) until: BootTime,
    /// A reply that has overtaken the end of the turn.
    pub(super) reply: Option<EncodedReply>,
}

#[derive(Default)]
pub(super) struct Calls {
    count: u64,
    /// `None` while the connection is idle.
    lists: Option<Box<Lists>>,
}

#[derive(Default)]
pub(super) struct Lists {
    pub(super) waiting: VecDeque<Call>,
    pub(super) running: Vec<Call>,
    /// Calls whose outcome is unknown may start a turn until this time.
    unknown: Vec<(GrainId, BootTime)>,
    /// It is kept here so that an idle connection has no field for it.
    pub(super) handshake_check: Option<Box<Screening>>,
}

impl Lists {
    fn checks(&self) -> impl Iterator<Item = &Screening> {
        self.waiting.iter().filter_map(|call| call.check.as_deref()).chain(self.handshake_check.as_deref())
    }
}

impl Calls {
    pub(super) fn lists(&self) -> &Lists {
        static EMPTY: Lists = Lists {
            waiting: VecDeque::new(),
            running: Vec::new(),
            unknown: Vec::new(),
            handshake_check: None,
        };
        self.lists.as_deref().unwrap_or(&EMPTY)
    }

    pub(super) fn lists_mut(&mut self) -> &mut Lists {
        self.lists.get_or_insert_default()
    }

    pub(super) fn may_start_turns(&self) -> bool {
        !self.lists().running.is_empty() || !self.lists().unknown.is_empty()
    }

    pub(super) fn are_answered(&self) -> bool {
        self.lists().running.is_empty()
    }

    pub(super) fn has_waiting(&self) -> bool {
        !self.lists().waiting.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        let Lists { waiting, running, .. } = self.lists();
        let early = running.iter().filter_map(|call| Some(call.deferred.as_ref()?.reply.as_ref()?.bytes()));
        let checked = self.lists().checks().map(|check| check.json().len());
        waiting.iter().chain(running).map(|call| call.args.len()).chain(early).chain(checked).sum()
    }

    pub(super) fn is_full(&self) -> bool {
        let Lists { waiting, running, unknown, .. } = self.lists();
        waiting.len() + running.len() + unknown.len() >= limits::CALLS || self.bytes() >= limits::CALL_BYTES
    }

    /// Drops the calls of unknown outcome that can no longer start. Returns the next deadline of such a call or a check.
    pub(super) fn expire(&mut self, now: BootTime) -> BootTime {
        let Some(lists) = &mut self.lists else { return BootTime::NEVER };
        let check = lists.checks().map(|check| check.deadline).min();
        let next = lists.unknown.iter().map(|(_, deadline)| *deadline).chain(check).min();
        lists.unknown.retain(|(_, deadline)| *deadline > now);
        if !self.may_start_turns() && !self.has_waiting() && check.is_none() {
            self.lists = None;
        }
        next.unwrap_or(BootTime::NEVER)
    }

    /// Records the user whom an open method has authenticated. The login begins if the call succeeds.
    pub(super) fn name(&mut self, number: u64, user: String, device: Option<Arc<str>>) {
        let running = &mut self.lists_mut().running;
        if let Some(call) =
            running.iter_mut().find(|call| call.number == number && call.route.mark == ClientMark::Open)
        {
            call.named = Some((user, device));
        }
    }

    /// The oldest call whose grain has none under way, and none before it that waits for the middleware.
    fn next(&mut self) -> Option<Call> {
        let Lists { waiting, running, unknown, .. } = self.lists.as_deref_mut()?;
        let busy = || running.iter().map(|call| &call.target).chain(unknown.iter().map(|(grain, _)| grain));
        let checked =
            |at: usize| waiting.range(..=at).filter(|call| call.check.is_some()).map(|call| &call.target);
        let at = (0..waiting.len())
            .find(|at| busy().chain(checked(*at)).all(|grain| *grain != waiting[*at].target));
        waiting.remove(at.filter(|_| running.len() < limits::CALLS_AT_ONCE)?)
    }
}

impl Link {
    /// The next call that may leave.
    pub(crate) fn next_call(&mut self, now: Now) -> Option<Outgoing> {
        if !self.admission.may_pass(now.is_valid) || self.out.len() >= limits::WRITE_BYTES {
            return None;
        }
        let mut call = self.calls.next()?;
        while let Err(reason) = self.may_leave(&call, now) {
            self.refuse(call.id, reason);
            call = self.calls.next()?;
        }
        debug_assert!(call.check.is_none(), "a call leaves only after the middleware has passed it");
        call.deadline = now.boot.after(limits::CALL_DEADLINE);
        let outgoing = Outgoing {
            number: call.number,
            target: call.target.clone(),
            method: call.route.method,
            args: call.args.clone(),
            request: call.request,
            deadline: call.deadline,
            context: self.context(&call),
        };
        let running = &mut self.calls.lists_mut().running;
        debug_assert!(running.len() < limits::CALLS_AT_ONCE, "running calls are bounded");
        debug_assert!(
            running.iter().all(|other| other.target != call.target),
            "a grain has one call at a time (E7)"
        );
        running.push(call);
        self.policy.figures.calls.fetch_add(1, Relaxed);
        Some(outgoing)
    }

    /// A call has ended.
    pub(crate) fn answered(&mut self, number: u64, outcome: Outcome, now: Now) {
        let running = &mut self.calls.lists_mut().running;
        let Some(at) = running.iter().position(|call| call.number == number) else { return };
        let call = running.remove(at);
        self.policy.figures.outcomes.note(call.target.ty.as_str(), &outcome);
        if call.has_anonymous_key && (call.named.is_none() || call.deferred.is_some() || outcome.is_err()) {
            self.policy.chose_key(self.address, now.boot);
        }
        if call.target.ty.as_str() == OUTBOX {
            // Limits amplification: a small fetch can return the same pushes again and again (E32).
            self.charge(outcome.as_ref().map_or(0, Bytes::len), now);
        }
        if let Err(CallError::Platform(error)) = &outcome
            && error.ran() == Ran::Unknown
            && !call.route.codec.has_lost_a_large_result(error)
        {
            let margin = limits::CALL_SETTLED - limits::CALL_DEADLINE;
            self.calls.lists_mut().unknown.push((call.target.clone(), call.deadline.after(margin)));
        }
        self.conclude_or_park(call, outcome, now);
    }

    /// Takes a call. `chosen` is the request id that the client has given it.
    pub(super) fn request(
        &mut self,
        id: Option<Id>,
        chosen: Option<&[u8]>,
        route: &str,
        sent: SentArguments<'_>,
        now: Now,
    ) {
        let user = self.session.and(self.user.clone());
        let allowed = if user.is_some() {
            Ok(())
        } else {
            self.policy.anonymous_call(self.address, &mut self.rate, now.boot)
        };
        let (route, key) = match allowed.and_then(|()| self.policy.routes.find(route, user.as_deref())) {
            Ok(found) => found,
            Err(reason) => return self.refuse(id, reason),
        };
        if self.user.is_none() && self.policy.storm.lock().is_crowded(now.boot) {
            if !self.calls.are_answered() || self.parked.is_some() {
                // A farewell would undo a login that is under way.
                return self.refuse(id, Reason::Crowded);
            }
            // It may be a login, which cannot be refused once it has run. Our clients send it again.
            if !self.has_extension || id.is_none() {
                self.fail(id, Reason::Crowded.json(), "no");
            }
            return self.close(Reason::Crowded.into());
        }
        let is_screened = self.policy.routes.middleware.covers(&route.name);
        let read = route.grain(key).and_then(|target| Ok((target, sent.to_json(&route, is_screened)?)));
        let (target, json) = match read {
            Ok(read) => read,
            Err(kind) => return self.fail_with(id, &kind),
        };
        let screening = match self.screen(&route, &target, &json, now) {
            Ok(screening) => screening,
            Err(error) => return self.fail(id, error, "no"),
        };
        let request = match (chosen, &user, route.repeat) {
            (None, ..) => None,
            (Some(_), None, _) => return self.refuse(id, Reason::NotLoggedIn),
            (Some(chosen @ [_, ..]), Some(user), Some(repeat)) => {
                // The JSON of a protobuf map has no fixed order.
                Some(repeat.request(user, route.method.0, chosen, sent.bytes()))
            }
            (Some(_), ..) => {
                let why =
                    "a request id has 1 to 255 bytes, and needs a method that is once or idempotent".into();
                return self.fail_with(id, &ErrorKind::BadArgument { why });
            }
        };
        let has_anonymous_key = user.is_none() && key != OPEN_KEY;
        let (args, check) = match screening {
            Some(screening) if screening.waits() => (Ok(Bytes::new()), Some(Box::new(screening))),
            Some(screening) => (route.codec.arguments(screening.json()), None),
            None => (route.codec.arguments(&json), None),
        };
        match args {
            Ok(args) => {
                self.calls.count += 1;
                let (number, deadline) = (self.calls.count, now.boot.after(limits::CALL_WAIT));
                self.calls.lists_mut().waiting.push_back(Call {
                    id,
                    number,
                    route,
                    target,
                    args,
                    request,
                    deadline,
                    has_anonymous_key,
                    is_binary: matches!(sent, SentArguments::Binary(_)),
                    named: None,
                    deferred: None,
                    check,
                });
            }
            Err(kind) => self.fail_with(id, &kind),
        }
    }

    /// Fails the queued calls. A client with the extension infers from the farewell that its requests have not run.
    pub(super) fn refuse_waiting(&mut self, reason: Reason) {
        self.calls.lists_mut().handshake_check = None;
        for call in std::mem::take(&mut self.calls.lists_mut().waiting) {
            if !self.has_extension || call.id.is_none() {
                self.fail(call.id, reason.json(), "no");
            }
        }
    }

    fn may_leave(&self, call: &Call, now: Now) -> Result<(), Reason> {
        match call.has_anonymous_key {
            _ if call.deadline <= now.boot => Err(Reason::Busy),
            true => self.policy.may_choose_key(self.address, now.boot),
            false => Ok(()),
        }
    }

    /// The call's request context, which only the gateway writes (E29).
    fn context(&self, call: &Call) -> Vec<(String, String)> {
        let session = self.user.as_ref().zip(self.session);
        let entries = [
            (context::CONNECTION, Some(self.id.to_string())),
            (context::USER, session.map(|(user, _)| user.to_string())),
            (context::SESSION, session.map(|(_, number)| number.to_string())),
            (context::CALL, (call.route.mark == ClientMark::Open).then(|| call.number.to_string())),
            (context::REPLY, Some(call.number.to_string())),
        ];
        entries
            .into_iter()
            .chain(self.extra_context(call.route.mark == ClientMark::Open))
            .filter_map(|(name, value)| Some((name.to_owned(), value?)))
            .collect()
    }
}
