//! A reply that a client gets after its call's turn has ended. The gateway keeps the call open meanwhile.
//!
//! A grain sends it by hand through a [`LaterReply`]. For a method that returns a `Later`, the runtime does, through [`defer`].

use std::{marker::PhantomData, time::Duration};

use futures::FutureExt as _;
use millet_core::{BoxFuture, ErrorKind, Method, Outcome, PlatformError, Service};
use millet_edge::{
    limits,
    protocol::{ConnectionId, Later, LaterStep, NotTaken, context},
};
use millet_runtime::{Detached, later::Forward};
use serde::{Deserialize, Serialize};

use crate::players::ask_gateway;

/// Names a client's open call of the method `M`; see [`Client::reply_later`](crate::players::Client::reply_later). It can be
/// stored, or passed to another grain.
#[derive(Serialize, Deserialize)]
#[serde(bound = "")]
#[must_use = "the client waits until the reply is sent or its time is over"]
pub struct LaterReply<M> {
    connection: ConnectionId,
    call: u64,
    #[serde(skip)]
    method: PhantomData<fn() -> M>,
}

impl<M: Method> LaterReply<M> {
    /// Gives the client the result, through `ctx.detached()`. Like a push, it does not wait for the turn's commit.
    /// False if the call is open no more: it was answered, its time is over, or its connection has ended.
    ///
    /// # Errors
    /// The result is too large, or the gateway has not answered. It is safe to repeat.
    pub async fn send(
        &self,
        out: &Detached,
        result: Result<M::Res, M::Error>,
    ) -> Result<bool, PlatformError> {
        let reply = M::encode_result(result).try_into()?;
        Ok(self.ask(out, LaterStep::Reply(reply), limits::CALL_DEADLINE).await?.is_ok())
    }

    /// Tells the gateway to keep a call open. `left` is the turn's time.
    pub(crate) async fn announce(
        out: &Detached,
        call: Option<(ConnectionId, u64)>,
        within: Duration,
        left: Duration,
    ) -> Result<Self, PlatformError> {
        let denied = |case| ErrorKind::PermissionDenied { method: format!("reply_later() {case}") };
        let (connection, call) =
            call.ok_or_else(|| denied("outside a client's call, or behind an older gateway"))?;
        if within > limits::LATER_WAIT {
            let why = format!("a reply comes within {:?}; push what takes longer", limits::LATER_WAIT);
            return Err(ErrorKind::BadArgument { why }.into());
        }
        let reply = Self { connection, call, method: PhantomData };
        let within_ms = within.as_millis().try_into().unwrap_or(u64::MAX);
        let refusal = match reply.ask(out, LaterStep::Defer { within_ms }, left).await? {
            Ok(()) => return Ok(reply),
            Err(NotTaken::OtherMethod) => denied("for another method than the client has called"),
            Err(NotTaken::Once) => denied("in a once method"),
            Err(NotTaken::Gone) => ErrorKind::Unavailable { what: "the client's call has ended".into() },
            Err(NotTaken::TooMany) => ErrorKind::Overloaded {
                retry_after: Duration::from_secs(1),
                what: format!("the client waits for {} later replies already", limits::LATER_REPLIES),
            },
        };
        Err(refusal.into())
    }

    async fn ask(
        &self,
        out: &Detached,
        step: LaterStep,
        within: Duration,
    ) -> Result<Result<(), NotTaken>, PlatformError> {
        let route = format!("{}.{}", <M::Service as Service>::NAME, M::INFO.name);
        ask(out, (self.connection, self.call), route, step, within).await
    }
}

/// The connection and the number of the client's call that has this context.
pub(crate) fn call_of(entries: &[(String, String)]) -> Option<(ConnectionId, u64)> {
    let entry = |name| entries.iter().find(|(other, _)| other == name).map(|(_, value)| value.as_str());
    ConnectionId::parse(entry(context::CONNECTION)?).zip(entry(context::REPLY)?.parse().ok())
}

/// The runtime's [`Relay`](millet_runtime::later::Relay). If the gateway refuses, the call stays an ordinary one.
pub(crate) fn defer(
    out: Detached,
    entries: &[(String, String)],
    route: String,
    within: Duration,
) -> Option<BoxFuture<'static, Option<Forward>>> {
    let call = call_of(entries)?;
    let step = LaterStep::Defer { within_ms: within.as_millis().try_into().unwrap_or(u64::MAX) };
    Some(Box::pin(async move {
        ask(&out, call, route.clone(), step, limits::CALL_DEADLINE).await.ok()?.ok()?;
        Some(Box::new(move |outcome| forward(out, call, route, outcome).boxed()) as Forward)
    }))
}

async fn forward(out: Detached, call: (ConnectionId, u64), route: String, outcome: Outcome) {
    // The protocol has no later reply for an error of the platform. The client gets `no_reply` at once.
    let step = outcome.try_into().map_or(LaterStep::Defer { within_ms: 0 }, LaterStep::Reply);
    if let Err(error) = ask(&out, call, route.clone(), step, limits::CALL_DEADLINE).await {
        tracing::warn!(route, %error, "a later answer may not have reached its client's gateway");
    }
}

async fn ask(
    out: &Detached,
    (connection, call): (ConnectionId, u64),
    route: String,
    step: LaterStep,
    within: Duration,
) -> Result<Result<(), NotTaken>, PlatformError> {
    let request = Later { number: connection.number, call, route, step };
    Ok(ask_gateway(out, connection.gateway, &request, within).await?.unwrap_or(Err(NotTaken::Gone)))
}

impl<M> Clone for LaterReply<M> {
    fn clone(&self) -> Self {
        Self { ..*self }
    }
}

impl<M> std::fmt::Debug for LaterReply<M> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "LaterReply({}, {})", self.connection, self.call)
    }
}
