//! What a user's grains do with clients, users and rooms.
//!
//! Every method here is one or more calls. Its errors are those of any call, and dropping its future leaves open
//! whether it has taken effect.

use std::{convert::Infallible, fmt::Display, sync::Arc, time::Duration};

use futures::future::try_join_all;
use millet_core::{
    BootTime, CallError, ErrorKind, Event, Method, PlatformError, envelope::no_context,
    limits::DEFAULT_DEADLINE,
};
use millet_edge::{
    limits,
    login::Membership,
    protocol::{Attach, ConnectionId, Count, EVERYBODY, Order, Stage, StreamName, ToConnection, context},
    stream::Message,
};
use millet_runtime::{Ctx, Detached, Grain};

use crate::{Published, RoomOptions, RoomStatus, UserStatus, ask_gateway, room::room, user::user};

/// A join waits this long for the user's gateway, so that a count right after it is right. The join holds either way.
const JOIN_WAIT: Duration = Duration::from_secs(1);
/// A message that its stream has no room for is offered again after this time.
const OFFER_AGAIN: Duration = Duration::from_millis(5);
/// The longest window of a room: messages must leave before its tail drops them.
const WINDOW_MS: u64 = 1000;

/// Gives [`Ctx`] the client edge.
pub trait ClientCtx {
    /// The client whose call this turn serves, directly or by way of other grains.
    fn client(&self) -> Client<'_>;

    /// A user, for this turn.
    fn user(&self, id: impl Display) -> UserHandle;

    /// A room, for this turn. Every session is in the room `everybody`.
    fn room(&self, name: impl Display) -> RoomHandle;
}

impl<G: Grain> ClientCtx for Ctx<G> {
    fn client(&self) -> Client<'_> {
        Client { calls: Calls::of(self), context: self.context() }
    }

    fn user(&self, id: impl Display) -> UserHandle {
        UserHandle { calls: Calls::of(self), name: StreamName::User(id.to_string().into()) }
    }

    fn room(&self, name: impl Display) -> RoomHandle {
        RoomHandle { calls: Calls::of(self), name: name.to_string().into() }
    }
}

/// The client behind a call.
pub struct Client<'a> {
    calls: Calls,
    context: &'a [(String, String)],
}

impl<'a> Client<'a> {
    /// The user's id. `None` before a login, and in calls that no client has caused.
    pub fn user(&self) -> Option<&'a str> {
        self.entry(context::USER)
    }

    /// The number of the user's session. It rises with each JOINED that is no repeat.
    pub fn session(&self) -> Option<u64> {
        self.entry(context::SESSION)?.parse().ok()
    }

    /// Names the user that the client has proven to be. If the open method succeeds, the gateway logs the user in, and
    /// then gives the client the method's answer.
    ///
    /// # Errors
    /// `PermissionDenied` unless a client has called an open method; `BadKey` for an id that no user can have.
    pub fn login<U: Display>(
        &self,
        user: U,
    ) -> impl Future<Output = Result<(), PlatformError>> + Send + use<U> {
        let (calls, user) = (self.calls.clone(), user.to_string());
        let connection = self.entry(context::CONNECTION).and_then(ConnectionId::parse);
        let call = connection.zip(self.entry(context::CALL).and_then(|call| call.parse().ok()));
        async move {
            let method = "ctx.client().login() outside a client's call of an open method".into();
            let (connection, call) = call.ok_or(ErrorKind::PermissionDenied { method })?;
            StreamName::User(user.as_str().into()).key()?;
            calls.order(connection, Order::Name { call, user }, DEFAULT_DEADLINE).await.map(drop)
        }
    }

    fn entry(&self, name: &str) -> Option<&'a str> {
        self.context.iter().find(|(other, _)| other == name).map(|(_, value)| value.as_str())
    }
}

/// A grain's handle on one user.
#[derive(Clone)]
pub struct UserHandle {
    calls: Calls,
    name: StreamName,
}

impl UserHandle {
    /// A handle that belongs to no turn: for spawned work, with `ctx.detached()`.
    pub fn new(out: Detached, id: impl Display) -> Self {
        Self {
            calls: Calls { out, deadline: BootTime::NEVER },
            name: StreamName::User(id.to_string().into()),
        }
    }

    /// Sends the user an event, and returns when it has its place in the user's stream. False if the user has no
    /// session: the event is dropped.
    ///
    /// # Errors
    /// `TooLarge` for JSON over 63 KiB. `Overloaded` if gateways are behind until the turn's deadline.
    pub async fn push<E: Event>(&self, event: &E) -> Result<bool, PlatformError> {
        self.send(message(event)?).await
    }

