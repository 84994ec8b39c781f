//! Positions in an index: the range that a query asks for, its cursors, and what an entry's position names. Pure.

use std::ops::Bound;

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use bytes::Bytes;
use millet_core::{
    ErrorKind, Key,
    store::{
        KeyPart,
        index::IndexId,
        listing::{ENTRY, MARK},
    },
};

use crate::fields::indexed::KEY_BYTES;

/// Above the byte that ends a key or begins its next part, and below the one that continues a text.
const PAST: u8 = 0xfe;
/// The bytes of a number's part.
const NUMBER_BYTES: usize = 9;

/// Which entries a query asks for. A bound is a key, or its first parts.
#[derive(Clone, Debug)]
pub struct Span {
    /// The lowest key.
    pub from: Bound<Bytes>,
    /// The highest key.
    pub to: Bound<Bytes>,
    /// Whether to begin with the highest.
    pub is_reverse: bool,
}

/// One entry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Found {
    /// Its key in the index.
    pub key: Bytes,
    /// The key of its grain.
    pub grain: Key,
    /// The key of its row. Empty for a state.
    pub row: Bytes,
    /// The projection, as JSON.
    pub shown: Bytes,
}

impl Default for Span {
    fn default() -> Self {
        Self { from: Bound::Unbounded, to: Bound::Unbounded, is_reverse: false }
    }
}

impl Span {
    /// The entries whose key is this one, or begins with these parts.
    pub fn of(key: Bytes) -> Self {
        Self { from: Bound::Included(key.clone()), to: Bound::Included(key), is_reverse: false }
    }

    /// Keeps only the entries that are also within these bounds.
    pub fn narrow(&mut self, from: Bound<Bytes>, to: Bound<Bytes>) {
        if start_of(&from) > start_of(&self.from) {
            self.from = from;
        }
        if end_of(&to) < end_of(&self.to) {
            self.to = to;
        }
    }

    /// The lowest position, and the one above the range.
    pub(super) fn positions(&self) -> Result<(Bytes, Bytes), ErrorKind> {
        for bound in [&self.from, &self.to] {
            if let Bound::Included(key) | Bound::Excluded(key) = bound
                && key.len() > KEY_BYTES
            {
                let what = format!("an index's key of {} bytes", key.len());
                return Err(ErrorKind::TooLarge { what, limit: KEY_BYTES });
            }
        }
        let start = start_of(&self.from);
        Ok((start.clone(), end_of(&self.to).max(start)))
    }
}

fn start_of(from: &Bound<Bytes>) -> Bytes {
    match from {
        Bound::Included(key) => [&[ENTRY], &key[..]].concat().into(),
        Bound::Excluded(key) => [&[ENTRY], &key[..], &[PAST]].concat().into(),
        Bound::Unbounded => Bytes::from_static(&[ENTRY]),
    }
}

fn end_of(to: &Bound<Bytes>) -> Bytes {
    match to {
        Bound::Included(key) => start_of(&Bound::Excluded(key.clone())),
        Bound::Excluded(key) => start_of(&Bound::Included(key.clone())),
        Bound::Unbounded => Bytes::from_static(&[MARK]),
    }
}

/// Tells a query's cursors from those of other queries.
pub(super) struct Cursors([u8; 8]);

impl Cursors {
    pub(super) fn new(id: IndexId, (start, end): (&[u8], &[u8]), is_reverse: bool) -> Self {
        let query = [&[is_reverse.into()][..], &(start.len() as u32).to_be_bytes(), start, end].concat();
        Self(xxhash_rust::xxh3::xxh3_64_with_seed(&query, id.0).to_be_bytes())
    }

    pub(super) fn encode(&self, position: &[u8]) -> String {
        URL_SAFE_NO_PAD.encode([&self.0, position].concat())
    }

