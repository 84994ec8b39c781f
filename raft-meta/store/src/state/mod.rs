//! The `state` group's machine: grain state with fencing tokens and versions, over an [`Engine`].
//!
//! This is the built-in store, which lets a cluster keep state without a database. `raft-meta` replicates it. Grains
//! reach it, like every store, through the trait `millet_core::store::StateStore`.
//!
//! A grain's former owner may be paused or cut off, and its write may arrive at any later time. So each state has a
//! *floor*: the lowest token that may still use it. An activation first *opens* the state, which reads it and raises
//! the floor in one step. The owner of a shard raises one floor for all its grains.
//!
//! ```plain
//! open   token 5              floor 5; returns version 3
//! open   token 9              floor 9; returns version 3
//! save   token 5, version 3   Fenced: the delayed write of the former owner
//! save   token 9, version 3   stored as version 4
//! save   token 9, version 3   a retry: the same answer, and no change
//! ```
//!
//! Invariants:
//!
//! - Floors only rise, and an operation below a floor is refused (R2, R11).
//! - A write is a compare-and-set on the version. Repeating the stored write succeeds, and changes nothing (R3).
//! - A commit changes all its states, rows and inboxes, or none (G8).
//! - The result does not depend on how a replica batches entries.
//!
//! The rules are in `apply`, `draft`, `indexes` and `upkeep`, the reads in `query` and `due`, and the layout in `rows` and `keys`.
//! This file drives them. It knows nothing of Raft, clocks or the network.

mod apply;
mod checkpoints;
mod command;
mod copy;
mod draft;
mod due;
#[doc(hidden)]
pub mod indexes;
mod keys;
mod packed;
mod patch;
mod query;
mod recover;
mod rows;
mod terms;
mod upkeep;
mod view;
mod walk;

use std::{
    io::{self, Read},
    sync::Arc,
};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use millet_core::{
    GrainId, GrainType, SessionId, ShardId,
    control::{self, Accepted},
    limits,
    store::{
        StoreError, Token, Write,
        index::{EntryPage, EntryRange, Registration},
    },
};
use millet_proto::state::{Done, Found, Op, Query};
use parking_lot::RwLock;
use xxhash_rust::xxh3::Xxh3;

pub use self::{
    apply::decide,
    checkpoints::{Checkpointer, Staging},
    command::{StateCommand, StateReply, StateResult, Unreadable},
    draft::is_over_quota,
    packed::{PackedOp, Patches},
    patch::needs_whole_values,
    recover::{StateSurvey, recover, survey},
    terms::RowSource,
};
use self::{
    copy::Copied,
    terms::{Fault, Terms},
    view::Rows,
};
use crate::{
    engine::{Engine, successor},
    group::{Applied, ApplyEntry, GroupMachine, SnapshotSource},
};

/// Version of the mark kept in the engine.
const MARK_VERSION: u8 = 1;

/// A reply takes values until it has so many bytes of them: 512 grains may be opened by one entry.
const REPLY_BYTES: usize = 2 << 20;

/// The rows and bytes that one scan of `fingerprint` reads.
const SCAN_ROWS: usize = 1_024;
const SCAN_BYTES: usize = 4 << 20;

/// The machine. Commands are [`StateCommand`]s, replies [`StateReply`]s.
pub struct StateGroup {
    rows: Arc<Copied>,
    /// Write-locked while the engine changes. A read of one page holds it to see one instant.
    changing: Arc<RwLock<()>>,
    applied: Applied,
    expanded_bytes: u64,
}

/// Reads the state while the machine runs. For a linearizable answer, first wait until the read index is applied.
#[derive(Clone)]
pub struct StateReader {
    rows: Arc<Copied>,
    changing: Arc<RwLock<()>>,
}

impl StateGroup {
    /// Opens the machine at its engine's mark, or at index 0 if the engine is empty. If that is behind the snapshot
    /// file and the log's first entry, the adapter restores the file and applies the log from there (R19).
    pub fn open(engine: Arc<dyn Engine>) -> io::Result<Self> {
        Self::open_within(engine, None)
    }

