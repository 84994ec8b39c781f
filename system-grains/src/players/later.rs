//! A reply that a client gets after its call's turn has ended. The gateway keeps the call open meanwhile.

use std::{marker::PhantomData, time::Duration};

use millet_core::{ErrorKind, Method, PlatformError, Service};
use millet_edge::{
    limits,
    protocol::{ConnectionId, Later, LaterStep, NotTaken},
};
use millet_runtime::Detached;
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
        let request = Later { number: self.connection.number, call: self.call, route, step };
        Ok(ask_gateway(out, self.connection.gateway, &request, within).await?.unwrap_or(Err(NotTaken::Gone)))
    }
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
