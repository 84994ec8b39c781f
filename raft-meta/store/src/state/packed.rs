//! Compression. The leader compresses large values once, before the log. Replicas store the bytes that the log has, so
//! they stay identical even if their builds would compress differently. `patch` needs no compressor either.
//!
//! A compressed value is its plain length (u32, little endian) and an LZ4 block.

use std::io;

use bytes::Bytes;
use millet_core::{
    Epoch, limits,
    store::{Change, Commit, Part, Write},
};
use millet_proto::state::Op;
use serde::{Deserialize, Serialize};

use super::{
    keys::joined,
    rows::{Extent, unreadable},
};
use crate::group::Blob;

/// Shorter values gain too little.
const SMALLEST_BYTES: usize = 512;

/// An operation whose large values are compressed, or replaced by patches.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PackedOp {
    pub(super) op: Op,
    /// One for each value, in order: a part's own, and then those of its rows.
    pub(super) are_compressed: Vec<bool>,
    pub(super) patches: Patches,
}

/// The patches of one operation, by part. The default has none.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Patches(pub(super) Vec<Option<Patch>>);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Patch {
    /// With the save's version, it names the base. Versions begin again after a sweep, but under a later epoch.
    pub writer: Epoch,
    pub checksum: [u8; 8],
    pub edits: Vec<Edit>,
}

/// Keeps the next bytes of the old value, and replaces those behind them. What follows the last edit is kept.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Edit {
    pub kept_bytes: usize,
    pub removed_bytes: usize,
    pub inserted: Blob,
}

impl From<Op> for PackedOp {
    fn from(mut op: Op) -> Self {
        if let Op::Commit(commit) = &op
            && values(commit).all(|value| value.len() < SMALLEST_BYTES)
        {
            return Self {
                are_compressed: vec![false; values(commit).count()],
                op,
                patches: Patches::default(),
            };
        }
        let mut are_compressed = Vec::new();
        let mut pack = |plain: &Bytes| {
            let value = Value::pack(plain);
            are_compressed.push(value.is_compressed);
            value.bytes
        };
        match &mut op {
            Op::Open { .. } | Op::OpenShard { .. } | Op::Load { .. } => {}
            Op::Write { value, .. } => *value = value.as_ref().map(pack),
            Op::Commit(commit) => {
                let parts = commit.parts().iter().map(|part| pack_part(part, &mut pack)).collect();
                *commit = Commit::new(parts).expect("shorter values keep a commit within its limits");
            }
        }
        Self { op, are_compressed, patches: Patches::default() }
    }
}

impl PackedOp {
    /// What it would store of the states that are wanted, with plain values. A value that is a patch is empty.
    #[doc(hidden)]
    pub fn parts(&self, is_wanted: impl Fn(Write<'_>) -> bool) -> io::Result<Vec<Part>> {
        let single = match self.op {
            Op::Write { ref grain, ref slot, shard, token, version, ref value, entries: _ } => {
                Some(Write { grain, slot, shard, token, version })
                    .filter(|write| is_wanted(*write))
                    .map(|write| Part::new(write, value.clone().map_or(Change::Clear, Change::Save)))
            }
            Op::Open { .. } | Op::OpenShard { .. } | Op::Load { .. } | Op::Commit(_) => None,
        };
        let parts = if let Op::Commit(commit) = &self.op { commit.parts() } else { single.as_slice() };
        let (mut flags, mut wanted, mut damage) = (self.are_compressed.iter(), Vec::new(), Ok(()));
        for part in parts {
            let is_wanted = is_wanted(part.write());
            let plain = pack_part(part, |bytes| {
                let is_compressed = flags.next() == Some(&true) && is_wanted;
                let plain = Value { bytes: bytes.clone(), is_compressed }.unpack();
                plain.map_err(|error| damage = Err(error)).unwrap_or_default()
            });
            wanted.extend(is_wanted.then_some(plain));
        }
        damage.map(|()| wanted)
    }
}

fn values(commit: &Commit) -> impl Iterator<Item = &Bytes> {
    let parts = commit.parts().iter();
    parts.flat_map(|part| part.value().into_iter().chain(part.rows().iter().filter_map(|row| row.1.as_ref())))
}

fn pack_part(part: &Part, mut pack: impl FnMut(&Bytes) -> Bytes) -> Part {
    let change = part.value().map_or_else(|| part.change().clone(), |value| Change::Save(pack(value)));
    let rows = part.rows().iter().map(|(key, value)| (key.clone(), value.as_ref().map(&mut pack))).collect();
    Part::new(part.write(), change)
        .with_rows(rows)
        .with_sent(part.sent().into())
        .with_taken(part.taken().into())
}

/// The value of a state or row as it is stored.
#[derive(Clone)]
pub(super) struct Value {
    pub bytes: Bytes,
    pub is_compressed: bool,
}

impl Value {
    /// Compresses if that saves an eighth. A value over the limit stays as it is, so that the machine refuses it.
    fn pack(plain: &Bytes) -> Self {
        if (SMALLEST_BYTES..=limits::STATE_BYTES).contains(&plain.len()) {
            let bytes = lz4_flex::block::compress_prepend_size(plain);
            if bytes.len() <= plain.len() - plain.len() / 8 {
                return Self { bytes: bytes.into(), is_compressed: true };
            }
        }
        Self { bytes: plain.clone(), is_compressed: false }
    }

    /// The plain value. It never takes more memory than a state may have.
    pub fn unpack(self) -> io::Result<Bytes> {
        if !self.is_compressed {
            return Ok(self.bytes);
        }
        let length = self.extent().plain_bytes as usize;
        let block = self.bytes.get(4..).filter(|_| length <= limits::STATE_BYTES).ok_or_else(unreadable)?;
        let mut plain = vec![0; length];
        match lz4_flex::block::decompress_into(block, &mut plain) {
            Ok(written) if written == length => Ok(plain.into()),
            Ok(_) | Err(_) => Err(unreadable()),
        }
    }

    /// The extent of a state that has this value and no rows.
    pub fn extent(&self) -> Extent {
        let stored_bytes = u32::try_from(self.bytes.len()).unwrap_or(u32::MAX);
        let length = self.bytes.first_chunk().filter(|_| self.is_compressed);
        Extent {
            plain_bytes: length.copied().map_or(stored_bytes, u32::from_le_bytes),
            stored_bytes,
            row_count: 0,
        }
    }

    /// A table's row has no head, so its first byte says whether it is compressed.
    pub fn encode_row(&self) -> Bytes {
        joined(&[self.is_compressed.into()], &self.bytes)
    }

    pub fn decode_row(row: &Bytes) -> io::Result<Self> {
        let form = row.first().filter(|form| **form <= 1).ok_or_else(unreadable)?;
        Ok(Self { bytes: row.slice(1..), is_compressed: *form == 1 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_rows_are_read_and_a_wrong_length_is_an_error() {
        let read = |row: Bytes| Value::decode_row(&row).and_then(Value::unpack).ok();
        let of_length =
            |length: u32| read([&[1][..], &length.to_le_bytes(), b"\x14a\x01\0\x50bcdef"].concat().into());
        assert_eq!(read("\0plain".into()), Some("plain".into()));
        assert_eq!(of_length(14), Some("aaaaaaaaabcdef".into()));
        assert_eq!([13, 15, u32::MAX].map(of_length), [None, None, None]);
        assert_eq!(["", "\x01\0", "\x02later"].map(|row| read(row.into())), [None, None, None]);
    }
}
