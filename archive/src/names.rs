//! The names of an archive's objects (A2). Archives outlive releases, so their forms never change. Pure.

use millet_proto::wire::{LogPiece, LogPosition};
use xxhash_rust::xxh3::xxh3_64;

pub(crate) const BASES: &str = "bases";
pub(crate) const PARTS: &str = "parts";
pub(crate) const LOG: &str = "log";
/// The first bytes of a piece, before its `LogPiece`. The last one is the format's version.
pub(crate) const PIECE_MAGIC: &[u8; 8] = b"MLTALOG\x01";

/// The folder of a cluster. Its id ends in 128 random bits, so it stays unique.
pub(crate) fn folder(cluster: &str, generation: u32) -> String {
    format!("{}.{generation}", cluster.replace(|c: char| !c.is_ascii_alphanumeric() && c != '-', "_"))
}

/// That of the cluster with this folder.
pub(crate) fn generation(folder: &str) -> Option<u32> {
    folder.rsplit_once('.')?.1.parse().ok()
}

/// Whether a cluster of this id has this folder.
pub(crate) fn is_folder_of(name: &str, cluster: &str) -> bool {
    generation(name).is_some_and(|generation| name == folder(cluster, generation))
}

pub(crate) fn checksum(bytes: &[u8]) -> u64 {
    xxh3_64(bytes)
}

/// Whether `a` is at `b` or behind it, in both groups.
pub(crate) fn covers(a: LogPosition, b: LogPosition) -> bool {
    a.state >= b.state && a.meta >= b.meta
}

/// The last entries of a piece.
pub(crate) fn end_of(piece: &LogPiece) -> LogPosition {
    let after = piece.after.unwrap_or_default();
    LogPosition { state: after.state + piece.state.len() as u64, meta: after.meta + piece.meta.len() as u64 }
}

/// The name of a piece. Names sort by their last entry of `state`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Piece {
    pub(crate) after: LogPosition,
    pub(crate) last: LogPosition,
    /// With the pieces before it, it has all that was acknowledged before this time.
    pub(crate) until_ms: u64,
    pub(crate) checksum: u64,
}

impl Piece {
    pub(crate) fn name(&self) -> String {
        let Self { after, last, until_ms, checksum } = self;
        format!(
            "{LOG}/{:020}-{:020}-{}-{}-{until_ms}-{checksum:020}",
            last.state, last.meta, after.state, after.meta
        )
    }

    /// `None` for what the archiver has not named.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let [state, meta, after_state, after_meta, until_ms, checksum] = numbers(name, LOG)?;
        let (after, last) =
            (LogPosition { state: after_state, meta: after_meta }, LogPosition { state, meta });
        Some(Self { after, last, until_ms, checksum }).filter(|piece| piece.name() == name)
    }

    /// The names of all pieces that end at this entry of `state`, or later, sort behind this one.
    pub(crate) fn offset(state: u64) -> String {
        format!("{LOG}/{state:020}")
    }
}

/// The name of a base. The object has a line for each part, with its checksum.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Base {
    /// It has nothing that was committed after this time.
    pub(crate) at_ms: u64,
    /// Random, so that the parts of two archivers never meet.
    pub(crate) id: u64,
    pub(crate) last: LogPosition,
    pub(crate) bytes: u64,
    pub(crate) checksum: u64,
}

impl Base {
    pub(crate) fn name(&self) -> String {
        let Self { at_ms, id, last, bytes, checksum } = self;
        format!("{BASES}/{at_ms}-{id}-{}-{}-{bytes}-{checksum:020}", last.state, last.meta)
    }

    /// `None` for what the archiver has not named.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let [at_ms, id, state, meta, bytes, checksum] = numbers(name, BASES)?;
        Some(Self { at_ms, id, last: LogPosition { state, meta }, bytes, checksum })
            .filter(|base| base.name() == name)
    }
}

/// The name of one part of the base with this time and id.
pub(crate) fn part((at_ms, id): (u64, u64), number: usize) -> String {
    format!("{PARTS}/{at_ms}-{id}/{number:08}")
}

/// The time and id of a part's base.
pub(crate) fn base_of_part(name: &str) -> Option<(u64, u64)> {
    let (folder, number) = name.rsplit_once('/')?;
    let [at_ms, id] = numbers(folder, PARTS)?;
    Some((at_ms, id)).filter(|base| number.parse().is_ok_and(|number| part(*base, number) == name))
}

fn numbers<const N: usize>(name: &str, folder: &str) -> Option<[u64; N]> {
    let numbers = name.strip_prefix(folder)?.strip_prefix('/')?.split('-').map(|number| number.parse().ok());
    numbers.collect::<Option<Vec<_>>>()?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a2_golden_names() {
        let (after, last) = (LogPosition { state: 1, meta: 2 }, LogPosition { state: 3, meta: 4 });
        let piece = "log/00000000000000000003-00000000000000000004-1-2-5-00000000000000000006";
        assert_eq!(Piece::parse(piece), Some(Piece { after, last, until_ms: 5, checksum: 6 }));
        assert!(Piece::offset(3).as_str() < piece && piece < Piece::offset(4).as_str());
        let base = Base { at_ms: 1, id: 2, last, bytes: 5, checksum: 6 };
        assert_eq!(Base::parse("bases/1-2-3-4-5-00000000000000000006"), Some(base));
        assert_eq!(base_of_part("parts/1-2/00000007"), Some((1, 2)));
        assert_eq!((folder("eu/game-1f", 9), checksum(b"")), ("eu_game-1f.9".into(), 0x2d06_8005_38d3_94c2));
        assert_eq!((Piece::parse(&format!("{piece}.kept")), base_of_part("parts/1-2/notes")), (None, None));
    }
}