    /// As [`StateGroup::open`], in a process that may use so many bytes of memory, if anything limits it.
    pub fn open_within(engine: Arc<dyn Engine>, memory: Option<u64>) -> io::Result<Self> {
        let applied = applied(&*engine)?;
        Ok(Self { rows: Copied::new(engine, memory), changing: Arc::default(), applied, expanded_bytes: 0 })
    }

    /// A reader of this machine's state.
    pub fn reader(&self) -> StateReader {
        StateReader { rows: self.rows.clone(), changing: self.changing.clone() }
    }

    /// The engine, to guard or close it.
    pub fn engine(&self) -> Arc<dyn Engine> {
        self.rows.engine.clone()
    }

    /// The engine's checkpoints, if it has any.
    pub fn checkpointer(&self) -> Option<Checkpointer> {
        Some(Checkpointer { rows: self.rows.clone(), checkpoints: self.rows.engine.checkpoints()? })
    }

    /// Writes the changes so far and the mark of the last entry to the engine, atomically.
    fn commit(&mut self, rows: Rows<'_>, applied: Applied) -> io::Result<()> {
        debug_assert!(applied.index >= self.applied.index, "the mark never goes back");
        let _changing = self.changing.write();
        self.rows.apply(&rows.into_changes(), Some(&encode_mark(&applied)))?;
        self.applied = applied;
        Ok(())
    }

    /// Carries out the command of `entry`, which follows `applied`.
    fn carry_out(
        &mut self,
        rows: &mut Rows<'_>,
        applied: &Applied,
        entry: &ApplyEntry,
        command: StateCommand,
    ) -> io::Result<Vec<StateResult>> {
        // Replicas batch entries differently, but a scan of the engine must see the same rows on each.
        let mut flush = |rows: &mut Rows<'_>| {
            self.commit(std::mem::replace(rows, Rows::new(rows.engine)), applied.clone())
        };
        let mut expanded_bytes = 0;
        match command {
            StateCommand::Batch(ops) => apply_ops(rows, entry, ops.iter().map(|op| (op, Terms::PLAIN))),
            StateCommand::Packed { mut ops, quota_bytes, timed_limit } => {
                // The leader has just read the bases of its patches.
                let unread = ops.iter().filter(|op| !(entry.wanted && op.has_patches()));
                read_heads_ahead(rows.engine, unread.map(|packed| &packed.op));
                if ops.iter().any(PackedOp::has_patches) {
                    // Short entries become large values, which must not pile up in memory.
                    if !rows.changes.is_empty() {
                        flush(rows)?;
                    }
                    let whole: io::Result<Option<Vec<_>>> =
                        ops.into_iter().map(|op| op.expand(rows, &mut expanded_bytes)).collect();
                    let Some(whole) = whole? else { return Ok(patch::refusal()) };
                    ops = whole;
                }
                if rows.has_uncounted()? {
                    flush(rows)?;
                    rows.count_some()?;
                }
                self.expanded_bytes += expanded_bytes;
                let ops = ops.iter().map(|PackedOp { op, are_compressed, .. }| {
                    (op, Terms { are_compressed, quota_bytes, timed_limit })
                });
                apply_ops(rows, entry, ops)
            }
            StateCommand::OldestLiving(oldest) => {
                flush(rows)?;
                rows.raise_oldest(oldest).map(|()| Vec::new())
            }
            StateCommand::Seal { target, only_if_empty } => {
                flush(rows)?;
                Ok(rows.seal(target, only_if_empty)?.into_iter().map(StoreError::Moved).map(Err).collect())
            }
            StateCommand::Index { request, quota_bytes } => {
                flush(rows)?;
                let request = indexes::decode_request(&request).ok_or_else(rows::unreadable)?;
                match rows.change_index(request, quota_bytes) {
                    Ok(is_done) => Ok(Vec::from_iter(is_done.then_some(Ok(Done::Committed)))),
                    Err(Fault::Refused(error)) => Ok(vec![Err(error)]),
                    Err(Fault::Disk(error)) => Err(error),
                }
            }
        }
    }
}

