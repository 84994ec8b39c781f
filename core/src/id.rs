//! Names of things: grain types, keys, grains, nodes, sessions, shards, revisions.
//!
//! A value of these types is already valid: keys and type names are checked when they are built (`names`).

use std::{
    cmp::Ordering,
    fmt,
    sync::{Arc, LazyLock},
};

/// The name a grain type declares, such as `realm.Player`. Cheap to clone.
#[derive(Clone)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(try_from = "String", into = "String")
)]
pub struct GrainType(pub(crate) Name);

#[derive(Clone)]
pub(crate) enum Name {
    /// Of a type that this program knows. Clones are not counted: every call makes some, and threads would pass the
    /// counter to and fro.
    Known(&'static Named),
    Other(Arc<Named>),
}

pub(crate) struct Named {
    pub(crate) name: Box<str>,
    pub(crate) id: u64,
}

impl GrainType {
    #[inline]
    fn named(&self) -> &Named {
        match &self.0 {
            Name::Known(named) => named,
            Name::Other(named) => named,
        }
    }

    /// The declared name.
    pub fn as_str(&self) -> &str {
        &self.named().name
    }

    /// The number that stands for this type in hashes; fixed for ever (xxh3-64 of the name).
    #[inline]
    pub fn id(&self) -> u64 {
        self.named().id
    }
}

impl PartialEq for GrainType {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        let (a, b) = (self.named(), other.named());
        std::ptr::eq(a, b) || (a.id == b.id && a.name == b.name)
    }
}
impl Eq for GrainType {}

impl PartialOrd for GrainType {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
impl Ord for GrainType {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        if std::ptr::eq(self.named(), other.named()) {
            Ordering::Equal
        } else {
            self.as_str().cmp(other.as_str())
        }
    }
}

impl std::hash::Hash for GrainType {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        state.write_u64(self.id());
    }
}

impl From<GrainType> for String {
    fn from(ty: GrainType) -> Self {
        ty.as_str().to_owned()
    }
}

impl fmt::Display for GrainType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
impl fmt::Debug for GrainType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Which of the two kinds of key a grain type uses; declared once per type (R32).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum KeyKind {
    /// A 64-bit unsigned integer.
    Int,
    /// UTF-8 text of 1 to [`crate::limits::KEY_BYTES`] bytes without control characters. Byte for byte: see [`Key::text`].
    Text,
}

/// The key of one grain within its type.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Key {
    /// A 64-bit integer.
    Int(u64),
    /// Text; see [`Key::text`] for its limits.
    Text(Box<str>),
}

impl Key {
    /// The kind of this key.
    pub fn kind(&self) -> KeyKind {
        match self {
            Self::Int(_) => KeyKind::Int,
            Self::Text(_) => KeyKind::Text,
        }
    }
}

impl From<u64> for Key {
    fn from(n: u64) -> Self {
        Self::Int(n)
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Int(n) => write!(f, "{n}"),
            Self::Text(s) => f.write_str(s),
        }
    }
}
impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Int(n) => write!(f, "{n}"),
            Self::Text(s) => write!(f, "{s:?}"),
        }
    }
}

/// A grain's full name: type and key. Written `Player/42`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct GrainId {
    /// The declared type.
    pub ty: GrainType,
    /// The key within the type.
    pub key: Key,
}

impl GrainId {
    /// Puts a type and a key together.
    pub fn new(ty: GrainType, key: impl Into<Key>) -> Self {
        Self { ty, key: key.into() }
    }

    /// The address of the gateway that runs under a node session. No grain stands behind it (E26).
    pub fn of_gateway(session: SessionId) -> Self {
        Self::new(GATEWAY.clone(), session.0)
    }

    /// The node session, if this is the address of a gateway.
    pub fn gateway(&self) -> Option<SessionId> {
        match self.key {
            Key::Int(session) if self.ty == *GATEWAY => Some(SessionId(session)),
            Key::Int(_) | Key::Text(_) => None,
        }
    }

    /// The address of the node that has this session.
    pub fn of_node(session: SessionId) -> Self {
        Self::new(NODE.clone(), session.0)
    }

    /// The session that this is an address of: that of a gateway or of a node.
    pub fn addressed(&self) -> Option<SessionId> {
        match self.key {
            Key::Int(session) if self.ty == *NODE => Some(SessionId(session)),
            Key::Int(_) | Key::Text(_) => self.gateway(),
        }
    }
}

static GATEWAY: LazyLock<GrainType> =
    LazyLock::new(|| GrainType::of_service("millet.Gateway").expect("the name is a valid one"));

static NODE: LazyLock<GrainType> =
    LazyLock::new(|| GrainType::of_service("millet.Node").expect("the name is a valid one"));

impl fmt::Display for GrainId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.ty, self.key)
    }
}
impl fmt::Debug for GrainId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{:?}", self.ty, self.key)
    }
}

/// A method within its service: the low 32 bits of xxh3-64 of the method's name. Two methods of one
/// service that collide are refused when the code is generated.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct MethodId(pub u32);

impl MethodId {
    /// The id of a method name such as `AddGold`.
    pub const fn of(name: &str) -> Self {
        #[expect(clippy::cast_possible_truncation, reason = "the low half is the id")]
        Self(xxhash_rust::const_xxh3::xxh3_64(name.as_bytes()) as u32)
    }
}

macro_rules! number {
    ($(#[$doc:meta])* $name:ident($inner:ty), $prefix:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
        pub struct $name(pub $inner);
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result { write!(f, concat!($prefix, "{}"), self.0) }
        }
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result { write!(f, concat!($prefix, "{}"), self.0) }
        }
    };
}
number!(
    /// A process that hosts grains: drawn at random when it starts for the first time, kept in its data directory.
    NodeId(u64),
    "n"
);
number!(
    /// A node's lease with the metadata store: the log index that opened it; never reused.
    SessionId(u64),
    "s"
);
number!(
    /// One shard of a stub type, counted from 0.
    ShardId(u32),
    "#"
);
number!(
    /// A position in the history of the metadata store: the log index of the last applied entry.
    Revision(u64),
    "r"
);
