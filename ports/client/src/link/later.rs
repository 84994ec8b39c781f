//! Deferred replies: a call whose turn has ended is parked until a grain sends its reply.
//!
//! A parked call cannot start another turn. So it delays neither the next call to its grain (E7) nor the end of its
//! connection (E2).

use std::time::Duration;

use millet_core::{BootTime, Outcome};

use super::{
    Link, Now,
    calls::{Call, Deferred},
};
use crate::{
    Reason, limits,
    protocol::{Later, LaterStep, NotTaken},
    repeats::Repeat,
};

/// The calls of a connection that wait for a reply, each until its `deadline`.
#[derive(Default)]
pub(super) struct Parked(Vec<Call>);

impl Link {
    /// A grain announces a later reply, or gives it.
    pub(crate) fn later(
        &mut self,
        Later { call: number, route, step, .. }: Later,
        now: Now,
    ) -> Result<(), NotTaken> {
        let deferred = self.calls.lists().running.iter().filter(|call| call.deferred.is_some()).count();
        let count = deferred + self.parked.as_ref().map_or(0, |parked| parked.0.len());
        let running = self.calls.lists_mut().running.iter_mut().find(|call| call.number == number);
        match (step, running) {
            (_, Some(call)) if *call.route.name != route => return Err(NotTaken::OtherMethod),
            (LaterStep::Defer { within_ms: 0 }, None) => {
                let call = self.unpark(|call| call.number == number && *call.route.name == route);
                self.deliver(call.ok_or(NotTaken::Gone)?, Err(self.counted(Reason::NoReply)), "yes", now);
            }
            (LaterStep::Defer { .. }, None) => return Err(NotTaken::Gone),
            // A repeat would get the stored result of the turn, not the reply.
            (_, Some(call)) if matches!(call.route.repeat, Some(Repeat::Once(_))) => {
                return Err(NotTaken::Once);
            }
            (LaterStep::Defer { within_ms: 0 }, Some(Call { deferred: Some(deferred), .. })) => {
                deferred.until = now.boot
            }
            (LaterStep::Defer { .. }, Some(Call { deferred: Some(_), .. })) => {}
            (LaterStep::Defer { .. }, Some(_)) if count >= limits::LATER_REPLIES => {
                return Err(NotTaken::TooMany);
            }
            (LaterStep::Defer { within_ms }, Some(call)) => {
                let until = now.boot.after(Duration::from_millis(within_ms).min(limits::LATER_WAIT));
                call.deferred = Some(Box::new(Deferred { until, reply: None }));
            }
            (LaterStep::Reply(reply), Some(call)) => {
                let open = call.deferred.as_mut().filter(|deferred| deferred.reply.is_none());
                open.ok_or(NotTaken::Gone)?.reply = Some(reply);
            }
            (LaterStep::Reply(reply), None) => {
                let call = self.unpark(|call| call.number == number && *call.route.name == route);
                self.conclude(call.ok_or(NotTaken::Gone)?, reply.into(), now);
            }
        }
        Ok(())
    }

    /// A call's turn has ended. One that has failed is answered at once, whatever it has announced.
    pub(super) fn conclude_or_park(&mut self, mut call: Call, outcome: Outcome, now: Now) {
        match call.deferred.take().filter(|_| outcome.is_ok()).map(|deferred| *deferred) {
            None => self.conclude(call, outcome, now),
            Some(Deferred { reply: Some(reply), .. }) => self.conclude(call, reply.into(), now),
            Some(Deferred { until, reply: None }) => {
                (call.deadline, call.args) = (until, bytes::Bytes::new());
                let Parked(calls) = &mut **self.parked.get_or_insert_default();
                debug_assert!(calls.len() < limits::LATER_REPLIES, "parked calls are bounded");
                calls.push(call);
            }
        }
    }

    /// Fails the calls whose reply is overdue, and returns the next deadline. Before a farewell it fails all, since a
    /// client takes a call without an answer for one that has not run.
    pub(super) fn expire_parked(&mut self, now: Now) -> BootTime {
        let is_closing = self.admission.is_closing();
        while let Some(call) = self.unpark(|call| is_closing || call.deadline <= now.boot) {
            self.deliver(call, Err(self.counted(Reason::NoReply)), "yes", now);
        }
        self.parked
            .iter()
            .flat_map(|parked| &parked.0)
            .map(|call| call.deadline)
            .min()
            .unwrap_or(BootTime::NEVER)
    }

    fn unpark(&mut self, is_meant: impl Fn(&Call) -> bool) -> Option<Call> {
        let Parked(calls) = self.parked.as_deref_mut()?;
        let call = calls.remove(calls.iter().position(is_meant)?);
        self.parked.take_if(|parked| parked.0.is_empty());
        Some(call)
    }
}
