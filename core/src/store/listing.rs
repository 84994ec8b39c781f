//! How a commit carries index entries, and what a store makes of them. Pure. `postgres/sql/indexes.sql` does the same.
//!
//! A *listing* is the entries of one source in one index: for each, a head and a value, both with two bytes of length in
//! front. An entry's position is its head, followed by its owner. A *record* has a source's listings in all indexes of its
//! state: for each, the index's id, four bytes of length, and the listing. Numbers have their highest byte first.
//!
//! Records travel as rows of the source's own part, under keys that no table has. So nodes of any build pass them on in a
//! transaction, and the last one counts where commits are merged.
//!
//! | row | value |
//! |---|---|
//! | [`RECORD`], and the row's key if the source is a row | the source's record |
//! | [`SAME`] | the ids of the indexes in which a state has the entries that its last value had |

use bytes::{Buf as _, BufMut as _, Bytes};

use super::{KeyPart, RowChange, TableHeader, index::IndexId};
use crate::{Key, sabotage};

/// What the keys of both kinds of rows begin with.
const RESERVED: &[u8] = b"\xff\xfei";
/// See the module's table.
pub const SAME: &[u8] = b"\xff\xfei\0";
/// See the module's table.
pub const RECORD: &[u8] = b"\xff\xfei\x01";

/// The first byte of an entry's position.
pub const ENTRY: u8 = 0;
/// That of a mark.
pub const MARK: u8 = 1;
/// That of a void table.
pub const VOID: u8 = 2;
/// Above all positions. A store that has only ordered keys keeps each owner's listing under this byte.
pub const OWNED: u8 = 3;

/// The listing of a source that is marked.
pub const MARKED: Bytes = Bytes::from_static(&[0, 1, MARK, 0, 0]);
/// The listing of a void table's header.
pub const VOIDED: Bytes = Bytes::from_static(&[0, 1, VOID, 0, 0]);

/// What the save of one plain state says of its entries. It spares that save the cost of a commit.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Brought {
    /// Whether this is the value of the row [`SAME`], and not that of [`RECORD`].
    pub is_same: bool,
    /// The row's value.
    pub bytes: Bytes,
}

impl Brought {
    /// A larger record travels in a commit, which compresses it and has limits for it.
    const BYTES: usize = 4096;

    /// Whether [`of`](Self::of) takes these rows of a part.
    pub fn stands_for(rows: &[RowChange]) -> bool {
        matches!(rows, [(key, Some(bytes))] if (key == SAME || key == RECORD) && bytes.len() <= Self::BYTES)
    }

    /// What the rows of a part say, if a save can say that too.
    pub fn of(rows: &[RowChange]) -> Option<Self> {
        let (key, bytes) = rows.first().filter(|_| Self::stands_for(rows))?;
        Some(Self { is_same: key == SAME, bytes: bytes.clone()? })
    }

    /// The row that a commit would have for it.
    pub fn into_row(self) -> RowChange {
        (Bytes::from_static(if self.is_same { SAME } else { RECORD }), Some(self.bytes))
    }
}

/// Whether a part's row carries entries, and is no row of a table.
pub fn is_reserved(key: &[u8]) -> bool {
    key.starts_with(RESERVED)
}

/// What names a source within its type and state.
pub fn owner(key: &Key, row: &[u8]) -> Bytes {
    let grain = KeyPart::encode(&[match key {
        Key::Int(number) => KeyPart::Unsigned(*number),
        Key::Text(text) => KeyPart::Text(text.to_string()),
    }]);
    if row.is_empty() { grain } else { [&grain[..], row].concat().into() }
}

/// Appends an entry to a listing. The caller has checked the limits, which are far below two bytes of length.
pub fn push_entry(listing: &mut Vec<u8>, key: &[u8], value: &[u8]) {
    listing.put_u16(key.len() as u16 + 2);
    listing.put_u8(ENTRY);
    listing.put_slice(key);
    listing.put_u8(0);
    listing.put_u16(value.len() as u16);
    listing.put_slice(value);
}

/// Appends the listing that `write` appends to a record.
pub fn push_listing<E>(
    record: &mut Vec<u8>,
    id: IndexId,
    write: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
) -> Result<(), E> {
    record.put_u64(id.0);
    record.put_u32(0);
    let start = record.len();
    write(record)?;
    let length = (record.len() - start) as u32;
    record[start - 4..start].copy_from_slice(&length.to_be_bytes());
    Ok(())
}

/// The heads and values of a listing, as far as it has their form.
pub fn entries(mut listing: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    std::iter::from_fn(move || {
        let mut take = || {
            let bytes = usize::from(listing.try_get_u16().ok()?);
            listing.split_off(..bytes)
        };
        Some((take()?, take()?)).filter(|(head, _)| head.first().is_some_and(|kind| *kind < OWNED))
    })
}

/// The listing that a record has for this index.
pub fn listing_in(record: &Bytes, id: IndexId) -> Option<Bytes> {
    let mut rest = &record[..];
    loop {
        let (own, bytes) = (rest.try_get_u64().ok()?, rest.try_get_u32().ok()?);
        let listing = rest.split_off(..bytes as usize)?;
        if own == id.0 {
            return Some(record.slice_ref(listing));
        }
    }
}