    /// As [`UserHandle::push`], for an event without a type.
    ///
    /// # Errors
    /// Also `BadArgument` for the name, or for text that is no JSON.
    pub async fn push_json(&self, event: &str, json: &str) -> Result<bool, PlatformError> {
        self.send(Message::checked(event, json)?).await
    }

    /// Ends the user's session, and returns when that is stored. The client is told the reason. Its secret, and tokens
    /// issued until now, no longer count. False if there was no session.
    ///
    /// # Errors
    /// `TooLarge` for a reason over 1 KiB.
    pub async fn kick(&self, reason: impl Display) -> Result<bool, PlatformError> {
        let reason = reason.to_string();
        if reason.len() > limits::KICK_BYTES {
            return Err(ErrorKind::TooLarge {
                what: "the reason of a kick".into(),
                limit: limits::KICK_BYTES,
            }
            .into());
        }
        self.calls.call::<user::Kick>(&self.name, user::KickArgs { reason }).await
    }

    /// How the user stands.
    ///
    /// # Errors
    /// `BadKey` for an id that no user can have.
    pub async fn status(&self) -> Result<UserStatus, PlatformError> {
        self.calls.call::<user::Status>(&self.name, user::StatusArgs {}).await
    }

    async fn send(&self, message: Message) -> Result<bool, PlatformError> {
        loop {
            match self
                .calls
                .call::<user::Push>(&self.name, user::PushArgs { message: message.clone() })
                .await?
            {
                Some(Published::Later) => self.calls.wait_for_gateways().await?,
                answer => return Ok(answer.is_some()),
            }
        }
    }
}

/// A grain's handle on one room.
#[derive(Clone)]
pub struct RoomHandle {
    calls: Calls,
    name: Arc<str>,
}

impl RoomHandle {
    /// A handle that belongs to no turn: for spawned work, with `ctx.detached()`.
    pub fn new(out: Detached, name: impl Display) -> Self {
        Self { calls: Calls { out, deadline: BootTime::NEVER }, name: name.to_string().into() }
    }

    /// Lets a user in until the session ends. The user hears everything that is published after this has returned.
    /// False if the user has no session. It is safe to repeat.
    ///
    /// # Errors
    /// `BadArgument` for `everybody`, and for a session that has 512 rooms.
    pub async fn join(&self, user: impl Display) -> Result<bool, PlatformError> {
        let user = self.member(user)?;
        let RoomStatus { head, options, gateways } = self.status().await?;
        let membership =
            Membership { room: self.name.clone(), since: head, history: options.history, joined: 0 };
        let full = || ErrorKind::BadArgument {
            why: format!("a session has at most {} rooms; leave one", limits::ROOMS),
        };
        let changed =
            self.calls.call::<user::Join>(&user, user::JoinArgs { membership }).await?.ok_or_else(full)?;
        if let Some(to @ ConnectionId { gateway, .. }) = changed.connection
            && self.calls.order(to, Order::Rooms(changed.rooms), JOIN_WAIT).await == Ok(Stage::Open)
            && !gateways.contains(&gateway)
        {
            let _gateway_does_too =
                self.call::<room::Attach>(room::AttachArgs { request: Attach { gateway } }).await;
        }
        Ok(changed.has_session)
    }

    /// Lets a user out. The user hears nothing that is published after this has returned. It is safe to repeat.
    ///
    /// # Errors
    /// `BadArgument` for `everybody`; `Unknown` if the user's gateway has not confirmed it in time.
    pub async fn leave(&self, user: impl Display) -> Result<(), PlatformError> {
        let (user, room) = (self.member(user)?, self.name.to_string());
        let changed = self.calls.call::<user::Leave>(&user, user::LeaveArgs { room }).await?;
        let Some(connection) = changed.connection else { return Ok(()) };
        let told = self.calls.order(connection, Order::Rooms(changed.rooms), DEFAULT_DEADLINE).await;
        told.map(drop).map_err(|e| {
            ErrorKind::Unknown { why: format!("the user's gateway has not confirmed: {e}") }.into()
        })
    }

    /// Sends all members an event, and returns when it has its place in the room's stream.
    ///
    /// # Errors
    /// `TooLarge` for JSON over 63 KiB. `Overloaded` if gateways are behind until the turn's deadline.
    pub async fn publish<E: Event>(&self, event: &E) -> Result<(), PlatformError> {
        self.send(message(event)?).await
    }

