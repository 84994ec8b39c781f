//! Requests that save an activation whole rounds of a store. Only the built-in store has them.
//!
//! They are never needed. A store may leave out any part of an answer, and the activation then asks for that part with
//! the methods of [`StateStore`](super::StateStore). Those also report why a state was refused.

use std::sync::Arc;

use bytes::Bytes;

use super::{Incoming, MessageId, Page, StoreError, Stored, Token, Version};
use crate::{BoxFuture, GrainId, Grant, SessionId, ShardId};

/// See the module.
pub trait Shortcuts: Send + Sync {
    /// Opens or loads the states of one grain together, and reads the first rows of its tables.
    fn start(&self, start: Start) -> BoxFuture<'_, Result<Started, StoreError>>;

    /// As [`StateStore::inbox`](super::StateStore::inbox), for an owner that has the state
    /// [`INBOX_SLOT`](super::INBOX_SLOT) at the version `known`. The page has no message that was taken up to that
    /// version. It may lack new messages, but none whose commit this node has stored.
    fn own_inbox<'a>(
        &'a self,
        grain: &'a GrainId,
        known: Version,
        from: MessageId,
        limit: usize,
    ) -> BoxFuture<'a, Result<Page<Incoming>, StoreError>>;
}

/// What an activation needs of a store before its first turn.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Start {
    /// The grain.
    pub grain: GrainId,
    /// Its states and tables.
    pub states: Arc<[Wanted]>,
    /// How they are fenced.
    pub access: Access,
}

/// One state or table of a [`Start`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Wanted {
    /// Its name.
    pub slot: String,
    /// It is a table that is held in memory as a whole.
    pub wants_rows: bool,
}

/// How the states of a [`Start`] are fenced (R2).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Access {
    /// As [`StateStore::open`](super::StateStore::open).
    Open(Token),
    /// As [`StateStore::load`](super::StateStore::load).
    Load(ShardId, Token),
    /// As `Open`, with a lease that the session is asking for at the same time. The store waits briefly for its grant.
    /// Without one it opens nothing, so it never fences the lease's real holder.
    OpenWhenLeased {
        /// The session that asks for the lease.
        session: SessionId,
        /// The activation's number.
        activation: u32,
    },
}

/// The answer to a [`Start`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Started {
    /// The grant of the token that was used. The answer counts only for an activation that has this grant.
    pub grant: Grant,
    /// The first of the wanted states, in their order.
    pub states: Vec<Loaded>,
}

/// One state or table of a [`Started`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Loaded {
    /// Its value or header.
    pub stored: Stored,
    /// The first rows of a table, at the header's version.
    pub rows: Option<Page<(Bytes, Bytes)>>,
}