/// The listing that a table's header has. `None` for the value of a plain state.
pub fn of_header(value: &[u8]) -> Option<Bytes> {
    Some(if TableHeader::decode(value)? == TableHeader::Void { VOIDED } else { Bytes::new() })
}

/// The new listing of each source that a write of a state changes, with the source's row key. `rows` are those of its part.
pub fn changes<'a>(
    id: IndexId,
    value: Option<&[u8]>,
    rows: &'a [RowChange],
) -> impl Iterator<Item = (&'a [u8], Bytes)> + use<'a> {
    let find = move |prefix: &[u8], row: &[u8]| {
        let at = rows.binary_search_by(|(key, _)| key.iter().cmp(prefix.iter().chain(row))).ok()?;
        rows[at].1.as_ref()
    };
    let brought = move |row: &[u8]| listing_in(find(RECORD, row)?, id);
    let is_same = || find(SAME, &[]).is_some_and(|ids| ids.chunks(8).any(|own| own == id.0.to_be_bytes()));
    let unknown = Some(MARKED);
    sabotage!(K3Mark, let unknown = None);
    let gone = Some(Bytes::new());
    sabotage!(K5, let gone = None);
    let own = match value {
        None => gone.clone(),
        Some(value) => {
            of_header(value).or_else(|| brought(&[])).or_else(|| unknown.clone().filter(|_| !is_same()))
        }
    };
    let table = rows.iter().filter(|(key, _)| !is_reserved(key)).filter_map(move |(key, value)| {
        let listing = if value.is_some() { brought(key).or(unknown.clone()) } else { gone.clone() };
        Some((&key[..], listing?))
    });
    own.map(|listing| (&[][..], listing)).into_iter().chain(table)
}

/// The listing that a fill stores. `is_current`: the source still has the value that was read. `exists`: it has any.
pub fn filled(listing: &Bytes, is_current: bool, exists: bool) -> Bytes {
    sabotage!(K3Fill, let is_current = true);
    match (is_current, exists) {
        (true, _) => listing.clone(),
        (false, true) => MARKED,
        (false, false) => Bytes::new(),
    }
}

/// For a store that has only ordered keys: calls `put` with each position that changes when an owner's listing does, and
/// with its old and new value. The last is that of the listing itself, at [`OWNED`].
pub fn replace(
    owner: &[u8],
    old: &[u8],
    new: &[u8],
    mut put: impl FnMut([&[u8]; 2], Option<&[u8]>, Option<&[u8]>),
) {
    if old == new {
        return;
    }
    let value_in = |listing, head| entries(listing).find(|(own, _)| *own == head).map(|(_, value)| value);
    for (head, value) in entries(old).filter(|(head, _)| value_in(new, *head).is_none()) {
        put([head, owner], Some(value), None);
    }
    for (head, value) in entries(new) {
        let before = value_in(old, head);
        if before != Some(value) {
            put([head, owner], before, Some(value));
        }
    }
    let [old, new] = [old, new].map(|listing| Some(listing).filter(|listing| !listing.is_empty()));
    put([&[OWNED], owner], old, new);
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: IndexId = IndexId(7);

    fn record(id: IndexId, key: &[u8]) -> Bytes {
        let mut record = Vec::new();
        let write = |listing: &mut Vec<u8>| {
            push_entry(listing, key, b"v");
            Ok::<_, ()>(())
        };
        push_listing(&mut record, id, write).expect("it cannot fail");
        record.into()
    }

    #[test]
    fn golden_bytes() {
        assert_eq!(record(ID, b"k")[..], *b"\0\0\0\0\0\0\0\x07\0\0\0\x08\0\x03\0k\0\0\x01v");
        assert_eq!(owner(&Key::Int(1), b"r")[..], *b"\x02\0\0\0\0\0\0\0\x01r");
    }

    #[test]
    fn k3_a_write_that_says_nothing_of_an_index_marks_its_source() {
        let own = |value: Option<&[u8]>, rows: &[(&'static [u8], Bytes)]| {
            let rows = Vec::from_iter(rows.iter().map(|(key, value)| ((*key).into(), Some(value.clone()))));
            changes(ID, value, &rows).map(|(_, listing)| listing).collect::<Vec<_>>()
        };
        let (same, listed) = (Bytes::from(ID.0.to_be_bytes().to_vec()), record(ID, b"k"));
        assert_eq!(own(Some(b"1"), &[]), [MARKED]);
        assert_eq!(own(Some(b"1"), &[(RECORD, record(IndexId(8), b"k"))]), [MARKED]);
        assert!(own(Some(b"1"), &[(SAME, same.clone())]).is_empty());
        assert_eq!(own(Some(b"1"), &[(SAME, same), (RECORD, listed.clone())]), [listed.slice(12..)]);
        assert_eq!(own(None, &[]), [Bytes::new()]);
        assert_eq!(own(Some(&TableHeader::Void.encode()), &[(b"row", "1".into())]), [VOIDED, MARKED]);
    }
}