    /// As [`RoomHandle::publish`], for an event without a type.
    ///
    /// # Errors
    /// Also `BadArgument` for the name, or for text that is no JSON.
    pub async fn publish_json(&self, event: &str, json: &str) -> Result<(), PlatformError> {
        self.send(Message::checked(event, json)?).await
    }

    /// How many members are connected. Each gateway that follows the room is asked.
    ///
    /// # Errors
    /// One of them has not answered.
    pub async fn count(&self) -> Result<u64, PlatformError> {
        let (request, gateways) = (Count { room: self.name.clone() }, self.status().await?.gateways);
        let asked = gateways
            .into_iter()
            .map(|gateway| ask_gateway(&self.calls.out, gateway, &request, self.calls.left()));
        Ok(try_join_all(asked).await?.into_iter().flatten().sum())
    }

    /// Stores the room's options.
    ///
    /// # Errors
    /// `BadArgument` for a window over a second.
    pub async fn configure(&self, options: RoomOptions) -> Result<(), PlatformError> {
        if options.window_ms > WINDOW_MS {
            return Err(
                ErrorKind::BadArgument { why: format!("a room's window is at most {WINDOW_MS} ms") }.into()
            );
        }
        self.call::<room::Configure>(room::ConfigureArgs { options }).await
    }

    /// How the room stands.
    ///
    /// # Errors
    /// `BadKey` for a name that is empty or over 64 bytes.
    pub async fn status(&self) -> Result<RoomStatus, PlatformError> {
        self.call::<room::Status>(room::StatusArgs {}).await
    }

    async fn send(&self, message: Message) -> Result<(), PlatformError> {
        while self.call::<room::Publish>(room::PublishArgs { message: message.clone() }).await?
            == Published::Later
        {
            self.calls.wait_for_gateways().await?;
        }
        Ok(())
    }

    fn member(&self, user: impl Display) -> Result<StreamName, ErrorKind> {
        match &*self.name {
            EVERYBODY => Err(ErrorKind::BadArgument {
                why: format!("every session is in {EVERYBODY}; use another room"),
            }),
            _ => Ok(StreamName::User(user.to_string().into())),
        }
    }

    async fn call<M: Method<Error = Infallible>>(&self, args: M::Args) -> Result<M::Res, PlatformError> {
        self.calls.call::<M>(&StreamName::Room(self.name.clone()), args).await
    }
}

/// Makes a handle's calls. They carry no chain, since `User` and `Room` never wait for a grain inside a turn.
#[derive(Clone)]
struct Calls {
    out: Detached,
    deadline: BootTime,
}

impl Calls {
    fn of<G: Grain>(ctx: &Ctx<G>) -> Self {
        Self { out: ctx.detached(), deadline: ctx.deadline() }
    }

    fn left(&self) -> Duration {
        self.deadline.since(self.out.clock().boottime()).min(DEFAULT_DEADLINE)
    }

    async fn call<M: Method<Error = Infallible>>(
        &self,
        to: &StreamName,
        args: M::Args,
    ) -> Result<M::Res, PlatformError> {
        to.key()?;
        let args = M::encode_args(&args)?;
        let outcome = self.out.call((to.grain(), M::INFO.id), args, no_context(), self.left()).await;
        M::decode_result(outcome).map_err(|CallError::Platform(error)| match error.kind() {
            ErrorKind::NoSuchGrain { .. } => ErrorKind::Unavailable {
                what: "no node keeps users and rooms; build the workers with .clients()".into(),
            }
            .into(),
            _ => error,
        })
    }

    /// Before a message is offered again.
    async fn wait_for_gateways(&self) -> Result<(), ErrorKind> {
        if self.left() <= OFFER_AGAIN {
            let what = "gateways take this stream's messages more slowly than they are sent".into();
            return Err(ErrorKind::Overloaded { retry_after: OFFER_AGAIN, what });
        }
        tokio::time::sleep(OFFER_AGAIN).await;
        Ok(())
    }

    async fn order(&self, to: ConnectionId, order: Order, within: Duration) -> Result<Stage, PlatformError> {
        let request = ToConnection { number: to.number, order };
        Ok(ask_gateway(&self.out, to.gateway, &request, within.min(self.left()))
            .await?
            .unwrap_or(Stage::Ended))
    }
}

fn message<E: Event>(event: &E) -> Result<Message, ErrorKind> {
    let json = event
        .to_json()
        .map_err(|why| ErrorKind::BadArgument { why: format!("the event {}: {why}", E::NAME) })?;
    Message::new(E::NAME, &json)
}
