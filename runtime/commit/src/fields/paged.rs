//! The table that is read row by row. A change first fetches its row (`reading`), and is then that of a whole table.

use std::{borrow::Borrow, fmt, ops::RangeBounds, sync::Arc};

use bytes::Bytes;
use millet_core::{BoxFuture, PlatformError, store::Page};

use crate::fields::{
    cache::Cache,
    field::{Field, StateOrTable},
    key::{RowKey, Span, encode},
    reading::Found,
    scanning::Scan,
    slots::Slot,
    stored::RowValue,
    whole::Table,
};

/// The default size of an activation's cache: a few thousand small rows.
const CACHE_BYTES: usize = 1024 * 1024;

/// A [`Table`] of any size, which reads rows when they are needed. Declare it with `c.paged_table("name")`, and name it in
/// `states!`. Reads see the turn's own changes.
///
/// # Errors
/// A method fails if the store is unavailable for 10 s, or if a stored row does not fit its type. If a method with
/// `&mut self` fails, nothing of the turn is stored, even if the error is ignored. A read that finds another writer's
/// change ends the activation.
///
/// Cancel safety: every method may be dropped at any time, and has then changed nothing.
pub struct PagedTable<K, V> {
    /// The rows that the turn has touched.
    touched: Table<K, V>,
}

impl<K: RowKey + Clone, V: RowValue + Clone> PagedTable<K, V> {
    #[doc(hidden)]
    pub fn in_slot(slot: Arc<Slot>) -> Self {
        Self { touched: Table::in_slot(slot) }.cache_bytes(CACHE_BYTES)
    }

    /// Keeps so many bytes of rows that were read by key or written, instead of 1 MiB. Ranges always ask the store.
    #[must_use]
    pub fn cache_bytes(mut self, bytes: usize) -> Self {
        self.touched.rows.paging.get_or_insert_default().cache = Cache::new(bytes).into();
        self
    }

    /// Hides its keys and values as `Persistent::secret` does.
    #[must_use]
    pub fn secret(self) -> Self {
        Self { touched: self.touched.secret() }
    }

    /// Keeps its rows through a restore, as `Persistent::never_restored` does.
    #[must_use]
    pub fn never_restored(self) -> Self {
        Self { touched: self.touched.never_restored() }
    }

    /// See `Slot::make_unchecked`.
    #[doc(hidden)]
    #[must_use]
    pub fn unchecked(self) -> Self {
        self.touched.rows.slot.make_unchecked();
        self
    }

    /// As `Persistent::upgrade`, for its values. Each row has its own version, and keeps it until a turn touches it.
    #[must_use]
    #[track_caller]
    pub fn upgrade<Old: RowValue, New: RowValue>(self, version: u32, upgrade: fn(Old) -> New) -> Self {
        self.touched.rows.slot.add_upgrade(version, upgrade);
        self
    }

    /// As `Persistent::downgrade`, for its values.
    #[must_use]
    pub fn downgrade<Old: RowValue>(self, downgrade: fn(V) -> Old) -> Self {
        self.touched.rows.slot.add_downgrade(downgrade);
        self
    }

    /// The number of rows. It needs no read.
    pub fn len(&self) -> usize {
        self.touched.len()
    }

    /// Whether it has no rows.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether it has a row with this key.
    pub async fn contains_key<Q: RowKey + ?Sized>(&self, key: &Q) -> Result<bool, PlatformError>
    where
        K: Borrow<Q>,
    {
        Ok(self.touched.rows.find(encode(key)).await?.is_some())
    }

    /// A copy of a row's value.
    pub async fn get<Q: RowKey + ?Sized>(&self, key: &Q) -> Result<Option<V>, PlatformError>
    where
        K: Borrow<Q>,
    {
        Ok(self.touched.rows.find(encode(key)).await?.map(|found| Self::owned(found).1))
    }

    /// The value of a row, to change it in place. It is written only if its JSON changes.
    pub async fn get_mut<Q: RowKey + ?Sized>(&mut self, key: &Q) -> Result<Option<&mut V>, PlatformError>
    where
        K: Borrow<Q>,
    {
        self.touched.rows.touch(vec![encode(key)]).await?;
        Ok(self.touched.get_mut(key))
    }

    /// As [`get_mut`](Self::get_mut). A missing row is inserted first, with the default value.
    pub async fn get_or_default(&mut self, key: K) -> Result<&mut V, PlatformError>
    where
        V: Default,
    {
        self.touched.rows.touch(vec![encode(&key)]).await?;
        Ok(self.touched.get_or_default(key))
    }

