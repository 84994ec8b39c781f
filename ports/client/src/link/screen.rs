//! What a call must pass before it waits for its grain: the rate of its route, and the application's middleware.
//!
//! A call that waits for a check keeps its place among the waiting calls. So it keeps its order (E7), counts against
//! their bounds, and ends with its connection (E2). Handshakes and events pass the middleware here too.

use std::{sync::Arc, task::Context, time::Duration};

use millet_core::{BootTime, GrainId};
use serde_json::Value;

use super::{Link, Now, answers::platform_error};
use crate::{
    Farewell, Reason, limits,
    middleware::{ClientCall, ClientHandshake, ClientPush, PushVerdict, Screening, Subject},
    protocol::StreamName,
    routes::Route,
    rules::RouteRate,
    stream::{Message, Position},
};

/// Up to when a connection has used the rate of each limited route that it has called lately.
#[derive(Default)]
pub(super) struct RouteRates(Vec<(Arc<str>, RouteRate, BootTime)>);

impl RouteRates {
    /// Counts a call, or tells how long it is too early. A changed rate begins anew.
    fn take(&mut self, route: &Arc<str>, rate: RouteRate, now: BootTime) -> Result<(), Duration> {
        let period = Duration::from_millis(rate.per_ms.get().into());
        let used = self.0.iter().find(|(name, known, _)| name == route && *known == rate);
        let ahead = used.map_or(Duration::ZERO, |(.., until)| until.since(now)) + period / rate.calls.get();
        if ahead > period {
            return Err(ahead - period);
        }
        self.0.retain(|(name, _, until)| name != route && *until > now);
        self.0.push((route.clone(), rate, now.after(ahead)));
        Ok(())
    }
}

impl Link {
    /// Polls the middleware's checks. True if a call or the handshake has stopped waiting.
    pub(crate) fn poll_checks(&mut self, cx: &mut Context<'_>, now: Now) -> bool {
        if self.awaits_handshake_check() {
            return self.poll_handshake(cx, now);
        }
        let (mut at, mut running_count, mut has_ended) = (0, 0, false);
        while at < self.calls.lists().waiting.len() && running_count < limits::CALLS_AT_ONCE {
            if self.calls.lists().waiting[at].check.is_none() {
                at += 1;
                continue;
            }
            let waits = self.poll_call(at, cx, now);
            has_ended |= !matches!(waits, Ok(true));
            match waits {
                Ok(waits) => (at, running_count) = (at + 1, running_count + usize::from(waits)),
                Err(error) => {
                    let id = self.calls.lists_mut().waiting.remove(at).and_then(|call| call.id);
                    self.fail(id, error, "no");
                }
            }
        }
        has_ended
    }

    /// Nothing is read meanwhile, so a client may send its first requests behind the handshake.
    pub(super) fn awaits_handshake_check(&self) -> bool {
        self.calls.lists().handshake_check.is_some()
    }

    /// Shows the middleware a handshake. True if it goes on at once.
    pub(super) fn screen_handshake(&mut self, hello: &Value) -> bool {
        let chain = &self.policy.routes.middleware;
        if chain.layers.is_empty() {
            return true;
        }
        // As the gateway has read it: the client's text may have a key twice.
        match chain.begin(self.handshake_subject(), &hello.to_string()) {
            Ok(screening) if !screening.waits() => return true,
            Ok(screening) => self.calls.lists_mut().handshake_check = Some(Box::new(screening)),
            Err(farewell) => self.refuse_handshake(farewell),
        }
        false
    }

    /// Shows the middleware the message that follows `at` in a stream. `None` if this client does not get it.
    pub(super) fn screen_push(&mut self, index: usize, at: Position, message: &Message) -> Option<Message> {
        let stream = &self.streams.list[index].name;
        let room = (!matches!(stream, StreamName::User(_))).then(|| stream.for_client());
        let push =
            ClientPush { name: message.name(), room, user: self.user.as_deref()?, address: self.address };
        match self.policy.routes.push_middleware.run(&push, message) {
            PushVerdict::Unchanged => return Some(message.clone()),
            PushVerdict::Changed(changed) => return Some(changed),
            PushVerdict::Withheld => self.streams.cursor = None,
            // Nobody has decided to withhold it, so the client is told (C2).
            PushVerdict::Failed if self.has_extension => {
                self.policy.count(Reason::MiddlewareFailed);
                self.tell_position(index, Position { offset: at.offset + 1, ..at }, true);
            }
            PushVerdict::Failed => self.refuse(None, Reason::MiddlewareFailed),
        }
        None
    }

