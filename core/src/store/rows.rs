//! Tables as a store sees them: a state with ordered rows. The state's value is a [`TableHeader`].

use bytes::Bytes;

use super::Version;
use crate::{GrainId, limits};

/// A row's key and its new value. `None` removes the row.
pub type RowChange = (Bytes, Option<Bytes>);

/// Which rows to read. Keys compare byte by byte.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RowRange {
    /// The grain that has the table.
    pub grain: GrainId,
    /// The table's name.
    pub slot: String,
    /// The lowest key, inclusive.
    pub start: Bytes,
    /// The key above the range, if it has an end. An end that is not above `start` makes the range empty.
    pub end: Option<Bytes>,
    /// Whether to begin with the highest key.
    pub is_reverse: bool,
    /// The most rows to return. See [`Page`].
    pub limit: usize,
    /// The version that the table's owner has last loaded or saved. A replica that has the table at this version may
    /// answer without asking whether there is a later one.
    pub known: Option<Version>,
}

impl RowRange {
    /// The first page of a whole table.
    pub fn all(grain: &GrainId, slot: &str) -> Self {
        let (grain, slot) = (grain.clone(), slot.to_owned());
        Self {
            grain,
            slot,
            start: Bytes::new(),
            end: None,
            is_reverse: false,
            limit: limits::PAGE_ITEMS,
            known: None,
        }
    }

    /// Narrows the range to the rows that follow `key` in its direction.
    pub fn skip_past(&mut self, key: &Bytes) {
        match self.is_reverse {
            true => self.end = Some(key.clone()),
            false => self.start = [&key[..], &[0]].concat().into(),
        }
    }
}

/// Rows, and the version that their table had when they were read.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RowPage {
    /// The table's version. A reader that knows another one has read somebody else's change.
    pub version: Version,
    /// Keys and values.
    pub rows: Page<(Bytes, Bytes)>,
}

/// The beginning of a list. It has at least one item if there is one, at most [`limits::PAGE_ITEMS`] or the limit that
/// was asked for, and no further item after [`limits::PAGE_BYTES`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Page<T> {
    /// The items, in order.
    pub items: Vec<T>,
    /// Whether the list goes on after the last item.
    pub has_more: bool,
}

impl<T> Default for Page<T> {
    fn default() -> Self {
        Self { items: Vec::new(), has_more: false }
    }
}

impl<T> Page<T> {
    /// The first page of `list`. `size` gives the bytes of an item.
    pub fn first(list: impl IntoIterator<Item = T>, limit: usize, size: impl Fn(&T) -> usize) -> Self {
        let (mut items, mut bytes) = (Vec::new(), 0);
        for item in list {
            if items.len() == limit.clamp(1, limits::PAGE_ITEMS) || bytes >= limits::PAGE_BYTES {
                return Self { items, has_more: true };
            }
            bytes += size(&item);
            items.push(item);
        }
        Self { items, has_more: false }
    }
}

/// The value of a state that is a table. Stores do not read it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TableHeader {
    /// The table has so many rows.
    Rows(u64),
    /// The table is empty, and its stored rows do not count. Its owner removes them before it adds any.
    /// With this mark, a table too large for one commit is emptied or filled at one instant.
    Void,
}

const HEADER_START: &str = r#"{"millet.rows":"#;

impl TableHeader {
    /// The stored JSON.
    pub fn encode(self) -> Bytes {
        match self {
            Self::Rows(count) => format!("{HEADER_START}{count}}}").into(),
            Self::Void => format!("{HEADER_START}null}}").into(),
        }
    }

    /// `None` for the value of a state that is no table.
    pub fn decode(value: &[u8]) -> Option<Self> {
        match value.strip_prefix(HEADER_START.as_bytes())?.strip_suffix(b"}")? {
            b"null" => Some(Self::Void),
            count => std::str::from_utf8(count).ok()?.parse().ok().map(Self::Rows),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_headers() {
        for (header, json) in
            [(TableHeader::Rows(3), r#"{"millet.rows":3}"#), (TableHeader::Void, r#"{"millet.rows":null}"#)]
        {
            assert_eq!(header.encode(), json);
            assert_eq!(TableHeader::decode(json.as_bytes()), Some(header));
        }
        assert_eq!(TableHeader::decode(br#"{"millet.rows":3,"gold":1}"#), None);
    }
}