impl GroupMachine for StateGroup {
    fn applied(&self) -> Applied {
        self.applied.clone()
    }

    fn apply(&mut self, entries: Vec<ApplyEntry>) -> io::Result<Vec<Bytes>> {
        let engine = self.rows.engine.clone();
        let mut rows = Rows::new(&*engine);
        let mut replies = Vec::with_capacity(entries.len());
        let mut applied = self.applied.clone();
        for entry in entries {
            // A replica that skipped an entry would silently diverge from the others.
            if applied.index != 0 && entry.index != applied.index + 1 {
                let why = format!("entry {} was to be applied after entry {}", entry.index, applied.index);
                return Err(io::Error::new(io::ErrorKind::InvalidData, why));
            }
            let command = entry.command.as_ref().map(StateCommand::decode_shared).transpose();
            let command = command.map_err(|e| {
                io::Error::new(io::ErrorKind::InvalidData, format!("entry {}: {e}", entry.index))
            })?;
            let results =
                command.map(|command| self.carry_out(&mut rows, &applied, &entry, command)).transpose()?;
            let reply = results.filter(|_| entry.wanted).map_or_else(Bytes::new, |r| StateReply(r).encode());
            let membership = entry.membership.unwrap_or(applied.membership);
            applied = Applied { index: entry.index, log_id: entry.log_id, membership };
            replies.push(reply);
        }
        self.commit(rows, applied)?;
        Ok(replies)
    }

    fn take_expanded_bytes(&mut self) -> u64 {
        std::mem::take(&mut self.expanded_bytes)
    }

    fn snapshot(&mut self) -> io::Result<Box<dyn SnapshotSource>> {
        Ok(Box::new(self.rows.copy(self.applied.clone())?))
    }

    fn restore(&mut self, applied: Applied, mut content: Box<dyn Read + Send>) -> io::Result<()> {
        if let Some(checkpointer) = self.checkpointer() {
            let mut staging = checkpointer.stage()?;
            io::copy(&mut content, &mut staging)?;
            staging.switch(&applied)?;
        } else {
            self.rows.replace(|engine| copy::fill(engine, &encode_mark(&applied), &mut content))?;
        }
        self.reopen()
    }

    fn reopen(&mut self) -> io::Result<()> {
        self.applied = applied(&*self.rows.engine)?;
        Ok(())
    }
}

impl StateReader {
    /// `StateStore::load`: reads a grain's state under a shard's floor, changing nothing. An error is a
    /// storage error. Reads the disk: not for an async thread.
    pub fn load(&self, grain: &GrainId, slot: &str, shard: ShardId, token: Token) -> io::Result<StateResult> {
        let _whole = self.rows.whole()?;
        Rows::new(&*self.rows.engine).load_at(grain, slot, shard, token)
    }

    /// Announces the operations whose states are read next.
    pub fn read_ahead(&self, ops: &[Op]) {
        read_heads_ahead(&*self.rows.engine, ops.iter());
    }

    /// Answers the first query, and as many more as fit into one answer. Reads the disk, as the other methods do.
    pub fn query(&self, queries: &[Query]) -> io::Result<Vec<Found>> {
        let _whole = self.rows.whole()?;
        query::answer(&*self.rows.engine, &self.changing, queries)
    }

    /// As [`query`](Self::query), if each query names the version that its table or inbox has here.
    #[doc(hidden)]
    pub fn query_known(&self, queries: &[Query]) -> io::Result<Option<Vec<Found>>> {
        let (_whole, engine) = (self.rows.whole()?, &*self.rows.engine);
        // The engine takes the changes of an entry one by one.
        let is_known = {
            let _one_instant = self.changing.read();
            query::has_known_versions(engine, queries)?
        };
        is_known.then(|| query::answer(engine, &self.changing, queries)).transpose()
    }

    /// The registrations of a type's indexes.
    #[doc(hidden)]
    pub fn indexes(&self, ty: &GrainType) -> io::Result<Vec<Registration>> {
        let _whole = self.rows.whole()?;
        Ok(Rows::new(&*self.rows.engine).indexes(ty)?.to_vec())
    }

