//! The handles by which the application's grains reach clients, users and rooms.
//!
//! Each async method makes one or more calls, and can fail as any call. If its future is dropped, it may or may not have
//! taken effect.

mod sessions;

mod sender;

use std::{convert::Infallible, fmt::Display, sync::Arc, time::Duration};

use futures::future::{join_all, try_join_all};
use millet_codec::calls::event_from_json;
use millet_core::{
    BootTime, CallError, ErrorKind, Event, Key, Method, PlatformError, envelope::no_context,
    limits::DEFAULT_DEADLINE,
};
use millet_edge::{
    limits,
    login::{Membership, is_name},
    protocol::{Attach, ConnectionId, Count, EVERYBODY, Order, Ordered, Stage, StreamName, context},
    stream::{Message, Position},
};
use millet_runtime::{Ctx, Detached, Grain, HandleDeadline};
use serde::de::DeserializeOwned;

pub use self::sender::RoomSender;
use crate::players::{
    LaterReply, Published, RoomOptions, RoomStatus, UserStatus, ask_gateway, room::room, user::user,
};

/// A join waits this long for the user's gateway, so that a count right after it is right. The join holds either way.
const JOIN_WAIT: Duration = Duration::from_secs(1);
/// A leave or a kick waits this long to learn how far a room is. Then it goes on, and the client hears a gap there.
const HEAD_WAIT: Duration = Duration::from_secs(2);
/// The pause before a message is sent again after [`Published::Later`].
const PUBLISH_RETRY: Duration = Duration::from_millis(5);
/// The longest window of a room: messages must leave before its tail drops them.
const WINDOW_MS: u64 = 1000;

/// Gives [`Ctx`] the client edge.
pub trait ClientCtx {
    /// The client whose call this turn serves, directly or by way of other grains.
    fn client(&self) -> Client<'_>;

    /// A user. The handle has the deadline of the turn that uses it, so a field may keep it.
    fn user(&self, id: impl Display) -> UserHandle;

    /// A room. The handle may be kept as that of a [`user`](Self::user).
    ///
    /// The name `everybody` means [`ClientCtx::everybody`], unless a client may have chosen it: in a client's call to a
    /// grain with that key, or from a user with that id, the handle refuses to publish and to configure.
    fn room(&self, name: impl Display) -> RoomHandle;

    /// The room that every session is in.
    fn everybody(&self) -> RoomHandle {
        RoomHandle { is_reserved: false, ..self.room(EVERYBODY) }
    }
}

