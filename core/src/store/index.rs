//! Indexes as a store sees them: entries that belong to one grain each, in one order across all grains (K1).
//!
//! A store cannot run an index's function. So the commit that changes a state or a row, the *source*, brings that
//! source's entries along (`listing`). A store that has the index [registered](Registration) keeps them. If a write brings
//! none, as that of a build without the index, the store *marks* the source. Queries are refused while there are marks, and a
//! node that has the function replaces them with entries (K3).
//!
//! So each source of a registered index has the right entries, or is marked, or has not been reached by the fill (G16).
//!
//! | position in an index | what it is |
//! |---|---|
//! | `00`, key, `00`, owner | an entry; its value is the projection |
//! | `01`, owner | a mark |
//! | `02`, owner | a [void](super::TableHeader::Void) table, whose entries do not count |
//!
//! The *owner* is the grain's key as a [`KeyPart`](super::KeyPart), followed by the row's key if the source is a row.

use bytes::Bytes;

use super::{Page, StateStore, StoreError};
use crate::{GrainType, Key};

/// Names one version of an index in its store.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct IndexId(pub u64);

/// What a store knows of an index.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Registration {
    /// The index.
    pub id: IndexId,
    /// The state or table that it is of.
    pub slot: String,
    /// Whether it can answer.
    pub phase: Phase,
    /// Changes with every update, and never returns to an earlier value.
    pub revision: u64,
    /// Its name and the progress of its fill. Stores do not read this.
    pub notes: Bytes,
}

/// The life of an index.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Phase {
    /// Commits keep it, but older sources may lack their entries.
    Filling,
    /// Every source has its entries or a mark.
    Ready,
    /// Commits ignore it, and its entries are being removed.
    Dropping,
}

/// Which positions of an index to read.
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct EntryRange {
    /// The grains' type.
    pub ty: GrainType,
    /// The index.
    pub id: IndexId,
    /// The lowest position, inclusive.
    pub start: Bytes,
    /// The position above the range.
    pub end: Bytes,
    /// Whether to begin with the highest position.
    pub is_reverse: bool,
    /// The most items to return. See [`Page`].
    pub limit: usize,
}

/// A page of an index. A store reads it at one instant. Or it reads the phase, the marks and the entries in this order,
/// and keeps the old entries of a source that it marks.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct EntryPage {
    /// `None` if the index is not registered.
    pub phase: Option<Phase>,
    /// The positions of the first [`MARKS`] marks and void tables.
    pub marks: Vec<Bytes>,
    /// Positions and values.
    pub entries: Page<(Bytes, Bytes)>,
}

/// The most marks in an [`EntryPage`].
pub const MARKS: usize = 256;
/// The most positions that one [`IndexRequest::Purge`] removes.
pub const PURGED: usize = 1024;
/// The most indexes of a type, with the versions that no build uses any more.
pub const REGISTERED: usize = 64;

/// The entries of a source that a node has read from the store.
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Filled {
    /// The grain's key.
    pub key: Key,
    /// The row's key. Empty for a state, and for a table's header.
    pub row: Bytes,
    /// What was read. If the source has another value by now, it is marked, and gets no entries.
    pub value: Option<Bytes>,
    /// Its [listing](super::listing).
    pub listing: Bytes,
}

/// One transaction that changes an index, and no state. It needs no token, because entries follow from stored values.
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct IndexUpdate {
    /// The grains' type.
    pub ty: GrainType,
    /// The index.
    pub id: IndexId,
    /// The revision that must be stored, or `None` for a new index, and what replaces it. Without this the registration
    /// stays as it is.
    pub registration: Option<(Option<u64>, Registration)>,
    /// In the order of grains and rows.
    pub sources: Vec<Filled>,
}

/// What a node asks of a store's indexes.
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum IndexRequest {
    /// The registrations of a type.
    List(GrainType),
    /// A page of one index.
    Read(EntryRange),
    /// Answered with whether it was done.
    Update(IndexUpdate),
    /// Removes some positions of an index that is being dropped, and with the last its registration. Answered with
    /// whether nothing is left to do.
    Purge(GrainType, IndexId),
}

/// The answer to an [`IndexRequest`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum IndexAnswer {
    /// To `List`.
    List(Vec<Registration>),
    /// To `Read`.
    Page(EntryPage),
    /// To `Update` and `Purge`.
    Done(bool),
}

impl IndexUpdate {
    /// Applies the update to a type's registrations. Returns the index's slot, or `None` if the update is to do nothing.
    ///
    /// # Errors
    /// `Full` if the type has too many indexes.
    pub fn register(&self, all: &mut Vec<Registration>) -> Result<Option<String>, StoreError> {
        let at = all.iter().position(|stored| stored.id == self.id);
        let kept = at.map(|at| &all[at]).filter(|stored| stored.phase != Phase::Dropping);
        let Some((expected, new)) = &self.registration else {
            return Ok(kept.map(|stored| stored.slot.clone()));
        };
        match at {
            _ if new.id != self.id || *expected != kept.map(|stored| stored.revision) => return Ok(None),
            Some(_) if kept.is_none() => return Ok(None),
            Some(at) => all[at] = new.clone(),
            None if all.len() >= REGISTERED => return Err(too_many_indexes(&self.ty)),
            None => all.push(new.clone()),
        }
        Ok(Some(new.slot.clone()))
    }
}

/// The refusal of an index beyond [`REGISTERED`].
pub fn too_many_indexes(ty: &GrainType) -> StoreError {
    StoreError::Full(format!("{ty} has {REGISTERED} indexes; remove old ones with `milletctl index drop`"))
}

/// [`StateStore::index`], with the answer that each request has.
#[derive(Clone, Copy)]
pub struct IndexStore<'a>(pub &'a dyn StateStore);

impl IndexStore<'_> {
    /// The registrations of a type.
    pub async fn list(self, ty: &GrainType) -> Result<Vec<Registration>, StoreError> {
        match self.0.index(IndexRequest::List(ty.clone())).await? {
            IndexAnswer::List(all) => Ok(all),
            IndexAnswer::Page(_) | IndexAnswer::Done(_) => Err(unfit()),
        }
    }

    /// A page of one index.
    pub async fn read(self, range: EntryRange) -> Result<EntryPage, StoreError> {
        match self.0.index(IndexRequest::Read(range)).await? {
            IndexAnswer::Page(page) => Ok(page),
            IndexAnswer::List(_) | IndexAnswer::Done(_) => Err(unfit()),
        }
    }

    /// False if the registration is not as the update expects.
    pub async fn update(self, update: IndexUpdate) -> Result<bool, StoreError> {
        self.done(IndexRequest::Update(update)).await
    }

    /// See [`IndexRequest::Purge`].
    pub async fn purge(self, ty: &GrainType, id: IndexId) -> Result<bool, StoreError> {
        self.done(IndexRequest::Purge(ty.clone(), id)).await
    }

    async fn done(self, request: IndexRequest) -> Result<bool, StoreError> {
        match self.0.index(request).await? {
            IndexAnswer::Done(is_done) => Ok(is_done),
            IndexAnswer::List(_) | IndexAnswer::Page(_) => Err(unfit()),
        }
    }
}

fn unfit() -> StoreError {
    StoreError::Unknown("the store's answer does not fit the request".into())
}
