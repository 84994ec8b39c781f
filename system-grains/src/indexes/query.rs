//! A typed query and its pages. They only give types to `millet_commit::indexes`.

use std::{
    marker::PhantomData,
    ops::{Bound, RangeBounds},
};

use bytes::Bytes;
use millet_core::{ErrorKind, GrainId, GrainType, PlatformError};
use millet_runtime::{
    Address, Detached, Hosted, RowKey, RowValue,
    commit::{
        fields::{encode_key, indexed::IndexName},
        indexes::{Found, FoundPage, Span, Target},
    },
};

/// Which entries of an index to read. Each choice of keys narrows the earlier ones.
///
/// It finds every change that was acknowledged before it began, or fails (G16). It reads
/// what is stored, so it does not see the changes of the running turn, and is no part of a transaction.
///
/// # Errors
/// `Unavailable` while the index is being filled, or lacks entries that another build has not written. `BadArgument` for the
/// cursor of another query. `TooLarge` for a key of more than 512 bytes.
#[must_use = "call `page` or `count`"]
pub struct Query<S, K, P> {
    any: AnyQuery,
    types: PhantomData<fn(S, K) -> P>,
}

#[derive(Clone)]
struct AnyQuery {
    node: Detached,
    index: IndexName,
    span: Span,
    after: Option<String>,
}

/// Some entries, in the order of their keys and then of their grains.
#[non_exhaustive]
pub struct Page<S, K, P> {
    /// At most as many as were asked for.
    pub entries: Vec<Entry<S, K, P>>,
    /// The cursor for [`Query::after`], unless this is the last page. Whoever has it can read the last entry's keys.
    pub next: Option<String>,
}

/// One key of one grain.
#[non_exhaustive]
pub struct Entry<S, K, P> {
    /// The grain.
    pub address: Address<S>,
    /// The key in the index.
    pub key: K,
    /// The projection.
    pub shown: P,
    row: Bytes,
}

/// A compound key whose first parts are `Q`.
pub trait StartsWith<Q> {}

impl<A, B> StartsWith<A> for (A, B) {}
impl<A, B, C> StartsWith<A> for (A, B, C) {}
impl<A, B, C> StartsWith<(A, B)> for (A, B, C) {}
impl<A, B, C, D> StartsWith<A> for (A, B, C, D) {}
impl<A, B, C, D> StartsWith<(A, B)> for (A, B, C, D) {}
impl<A, B, C, D> StartsWith<(A, B, C)> for (A, B, C, D) {}

impl<S: Hosted, K: RowKey, P: RowValue> Query<S, K, P> {
    pub(super) fn new(node: Detached, index: IndexName) -> Self {
        Self { any: AnyQuery { node, index, span: Span::default(), after: None }, types: PhantomData }
    }

    /// Only the entries with this key.
    pub fn key(self, key: K) -> Self {
        self.only(encode_key(&key))
    }

    /// Only the entries whose compound key begins with these parts.
    pub fn starting_with<Q: RowKey>(self, first: Q) -> Self
    where
        K: StartsWith<Q>,
    {
        self.only(encode_key(&first))
    }

    /// Only the entries whose key is in this range.
    pub fn range(mut self, keys: impl RangeBounds<K>) -> Self {
        self.any.span.narrow(keys.start_bound().map(encode_key), keys.end_bound().map(encode_key));
        self
    }

    /// Begins with the highest key.
    pub fn rev(mut self) -> Self {
        self.any.span.is_reverse = true;
        self
    }

    /// Goes on behind an earlier page of the same query. A grain that does not change meanwhile is on exactly one page (K2).
    pub fn after(mut self, cursor: Option<String>) -> Self {
        self.any.after = cursor;
        self
    }

    /// The next 1 to 1,024 entries.
    ///
    /// Cancel safety: only reads.
    pub async fn page(self, limit: usize) -> Result<Page<S, K, P>, PlatformError> {
        let (target, FoundPage { entries, next }) = self.any.page(limit).await?;
        let entry = |Found { key, grain, row, shown }: Found| {
            let shown =
                std::str::from_utf8(&shown).ok().and_then(|json| millet_codec::json::parse(json).ok());
            let (key, shown) = K::from_stored(&key).zip(shown).filter(|_| grain.kind() == S::KEYS)?;
            Some(Entry { address: Address::from_id(GrainId::new(target.ty.clone(), grain)), key, shown, row })
        };
        let entries = entries.into_iter().map(entry).collect::<Option<_>>();
        Ok(Page { entries: entries.ok_or_else(|| other_types(&target))?, next })
    }

    /// The number of entries, but at most `limit`. It reads that many, and ignores a cursor.
    ///
    /// Cancel safety: only reads.
    pub async fn count(self, limit: u64) -> Result<u64, PlatformError> {
        self.any.count(limit).await
    }

    fn only(mut self, key: Bytes) -> Self {
        self.any.span.narrow(Bound::Included(key.clone()), Bound::Included(key));
        self
    }
}

impl<S, K, P> Clone for Query<S, K, P> {
    fn clone(&self) -> Self {
        Self { any: self.any.clone(), types: PhantomData }
    }
}

impl AnyQuery {
    async fn page(&self, limit: usize) -> Result<(Target, FoundPage), PlatformError> {
        let target = self.target()?;
        let page = target.page(self.node.commits(), &self.span, self.after.as_deref(), limit).await?;
        Ok((target, page))
    }

    async fn count(&self, limit: u64) -> Result<u64, PlatformError> {
        Ok(self.target()?.count(self.node.commits(), &self.span, limit).await?)
    }

    fn target(&self) -> Result<Target, ErrorKind> {
        Ok(Target { ty: GrainType::new(self.index.ty)?, id: self.index.id(), name: self.index.name.into() })
    }
}

impl<S, K, P> Entry<S, K, P> {
    /// The key of the row that has this entry, if the index is on a table with the keys `R`.
    pub fn row<R: RowKey>(&self) -> Option<R> {
        R::from_stored(&self.row)
    }
}

impl<S, K: std::fmt::Debug, P: std::fmt::Debug> std::fmt::Debug for Entry<S, K, P> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Entry").field(&self.address).field(&self.key).field(&self.shown).finish()
    }
}

impl<S, K: std::fmt::Debug, P: std::fmt::Debug> std::fmt::Debug for Page<S, K, P> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Page").field("entries", &self.entries).field("next", &self.next).finish()
    }
}

fn other_types(Target { ty, name, .. }: &Target) -> ErrorKind {
    let why = format!("the index {name} of {ty} has keys or projections of other types; raise its `version`");
    ErrorKind::BadArgument { why }
}
