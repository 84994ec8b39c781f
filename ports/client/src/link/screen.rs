//! What a call must pass before it waits for its grain: the rate of its route, and the application's middleware.

use std::{borrow::Cow, sync::Arc, time::Duration};

use millet_core::{BootTime, GrainId};
use serde_json::Value;

use super::{Link, Now};
use crate::{Reason, middleware::ClientCall, routes::Route, rules::RouteRate};

/// Bytes of the message with which middleware refuses a call. The rest is cut off.
const MESSAGE_BYTES: usize = 1024;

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
    /// The arguments with which a call goes on, or its refusal, which is counted.
    pub(super) fn screen<'a>(
        &mut self,
        route: &Route,
        target: &GrainId,
        args: &'a str,
        now: Now,
    ) -> Result<Cow<'a, str>, Value> {
        if let Some(rate) = self.policy.route_rate(&route.name)
            && let Err(wait) = self.route_rates.get_or_insert_default().take(&route.name, rate, now.boot)
        {
            let mut error = self.counted(Reason::RateLimit);
            error["retry_after_ms"] = serde_json::json!(wait.as_millis() + 1);
            return Err(error);
        }
        let chain = &self.policy.routes.middleware;
        if !chain.covers(&route.name) {
            return Ok(args.into());
        }
        chain.call(&self.describe(route, target), args).map(Cow::from).map_err(|(reason, message)| {
            let mut error = self.counted(reason);
            error["message"] = message[..message.floor_char_boundary(MESSAGE_BYTES)].into();
            error
        })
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
            self.readable(&error.to_string()).len() <= crate::limits::ANSWER_BYTES + MESSAGE_BYTES
        };
        answer.map_err(|error| if fits(&error) { error } else { self.counted(Reason::AnswerTooLarge) })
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
