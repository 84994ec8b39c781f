//! The application's code on a gateway: it sees, changes or refuses clients' calls, and sees or changes their answers.
//!
//! The layers nest. A call or a handshake passes them in the order in which they were added, and an answer in reverse order.
//! A layer runs on the connection's task and must not block. To wait, for example for a grain, it returns a [`Check`], which
//! that task polls. Invariants:
//!
//! - A call that waits for a check keeps its place in the connection's queue, so calls to one grain stay in order (E7).
//! - All checks of one call or handshake share one deadline. After it, the client gets `busy`.
//! - A panic in a layer fails that one call or handshake. The connection's task survives it (E2).
//! - The SDK's own calls, whose routes begin with `millet.`, bypass the layers.
//!
//! ```plain
//! call:     A.call, A's check, B.call, B's check, the grain
//! answer:   B.answer, A.answer, the client
//! ```
//!
//! `checks` runs calls and handshakes through the layers. `pushes` has the separate middleware for events, which cannot
//! wait.

mod checks;
mod pushes;

use std::{
    borrow::Cow,
    net::IpAddr,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, atomic::AtomicU64},
};

use millet_codec::json::quote_long_integers;
use serde::de::DeserializeOwned;
use serde_json::Value;

pub use self::{
    checks::{Check, Rejection},
    pushes::{ClientPush, PushMiddleware},
};
pub(crate) use self::{
    checks::{Screening, Subject},
    pushes::{PushChain, PushVerdict},
};
use crate::Reason;

/// Runs on the connection's task, so it must not block; a [`Check`] can wait. A panic fails that one call with
/// `middleware_failed`, or that handshake with `busy`.
pub trait Middleware: Send + Sync + 'static {
    /// Sees a call that has passed rights and rates. `args` is the client's text, which may be invalid.
    ///
    /// # Errors
    /// The call is not made, and the client gets `rejected` with this message.
    fn call(&self, _call: &ClientCall<'_>, _args: &mut Body) -> Result<(), String> {
        Ok(())
    }

    /// Follows [`call`](Self::call). The call waits for the check, and so do this client's later calls to the same grain.
    fn check_call(&self, _call: &ClientCall<'_>, _args: &Body) -> Option<Check> {
        None
    }

    /// Sees the handshake of each connection that has passed bans, limits and `min_version`. `hello` is the client's JSON;
    /// a token in it is not verified yet. The answer and any login wait for the check.
    fn check_handshake(&self, _client: &ClientHandshake, _hello: &Body) -> Option<Check> {
        None
    }

    /// Sees the result, or the error object, of a call that has left the gateway.
    fn answer(&self, _call: &ClientCall<'_>, _answer: Result<&mut Body, &mut Value>) {}
}

/// Who calls what.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ClientCall<'a> {
    /// `Interface.method`, without the key.
    pub route: &'a str,
    /// The grain's key.
    pub key: &'a millet_core::Key,
    /// `None` before a login.
    pub user: Option<&'a str>,
    /// The client's address, as trusted proxies name it.
    pub address: IpAddr,
}

/// Who connects.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ClientHandshake {
    /// The client's address, as trusted proxies name it.
    pub address: IpAddr,
}

/// Arguments, a result, a handshake or an event as JSON. It is parsed only when asked for.
#[derive(Debug)]
pub struct Body(String);

impl Body {
    /// The text.
    pub fn json(&self) -> &str {
        &self.0
    }

    /// Parses it, for example as a `serde_json::Value`. A number may be written as text, as for a grain.
    ///
    /// # Errors
    /// Why it does not fit the type.
    pub fn read<T: DeserializeOwned>(&self) -> Result<T, String> {
        serde_json::from_str(&self.0).or_else(|e| {
            let lenient = e.is_data().then(|| millet_codec::json::parse(&self.0).ok());
            lenient.flatten().ok_or_else(|| e.to_string())
        })
    }

    /// Replaces it.
    pub fn set(&mut self, value: &Value) {
        self.0 = value.to_string();
    }
}

/// A gateway's middleware, outermost first.
#[derive(Default)]
pub(crate) struct Chain {
    pub(crate) layers: Vec<Arc<dyn Middleware>>,
    /// Checks that have failed or run out of time.
    failure_count: AtomicU64,
}

impl Chain {
    /// Whether it has something to run for this route. The SDK's own calls pass unseen.
    pub(crate) fn covers(&self, route: &str) -> bool {
        !self.layers.is_empty() && !route.starts_with("millet.")
    }

    /// The answer that the client gets.
    pub(crate) fn answer(
        &self,
        call: &ClientCall<'_>,
        answer: Result<String, Value>,
    ) -> Result<Result<String, Value>, Reason> {
        let mut answer = answer.map(Body);
        guarded(call.route, || {
            self.layers.iter().rev().for_each(|layer| layer.answer(call, answer.as_mut()));
            assert!(
                answer.as_ref().err().is_none_or(Value::is_object),
                "middleware must leave an error a JSON object"
            );
        })?;
        Ok(match answer {
            Ok(Body(json)) => Ok(quoted(&json).unwrap_or(json)),
            Err(error) => Err(quoted(&error.to_string()).and_then(|json| json.parse().ok()).unwrap_or(error)),
        })
    }
}

/// `None` if the JSON has no integer that a client would round.
fn quoted(json: &str) -> Option<String> {
    match quote_long_integers(json) {
        Cow::Owned(json) => Some(json),
        Cow::Borrowed(_) => None,
    }
}

fn guarded<T>(route: &str, run: impl FnOnce() -> T) -> Result<T, Reason> {
    catch_unwind(AssertUnwindSafe(run)).map_err(|_| {
        tracing::error!(route, "middleware has panicked");
        Reason::MiddlewareFailed
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    struct NextId;

    impl Middleware for NextId {
        fn answer(&self, _: &ClientCall<'_>, answer: Result<&mut Body, &mut Value>) {
            match answer {
                Ok(body) => body.set(&json!(body.read::<u64>().unwrap() + 1)),
                Err(error) => error["id"] = u64::MAX.into(),
            }
        }
    }

    #[test]
    fn middleware_reads_and_writes_long_integers_exactly() {
        let call =
            ClientCall { route: "a.b", key: &1_u64.into(), user: None, address: [127, 0, 0, 1].into() };
        let chain = Chain { layers: vec![Arc::new(NextId)], ..Chain::default() };
        let answer = |answer| chain.answer(&call, answer).unwrap();
        assert_eq!(answer(Ok("\"9007199254740992\"".into())), Ok("\"9007199254740993\"".into()));
        assert_eq!(answer(Err(json!({}))), Err(json!({ "id": u64::MAX.to_string() })));
    }
}