    /// How far a call has passed the middleware, if there is any; or its refusal, which is counted.
    pub(super) fn screen(
        &mut self,
        route: &Route,
        target: &GrainId,
        args: &str,
        now: Now,
    ) -> Result<Option<Screening>, Value> {
        if let Some(rate) = self.policy.route_rate(&route.name)
            && let Err(wait) = self.route_rates.get_or_insert_default().take(&route.name, rate, now.boot)
        {
            let mut error = self.counted(Reason::RateLimit);
            error["retry_after_ms"] = serde_json::json!(wait.as_millis() + 1);
            return Err(error);
        }
        let chain = &self.policy.routes.middleware;
        if !chain.covers(&route.name) {
            return Ok(None);
        }
        let subject = Subject::Call(self.describe(route, target));
        chain.begin(subject, args).map(Some).map_err(|refusal| self.rejection(refusal))
    }

    /// An answer after the middleware has seen it.
    pub(super) fn screen_answer(
        &self,
        route: &Route,
        target: &GrainId,
        answer: Result<String, Value>,
    ) -> Result<String, Value> {
        let chain = &self.policy.routes.middleware;
        if !chain.covers(&route.name) {
            return answer;
        }
        let answer = chain.answer(&self.describe(route, target), answer).map_err(|why| self.counted(why))?;
        // An error has its fixed fields beside details of the full size.
        let fits = |error: &Value| {
            self.readable(&error.to_string()).len() <= limits::ANSWER_BYTES + limits::REJECTION_BYTES
        };
        answer.map_err(|error| if fits(&error) { error } else { self.counted(Reason::AnswerTooLarge) })
    }

    /// Whether this one of the waiting calls still waits for a check; or its refusal.
    fn poll_call(&mut self, at: usize, cx: &mut Context<'_>, now: Now) -> Result<bool, Value> {
        let Some(mut screening) = self.calls.lists_mut().waiting[at].check.take() else { return Ok(false) };
        let call = &self.calls.lists().waiting[at];
        if call.deadline <= now.boot {
            return Err(self.counted(Reason::Busy));
        }
        let subject = Subject::Call(self.describe(&call.route, &call.target));
        let polled = self.policy.routes.middleware.poll(subject, &mut screening, cx, now.boot);
        polled.map_err(|refusal| self.rejection(refusal))?;
        let call = &mut self.calls.lists_mut().waiting[at];
        if screening.waits() {
            call.check = Some(screening);
        } else {
            call.args =
                call.route.codec.arguments(screening.json()).map_err(|kind| platform_error(&kind).0)?;
        }
        Ok(call.check.is_some())
    }

    fn poll_handshake(&mut self, cx: &mut Context<'_>, now: Now) -> bool {
        let Some(mut screening) = self.calls.lists_mut().handshake_check.take() else { return false };
        let polled =
            self.policy.routes.middleware.poll(self.handshake_subject(), &mut screening, cx, now.boot);
        let accepted = match polled {
            Ok(()) if screening.waits() => {
                self.calls.lists_mut().handshake_check = Some(screening);
                return false;
            }
            Ok(()) if !now.is_valid => Err(Reason::Busy.into()),
            Ok(()) => {
                let hello: Value = serde_json::from_str(screening.json()).unwrap_or_default();
                self.accept_handshake(&hello, now).map_err(Farewell::from)
            }
            Err(farewell) => Err(farewell),
        };
        if let Err(farewell) = accepted {
            self.refuse_handshake(farewell);
        }
        true
    }

    /// After a panic the client may come back: it may have a session to resume.
    fn refuse_handshake(&mut self, mut farewell: Farewell) {
        if farewell.reason == Reason::MiddlewareFailed {
            self.policy.count(std::mem::replace(&mut farewell.reason, Reason::Busy));
        }
        self.close(farewell);
    }

    fn handshake_subject(&self) -> Subject<'static> {
        Subject::Handshake(ClientHandshake { address: self.address })
    }

    fn rejection(&self, Farewell { reason, text }: Farewell) -> Value {
        let mut error = self.counted(reason);
        if let Some(text) = text {
            error["message"] = text.into();
        }
        error
    }

    fn describe<'a>(&'a self, route: &'a Route, target: &'a GrainId) -> ClientCall<'a> {
        let user = self.session.and(self.user.as_deref());
        ClientCall { route: &route.name, key: &target.key, user, address: self.address }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_refills_evenly_and_refusals_use_none_of_it() {
        let rate = RouteRate { calls: 2.try_into().unwrap(), per_ms: 1000.try_into().unwrap() };
        let (mut rates, route, ms) = (RouteRates::default(), "a.b".into(), Duration::from_millis);
        let waits = [0, 0, 0, 499, 500, 500, 9000, 9000, 9000]
            .map(|at| rates.take(&route, rate, BootTime(0).after(ms(at))).err().unwrap_or_default());
        assert_eq!(waits, [0, 0, 500, 1, 0, 500, 0, 0, 500].map(ms));
    }
}