    /// A page of an index.
    #[doc(hidden)]
    pub fn entries(&self, range: &EntryRange) -> io::Result<EntryPage> {
        let _whole = self.rows.whole()?;
        query::entries(&*self.rows.engine, &self.changing, range)
    }

    /// The patches of each operation against the values that are applied here. Those may be outdated.
    pub fn patches(&self, ops: &[Op]) -> io::Result<Vec<Patches>> {
        let _whole = self.rows.whole()?;
        self.read_ahead(ops);
        let rows = Rows::new(&*self.rows.engine);
        ops.iter().map(|op| Patches::make(&rows, &self.changing, op)).collect()
    }

    /// The database that the store is sealed for.
    pub fn moved_to(&self) -> io::Result<Option<String>> {
        let _whole = self.rows.whole()?;
        Rows::new(&*self.rows.engine).moved_to()
    }

    /// What counts toward the quota: values, table rows and messages, with their keys and after compression. Values from
    /// before feature level 7 are counted a few with each entry.
    pub fn stored_bytes(&self) -> io::Result<u64> {
        let _whole = self.rows.whole()?;
        Ok(Rows::new(&*self.rows.engine).ledger()?.unwrap_or_default().stored_bytes)
    }

    /// The oldest living session the machine was told of.
    pub fn oldest_living(&self) -> io::Result<SessionId> {
        let _whole = self.rows.whole()?;
        Rows::new(&*self.rows.engine).oldest()
    }

    /// The applied index and a hash of all rows, for comparing members. It reads the engine directly, so it also covers
    /// rows that a snapshot would miss. `None`: an entry was applied meanwhile.
    pub fn fingerprint(&self) -> io::Result<Option<(u64, u64)>> {
        let _whole = self.rows.whole()?;
        let engine = &*self.rows.engine;
        let (before, mut hash, mut from) = (applied(engine)?.index, Xxh3::new(), Bytes::new());
        loop {
            let rows = engine.scan(&from, SCAN_ROWS, SCAN_BYTES)?;
            let Some((last, _)) = rows.last() else { break };
            from = successor(last);
            for part in rows.iter().flat_map(|(key, value)| [key, value]) {
                hash.update(&(part.len() as u64).to_le_bytes());
                hash.update(part);
            }
        }
        Ok((applied(engine)?.index == before).then(|| (before, hash.digest())))
    }
}

fn read_heads_ahead<'a>(engine: &dyn Engine, ops: impl Iterator<Item = &'a Op>) {
    let states = ops.flat_map(|op| {
        let read = match op {
            Op::Open { grain, slot, .. } | Op::Load { grain, slot, .. } => Some((grain, &slot[..])),
            Op::OpenShard { .. } | Op::Write { .. } | Op::Commit(_) => None,
        };
        read.into_iter().chain(patch::writes(op).map(|(write, _)| (write.grain, write.slot)))
    });
    let valid = states.filter(|(_, slot)| slot.len() <= limits::SLOT_BYTES);
    engine.read_ahead(&mut valid.map(|(grain, slot)| rows::head_key(grain, slot)));
}

/// Applies all operations of an entry, and returns as many results as fit into its reply.
fn apply_ops<'a>(
    rows: &mut Rows<'_>,
    entry: &ApplyEntry,
    ops: impl ExactSizeIterator<Item = (&'a Op, Terms<'a>)>,
) -> io::Result<Vec<StateResult>> {
    let (mut results, mut bytes) = (Vec::new(), 0);
    // The head and the value of a state, and the three rows of a changed index entry, or a second state.
    rows.changes.reserve(5 * ops.len());
    for (position, (op, terms)) in ops.enumerate() {
        // Clients ask for the rest again.
        let wants_reply = entry.wanted && bytes < REPLY_BYTES;
        let result = rows.apply(op, terms, wants_reply)?;
        show_accepted((entry.index, position * limits::TRANSACTION_PARTS), op, &result);
        if wants_reply {
            bytes += read_bytes(&result);
            results.push(result);
        }
    }
    Ok(results)
}

