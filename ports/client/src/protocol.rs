//! The requests between gateways and the grains of users and rooms.
//!
//! Each request is a Rust-first call with one argument, `request`: MessagePack with named fields. A field that is added
//! needs a default, since two builds run side by side in an upgrade.

use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use millet_core::{
    CallError, ErrorKind, GrainId, GrainType, Key, MethodId, Outcome, PlatformError, SessionId,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    Farewell,
    bans::{BanList, ReadBans, Refusal},
    limits,
    login::{Login, Rooms, Values},
    stream::{Append, Appended, Position},
};
pub use crate::{
    connection_id::{ConnectionId, Stage},
    later::{EncodedReply, Later, LaterStep, NotTaken},
    login::Admit,
};

/// The room that every session is in.
pub const EVERYBODY: &str = "everybody";

/// The entries that a gateway writes into a call's request context (E29).
pub mod context {
    /// The user's id, after a login.
    pub const USER: &str = "millet.user";
    /// The number of the user's session.
    pub const SESSION: &str = "millet.session";
    /// The id of the connection that the call came on.
    pub const CONNECTION: &str = "millet.connection";
    /// The call's number on its connection, for methods that may log a user in.
    pub const CALL: &str = "millet.call";
    /// The session's device class, if it has one.
    pub const DEVICE: &str = "millet.device";
    /// The session's values, as lines of `name=value`.
    pub const VALUES: &str = "millet.values";
    /// The client's address, for open methods and on gateways that ban addresses.
    pub const ADDRESS: &str = "millet.address";
    /// The call's number on its connection, for a reply that comes later.
    pub const REPLY: &str = "millet.reply";
}

/// Names a stream: that of a user or that of a room.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum StreamName {
    /// What is pushed to one user.
    User(Arc<str>),
    /// What is published in a room.
    Room(Arc<str>),
}

impl StreamName {
    /// The key of the grain that owns it.
    ///
    /// # Errors
    /// `BadKey`: the name is empty, too long or has control characters.
    pub fn key(&self) -> Result<Key, ErrorKind> {
        // A client shows room names as JSON, in which these take more.
        let escapes = |name: &str| name.matches(['"', '\\']).count();
        let (what, name, bytes, limit) = match self {
            Self::User(id) => ("a user's id", id, id.len(), limits::USER_BYTES),
            Self::Room(name) => ("a room's name", name, name.len() + escapes(name), limits::ROOM_BYTES),
        };
        if bytes > limit {
            return Err(ErrorKind::BadKey {
                why: format!("{what} of {bytes} bytes is over the limit of {limit}"),
            });
        }
        Key::text(name)
    }

    /// The grain that owns it.
    pub fn grain(&self) -> GrainId {
        let (Self::User(name) | Self::Room(name)) = self;
        GrainId::new(self.grain_type().clone(), Key::Text((**name).into()))
    }

    pub(crate) fn grain_type(&self) -> &'static GrainType {
        static TYPES: LazyLock<[GrainType; 2]> = LazyLock::new(|| {
            ["millet.User", "millet.Room"].map(|name| GrainType::new(name).expect("both names are valid"))
        });
        match self {
            Self::User(_) => &TYPES[0],
            Self::Room(_) => &TYPES[1],
        }
    }

    /// What clients call it: the user's own stream has the empty name.
    pub fn for_client(&self) -> &str {
        match self {
            Self::User(_) => "",
            Self::Room(name) => name,
        }
    }
}

