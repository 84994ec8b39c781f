//! Encodes the outcome of a call as a response or an error for its client.

use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use millet_core::{CallError, ErrorKind, Outcome, Ran};
use serde_json::{Value, json};

use super::{Link, Now, calls::Call, forms::ResultBody};
use crate::{Reason, limits, wire::Id};

impl Link {
    /// Answers a call that has left the gateway.
    pub(super) fn conclude(&mut self, call: Call, outcome: Outcome, now: Now) {
        if let (true, Ok(result)) = (call.is_binary, &outcome) {
            return self.deliver_binary(call, result.clone(), now);
        }
        let codec = &call.route.codec;
        let (error, ran) = match outcome.map(|result| codec.result(&result)) {
            Ok(Ok(json)) => return self.deliver(call, Ok(json), "yes", now),
            Ok(Err(kind)) => platform_error(&kind),
            Err(CallError::App(error)) => (self.own_error(&codec.error(&error)), "yes"),
            Err(CallError::Platform(error)) if codec.has_lost_a_large_result(&error) => {
                (self.counted(Reason::AnswerTooLarge), "yes")
            }
            Err(CallError::Platform(error)) => {
                tracing::debug!(connection = %self.id, %error, "a client's call failed");
                self.log_reason(&call, error.kind());
                platform_error(error.kind())
            }
        };
        self.deliver(call, Err(error), ran, now);
    }

    /// A failure is often a mistake in the program, such as a node without `.counters()`, and the client is not told
    /// its reason. Each route counts alone, so that the first failure of one is logged however often others fail.
    fn log_reason(&self, call: &Call, kind: &ErrorKind) {
        if matches!(kind, ErrorKind::Aborted { .. }) {
            let count = self.policy.aborts.fetch_add(1, Relaxed) + 1;
            if count.is_power_of_two() {
                tracing::warn!(route = %call.route.name, why = kind.to_string(), count, "a client's transaction was aborted");
            }
        } else if !is_the_clients(kind) {
            let count = call.route.failures.fetch_add(1, Relaxed) + 1;
            if count.is_power_of_two() {
                tracing::warn!(route = %call.route.name, why = kind.to_string(), count, "a client's call has failed");
            }
        }
    }

    /// Shows the middleware an answer, and writes it.
    pub(super) fn deliver(&mut self, call: Call, answer: Result<String, Value>, ran: &str, now: Now) {
        let answer = self.screen_answer(&call.route, &call.target, answer);
        self.write_answer(call, answer.map(ResultBody::Json), ran, now);
    }

    /// Middleware sees a binary result as JSON. One that it has changed goes out as JSON.
    fn deliver_binary(&mut self, call: Call, result: Bytes, now: Now) {
        if !self.policy.routes.middleware.covers(&call.route.name) {
            return self.write_answer(call, Ok(ResultBody::Binary(result)), "yes", now);
        }
        let json = call.route.codec.result(&result).map_err(|kind| platform_error(&kind).0);
        let answer = self.screen_answer(&call.route, &call.target, json.clone());
        let answer = if answer == json {
            answer.map(|_| ResultBody::Binary(result))
        } else {
            answer.map(ResultBody::Json)
        };
        self.write_answer(call, answer, "yes", now);
    }

    fn write_answer(&mut self, call: Call, answer: Result<ResultBody, Value>, ran: &str, now: Now) {
        match (answer, call.named) {
            (Ok(result), _) if self.result_bytes(&result) > limits::ANSWER_BYTES => {
                self.fail(call.id, self.counted(Reason::AnswerTooLarge), ran);
            }
            (Ok(result), Some((user, device))) => {
                self.login_by_method(call.id, user.into(), device, result, now)
            }
            (Ok(result), None) => self.put_result(call.id, &result),
            (Err(error), _) => self.fail(call.id, error, ran),
        }
    }

    pub(super) fn fail_with(&mut self, id: Option<Id>, kind: &ErrorKind) {
        let (error, ran) = platform_error(kind);
        self.fail(id, error, ran);
    }

    /// Counts a refusal, and gives its body.
    pub(super) fn counted(&self, reason: Reason) -> Value {
        self.policy.count(reason);
        reason.json()
    }

    /// The error of a method that has refused.
    fn own_error(&self, details: &Value) -> Value {
        let bytes = self.readable(&details.to_string()).len();
        if bytes > limits::ANSWER_BYTES {
            return self.counted(Reason::AnswerTooLarge);
        }
        // The message repeats the details, if there is room for both.
        let message = details.as_str().or(details["message"].as_str());
        let message =
            message.filter(|_| 2 * bytes <= limits::ANSWER_BYTES).unwrap_or("the grain has refused");
        json!({ "code": 500, "error": "refused", "message": message, "details": details })
    }
}

/// The error and its `ran`. The texts of most errors name other grains, methods and nodes. Clients do not see those (E28).
pub(super) fn platform_error(kind: &ErrorKind) -> (Value, &'static str) {
    let (ran, message) = match kind.ran() {
        Ran::No if kind.is_retryable() => ("no", "the call has not run; try again"),
        Ran::No if matches!(kind, ErrorKind::Aborted { .. }) => {
            ("no", "the transaction was taken back; nothing has changed")
        }
        Ran::No => ("no", "the call has not run"),
        Ran::Yes => ("yes", "the call has failed while it ran"),
        Ran::Unknown => ("unknown", "the call may have run; read back before repeating it"),
    };
    let message = if is_the_clients(kind) { kind.to_string() } else { message.to_owned() };
    (json!({ "code": 500, "error": kind.name(), "message": message }), ran)
}

/// Whether the client has caused the error, and gets its text.
fn is_the_clients(kind: &ErrorKind) -> bool {
    matches!(kind, ErrorKind::BadArgument { .. } | ErrorKind::BadKey { .. })
}