    /// Adds or replaces a row. Returns the value that it had.
    pub async fn insert(&mut self, key: K, value: V) -> Result<Option<V>, PlatformError> {
        self.touched.rows.touch(vec![encode(&key)]).await?;
        Ok(self.touched.insert(key, value))
    }

    /// Adds or replaces many rows. Neighbouring keys share one read, and the others are read 64 at a time.
    pub async fn insert_all(&mut self, rows: impl IntoIterator<Item = (K, V)>) -> Result<(), PlatformError> {
        let rows = Vec::from_iter(rows);
        let keys = rows.iter().map(|(key, _)| encode(key)).collect();
        self.touched.rows.touch(keys).await?;
        self.touched.extend(rows);
        Ok(())
    }

    /// Removes a row, and returns its value.
    pub async fn remove<Q: RowKey + ?Sized>(&mut self, key: &Q) -> Result<Option<V>, PlatformError>
    where
        K: Borrow<Q>,
    {
        self.touched.rows.touch(vec![encode(key)]).await?;
        Ok(self.touched.remove(key))
    }

    /// Removes many rows. They are read as by [`insert_all`](Self::insert_all).
    pub async fn remove_all(&mut self, keys: impl IntoIterator<Item = K>) -> Result<(), PlatformError> {
        let keys: Vec<_> = keys.into_iter().map(|key| encode(&key)).collect();
        self.touched.rows.touch(keys.clone()).await?;
        keys.into_iter().for_each(|key| drop(self.touched.rows.remove(key)));
        Ok(())
    }

    /// Adds a row without a read, so that a hot grain does not wait for the store. The caller knows that no row has this
    /// key; otherwise the stored number of rows becomes wrong.
    #[doc(hidden)]
    pub fn insert_unread(&mut self, key: K, value: V) {
        self.touched.insert(key, value);
    }

    /// As [`insert_unread`](Self::insert_unread), to remove a row that the caller knows to be there.
    #[doc(hidden)]
    pub fn remove_unread(&mut self, key: &K) {
        self.touched.rows.remove_unread(encode(key));
    }

    /// For a table of small rows that mostly gets new keys, before each insert. Once that pays, the table keeps a Bloom
    /// filter of up to 32 MiB, and a new key needs no read. The caller spawns the returned scan.
    #[doc(hidden)]
    pub fn filter_keys(&mut self) -> Option<BoxFuture<'static, ()>> {
        self.touched.rows.ask_for_filter(false, Bytes::new).map(Scan::beside_turns)
    }

    /// Removes all rows, however many. If more than 1,000 were stored, this turn cannot add any.
    pub async fn clear(&mut self) -> Result<(), PlatformError> {
        self.touched.rows.clear_paged().await
    }

    /// The first `limit` rows with these keys, from the lowest key up. More than 64 MiB are `TooLarge`.
    pub async fn range(&self, keys: impl RangeBounds<K>, limit: usize) -> Result<Vec<(K, V)>, PlatformError> {
        let span = Span::of(&keys);
        Ok(self.touched.rows.list(span, false, limit).await?.into_iter().map(Self::owned).collect())
    }

    /// As [`range`](Self::range), from the highest key down.
    pub async fn range_rev(
        &self,
        keys: impl RangeBounds<K>,
        limit: usize,
    ) -> Result<Vec<(K, V)>, PlatformError> {
        let span = Span::of(&keys);
        Ok(self.touched.rows.list(span, true, limit).await?.into_iter().map(Self::owned).collect())
    }

    /// Up to `limit` stored rows from `start` on, and fewer if they are large. It does not see the turn's changes.
    pub(crate) async fn stored_page(&self, start: K, limit: usize) -> Result<Page<(K, V)>, String> {
        let Page { items, has_more } = self.touched.rows.stored_page(Span::of(&(start..)), limit).await?;
        Ok(Page { items: items.into_iter().map(|pair| pair.into_typed()).collect(), has_more })
    }

    /// Asks for a filter of its keys, which keeps the rows below `kept_below` whole. The caller runs the scan.
    pub(crate) fn ask_for_filter(&mut self, is_busy: bool, kept_below: &K) -> Option<Scan> {
        self.touched.rows.ask_for_filter(is_busy, || encode(kept_below))
    }

    fn owned(found: Found<'_>) -> (K, V) {
        match found {
            Found::Touched(pair) => pair.typed::<K, V>().clone(),
            Found::Stored(pair) => pair.into_typed(),
        }
    }
}

impl<K, V> fmt::Debug for PagedTable<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.touched.fmt(f)
    }
}

impl<K, V> StateOrTable for PagedTable<K, V> {
    fn as_state_or_table(&mut self) -> &mut dyn Field {
        &mut self.touched.rows
    }
}