/// One kind of request.
pub trait Request: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// The method that takes it.
    const METHOD: MethodId;
    /// What that method returns.
    type Reply: Serialize + DeserializeOwned + Send + 'static;

    /// The arguments of the call.
    fn encode(&self) -> Bytes {
        encode(&Arguments { request: self })
    }

    /// Reads the arguments of the call.
    ///
    /// # Errors
    /// `BadArgument`.
    fn decode(args: &[u8]) -> Result<Self, ErrorKind> {
        let read = rmp_serde::from_slice(args).map(|Arguments { request }| request);
        read.map_err(|e| ErrorKind::BadArgument { why: e.to_string() })
    }

    /// Reads how the call ended.
    ///
    /// # Errors
    /// The call's, or `Unknown` for a reply that cannot be read.
    fn reply(outcome: Outcome) -> Result<Self::Reply, PlatformError> {
        let unreadable = |why: String| ErrorKind::Unknown { why }.into();
        match outcome {
            Ok(bytes) => rmp_serde::from_slice(&bytes).map_err(|e| unreadable(e.to_string())),
            Err(CallError::App(error)) => Err(unreadable(error.to_string())),
            Err(CallError::Platform(error)) => Err(error),
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Arguments<R> {
    request: R,
}

pub(crate) fn encode(value: &impl Serialize) -> Bytes {
    rmp_serde::to_vec_named(value).expect("requests and replies are plain data").into()
}

macro_rules! requests {
    ($($request:ty: $method:literal -> $reply:ty;)+) => {
        $(impl Request for $request {
            const METHOD: MethodId = MethodId::of($method);
            type Reply = $reply;
        })+
    };
}

requests! {
    // To grains. A login is answered at once only if it is refused; else an `Order::Admit` follows (E23).
    Login: "login" -> Option<Farewell>;
    PlainLogin: "login" -> Option<Refusal>;
    DeviceLogin: "login_on" -> Option<Refusal>;
    ReadBans: "read" -> Option<BanList>;
    Closed: "closed" -> ();
    Attach: "attach" -> ();
    // To gateways.
    ToConnection: "connection" -> Stage;
    Ordered: "connection" -> Stage;
    ToStream: "append" -> Appended;
    Count: "count" -> u64;
    Hint: "hint" -> bool;
    Later: "later" -> Result<(), NotTaken>;
    Load: "load" -> Option<(usize, String)>;
    ListClients: "clients" -> Vec<ClientRow>;
    ListRooms: "rooms" -> Vec<(Arc<str>, u64)>;
}

/// A [`Login`] whose refusal is read with its details.
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct PlainLogin(pub(crate) Login);

/// A login with a device class. It has its own method, so that an older worker cannot take it for one without.
#[derive(Debug, Serialize, Deserialize)]
pub struct DeviceLogin {
    /// The login or the resume.
    pub login: Login,
    /// The class that the token or the open method has named.
    pub device: Arc<str>,
}

/// A connection has ended, and none of its calls can start any more.
#[derive(Debug, Serialize, Deserialize)]
pub struct Closed {
    /// The connection that has ended.
    pub connection: ConnectionId,
    /// The client has logged out: there is no grace period.
    pub is_final: bool,
}

/// A gateway wants a stream.
#[derive(Debug, Serialize, Deserialize)]
pub struct Attach {
    /// The node session of the gateway.
    pub gateway: SessionId,
}

/// An order for one connection of a gateway.
#[derive(Debug, Serialize, Deserialize)]
pub struct ToConnection {
    /// The connection's number at its gateway.
    pub number: u64,
    /// What the connection is told to do.
    pub order: Order,
}

/// A [`ToConnection`] with details. A gateway that does not know them passes over them.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Ordered {
    /// The connection's number at its gateway.
    pub number: u64,
    /// What the connection is told to do.
    pub order: Order,
    /// For [`Order::End`]: the client gets its streams up to these positions before the farewell.
    #[serde(default)]
    pub last: Vec<(StreamName, Position)>,
    /// For [`Order::Admit`]: how long the session outlives a connection.
    #[serde(default)]
    pub grace_ms: Option<u64>,
    /// For [`Order::Admit`] and [`Order::Name`]: the device class.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<Arc<str>>,
    /// For any order: the session's values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub values: Option<Values>,
    /// For [`Order::End`]: the kick is a ban that ends then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub banned_until_ms: Option<u64>,
}

impl Ordered {
    /// An order without details.
    pub fn new(to: ConnectionId, order: Order) -> Self {
        Self {
            number: to.number,
            order,
            last: Vec::new(),
            grace_ms: None,
            device: None,
            values: None,
            banned_until_ms: None,
        }
    }
}

/// What a connection can be told. Each may come late or twice.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Order {
    /// Only answer (E5).
    Ask,
    /// The login has succeeded.
    Admit(Admit),
    /// The session's rooms have changed.
    Rooms(Rooms),
    /// End it. The answer comes when none of its calls can start any more (E2).
    End(Farewell),
    /// Log `user` in if the call with this number succeeds.
    Name {
        /// The call's number on its connection.
        call: u64,
        /// The user's id.
        user: String,
    },
}

/// An append for one stream of a gateway.
#[derive(Debug, Serialize, Deserialize)]
pub struct ToStream {
    /// The stream that the messages belong to.
    pub stream: StreamName,
    /// The messages for the gateway's copy.
    pub append: Append,
}

/// Asks a gateway how many members a room has there.
#[derive(Debug, Serialize, Deserialize)]
pub struct Count {
    /// The room's name.
    pub room: Arc<str>,
}

/// Confirmed pushes wait for a user. The gateway tells those of the user's clients that have asked for hints.
/// It answers whether it offers confirmed pushes.
#[derive(Debug, Serialize, Deserialize)]
pub struct Hint {
    /// The user's id.
    pub user: Arc<str>,
}

/// Asks a gateway for its number of connections and its public address. It names none unless it wants more clients.
#[derive(Debug, Serialize, Deserialize)]
pub struct Load {}

/// A part of a sorted list.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Page {
    /// It begins after this name.
    pub after: Arc<str>,
    /// It has at most so many rows.
    pub limit: u16,
}

/// Asks a gateway for its logged-in connections, by user.
#[derive(Debug, Serialize, Deserialize)]
pub struct ListClients(pub Page);

/// Asks a gateway for its rooms and their numbers of members, by name.
#[derive(Debug, Serialize, Deserialize)]
pub struct ListRooms(pub Page);

/// One logged-in connection.
#[derive(Debug, Serialize, Deserialize)]
pub struct ClientRow {
    /// The user's id.
    pub user: Arc<str>,
    /// Where it comes from.
    pub address: String,
    /// How long it has lasted.
    pub connected_ms: u64,
}