/// Shows the proof each open and write that was accepted. The parts of a commit take consecutive positions.
/// Rows and messages change only with their part's version, so that stands for them.
fn show_accepted(at: (u64, usize), op: &Op, result: &StateResult) {
    let (Op::Commit(commit), Ok(_)) = (op, result) else {
        return control::accepted(|| accepted(at, op, result));
    };
    for (n, part) in commit.changes().enumerate() {
        let write @ Write { grain, slot, token, .. } = part.write();
        let (version, is_clear) = (Some(write.version.next()), part.value().is_none());
        control::accepted(|| Some(Accepted { at: (at.0, at.1 + n), grain, slot, token, version, is_clear }));
    }
}

fn accepted<'a>(at: (u64, usize), op: &'a Op, result: &StateResult) -> Option<Accepted<'a>> {
    let (Op::Open { grain, slot, token } | Op::Write { grain, slot, token, .. }) = op else { return None };
    let version = if let Done::Written(version) = result.as_ref().ok()? { Some(*version) } else { None };
    let is_clear = matches!(op, Op::Write { value: None, .. });
    Some(Accepted { at, grain, slot, token: *token, version, is_clear })
}

/// The length of the value that a result carries.
pub fn read_bytes(result: &StateResult) -> usize {
    match result {
        Ok(Done::Stored(stored)) => stored.value.as_ref().map_or(0, Bytes::len),
        Ok(Done::Written(_) | Done::Opened | Done::Committed) | Err(_) => 0,
    }
}

/// The last entry applied to an engine.
fn applied(engine: &dyn Engine) -> io::Result<Applied> {
    engine.mark()?.map_or(Ok(Applied::default()), decode_mark)
}

fn encode_mark(a: &Applied) -> Bytes {
    let mut b = BytesMut::with_capacity(17 + a.log_id.len() + a.membership.len());
    b.put_u8(MARK_VERSION);
    b.put_u64(a.index);
    b.put_u32(u32::try_from(a.log_id.len()).expect("a log id is small"));
    b.put_slice(&a.log_id);
    b.put_slice(&a.membership);
    b.freeze()
}

fn decode_mark(mut mark: Bytes) -> io::Result<Applied> {
    let bad = || {
        io::Error::new(
            io::ErrorKind::InvalidData,
            "the state engine's mark is unreadable: give this member a new copy (docs/operate/engines.md)",
        )
    };
    if mark.len() < 13 || mark.get_u8() != MARK_VERSION {
        return Err(bad());
    }
    let (index, id) = (mark.get_u64(), mark.get_u32() as usize);
    if mark.len() < id {
        return Err(bad());
    }
    let log_id = mark.split_to(id);
    Ok(Applied { index, log_id, membership: mark })
}

/// Fuzz target: bytes that decode as a row or as a mark must survive a round trip.
#[cfg(any(test, feature = "fuzzing"))]
pub fn any_bytes(bytes: &[u8]) {
    rows::any_bytes(bytes);
    drop(keys::parse_state_key(bytes));
    drop(keys::parse_time_key(bytes));
    if let Ok((grain, id)) = keys::parse_message_key(bytes) {
        assert_eq!(keys::message_key(&grain, id)[..], *bytes);
    }
    if let Ok(value) = packed::Value::decode_row(&Bytes::copy_from_slice(bytes)) {
        assert_eq!(value.encode_row()[..], *bytes);
        drop(value.unpack());
    }
    if let Ok(applied) = decode_mark(Bytes::copy_from_slice(bytes)) {
        assert_eq!(encode_mark(&applied)[..], *bytes);
    }
}

#[cfg(test)]
mod tests {
    proptest::proptest! {
        #![proptest_config(proptest::prelude::ProptestConfig { cases: 20_000, ..Default::default() })]

        #[test]
        fn any_bytes_are_a_mark_or_an_error(index: u64, id in 0..40u32, rest: Vec<u8>, raw: bool) {
            let head = [&[super::MARK_VERSION][..], &index.to_be_bytes(), &id.to_be_bytes()].concat();
            super::any_bytes(&if raw { rest } else { [head, rest].concat() });
        }
    }
}