impl<G: Grain> ClientCtx for Ctx<G> {
    fn client(&self) -> Client<'_> {
        Client { calls: Calls::until(self.detached(), self.deadline()), context: self.context() }
    }

    fn user(&self, id: impl Display) -> UserHandle {
        UserHandle { calls: Calls::of(self), name: StreamName::User(id.to_string().into()) }
    }

    fn room(&self, name: impl Display) -> RoomHandle {
        let (name, client) = (name.to_string(), self.client());
        let is_reserved = name == EVERYBODY
            && client.entry(context::CONNECTION).or(client.user()).is_some()
            && (self.key().to_string() == name || client.user() == Some(EVERYBODY));
        RoomHandle { calls: Calls::of(self), name: name.into(), is_reserved }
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
        self.name(user.to_string(), None)
    }

    fn name(
        &self,
        user: String,
        device: Option<Arc<str>>,
    ) -> impl Future<Output = Result<(), PlatformError>> + Send + use<> {
        let calls = self.calls.clone();
        let connection = self.entry(context::CONNECTION).and_then(ConnectionId::parse);
        let call = connection.zip(self.entry(context::CALL).and_then(|call| call.parse().ok()));
        async move {
            let method = "ctx.client().login() outside a client's call of an open method".into();
            let (connection, call) = call.ok_or(ErrorKind::PermissionDenied { method })?;
            StreamName::User(user.as_str().into()).key()?;
            if !device.as_deref().is_none_or(is_name) {
                let why = "a device class has 1 to 32 letters, digits, _, - or .".into();
                return Err(ErrorKind::BadArgument { why }.into());
            }
            let mut order = Ordered::new(connection, Order::Name { call, user });
            order.device = device;
            calls.order(connection, order, DEFAULT_DEADLINE).await.map(drop)
        }
    }

    /// Keeps the client's call of the method `M` open after this turn, for `within` at most. If the method succeeds, its
    /// result is dropped, and the client gets what [`LaterReply::send`] is given, or `no_reply`.
    ///
    /// # Errors
    /// `PermissionDenied` unless a client has called `M`, and for a `once` method. `BadArgument` for over five minutes.
    /// `Overloaded` if the connection waits for 16 replies.
    pub fn reply_later<M: Method>(
        &self,
        within: Duration,
    ) -> impl Future<Output = Result<LaterReply<M>, PlatformError>> + Send + use<M> {
        let call = super::later::call_of(self.context);
        let calls = self.calls.clone();
        async move { LaterReply::announce(&calls.out, call, within, calls.left()).await }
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
        Self { calls: Calls::until(out, BootTime::NEVER), name: StreamName::User(id.to_string().into()) }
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

    /// Ends the user's sessions, and returns when that is stored. A connected client gets what was pushed to
    /// it and published in its rooms before, and then the reason. Its secret, and tokens issued until now, no longer
    /// count. False if there was no session.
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
        let rooms = self.heads().await;
        self.calls.call::<user::Kick>(&self.name, user::KickArgs { reason, rooms }).await
    }

    /// The user's presence, sessions and rooms.
    ///
    /// # Errors
    /// `BadKey` for an id that no user can have.
    pub async fn status(&self) -> Result<UserStatus, PlatformError> {
        self.calls.call::<user::Status>(&self.name, user::StatusArgs {}).await
    }

    /// The key of the user's system grains.
    #[doc(hidden)]
    pub fn user_key(&self) -> Result<Key, ErrorKind> {
        self.name.key()
    }

    /// What makes this handle's calls, and how long one may take.
    #[doc(hidden)]
    pub fn caller_and_time(&self) -> (&Detached, Duration) {
        (&self.calls.out, self.calls.left())
    }

    /// The head positions of a connected user's rooms. Those that do not answer in time are left out.
    async fn heads(&self) -> Vec<(StreamName, Position)> {
        let calls = self.calls.with_short_deadline();
        let status = calls.call::<user::Status>(&self.name, user::StatusArgs {}).await;
        let Some(UserStatus { rooms, .. }) = status.ok().filter(|status| status.gateway.is_some()) else {
            return Vec::new();
        };
        let names: Vec<_> =
            rooms.into_iter().chain([EVERYBODY.into()]).map(|room| StreamName::Room(room.into())).collect();
        let heads = join_all(names.iter().map(|name| calls.head(name))).await;
        names.into_iter().zip(heads).filter_map(|(name, head)| Some((name, head?))).collect()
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
    /// The name is `everybody`, and a client may have chosen it.
    is_reserved: bool,
}

impl RoomHandle {
    /// A handle that belongs to no turn: for spawned work, with `ctx.detached()`.
    pub fn new(out: Detached, name: impl Display) -> Self {
        Self { calls: Calls::until(out, BootTime::NEVER), name: name.to_string().into(), is_reserved: false }
    }

    /// Lets a user in until the last session ends. The user hears everything that is published after this has returned.
    /// False if the user has no session. It is safe to repeat.
    ///
    /// # Errors
    /// `BadArgument` for `everybody`, and for a session that has 512 rooms, or 32 KiB of their names.
    pub async fn join(&self, user: impl Display) -> Result<bool, PlatformError> {
        let user = self.member(user)?;
        let RoomStatus { head, options, gateways } = self.status().await?;
        let membership =
            Membership { room: self.name.clone(), since: head, history: options.history, joined: 0 };
        let full = || ErrorKind::BadArgument {
            why: format!(
                "a session has at most {} rooms, with {} bytes of names; leave one",
                limits::ROOMS,
                limits::ROOM_NAMES_BYTES
            ),
        };
        let changed =
            self.calls.call::<user::Join>(&user, user::JoinArgs { membership }).await?.ok_or_else(full)?;
        let (has_session, gateways) = (changed.has_session, &gateways);
        let told =
            changed.connections().into_iter().map(|(to @ ConnectionId { gateway, .. }, rooms)| async move {
                let stage = self.calls.order(to, Ordered::new(to, Order::Rooms(rooms)), JOIN_WAIT).await;
                if stage == Ok(Stage::Open) && !gateways.contains(&gateway) {
                    let _gateway_does_too =
                        self.call::<room::Attach>(room::AttachArgs { request: Attach { gateway } }).await;
                }
            });
        join_all(told).await;
        Ok(has_session)
    }

