//! How grain state lies in the engine: keys and the forms of values. Keys hold the whole grain key, so no
//! two grains share a row.
//!
//! | key | value |
//! |---|---|
//! | `d` bucket, time, grain | the number of an inbox's messages that have this time |
//! | `g` type | the type's generation floor |
//! | `h` type, slot, key | a row's head: floor, session, version, writer, extent |
//! | `i` type | the registrations of the type's indexes |
//! | `m` name | the machine's own: oldest session, sweep position, the generation floor of all types, ledger, seal |
//! | `n` bucket, grain | the number of messages in an inbox that has any |
//! | `q` bucket, grain, time, number | a message |
//! | `r` type, slot, key, row key | a row of a table |
//! | `s` type, shard | a shard's floor |
//! | `v` type, slot, key | a row's value, apart, so that raising a floor does not rewrite it |
//! | `x` index, position | an entry or a mark of an index, or the listing of one owner |

use std::io;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use millet_core::{
    Epoch, GrainId, GrainType, Grant, Key, SessionId, ShardId,
    store::{Version, index::Registration},
};

/// Version of every value's form.
const VERSION: u8 = 1;
/// Version of a head that has an extent. Needs feature level 7.
const EXTENT_VERSION: u8 = 2;
/// The length of such a head.
pub(super) const HEAD_BYTES: usize = 66;

/// The range of the keys of heads; the end is exclusive.
pub(super) const HEADS_START: &[u8] = b"h";
pub(super) const HEADS_END: &[u8] = b"i";
/// The oldest session that lives.
pub(super) const OLDEST: &[u8] = b"m oldest";
/// The generation floor of all types, also of those without a row: above everything that the cluster a
/// recovery came from can have granted (R16).
pub(super) const GENERATION: &[u8] = b"m generation";
/// Where the next sweep goes on.
pub(super) const SWEEP: &[u8] = b"m sweep";
/// See [`Ledger`].
pub(super) const LEDGER: &[u8] = b"m ledger";
/// The database that the store is sealed for, as UTF-8.
pub(super) const SEALED: &[u8] = b"m sealed";

/// A row's head.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Head {
    pub floor: Epoch,
    /// The session that raised the floor last.
    pub session: SessionId,
    pub version: Version,
    /// Token of the write that made `version`.
    pub writer: Epoch,
    pub has_value: bool,
    /// `None` until the ledger counts this state. Its value is not compressed then, and it has no rows.
    pub extent: Option<Extent>,
}

/// How much a state holds. It is in the head, so that a save need not read the value that it replaces.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Extent {
    /// The value's length as its grain sees it.
    pub plain_bytes: u32,
    /// Its length in the engine. It is compressed if that is less.
    pub stored_bytes: u32,
    pub row_count: u64,
}

/// The store's counters. The first entry of feature level 7 makes this row, so older builds never meet it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Ledger {
    /// Values, table rows and messages, with their keys and as they are stored.
    pub stored_bytes: u64,
    /// The number of the last message that was sent.
    pub last_message: u64,
    /// Heads from this key on may have values from before the ledger that it does not count yet. Empty: none has.
    pub uncounted_from: Bytes,
}

impl Default for Ledger {
    fn default() -> Self {
        Self { stored_bytes: 0, last_message: 0, uncounted_from: Bytes::from_static(HEADS_START) }
    }
}

impl Ledger {
    pub fn encode(&self) -> Bytes {
        let (stored, last) = (self.stored_bytes.to_be_bytes(), self.last_message.to_be_bytes());
        [&[VERSION][..], &stored, &last, &self.uncounted_from].concat().into()
    }

    pub fn decode(bytes: &[u8]) -> io::Result<Self> {
        let (counters, from) = bytes.split_at_checked(17).ok_or_else(unreadable)?;
        let mut b = versioned(counters, 17)?;
        Ok(Self {
            stored_bytes: b.get_u64(),
            last_message: b.get_u64(),
            uncounted_from: Bytes::copy_from_slice(from),
        })
    }
}

/// What the keys of this kind, type and slot begin with.
pub(super) fn slot_prefix(kind: u8, ty: &GrainType, slot: &str) -> BytesMut {
    let mut k = BytesMut::with_capacity(64);
    k.put_slice(&key_start(kind, ty, slot));
    k.put_slice(slot.as_bytes());
    k
}

/// The key of a state's head.
pub(super) fn head_key(grain: &GrainId, slot: &str) -> Bytes {
    let (kind, key): (u8, &[u8]) = match &grain.key {
        Key::Int(n) => (0, &n.to_be_bytes()),
        Key::Text(text) => (1, text.as_bytes()),
    };
    [&key_start(b'h', &grain.ty, slot)[..], slot.as_bytes(), &[kind], key].concat().into()
}