    /// The position must lie in the query's range. A client could make a cursor up, and must not read beyond that.
    pub(super) fn decode(&self, cursor: &str, (start, end): (&[u8], &[u8])) -> Result<Bytes, ErrorKind> {
        let bytes = Some(cursor).filter(|cursor| cursor.len() <= 8 * KEY_BYTES);
        let bytes = bytes.and_then(|cursor| URL_SAFE_NO_PAD.decode(cursor).ok()).unwrap_or_default();
        let position = bytes.strip_prefix(&self.0).filter(|position| (start..end).contains(position));
        position.map(Bytes::copy_from_slice).ok_or_else(|| ErrorKind::BadArgument {
            why: "the cursor is of another query, or of another version of the index; begin without one"
                .into(),
        })
    }
}

impl Found {
    /// `None` if `position` is no entry's.
    pub(super) fn at(position: &Bytes, value: Bytes) -> Option<Self> {
        let mut end = 1;
        while *position.get(end)? != 0 {
            end += part_bytes(&position[end..])?;
        }
        let (grain, row) = owner(&position.slice(end + 1..))?;
        let shown = if value.is_empty() { Bytes::from_static(b"null") } else { value };
        Some(Self { key: position.slice(1..end), grain, row, shown })
    }
}

/// The grain's key and the row's key in an owner.
pub(super) fn owner(owner: &Bytes) -> Option<(Key, Bytes)> {
    let bytes = part_bytes(owner)?;
    let key = match KeyPart::split_first(&owner[..bytes])?.0 {
        KeyPart::Unsigned(number) => Key::Int(number),
        KeyPart::Text(text) => Key::Text(text.as_str().into()),
        KeyPart::Negative(_) => return None,
    };
    Some((key, owner.slice(bytes..)))
}

/// The length of the first part of a key.
fn part_bytes(key: &[u8]) -> Option<usize> {
    match key.first()? {
        1 | 2 => Some(NUMBER_BYTES).filter(|bytes| *bytes <= key.len()),
        _ => (1..key.len()).find(|at| key[*at] == 0 && key.get(at + 1) != Some(&0xff)).map(|end| end + 1),
    }
}

#[cfg(test)]
mod tests {
    use std::ops::RangeBounds as _;

    use millet_core::store::listing;
    use proptest::prelude::*;

    use super::*;

    fn key() -> impl Strategy<Value = Vec<KeyPart>> {
        let text = "[\0\u{1}a]{0,2}".prop_map(KeyPart::Text);
        proptest::collection::vec(prop_oneof![(-1..2_i64).prop_map(KeyPart::from), text], 1..3)
    }

    proptest! {
        #[test]
        fn an_entry_is_in_a_span_exactly_if_the_first_parts_of_its_key_are(
            own in key(), bound in key(), is_included: bool, is_start: bool, grain in "[\0a]{1,2}", row in key(),
        ) {
            prop_assume!(bound.len() <= own.len());
            let (grain, row, key) = (Key::Text(grain.as_str().into()), KeyPart::encode(&row), KeyPart::encode(&own));
            let position = Bytes::from([&[ENTRY], &key[..], &[0], &listing::owner(&grain, &row)].concat());
            let shown = Bytes::from_static(b"1");
            prop_assert_eq!(Found::at(&position, shown.clone()), Some(Found { key, grain, row, shown }));

            let first = &own[..bound.len()].to_vec();
            let bound = if is_included { Bound::Included(bound) } else { Bound::Excluded(bound) };
            let bounds = if is_start { (bound, Bound::Unbounded) } else { (Bound::Unbounded, bound) };
            let encode = |bound: &Bound<Vec<KeyPart>>| bound.as_ref().map(|parts| KeyPart::encode(parts));
            let (start, end) = Span { from: encode(&bounds.0), to: encode(&bounds.1), is_reverse: false }.positions().expect("short keys");
            prop_assert_eq!((start..end).contains(&position), bounds.contains(first));
        }
    }
}