    /// Lets a user out. The user hears everything that was published before this call, or a gap, and nothing that is
    /// published after it has returned. It is safe to repeat.
    ///
    /// # Errors
    /// `BadArgument` for `everybody`; `Unknown` if the user's gateway has not confirmed it in time.
    pub async fn leave(&self, user: impl Display) -> Result<(), PlatformError> {
        let (user, room) = (self.member(user)?, self.name.to_string());
        let until = self.calls.with_short_deadline().head(&StreamName::Room(self.name.clone())).await;
        let changed = self.calls.call::<user::Leave>(&user, user::LeaveArgs { room, until }).await?;
        let order = |(to, rooms)| (to, Ordered::new(to, Order::Rooms(rooms)));
        self.calls.confirm(changed.connections().into_iter().map(order).collect()).await
    }

    /// Sends all members an event, and returns when it has its place in the room's stream.
    ///
    /// # Errors
    /// `TooLarge` for JSON over 63 KiB. `Overloaded` if gateways are behind until the turn's deadline. `BadKey` for
    /// an `everybody` that a client has chosen ([`ClientCtx::room`]).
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

    /// The events of type `E` among the messages that a new member would get ([`RoomOptions::history`]), oldest first.
    /// Events for a part of the room are left out.
    ///
    /// # Errors
    /// `BadArgument` if one has the event's name and does not fit its type.
    pub async fn history<E: Event + DeserializeOwned>(&self) -> Result<Vec<E>, PlatformError> {
        let messages = self.call::<room::History>(room::HistoryArgs {}).await?;
        let events = messages.iter().filter(|message| message.name() == E::NAME);
        let unfit = |why| ErrorKind::BadArgument { why: format!("the event {}: {why}", E::NAME) }.into();
        events.map(|message| event_from_json(message.json()).map_err(unfit)).collect()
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
        self.may_change()?;
        if options.window_ms > WINDOW_MS {
            return Err(
                ErrorKind::BadArgument { why: format!("a room's window is at most {WINDOW_MS} ms") }.into()
            );
        }
        self.call::<room::Configure>(room::ConfigureArgs { options }).await
    }

    /// The room's position, options and gateways.
    ///
    /// # Errors
    /// `BadKey` for a name that is empty or over 128 bytes.
    pub async fn status(&self) -> Result<RoomStatus, PlatformError> {
        self.call::<room::Status>(room::StatusArgs {}).await
    }

    fn may_change(&self) -> Result<(), ErrorKind> {
        let why =
            || format!("{EVERYBODY} is reserved; use another room, or ctx.everybody() to reach all sessions");
        if self.is_reserved { Err(ErrorKind::BadKey { why: why() }) } else { Ok(()) }
    }

    async fn send(&self, message: Message) -> Result<(), PlatformError> {
        self.may_change()?;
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
    deadline: HandleDeadline,
}

impl Calls {
    fn of<G: Grain>(ctx: &Ctx<G>) -> Self {
        Self { out: ctx.detached(), deadline: HandleDeadline::of(ctx) }
    }

    fn until(out: Detached, deadline: BootTime) -> Self {
        Self { out, deadline: HandleDeadline::fixed(deadline) }
    }

    fn left(&self) -> Duration {
        self.deadline.now().since(self.out.clock().boottime()).min(DEFAULT_DEADLINE)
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

    /// For a preliminary call, which must leave time for the main one.
    fn with_short_deadline(&self) -> Self {
        Self::until(self.out.clone(), self.out.clock().boottime().after(HEAD_WAIT.min(self.left() / 2)))
    }

    async fn head(&self, room: &StreamName) -> Option<Position> {
        self.call::<room::Status>(room, room::StatusArgs {}).await.ok().map(|status| status.head)
    }

    /// Pauses before a retry under backpressure, or fails if the deadline is too near.
    async fn wait_for_gateways(&self) -> Result<(), ErrorKind> {
        if self.left() <= PUBLISH_RETRY {
            let what = "gateways take this stream's messages more slowly than they are sent".into();
            return Err(ErrorKind::Overloaded { retry_after: PUBLISH_RETRY, what });
        }
        tokio::time::sleep(PUBLISH_RETRY).await;
        Ok(())
    }

    /// Tells connections of a change that is stored already.
    async fn confirm(&self, orders: Vec<(ConnectionId, Ordered)>) -> Result<(), PlatformError> {
        let told =
            try_join_all(orders.into_iter().map(|(to, order)| self.order(to, order, DEFAULT_DEADLINE)));
        told.await.map(drop).map_err(|e| {
            ErrorKind::Unknown { why: format!("the user's gateway has not confirmed: {e}") }.into()
        })
    }

    async fn order(
        &self,
        to: ConnectionId,
        request: Ordered,
        within: Duration,
    ) -> Result<Stage, PlatformError> {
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