/// The value's key of a head's key.
pub(super) fn value_key(head: &[u8]) -> Bytes {
    let mut k = head.to_vec();
    k[0] = b'v';
    k.into()
}

pub(super) fn generation_key(ty: &GrainType) -> [u8; 9] {
    typed(b'g', ty, &[])
}

pub(super) fn indexes_key(ty: &GrainType) -> [u8; 9] {
    typed(b'i', ty, &[])
}

pub(super) fn encode_indexes(all: &[Registration]) -> Bytes {
    postcard::serialize_with_flavor(all, vec![VERSION]).expect("postcard encodes registrations").into()
}

pub(super) fn decode_indexes(bytes: &[u8]) -> io::Result<Vec<Registration>> {
    bytes.strip_prefix(&[VERSION]).and_then(|rest| postcard::from_bytes(rest).ok()).ok_or_else(unreadable)
}

pub(super) fn shard_key(ty: &GrainType, shard: ShardId) -> [u8; 13] {
    typed(b's', ty, &shard.0.to_be_bytes())
}

/// What stands before the slot's name.
fn key_start(kind: u8, ty: &GrainType, slot: &str) -> [u8; 10] {
    typed(kind, ty, &[u8::try_from(slot.len()).expect("slots are checked against their limit")])
}

fn typed<const N: usize>(kind: u8, ty: &GrainType, rest: &[u8]) -> [u8; N] {
    let mut k = [kind; N];
    k[1..9].copy_from_slice(&ty.id().to_be_bytes());
    k[9..].copy_from_slice(rest);
    k
}

impl Head {
    pub fn row_count(&self) -> u64 {
        self.extent.map_or(0, |extent| extent.row_count)
    }

    pub fn is_compressed(&self) -> bool {
        self.extent.is_some_and(|extent| extent.stored_bytes < extent.plain_bytes)
    }

    /// What the ledger counts for this head and its value.
    pub fn counted_bytes(&self, key: &[u8]) -> u64 {
        let extent = self.extent.filter(|_| self.has_value);
        extent.map_or(0, |extent| (2 * key.len() + HEAD_BYTES) as u64 + u64::from(extent.stored_bytes))
    }

    pub fn encode(&self) -> Bytes {
        let mut b = BytesMut::with_capacity(HEAD_BYTES);
        b.put_u8(if self.extent.is_some() { EXTENT_VERSION } else { VERSION });
        put_epoch(&mut b, self.floor);
        b.put_u64(self.session.0);
        b.put_u64(self.version.0);
        put_epoch(&mut b, self.writer);
        b.put_u8(u8::from(self.has_value));
        if let Some(extent) = self.extent {
            b.put_u32(extent.plain_bytes);
            b.put_u32(extent.stored_bytes);
            b.put_u64(extent.row_count);
        }
        b.freeze()
    }

    pub fn decode(bytes: &[u8]) -> io::Result<Self> {
        let mut b = match bytes {
            [EXTENT_VERSION, rest @ ..] if bytes.len() == HEAD_BYTES => rest,
            _ => versioned(bytes, 50)?,
        };
        Ok(Self {
            floor: epoch(&mut b),
            session: SessionId(b.get_u64()),
            version: Version(b.get_u64()),
            writer: epoch(&mut b),
            has_value: b.get_u8() != 0,
            extent: b.has_remaining().then(|| Extent {
                plain_bytes: b.get_u32(),
                stored_bytes: b.get_u32(),
                row_count: b.get_u64(),
            }),
        })
    }
}

pub(super) fn encode_grant(grant: Grant) -> Bytes {
    let mut b = BytesMut::with_capacity(13);
    b.put_u8(VERSION);
    b.put_u32(grant.generation);
    b.put_u64(grant.index);
    b.freeze()
}

pub(super) fn decode_grant(bytes: &[u8]) -> io::Result<Grant> {
    let mut b = versioned(bytes, 13)?;
    Ok(Grant { generation: b.get_u32(), index: b.get_u64() })
}

pub(super) fn encode_u64(n: u64) -> Bytes {
    let mut b = BytesMut::with_capacity(9);
    b.put_u8(VERSION);
    b.put_u64(n);
    b.freeze()
}

pub(super) fn decode_u64(bytes: &[u8]) -> io::Result<u64> {
    Ok(versioned(bytes, 9)?.get_u64())
}

fn put_epoch(b: &mut BytesMut, e: Epoch) {
    b.put_u32(e.grant.generation);
    b.put_u64(e.grant.index);
    b.put_u32(e.activation);
}

fn epoch(b: &mut &[u8]) -> Epoch {
    Epoch { grant: Grant { generation: b.get_u32(), index: b.get_u64() }, activation: b.get_u32() }
}

