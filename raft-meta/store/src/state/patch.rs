//! Patches: the log carries only what a save has changed in a large state. Needs feature level 10.
//!
//! The leader compares a save with the value that it has applied, the *base*. Each replica turns the patches of an
//! entry into whole values before it carries out any operation. So no patch is stored, the store keeps no overwritten
//! bytes, and the rules and readers see whole values only.
//!
//! If a base has been replaced meanwhile, the entry does nothing, and the leader proposes the batch again with whole
//! values. That keeps the order of its operations.

mod block;
mod edits;

use std::io;

use bytes::Bytes;
use millet_core::{
    Epoch, limits, sabotage,
    store::{Change, Commit, Part, StoreError, Write},
};
use millet_proto::state::Op;
use parking_lot::RwLock;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::{
    command::StateResult,
    draft::tolerance_bytes,
    packed::{PackedOp, Patch, Patches, Value},
    rows::{self, Head},
    view::Rows,
};

/// A shorter value gains less than it costs to read its base.
const SMALLEST_BYTES: usize = 2048;
/// The same for a base that is shorter than this after compression.
const SMALLEST_STORED_BYTES: usize = 256;
/// What a patch inserts is not compressed. So one of this many saves is whole, at least.
const LONGEST_PERIOD: usize = 64;

/// Whether these are the results of an entry that did nothing, and must be proposed again without patches.
pub fn needs_whole_values(results: &[StateResult]) -> bool {
    matches!(results, [Err(StoreError::NeedsWholeValues)])
}

/// The results that [`needs_whole_values`] recognises.
pub(super) fn refusal() -> Vec<StateResult> {
    vec![Err(StoreError::NeedsWholeValues)]
}

impl Patches {
    /// Whether the operation replaces a state by a value that is large enough for a patch.
    pub fn may_shorten(op: &Op) -> bool {
        writes(op).any(|(write, value)| value.is_some_and(|value| is_candidate(write, value)))
    }

    /// `changing` is write-locked while the engine changes.
    pub(super) fn make(rows: &Rows<'_>, changing: &RwLock<()>, op: &Op) -> io::Result<Self> {
        let mut patches = Vec::new();
        for (at, (write, value)) in writes(op).enumerate() {
            if let Some(value) = value.filter(|value| is_candidate(write, value))
                && let Some(patch) = Patch::make(rows, changing, write, value)?
            {
                patches.resize(at, None);
                patches.push(Some(patch));
            }
        }
        Ok(Self(patches))
    }

    /// Packs the operation that they were made for. An empty value stands in for each patched one.
    pub fn pack(self, mut op: Op) -> PackedOp {
        if !self.0.is_empty() {
            let blanks = self.0.iter().map(|patch| patch.is_some().then(Bytes::new));
            op = with_values(op, blanks).expect("shorter values keep a commit within its limits");
        }
        PackedOp { patches: self, ..PackedOp::from(op) }
    }
}

impl PackedOp {
    pub(super) fn has_patches(&self) -> bool {
        !self.patches.0.is_empty()
    }

    /// The operation with whole values, whose lengths are added to `bytes`. `None`: the leader must send them.
    pub(super) fn expand(self, rows: &Rows<'_>, bytes: &mut u64) -> io::Result<Option<Self>> {
        if !self.has_patches() {
            return Ok(Some(self));
        }
        let Self { op, mut are_compressed, patches } = self;
        let (mut values, mut flag_at) = (Vec::new(), 0);
        for (at, ((write, blank), patch)) in writes(&op).zip(&patches.0).enumerate() {
            let mut whole = None;
            if let Some(patch) = patch {
                let Some(flag) = blank.and(are_compressed.get_mut(flag_at)) else { return Ok(None) };
                let Some(value) = patch.apply(rows, write)? else { return Ok(None) };
                *flag = value.is_compressed;
                *bytes += value.bytes.len() as u64;
                whole = Some(value.bytes);
            }
            values.push(whole);
            let table = parts(&op).get(at).map(Part::rows).unwrap_or_default();
            flag_at += usize::from(blank.is_some()) + table.iter().filter(|row| row.1.is_some()).count();
        }
        let op = with_values(op, values.into_iter());
        Ok(op.map(|op| Self { op, are_compressed, patches: Patches::default() }))
    }
}

impl Patch {
    fn make(
        rows: &Rows<'_>,
        changing: &RwLock<()>,
        write: Write<'_>,
        new: &[u8],
    ) -> io::Result<Option<Self>> {
        let is_close = |head: Head| {
            let extent = head.extent.unwrap_or_default();
            let (plain_bytes, stored_bytes) = (extent.plain_bytes as usize, extent.stored_bytes as usize);
            stored_bytes >= SMALLEST_STORED_BYTES
                && !is_whole_due(write, stored_bytes, plain_bytes.abs_diff(new.len()))
        };
        let one_instant = changing.read();
        let Some((writer, base)) = read_base(rows, write, is_close)? else { return Ok(None) };
        drop(one_instant);
        let stored_bytes = base.bytes.len();
        let old = base.unpack()?;
        let edits =
            edits::between(&old, new, |changed_bytes| !is_whole_due(write, stored_bytes, changed_bytes));
        Ok(edits.map(|edits| Self { writer, checksum: checksum(&old, new), edits }))
    }

