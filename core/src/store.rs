//! Where grain state is kept. Every write is fenced: `open` raises a floor below which nothing is
//! accepted any more (G1a, R2, R3).

mod budget;
mod commit;
mod database;
mod erase;
mod inbox;
#[doc(hidden)]
pub mod index;
#[doc(hidden)]
pub mod listing;
mod row_key;
mod rows;
mod scan;
#[doc(hidden)]
pub mod start;

use bytes::Bytes;

#[doc(hidden)]
pub use self::budget::Budget;
pub use self::{
    commit::{Change, Commit, Part},
    database::{Database, DatabaseStatus, Finding, Floors, MovePhase, MoveProgress, MoveSource, Severity},
    erase::{Erased, erase, remove_rows},
    inbox::{INBOX_SLOT, Incoming, MessageId, Outgoing},
    row_key::KeyPart,
    rows::{Page, RowChange, RowPage, RowRange, TableHeader},
    scan::{Scan, Scanned},
};
use crate::{BoxFuture, Epoch, GrainId, GrainType, Grant, SessionId, ShardId};

/// Counts the accepted writes of one grain; `clear` does not restart it. A store may forget a cleared row once every
/// session that could have written it has ended.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Version(pub u64);

impl Version {
    /// The version that a write on top of this one makes.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

/// Who writes: the token and the session it was made under.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Token {
    /// The epoch of the activation that writes.
    pub epoch: Epoch,
    /// Its session; stores refuse sessions below the oldest living one they were told of.
    pub session: SessionId,
}

impl Token {
    /// Above every floor. Only for [`StateStore::load`], which raises none.
    pub const ABOVE_ALL: Self = Self {
        epoch: Epoch { grant: Grant { generation: u32::MAX, index: u64::MAX }, activation: u32::MAX },
        session: SessionId(u64::MAX),
    };
}

/// What the memory image of a moving activation is stamped with.
#[deprecated(note = "nothing in Millet takes or returns it; migration checks its images by itself")]
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct ImageStamp {
    /// The token it ran under.
    pub epoch: Epoch,
    /// The version it had loaded or saved last.
    pub version: Version,
}

#[expect(deprecated, reason = "its own methods")]
impl ImageStamp {
    /// Whether the image may be used under a grant that replaced `previous` by a move, where `open` returned `opened`
    /// (R23).
    pub fn fits(&self, previous: Option<Grant>, opened: Version) -> bool {
        previous == Some(self.epoch.grant) && opened == self.version
    }
}

/// A grain's stored value.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Stored {
    /// The version of the last accepted write; 0 where there never was one.
    pub version: Version,
    /// The value; `None` if never written, or cleared.
    pub value: Option<Bytes>,
}

/// Why a store did not do what it was asked.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StoreError {
    /// A newer activation has opened the grain: this one must end.
    #[error("fenced: token {given} is below the floor {floor}")]
    Fenced {
        /// The token given.
        given: Epoch,
        /// The floor in the store.
        floor: Epoch,
    },
    /// The session has ended, as the store knows: this activation must end.
    #[error("session {0} has ended")]
    SessionEnded(SessionId),
    /// The value changed under the caller, who is not its only writer: this activation must end.
    #[error("version {given:?} was given, {stored:?} is stored")]
    Version {
        /// The version given.
        given: Version,
        /// The version in the store.
        stored: Version,
    },
    /// Over the limit; nothing was written.
    #[error("state of {bytes} bytes is over the limit of {limit} bytes")]
    TooLarge {
        /// Size of the value.
        bytes: usize,
        /// The most bytes that a value may have.
        limit: usize,
    },
    /// Nothing was done; try again.
    #[error("store unavailable: {0}")]
    Unavailable(String),
    /// It may have been done or not, or be done later: the activation must end (R3).
    #[error("outcome unknown: {0}")]
    Unknown(String),
    /// The request contradicts itself; nothing was written.
    #[error("invalid commit: {0}")]
    Invalid(String),
    /// The store lacks this operation, or does not have it yet; nothing was done.
    #[error("not supported: {0}")]
    Unsupported(String),
    /// The store or an inbox has no room; nothing was written.
    #[error("no room: {0}")]
    Full(String),
    /// The store is [sealed](MoveSource::seal); nothing was done.
    #[error("the cluster's state has moved to {0}; set `node.state_store` to that database")]
    Moved(String),
    /// Only inside a metadata member, whose clients get `Full`: the built-in store has reached its quota.
    #[doc(hidden)]
    #[error("no room: {0}")]
    OverQuota(String),
    /// Only inside a metadata member: a log entry could not use its patches, and did nothing.
    #[doc(hidden)]
    #[error("the batch needs whole values")]
    NeedsWholeValues,
}

