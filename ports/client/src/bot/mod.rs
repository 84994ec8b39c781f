//! A client in Rust, for tests and load. It logs in, resumes and moves as the SDKs do (docs/clients/protocol.md).
//!
//! A test of the gateway needs a client that hides none of its faults. So, unlike an SDK:
//!
//! - It drops no duplicates. A message that the gateway sends twice is reported twice.
//! - It never retries a call that may have run. It sends a call again only if the gateway's farewell shows that it has not.
//!
//! [`Bot`] is a handle on one task, which owns the connection. The task keeps the session's secrets and its position in
//! each stream. When the connection breaks, it dials again, with exponential backoff and jitter, and resumes from those
//! positions. When a gateway asks it to move, it opens the new connection before it gives up the old one
//! (make-before-break, E24).
//!
//! For example, a test that kills the bot's gateway between two messages sees these [`Heard`] values:
//!
//! ```plain
//! Online { resumed: false }, Event, Lost, Online { resumed: true }, Event
//! ```
//!
//! `driver` is the task, and `line` one connection. `confirmed` fetches confirmed pushes, and `views` applies patches.

mod confirmed;
mod driver;
mod line;
mod views;

use std::{io, sync::Arc, time::Duration};

use millet_core::{BoxFuture, Ran};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::{mpsc, oneshot};

use self::{
    driver::{Call, Driver, Payload},
    line::Hello,
};
use crate::{Socket, wire::ROUTE_BYTES};

/// A call ends after this time at the latest.
const CALL: Duration = Duration::from_secs(30);
/// Requests on the wire: fewer than a gateway reads, so that it always reads a ping.
const IN_FLIGHT: usize = 32;

/// Opens a connection to some gateway.
pub type Dial = Box<dyn Fn() -> BoxFuture<'static, io::Result<Box<dyn Socket>>> + Send + Sync>;

/// How a [`Bot`] connects.
pub struct Options {
    /// Called for each new connection. The bot speaks WebSocket on it.
    pub dial: Dial,
    /// Without one, log in by calling an open method.
    pub token: Option<String>,
    /// How long a handshake or a ping may take. After as long a silence, the bot pings.
    pub patience: Duration,
    /// For the waits between tries.
    pub seed: u64,
}

/// What happens to a [`Bot`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Heard {
    /// A login or a resume was answered, also after a move.
    Online {
        /// The session's number.
        session: u64,
        /// It was a resume.
        resumed: bool,
    },
    /// The session's connection has broken; the bot resumes.
    Lost,
    /// A message of a stream, or a confirmed push.
    Event {
        /// The room's name; empty for the user's own stream.
        stream: String,
        /// The event's name.
        name: String,
        /// The event's body, as JSON. A binary one is `{"base64": …}`.
        body: Value,
    },
    /// Messages of a stream are missing here.
    Gap {
        /// As for an event.
        stream: String,
    },
    /// The session is over, and the bot with it.
    Offline {
        /// The name of the [`Reason`](crate::Reason).
        error: String,
    },
}

/// Why a call has no result.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Failure {
    /// The error's name.
    pub error: String,
    /// The same for people.
    pub message: String,
    /// Whether the method has run.
    pub ran: Ran,
}

impl Failure {
    fn new(error: &str, message: &str, ran: Ran) -> Self {
        Self { error: error.into(), message: message.into(), ran }
    }

    fn offline() -> Self {
        Self::new("offline", "the session is over", Ran::No)
    }
}

/// One client. Dropping the last clone closes its connection without a logout.
#[derive(Clone)]
pub struct Bot(mpsc::Sender<Call>, Arc<Mutex<views::Views>>);

impl Bot {
    /// A bot, and the future that the caller spawns for it.
    pub fn new(
        options: Options,
        heard: impl FnMut(Heard) + Send + 'static,
    ) -> (Self, BoxFuture<'static, ()>) {
        Self::start(options, Hello::default(), Box::new(heard))
    }

    /// As [`Bot::new`], for a bot that offers to read compressed packets.
    pub fn with_compression(
        options: Options,
        heard: impl FnMut(Heard) + Send + 'static,
    ) -> (Self, BoxFuture<'static, ()>) {
        Self::start(options, Hello { offers_lz4: true, version: None }, Box::new(heard))
    }

    /// As [`Bot::new`], for a bot that names a client's version, which a gateway with `min_version` needs.
    pub fn with_version(
        options: Options,
        version: &str,
        heard: impl FnMut(Heard) + Send + 'static,
    ) -> (Self, BoxFuture<'static, ()>) {
        Self::start(options, Hello { offers_lz4: false, version: Some(version.into()) }, Box::new(heard))
    }

    fn start(
        options: Options,
        hello: Hello,
        heard: Box<dyn FnMut(Heard) + Send>,
    ) -> (Self, BoxFuture<'static, ()>) {
        let (bot, calls) = mpsc::channel(IN_FLIGHT);
        let driver = Driver::new(options, hello, calls, heard);
        (Self(bot, driver.views.clone()), Box::pin(driver.run()))
    }

    /// Calls a route. The call waits while the bot reconnects, and ends within 30 s.
    ///
    /// # Errors
    /// The gateway's; `lost` if the connection broke, `timeout`, or `offline`.
    ///
    /// Cancel safety: the call may run or not.
    pub async fn call(&self, route: &str, args: Value) -> Result<Value, Failure> {
        self.send(None, route, args).await
    }

    /// As [`Bot::call`], under a request id: a `#[once]` method gives a repeat the first answer.
    ///
    /// # Errors
    /// Also `bad_request` for an id over 255 bytes.
    ///
    /// Cancel safety: the call may run or not.
    pub async fn call_as(&self, request: &str, route: &str, args: Value) -> Result<Value, Failure> {
        if request.len() > ROUTE_BYTES {
            return Err(Failure::new("bad_request", "a request id has at most 255 bytes", Ran::No));
        }
        self.send(Some(request.into()), route, args).await
    }

    /// As [`Bot::call`], with arguments and result as protobuf or MessagePack, whichever the method has.
    ///
    /// # Errors
    /// Also `bad_request` at a gateway that takes only JSON, and `not_binary` if middleware has replaced the result.
    ///
    /// Cancel safety: the call may run or not.
    pub async fn call_bytes(&self, route: &str, args: &[u8]) -> Result<Vec<u8>, Failure> {
        match self.exchange(None, route, Payload::Binary(args.into())).await? {
            Payload::Binary(result) => Ok(result),
            Payload::Json(result) => Err(Failure::new("not_binary", &result.to_string(), Ran::Yes)),
        }
    }

    async fn send(&self, request: Option<String>, route: &str, args: Value) -> Result<Value, Failure> {
        match self.exchange(request, route, Payload::Json(args)).await? {
            Payload::Json(result) => Ok(result),
            Payload::Binary(_) => Err(Failure::new("bad_packet", "the result is no JSON", Ran::Yes)),
        }
    }

    async fn exchange(
        &self,
        request: Option<String>,
        route: &str,
        body: Payload,
    ) -> Result<Payload, Failure> {
        let (reply, answer) = oneshot::channel();
        let call = async {
            self.0
                .send(Call { request, route: route.into(), body, reply })
                .await
                .map_err(|_| Failure::offline())?;
            answer.await.unwrap_or_else(|_| Err(Failure::new("lost", "the connection broke", Ran::Unknown)))
        };
        let late = |_| Err(Failure::new("timeout", "no answer came", Ran::Unknown));
        tokio::time::timeout(CALL, call).await.unwrap_or_else(late)
    }
}