/// The bytes after the version byte, if all is as this release writes it.
fn versioned(bytes: &[u8], len: usize) -> io::Result<&[u8]> {
    match bytes.split_first() {
        Some((&VERSION, rest)) if bytes.len() == len => Ok(rest),
        _ => Err(unreadable()),
    }
}

pub(super) fn decode_text(bytes: &[u8]) -> io::Result<&str> {
    std::str::from_utf8(bytes).map_err(|_| unreadable())
}

pub(super) fn unreadable() -> io::Error {
    let why = "a row of the state engine is unreadable: it is damaged, or of a later release; give this member a new copy (docs/operate/engines.md)";
    io::Error::new(io::ErrorKind::InvalidData, why)
}

/// Fuzz target: bytes that decode as any kind of row must survive a round trip.
#[cfg(any(test, feature = "fuzzing"))]
pub(super) fn any_bytes(bytes: &[u8]) {
    if let Ok(head) = Head::decode(bytes) {
        assert_eq!(Head::decode(&head.encode()).ok(), Some(head));
    }
    if let Ok(grant) = decode_grant(bytes) {
        assert_eq!(encode_grant(grant)[..], *bytes);
    }
    if let Ok(ledger) = Ledger::decode(bytes) {
        assert_eq!(ledger.encode()[..], *bytes);
    }
    if let Ok(n) = decode_u64(bytes) {
        assert_eq!(encode_u64(n)[..], *bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grain(key: impl Into<Key>) -> GrainId {
        GrainId::new(GrainType::new("realm.Player").unwrap(), key)
    }

    /// Rows outlive releases.
    #[test]
    fn golden_bytes() {
        let hex = |b: &[u8]| b.iter().map(|b| format!("{b:02x}")).collect::<String>();
        let e = |index| Epoch { grant: Grant { generation: 1, index }, activation: 2 };
        let head = Head {
            floor: e(9),
            session: SessionId(8),
            version: Version(7),
            writer: e(5),
            has_value: true,
            extent: None,
        };
        assert_eq!(
            hex(&head.encode()),
            concat!(
                "01",
                "00000001",
                "0000000000000009",
                "00000002",
                "0000000000000008",
                "0000000000000007",
                "00000001",
                "0000000000000005",
                "00000002",
                "01"
            )
        );
        assert_eq!(Head::decode(&head.encode()).unwrap(), head);
        let counted = Head { extent: Some(Extent { plain_bytes: 3, stored_bytes: 2, row_count: 1 }), ..head };
        assert_eq!(
            hex(&counted.encode()),
            format!("02{}00000003000000020000000000000001", hex(&head.encode()[1..]))
        );
        assert_eq!(Head::decode(&counted.encode()).unwrap(), counted);
        let ledger = Ledger { stored_bytes: 5, last_message: 6, ..Ledger::default() };
        assert_eq!(hex(&ledger.encode()), concat!("01", "0000000000000005", "0000000000000006", "68"));
        let head = head_key(&grain(42), "ab");
        let value = value_key(&head);
        assert_eq!(hex(&head), concat!("68", "27d3b7b6656742e4", "02", "6162", "00", "000000000000002a"));
        assert_eq!(hex(&value), concat!("76", "27d3b7b6656742e4", "02", "6162", "00", "000000000000002a"));
        assert_eq!(hex(&shard_key(&grain(1).ty, ShardId(3))), concat!("73", "27d3b7b6656742e4", "00000003"));
        assert_eq!(hex(&generation_key(&grain(1).ty)), concat!("67", "27d3b7b6656742e4"));
        assert_eq!(hex(&encode_grant(e(9).grant)), concat!("01", "00000001", "0000000000000009"));
    }

    #[test]
    fn no_two_grains_or_slots_share_a_key() {
        let text = |s: &str| grain(Key::text(s).unwrap());
        let rows =
            [(grain(1), "a"), (grain(1), "ab"), (text("b1"), "a"), (text("1"), "ab"), (text("1"), "a")];
        let keys: std::collections::BTreeSet<Bytes> = rows.iter().map(|(g, s)| head_key(g, s)).collect();
        assert_eq!(keys.len(), rows.len());
    }

    #[test]
    fn a_row_of_another_version_is_an_error() {
        let mut head = Head::default().encode().to_vec();
        head[0] = 2;
        assert!(Head::decode(&head).is_err());
        assert!(Head::decode(&[]).is_err());
    }

    proptest::proptest! {
        #![proptest_config(proptest::prelude::ProptestConfig { cases: 20_000, ..Default::default() })]

        #[test]
        fn any_bytes_are_a_row_or_an_error(mut bytes in proptest::collection::vec(proptest::prelude::any::<u8>(), 0..60), versioned: bool) {
            if let Some(first) = bytes.first_mut().filter(|_| versioned) {
                *first = VERSION;
            }
            super::any_bytes(&bytes);
        }
    }
}
