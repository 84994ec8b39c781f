//! The engine's keys of table rows, index entries and messages, and the parsing of keys. `rows` lists all kinds of keys.
//! A text has its length in front here, so that no table's or inbox's prefix begins another's.

use std::{io, ops::Range};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use millet_core::{
    GrainId, GrainType, Key, hash,
    store::{MessageId, index::IndexId},
};

use super::rows::{decode_text, slot_prefix, unreadable};

/// What the keys of all messages begin with.
pub(super) const MESSAGES: &[u8] = b"q";
/// What the keys of the index of their times begin with.
pub(super) const TIMES: &[u8] = b"d";
/// What the keys of all values begin with.
pub(super) const VALUES: &[u8] = b"v";

/// All keys that begin with `prefix`.
pub(super) fn under(prefix: &[u8]) -> Range<Bytes> {
    let last = prefix.iter().rposition(|byte| *byte != u8::MAX).expect("every key begins with a letter");
    Bytes::copy_from_slice(prefix)..joined(&prefix[..last], &[prefix[last] + 1])
}

pub(super) fn joined(prefix: &[u8], rest: &[u8]) -> Bytes {
    [prefix, rest].concat().into()
}

/// Joins the pieces in what is left of `buffer`, or in a new one that has room for the rows of one changed entry.
pub(super) fn joined_in(buffer: &mut BytesMut, pieces: &[&[u8]]) -> Bytes {
    let bytes = pieces.iter().map(|piece| piece.len()).sum();
    if buffer.capacity() < bytes {
        *buffer = BytesMut::with_capacity(bytes + 224);
    }
    pieces.iter().for_each(|piece| buffer.extend_from_slice(piece));
    buffer.split().freeze()
}

/// What the keys of this kind and type begin with.
pub(super) fn type_prefix(kind: u8, type_id: u64) -> Bytes {
    joined(&[kind], &type_id.to_be_bytes())
}

/// What the keys of a table's rows begin with.
pub(super) fn table_prefix(grain: &GrainId, slot: &str) -> Bytes {
    with_key(slot_prefix(b'r', &grain.ty, slot), &grain.key)
}

/// The key of a position in an index, which is given in two pieces.
pub(super) fn position_key(id: IndexId, position: [&[u8]; 2]) -> Bytes {
    position_key_in(&mut BytesMut::new(), id, position)
}

/// The same, [in a buffer](joined_in).
pub(super) fn position_key_in(buffer: &mut BytesMut, id: IndexId, [head, owner]: [&[u8]; 2]) -> Bytes {
    joined_in(buffer, &[b"x", &id.0.to_be_bytes(), head, owner])
}

/// Inboxes lie in 256 buckets. See `due`.
pub(super) fn bucket(grain: &GrainId) -> u8 {
    hash::grain_hash(grain).to_be_bytes()[0]
}

/// What the keys of a grain's messages begin with. It has the type's name, which the search for due messages returns.
pub(super) fn inbox_prefix(grain: &GrainId) -> Bytes {
    let mut k = BytesMut::with_capacity(64);
    k.put_slice(MESSAGES);
    k.put_u8(bucket(grain));
    put_text(&mut k, grain.ty.as_str());
    with_key(k, &grain.key)
}

pub(super) fn message_count_key(grain: &GrainId) -> Bytes {
    joined(b"n", &inbox_prefix(grain)[1..])
}

pub(super) fn message_key(grain: &GrainId, id: MessageId) -> Bytes {
    [&inbox_prefix(grain)[..], &id.due_ms.to_be_bytes(), &id.number.to_be_bytes()].concat().into()
}

/// The reverse of [`message_key`].
pub(super) fn parse_message_key(key: &[u8]) -> io::Result<(GrainId, MessageId)> {
    let parse = || {
        let k = &mut key.strip_prefix(MESSAGES)?;
        let grain = take_grain(k.try_get_u8().ok()?, k)?;
        let id = MessageId { due_ms: k.try_get_u64().ok()?, number: k.try_get_u64().ok()? };
        k.is_empty().then_some((grain, id))
    };
    parse().ok_or_else(unreadable)
}