impl StoreError {
    /// The refusal of a commit that sends to a full inbox.
    pub fn full_inbox(receiver: &GrainId) -> Self {
        let limit = crate::limits::INBOX_MESSAGES;
        Self::Full(format!("the inbox of {receiver} has {limit} messages; send again when it has taken some"))
    }

    /// The refusal of a commit that sends a timed message to an inbox that is full of them.
    pub fn full_of_timed(receiver: &GrainId) -> Self {
        let limit = crate::limits::INBOX_TIMED_MESSAGES;
        Self::Full(format!(
            "the inbox of {receiver} has {limit} timed messages; spread them over more grains"
        ))
    }
}

/// A state store. Dyn-compatible; every method is one transaction, and sees every write that was answered before.
///
/// A store needs only the methods without a default. Tables, inboxes and the tools for data need the others.
///
/// Cancel safety: dropping a future leaves the outcome of a write unknown.
pub trait StateStore: Send + Sync + 'static {
    /// Refuses a token below the floor, raises the floor to it (also where no row exists), and returns
    /// the value and its version.
    fn open<'a>(
        &'a self,
        grain: &'a GrainId,
        slot: &'a str,
        token: Token,
    ) -> BoxFuture<'a, Result<Stored, StoreError>>;

    /// Raises one floor for all keys of a shard; called once by its owner before its first activation.
    ///
    /// From then on the store refuses every lower generation of the type, in all shards. A type's number of shards can
    /// change only in stores that do this (D6).
    fn open_shard<'a>(
        &'a self,
        ty: &'a GrainType,
        shard: ShardId,
        grant: Grant,
        session: SessionId,
    ) -> BoxFuture<'a, Result<(), StoreError>>;

    /// Reads under a shard's floor, writing nothing. Only for sharded grains none of whose earlier
    /// writes has an unknown outcome.
    fn load<'a>(
        &'a self,
        grain: &'a GrainId,
        slot: &'a str,
        shard: ShardId,
        token: Token,
    ) -> BoxFuture<'a, Result<Stored, StoreError>>;

    /// What is stored, whoever holds the grain: for people who look. Writes nothing and fences nobody.
    fn look<'a>(&'a self, grain: &'a GrainId, slot: &'a str) -> BoxFuture<'a, Result<Stored, StoreError>> {
        self.load(grain, slot, ShardId(0), Token::ABOVE_ALL)
    }

    /// Writes if the token is not below the floor and the stored version is `version`, the one the
    /// caller last saw; returns the new one. Repeating the write that is already stored (same token,
    /// same `version`) answers as the first time. A store that repeats a write by itself answers `Unknown`, not a
    /// refusal, while an earlier try may still arrive.
    fn save<'a>(&'a self, write: Write<'a>, value: Bytes) -> BoxFuture<'a, Result<Version, StoreError>>;

    /// As `save`, but removes the value. Floor and version stay.
    fn clear<'a>(&'a self, write: Write<'a>) -> BoxFuture<'a, Result<Version, StoreError>>;

    /// Checks every part as `save` does, and stores all changes or none (G8). The version of each changed state rises by
    /// one. A repeat of the stored commit succeeds. If only some of its changes are stored already, it is refused with
    /// `Version`. One that sends to an inbox at [`INBOX_MESSAGES`](crate::limits::INBOX_MESSAGES), or a timed message to
    /// one at [`INBOX_TIMED_MESSAGES`](crate::limits::INBOX_TIMED_MESSAGES), is `Full`, unless it also takes from that
    /// inbox. A store may instead count all messages toward the first limit.
    fn commit(&self, _commit: Commit) -> BoxFuture<'_, Result<(), StoreError>> {
        unsupported("commit")
    }

    /// Names the history of the store that an activation of this node has read. A store that can lose acknowledged writes
    /// refuses a part that was [handed over](Part::handed_over) in another history with `Fenced` (P6).
    fn basis(&self, _write: Write<'_>) -> u64 {
        0
    }

    /// Whether it implements `commit`, with rows and messages, and the methods below.
    fn has_tables(&self) -> bool {
        false
    }

    /// Reads rows of a table, whoever holds the grain.
    fn rows(&self, _range: RowRange) -> BoxFuture<'_, Result<RowPage, StoreError>> {
        unsupported("rows")
    }

    /// Reads a grain's messages in the order of their ids, from `from` on.
    fn inbox<'a>(
        &'a self,
        _grain: &'a GrainId,
        _from: MessageId,
        _limit: usize,
    ) -> BoxFuture<'a, Result<Page<Incoming>, StoreError>> {
        unsupported("inbox")
    }

    /// The grains that have a message due at `now_ms`, each once, in a fixed order of the store's choice.
    fn due<'a>(
        &'a self,
        _now_ms: u64,
        _after: Option<&'a GrainId>,
        _limit: usize,
    ) -> BoxFuture<'a, Result<Page<GrainId>, StoreError>> {
        unsupported("due")
    }

    /// As `due`, for the grains that have a message at [`MessageId::NEVER_MS`]. It may include others that have messages.
    fn parked<'a>(
        &'a self,
        after: Option<&'a GrainId>,
        limit: usize,
    ) -> BoxFuture<'a, Result<Page<GrainId>, StoreError>> {
        self.due(MessageId::NEVER_MS, after, limit)
    }

    /// The names of a type's states, sorted. It may include names whose states are all gone.
    fn slots<'a>(&'a self, _ty: &'a GrainType) -> BoxFuture<'a, Result<Vec<String>, StoreError>> {
        unsupported("slots")
    }

    /// Reads the states of one name, whoever holds the grains. Each state is of one instant; a page need not be.
    fn scan(&self, _scan: Scan) -> BoxFuture<'_, Result<Page<Scanned>, StoreError>> {
        unsupported("scan")
    }

    /// As `save`, with the state's index entries. It must do what this commit does.
    #[doc(hidden)]
    fn save_listed<'a>(
        &'a self,
        write: Write<'a>,
        value: Bytes,
        entries: listing::Brought,
    ) -> BoxFuture<'a, Result<Version, StoreError>> {
        Box::pin(async move {
            let part = Part::new(write, Change::Save(value)).with_rows(vec![entries.into_row()]);
            self.commit(Commit::new(vec![part])?).await.map(|()| write.version.next())
        })
    }

    /// Reads or changes indexes. Only Millet's own stores have them, and a store that wraps one passes this on.
    #[doc(hidden)]
    fn index(&self, _request: index::IndexRequest) -> BoxFuture<'_, Result<index::IndexAnswer, StoreError>> {
        unsupported("index")
    }

    /// Requests that save an activation whole rounds. They bypass the other methods, so a store that wraps one has none.
    #[doc(hidden)]
    fn shortcuts(&self) -> Option<&dyn start::Shortcuts> {
        None
    }
}

fn unsupported<T>(method: &'static str) -> BoxFuture<'static, Result<T, StoreError>> {
    Box::pin(async move { Err(StoreError::Unsupported(format!("the store does not implement `{method}`"))) })
}

/// What a write names.
#[derive(Clone, Copy, Debug)]
pub struct Write<'a> {
    /// The grain whose state is written.
    pub grain: &'a GrainId,
    /// Which of the grain's named states.
    pub slot: &'a str,
    /// The shard, for grains of sharded types: its floor counts too.
    pub shard: Option<ShardId>,
    /// The fencing token of the activation that writes.
    pub token: Token,
    /// The version last seen.
    pub version: Version,
}