    /// The value to store. `None`: the base is gone, or the result is compressed too badly.
    fn apply(&self, rows: &Rows<'_>, write: Write<'_>) -> io::Result<Option<Value>> {
        let is_base = |head: Head| {
            sabotage!(PatchBase, return true);
            head.writer == self.writer
        };
        let Some((_, base)) = read_base(rows, write, is_base)? else { return Ok(None) };
        let old = base.clone().unpack()?;
        // Damage may be this replica's alone. If it went on without the entry, it would diverge from the others.
        let (new, runs) = edits::apply(&old, &self.edits).ok_or_else(|| damaged(write))?;
        let is_intact = checksum(&old, &new) == self.checksum;
        sabotage!(PatchBase, let is_intact = true);
        if !is_intact {
            return Err(damaged(write));
        }
        if !base.is_compressed {
            return Ok(Some(Value { bytes: new.into(), is_compressed: false }));
        }
        let bytes = block::rewrite(&base.bytes, &runs, &new).ok_or_else(|| damaged(write))?;
        let before = base.bytes.len() as u64;
        let is_short = bytes.len() < new.len() && bytes.len() as u64 <= before + tolerance_bytes(before);
        Ok(is_short.then(|| Value { bytes: bytes.into(), is_compressed: true }))
    }
}

fn is_candidate(write: Write<'_>, value: &[u8]) -> bool {
    (SMALLEST_BYTES..=limits::STATE_BYTES).contains(&value.len()) && write.version.0 > 0
}

/// Whether this save is compressed anew. That is due before changes of its size add up to a quarter of the stored bytes.
fn is_whole_due(write: Write<'_>, stored_bytes: usize, changed_bytes: usize) -> bool {
    let period = (stored_bytes / 4 / changed_bytes.max(1)).clamp(1, LONGEST_PERIOD);
    write.version.0.trailing_zeros() >= period.ilog2()
}

/// The stored value and its writer, if it has the version that `write` replaces and its head is wanted.
fn read_base(
    rows: &Rows<'_>,
    write: Write<'_>,
    is_wanted: impl FnOnce(Head) -> bool,
) -> io::Result<Option<(Epoch, Value)>> {
    if write.slot.len() > limits::SLOT_BYTES {
        return Ok(None);
    }
    let key = rows::head_key(write.grain, write.slot);
    let head = rows.head(&key)?;
    if !head.has_value || head.version != write.version || !is_wanted(head) {
        return Ok(None);
    }
    let bytes = rows.get(&rows::value_key(&key))?.ok_or_else(rows::unreadable)?;
    Ok(Some((head.writer, Value { bytes, is_compressed: head.is_compressed() })))
}

fn checksum(old: &[u8], new: &[u8]) -> [u8; 8] {
    xxh3_64_with_seed(new, xxh3_64(old)).to_le_bytes()
}

fn damaged(Write { grain, slot, .. }: Write<'_>) -> io::Error {
    let why = format!(
        "a patch in the log does not fit the state {slot:?} of {grain}: one of them is damaged; replace this member, or restore a backup if most members say so"
    );
    io::Error::new(io::ErrorKind::InvalidData, why)
}

fn parts(op: &Op) -> &[Part] {
    if let Op::Commit(commit) = op { commit.parts() } else { &[] }
}

/// The state of a write, or that of each part of a commit, with the value to save.
pub(super) fn writes(op: &Op) -> impl Iterator<Item = (Write<'_>, Option<&Bytes>)> {
    let single = match *op {
        Op::Write { ref grain, ref slot, shard, token, version, ref value, entries: _ } => {
            Some((Write { grain, slot, shard, token, version }, value.as_ref()))
        }
        Op::Open { .. } | Op::OpenShard { .. } | Op::Load { .. } | Op::Commit(_) => None,
    };
    single.into_iter().chain(parts(op).iter().map(|part| (part.write(), part.value())))
}

/// Replaces the values that are given, in the order of [`writes`]. `None`: the commit would exceed its limits.
fn with_values(mut op: Op, mut values: impl Iterator<Item = Option<Bytes>>) -> Option<Op> {
    if let Op::Commit(commit) = op {
        let replace = |part: Part| match values.next().flatten() {
            Some(value) => part.with_change(Change::Save(value)),
            None => part,
        };
        return Commit::new(commit.into_parts().into_iter().map(replace).collect()).ok().map(Op::Commit);
    }
    if let (Op::Write { value, .. }, Some(new)) = (&mut op, values.next().flatten()) {
        *value = Some(new);
    }
    Some(op)
}

#[cfg(test)]
mod tests {
    use millet_core::Grant;

    use super::*;
    use crate::state::StateCommand;

    #[test]
    fn golden_bytes() {
        let golden: [&[u8]; 4] = [
            b"\x01\x05\x01",
            b"\x03\x0crealm.Player\0\x2a\x01s\0\x01\x05\x07\x05\x04\x01\0\x01\0",
            b"\x01\x01\x01\x05\x06checksum\x01\x05\x01\x0210",
            b"\xac\x02\x01\x09",
        ];
        let command = StateCommand::decode(&golden.concat()).unwrap();
        assert_eq!(command.encode(), golden.concat());
        let StateCommand::Packed { ops, quota_bytes: 300, timed_limit: Some(9) } = command else {
            panic!("another command");
        };
        let writer = Epoch { grant: Grant { generation: 1, index: 5 }, activation: 6 };
        let edits = edits::between(b"gold 9.", b"gold 10.", |_| true).unwrap();
        assert_eq!(ops[0].patches.0, [Some(Patch { writer, checksum: *b"checksum", edits })]);
        assert_eq!(checksum(b"", b"new"), xxh3_64_with_seed(b"new", 0x2d06_8005_38d3_94c2).to_le_bytes());
    }
}