/// What the index's keys of one bucket and time begin with.
pub(super) fn time_prefix(bucket: u8, due_ms: u64) -> Bytes {
    [TIMES, &[bucket], &due_ms.to_be_bytes()].concat().into()
}

pub(super) fn time_key(grain: &GrainId, due_ms: u64) -> Bytes {
    let inbox = inbox_prefix(grain);
    [TIMES, &inbox[1..2], &due_ms.to_be_bytes(), &inbox[2..]].concat().into()
}

/// The reverse of [`time_key`].
pub(super) fn parse_time_key(key: &[u8]) -> io::Result<(GrainId, u64)> {
    let parse = || {
        let k = &mut key.strip_prefix(TIMES)?;
        let (bucket, due_ms) = (k.try_get_u8().ok()?, k.try_get_u64().ok()?);
        take_grain(bucket, k).filter(|_| k.is_empty()).map(|grain| (grain, due_ms))
    };
    parse().ok_or_else(unreadable)
}

/// The type's id, the slot and the grain's key in the key of a head or value.
pub(super) fn parse_state_key(key: &[u8]) -> io::Result<(u64, &str, Key)> {
    let parse = || {
        let mut k = key.get(1..)?;
        let (type_id, slot_bytes) = (k.try_get_u64().ok()?, k.try_get_u8().ok()?);
        let (slot, rest) = k.split_at_checked(slot_bytes.into())?;
        let key = match rest {
            [0, number @ ..] => Key::Int(u64::from_be_bytes(number.try_into().ok()?)),
            [1, text @ ..] => Key::text(decode_text(text).ok()?).ok()?,
            _ => return None,
        };
        Some((type_id, decode_text(slot).ok()?, key))
    };
    parse().ok_or_else(unreadable)
}

fn with_key(mut k: BytesMut, key: &Key) -> Bytes {
    match key {
        Key::Int(n) => {
            k.put_u8(0);
            k.put_u64(*n);
        }
        Key::Text(text) => {
            k.put_u8(1);
            put_text(&mut k, text);
        }
    }
    k.freeze()
}

fn take_grain(in_bucket: u8, k: &mut &[u8]) -> Option<GrainId> {
    let ty = GrainType::new(take_text(k)?).ok()?;
    let key = match k.try_get_u8().ok()? {
        0 => Key::Int(k.try_get_u64().ok()?),
        1 => Key::text(take_text(k)?).ok()?,
        _ => return None,
    };
    Some(GrainId::new(ty, key)).filter(|grain| bucket(grain) == in_bucket)
}

fn put_text(k: &mut BytesMut, text: &str) {
    k.put_u16(u16::try_from(text.len()).expect("names and keys are checked against their limits"));
    k.put_slice(text.as_bytes());
}

fn take_text<'a>(k: &mut &'a [u8]) -> Option<&'a str> {
    let bytes = usize::from(k.try_get_u16().ok()?);
    decode_text(k.split_off(..bytes)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_bytes() {
        let grain = GrainId::new(GrainType::new("realm.Player").unwrap(), Key::text("al").unwrap());
        assert_eq!(table_prefix(&grain, "s")[..], *b"r\x27\xd3\xb7\xb6\x65\x67\x42\xe4\x01s\x01\0\x02al");
        let id = MessageId { due_ms: 3, number: 4 };
        let key = message_key(&grain, id);
        let golden: [&[u8]; _] = [
            b"n\xe6\0\x0crealm.Player\0\0\0\0\0\0\0\0\x07",
            b"q\x2b\0\x0crealm.Player\x01\0\x02al\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x04",
            b"d\x2b\0\0\0\0\0\0\0\x03\0\x0crealm.Player\x01\0\x02al",
        ];
        assert_eq!(
            [message_count_key(&GrainId::new(grain.ty.clone(), 7)), key.clone(), time_key(&grain, 3)],
            golden
        );
        assert_eq!(parse_time_key(golden[2]).unwrap(), (grain.clone(), 3));
        assert_eq!(parse_message_key(&key).unwrap(), (grain, id));
        assert_eq!(under(b"r\x01\xff\xff").end, "r\x02");
    }
}
