//! The key-value engines of the `state` group: sled and redb, chosen by a setting and tested by one suite.
//!
//! An [`Engine`] is an ordered map with a *mark*: the position of the last applied log entry. The Raft log makes writes
//! durable, so an engine may lose recent ones. But whatever it starts with must be exactly the rows as of its mark. The
//! two engines ensure that differently:
//!
//! - sled is a cache of snapshot file and log (R19). Unless it is unchanged since a clean close, it starts empty.
//! - redb has checkpoints (S1–S3). It starts from the last one, after a crash too, unless it is damaged.
//!
//! ```plain
//! log          entries 901 to 1000
//! redb         has a checkpoint at entry 950: a restart applies 951 to 1000
//! sled         is not trusted after a crash: a restart loads the snapshot at 900, and applies 901 to 1000
//! ```
//!
//! Invariants:
//!
//! - [`Engine::apply`] changes the rows and the mark together, or neither.
//! - Content that cannot be trusted is discarded at the open, and never served.
//! - Every error is a storage error, and stops the member.
//!
//! A member puts a write buffer in front of either engine ([`buffered`]). A grain that saves a hundred times while its
//! row is in the buffer thus costs the engine one write.
//!
//! Not here: what keys and values mean (`state`), and how a member recovers (`raft-meta`).

#![cfg_attr(not(feature = "engines"), allow(unused, reason = "the engines use it"))]

mod changes;
mod checkpointing;
mod copy;
#[cfg(feature = "engines")]
mod extents;
mod memtable;
mod read_ahead;
#[cfg(feature = "engines")]
mod redb;
mod seal;
#[cfg(feature = "engines")]
mod sled;
#[cfg(feature = "engines")]
mod values;

use std::{io, path::Path, str::FromStr, sync::Arc};

use bytes::Bytes;
use millet_core::world::{Disk, Threads};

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
    /// Announces the keys that the caller is about to get. The engine may read them from its disk meanwhile.
    fn read_ahead(&self, _keys: &mut dyn Iterator<Item = Bytes>) {}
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
    /// Makes everything so far durable. Without checkpoints, a later process uses it only after [`Engine::close`].
    fn guard(&self) -> io::Result<()>;
    /// Removes everything, the mark included.
    fn wipe(&self) -> io::Result<()>;
    /// Makes everything durable, so that the next process reuses it. Must be the last call.
    fn close(&self) -> io::Result<()>;
    /// Its checkpoints, if it survives a crash.
    fn checkpoints(&self) -> Option<Arc<dyn Checkpoints>> {
        None
    }
}

/// The durable part of an engine that survives a crash. It lacks what is still in a write buffer.
pub trait Checkpoints: Send + Sync {
    /// Fails if the files have failed or were found damaged, on whichever thread.
    fn check(&self) -> io::Result<()>;
    /// The bytes of all keys and values.
    fn bytes(&self) -> u64;
    /// A view of the newest checkpoint.
    fn pin(&self) -> io::Result<Box<dyn View>>;
    /// An empty second engine in the same folder.
    fn stage(self: Arc<Self>) -> io::Result<Box<dyn Staged>>;
    /// Ends all writing, as a crash would, so that the folder can be opened again.
    fn release(&self);
}

/// The rows of one checkpoint, whatever changes later (S3).
pub trait View: Send {
    /// The checkpoint's mark.
    fn mark(&self) -> Option<Bytes>;
    /// The next rows in key order, which may be none. `None` at the end.
    fn next_page(&mut self) -> io::Result<Option<Vec<(Bytes, Bytes)>>>;
}

/// A second engine that is being filled (S3). Dropping it removes its files.
pub trait Staged: Send {
    /// Adds rows.
    fn put(&mut self, puts: &[Put]) -> io::Result<()>;
    /// Replaces the first engine, atomically and durably. A write buffer in front of that must be empty.
    fn switch(self: Box<Self>, mark: Option<&[u8]>) -> io::Result<()>;
}

/// Which engine; a node's setting.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub enum EngineKind {
    /// sled 0.34, the default.
    #[default]
    Sled,
    /// redb 5.
    Redb,
}

impl EngineKind {
    /// The engine that the folder has files of, or else this one.
    pub fn or_found(self, disk: &dyn Disk, dir: &Path) -> io::Result<Self> {
        let names = |dir: &Path| copy::names(disk, dir).map(Option::unwrap_or_default);
        let (own, has_sled) = (names(dir)?, !names(&dir.join("db"))?.is_empty());
        let has = |prefix| own.iter().any(|name| name.starts_with(prefix));
        // Builds without checkpoints followed the setting, and left the other engine's files.
        Ok(match (has("rows-"), has("state.redb"), has_sled) {
            (true, _, _) | (false, true, false) => Self::Redb,
            (false, false, true) => Self::Sled,
            (false, true, true) | (false, false, false) => self,
        })
    }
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

/// Opens the engine in `dir` (a folder of its own), which caches up to `cache_bytes` in memory. Content that cannot be
/// trusted is given up with a warning: the engine is then empty and has no mark.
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

/// Puts the write buffer that suits the engine in front of it. It holds about `limit` bytes of changes.
pub fn buffered(engine: Arc<dyn Engine>, limit: usize, threads: Arc<dyn Threads>) -> Arc<dyn Engine> {
    match engine.checkpoints() {
        Some(checkpoints) => {
            Arc::new(checkpointing::Checkpointing::over(engine, checkpoints, limit, threads))
        }
        None => Arc::new(Memtable::over(engine, limit)),
    }
}

/// Whether sled's folder was left by a clean close: [`open`] may find rows in it. Changes nothing.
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
