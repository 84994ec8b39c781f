//! The table that is loaded with its activation. It only gives types to `rows`.

use std::{borrow::Borrow, fmt, marker::PhantomData, ops::RangeBounds, sync::Arc};

use crate::fields::{
    field::{Field, StateOrTable},
    key::{RowKey, Span, encode},
    rows::Rows,
    slots::Slot,
    stored::RowValue,
};

/// A sorted map whose rows are stored one by one, so that a save costs what has changed. Declare it with
/// `c.table("name")`, and name it in `states!`.
///
/// A turn's changed rows and write-through states are stored together or not at all (G8), before its reply leaves.
/// A turn may change 10,000 rows and 6 MiB. The table is loaded with the activation, and may have 100,000 rows and 64 MiB;
/// a [`PagedTable`](crate::fields::PagedTable) has no such bound. A turn that passes a limit stores nothing and ends the
/// activation, and its caller is told why.
pub struct Table<K, V> {
    pub(crate) rows: Rows,
    types: PhantomData<fn(K, V) -> V>,
}

impl<K: RowKey, V: RowValue> Table<K, V> {
    #[doc(hidden)]
    pub fn in_slot(slot: Arc<Slot>) -> Self {
        Self { rows: Rows::new::<K, V>(slot), types: PhantomData }
    }

    /// Hides its keys and values as `Persistent::secret` does.
    #[must_use]
    pub fn secret(self) -> Self {
        self.rows.slot.make_secret();
        self
    }

    /// Keeps its rows through a restore, as `Persistent::never_restored` does.
    #[must_use]
    pub fn never_restored(self) -> Self {
        self.rows.slot.make_never_restored();
        self
    }

    /// See `Slot::make_unchecked`.
    #[doc(hidden)]
    #[must_use]
    pub fn unchecked(self) -> Self {
        self.rows.slot.make_unchecked();
        self
    }

    /// As `Persistent::upgrade`, for its values. Each row has its own version, and keeps it until a turn touches it.
    #[must_use]
    #[track_caller]
    pub fn upgrade<Old: RowValue, New: RowValue>(self, version: u32, upgrade: fn(Old) -> New) -> Self {
        self.rows.slot.add_upgrade(version, upgrade);
        self
    }

    /// As `Persistent::downgrade`, for its values.
    #[must_use]
    pub fn downgrade<Old: RowValue>(self, downgrade: fn(V) -> Old) -> Self {
        self.rows.slot.add_downgrade(downgrade);
        self
    }

    /// The number of rows.
    pub fn len(&self) -> usize {
        self.rows.len
    }

    /// Whether it has no rows.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether it has a row with this key.
    pub fn contains_key<Q: RowKey + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.get(key).is_some()
    }

    /// The value of a row.
    pub fn get<Q: RowKey + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        Some(&self.rows.get(&encode(key))?.typed::<K, V>().1)
    }

    /// The value of a row, to change it in place. It is written only if its JSON changes.
    pub fn get_mut<Q: RowKey + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        Some(self.rows.get_mut(encode(key))?.value_mut::<K, V>())
    }

    /// As [`get_mut`](Self::get_mut). A missing row is inserted first, with the default value.
    pub fn get_or_default(&mut self, key: K) -> &mut V
    where
        V: Default,
    {
        let bytes = encode(&key);
        if self.rows.get(&bytes).is_none() {
            self.insert(key, V::default());
        }
        self.rows.get_mut(bytes).expect("it was just inserted").value_mut::<K, V>()
    }

    /// Adds or replaces a row. Returns the value that it had.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        Some(self.rows.insert(encode(&key), Box::new((key, value)))?.into_typed::<K, V>().1)
    }

    /// Removes a row, and returns its value.
    pub fn remove<Q: RowKey + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        Some(self.rows.remove(encode(key))?.into_typed::<K, V>().1)
    }

    /// Removes the rows for which `keep` is false.
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &V) -> bool) {
        let gone: Vec<_> =
            self.iter().filter(|(key, value)| !keep(key, value)).map(|(key, _)| encode(key)).collect();
        for key in gone {
            self.rows.remove(key);
        }
    }

    /// Removes all rows. They count toward the turn's limit only if the turn also adds rows.
    pub fn clear(&mut self) {
        self.rows.clear(Vec::new());
    }

    /// All rows, in the order of their keys.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.range(..)
    }

    /// The rows with these keys, in order; `.rev()` begins with the highest. A range that ends before its start is empty.
    pub fn range(&self, keys: impl RangeBounds<K>) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.rows.held.range(Span::of(&keys).bounds()).map(|(_, row)| {
            let (key, value) = row.pair.typed::<K, V>();
            (key, value)
        })
    }
}

impl<K: RowKey, V: RowValue> Extend<(K, V)> for Table<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, rows: I) {
        for (key, value) in rows {
            self.insert(key, value);
        }
    }
}

impl<K, V> fmt::Debug for Table<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "table {:?} of {} rows", self.rows.slot.name, self.rows.len)
    }
}

impl<K, V> StateOrTable for Table<K, V> {
    fn as_state_or_table(&mut self) -> &mut dyn Field {
        &mut self.rows
    }
}
