//! The key-value engines of the `state` group: sled and redb, chosen by a setting and tested by one suite. An engine is
//! a cache of snapshot file and log (R19). Its content is reused only if it is unchanged since a clean close. Otherwise
//! the engine starts empty, without a mark, and is rebuilt. A member puts a `memtable` in front of it.
//!
//! Not here: what keys and values mean (`state`), and how a member recovers (`snapshot`).

#![cfg_attr(not(feature = "engines"), allow(unused, reason = "the engines use it"))]

#[cfg(feature = "engines")]
mod blocks;
mod copy;
#[cfg(feature = "engines")]
mod extents;
mod memtable;
#[cfg(feature = "engines")]
mod redb;
mod seal;
#[cfg(feature = "engines")]
mod sled;
#[cfg(feature = "engines")]
mod values;

use std::{io, path::Path, str::FromStr, sync::Arc};

use bytes::Bytes;
use millet_core::world::Disk;

pub use self::{
    copy::{copy, remove_copy},
    memtable::Memtable,
};
#[cfg(feature = "engines")]
pub use self::{redb::RedbEngine, sled::SledEngine};

/// A change of one key; `None` removes it.
pub type Put = (Bytes, Option<Bytes>);

/// An ordered map of bytes, with a mark (the applied position) that is updated atomically with it.
///
/// Every error is a storage error: the member stops.
pub trait Engine: Send + Sync + 'static {
    /// For messages: `sled` or `redb`.
    fn name(&self) -> &'static str;
    /// The value of a key.
    fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>>;
    /// Makes all changes and sets the mark (if there is one), or does none of it, also in a crash of the process.
    fn apply(&self, puts: &[Put], mark: Option<&[u8]>) -> io::Result<()>;
    /// Keys from `from` on, in order, with their values: at least one if there is one, at most `items`,
    /// and no further one after `bytes` bytes.
    fn scan(&self, from: &[u8], items: usize, bytes: usize) -> io::Result<Vec<(Bytes, Bytes)>>;
    /// Keys strictly below `below`, in descending order, with their values and the limits of [`Engine::scan`].
    /// The default reads every key below, so an engine that holds tables should replace it.
    fn scan_back(&self, below: &[u8], items: usize, bytes: usize) -> io::Result<Vec<(Bytes, Bytes)>> {
        let (mut found, mut from) = (Vec::new(), Bytes::new());
        loop {
            let mut rows = self.scan(&from, 512, 1 << 20)?;
            rows.retain(|(key, _)| key[..] < *below);
            let Some((last, _)) = rows.last() else { return Ok(found) };
            from = successor(last);
            found = page(rows.into_iter().rev().chain(found).map(io::Result::Ok), items, bytes)?;
        }
    }
    /// The mark of the last `apply` that had one.
    fn mark(&self) -> io::Result<Option<Bytes>>;
    /// Makes everything so far durable. That alone does not make a later process use it: see [`Engine::close`].
    fn guard(&self) -> io::Result<()>;
    /// Removes everything, the mark included.
    fn wipe(&self) -> io::Result<()>;
    /// Makes everything durable and writes the seal, so that the next process reuses it. Must be the last call.
    fn close(&self) -> io::Result<()>;
}

/// Which engine; a node's setting.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub enum EngineKind {
    /// sled 0.34, the default.
    #[default]
    Sled,
    /// redb 4.
    Redb,
}

impl FromStr for EngineKind {
    type Err = String;
    fn from_str(s: &str) -> Result<Self, String> {
        match s {
            "sled" => Ok(Self::Sled),
            "redb" => Ok(Self::Redb),
            other => Err(format!("no state engine {other:?}; use \"sled\" or \"redb\"")),
        }
    }
}

/// Opens the engine in `dir` (a folder of its own), which caches up to `cache_bytes` in memory. Content that was not
/// closed, or is not what was closed, is removed with a warning: the engine is then empty and has no mark.
#[cfg(feature = "engines")]
pub fn open(
    kind: EngineKind,
    disk: Arc<dyn Disk>,
    dir: &Path,
    cache_bytes: u64,
) -> io::Result<Arc<dyn Engine>> {
    Ok(match kind {
        EngineKind::Sled => Arc::new(SledEngine::open(disk, dir, cache_bytes)?),
        EngineKind::Redb => Arc::new(RedbEngine::open(disk, dir, cache_bytes)?),
    })
}

/// Whether the folder was left by a clean close, of whichever engine: [`open`] may find rows in it. Changes nothing.
pub fn was_closed(disk: &dyn Disk, dir: &Path) -> io::Result<bool> {
    Ok(seal::read(disk, dir)?.is_some())
}

/// The smallest key above `key`.
pub(crate) fn successor(key: &[u8]) -> Bytes {
    let mut next = Vec::with_capacity(key.len() + 1);
    next.extend_from_slice(key);
    next.push(0);
    next.into()
}

/// The first rows, within the limits of [`Engine::scan`].
fn page<E>(
    rows: impl Iterator<Item = Result<(Bytes, Bytes), E>>,
    items: usize,
    bytes: usize,
) -> Result<Vec<(Bytes, Bytes)>, E> {
    let (mut found, mut size) = (Vec::new(), 0);
    for row in rows {
        let (key, value) = row?;
        size += key.len() + value.len();
        found.push((key, value));
        if found.len() >= items || size >= bytes {
            break;
        }
    }
    Ok(found)
}

/// Names engine and folder in an error.
fn failed(name: &str, dir: &Path, error: &dyn std::fmt::Display) -> io::Error {
    io::Error::other(format!("{name} in {}: {error}", dir.display()))
}
