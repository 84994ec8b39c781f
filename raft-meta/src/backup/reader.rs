//! The states and inboxes of a backup, as a store. That of a file only reads (H7).

use std::{io, path::Path, sync::Arc};

use bytes::Bytes;
use millet_core::{
    BoxFuture, GrainId, GrainType, Grant, SessionId, ShardId,
    store::{
        Commit, Incoming, MessageId, Page, RowPage, RowRange, Scan, Scanned, StateStore, StoreError, Stored,
        Token, Version, Write,
    },
    world::Disk,
};
use millet_proto::state::{Done, Found, Op, Query};
use parking_lot::Mutex;

use super::source::{CACHE_BYTES, File, Source as _};
use crate::{
    engine::{self, EngineKind},
    group::{Applied, ApplyEntry, GroupMachine as _},
    state::{StateCommand, StateGroup, StateReader, StateReply},
};

type Answer<'a, T> = BoxFuture<'a, Result<T, StoreError>>;

/// A backup's `state` group. Its methods read the disk on the caller's thread, so it is for offline tools.
pub struct BackupReader {
    pub(super) reader: StateReader,
    /// For a restore that changes the state before a cluster gets it (A4).
    pub(super) writer: Option<Arc<Mutex<StateGroup>>>,
}

impl BackupReader {
    /// A backup's rows are in no order, so this copies them into an engine in `scratch`, which the caller removes.
    pub fn open(disk: Arc<dyn Disk>, backup: &Path, scratch: &Path) -> io::Result<Self> {
        let mut state =
            StateGroup::open(engine::open(EngineKind::Redb, disk.clone(), scratch, CACHE_BYTES)?)?;
        state.restore(Applied::default(), File { disk, path: backup.into() }.state()?)?;
        Ok(Self { reader: state.reader(), writer: None })
    }

    fn write(&self, op: Op) -> Result<Done, StoreError> {
        let mut state = self.writer.as_ref().ok_or_else(read_only)?.lock();
        let (index, command) = (state.applied().index + 1, Some(StateCommand::Batch(vec![op]).encode()));
        let entry = ApplyEntry { index, log_id: Bytes::new(), membership: None, command, wanted: true };
        let reply = state.apply(vec![entry]).map_err(unreadable)?.pop().unwrap_or_default();
        StateReply::decode(&reply).ok().and_then(|mut reply| reply.0.pop()).ok_or_else(unanswered)?
    }

    fn set<'a>(&'a self, write: Write<'a>, value: Option<Bytes>) -> Answer<'a, Version> {
        let Write { grain, slot, shard, token, version } = write;
        let op = Op::Write {
            grain: grain.clone(),
            slot: slot.into(),
            shard,
            token,
            version,
            value,
            entries: None,
        };
        Box::pin(async {
            if let Done::Written(version) = self.write(op)? { Ok(version) } else { Err(unanswered()) }
        })
    }

    fn ask(&self, query: Query) -> Result<Found, StoreError> {
        self.reader.query(&[query]).map_err(unreadable)?.pop().ok_or_else(unanswered)
    }
}

fn unreadable(error: io::Error) -> StoreError {
    StoreError::Unavailable(error.to_string())
}

fn unanswered() -> StoreError {
    StoreError::Unavailable("the engine has not answered the query".into())
}

impl StateStore for BackupReader {
    fn load<'a>(
        &'a self,
        grain: &'a GrainId,
        slot: &'a str,
        shard: ShardId,
        token: Token,
    ) -> Answer<'a, Stored> {
        Box::pin(async move {
            let done = self.reader.load(grain, slot, shard, token).map_err(unreadable)??;
            if let Done::Stored(stored) = done { Ok(stored) } else { Err(unanswered()) }
        })
    }

    fn rows(&self, range: RowRange) -> Answer<'_, RowPage> {
        Box::pin(async {
            if let Found::Rows(page) = self.ask(Query::Rows(range))? { Ok(page) } else { Err(unanswered()) }
        })
    }

    fn scan(&self, scan: Scan) -> Answer<'_, Page<Scanned>> {
        Box::pin(async {
            if let Found::Scan(page) = self.ask(Query::Scan(scan))? { Ok(page) } else { Err(unanswered()) }
        })
    }

    fn inbox<'a>(&'a self, grain: &'a GrainId, from: MessageId, limit: usize) -> Answer<'a, Page<Incoming>> {
        let query = Query::Inbox { grain: grain.clone(), from, limit, known: None };
        Box::pin(async {
            if let Found::Inbox(page) = self.ask(query)? { Ok(page) } else { Err(unanswered()) }
        })
    }

    fn due<'a>(&'a self, now_ms: u64, after: Option<&'a GrainId>, limit: usize) -> Answer<'a, Page<GrainId>> {
        Box::pin(async move {
            let mut after = after.cloned();
            while let Found::Due { grains, resume_after } = self.ask(Query::Due { now_ms, after, limit })? {
                if !grains.is_empty() || resume_after.is_none() {
                    return Ok(Page { items: grains, has_more: resume_after.is_some() });
                }
                after = resume_after;
            }
            Err(unanswered())
        })
    }

    fn slots<'a>(&'a self, ty: &'a GrainType) -> Answer<'a, Vec<String>> {
        Box::pin(async {
            let mut names = Vec::new();
            while let Found::Slots(page) =
                self.ask(Query::Slots { ty: ty.clone(), after: names.last().cloned() })?
            {
                names.extend(page.items);
                if !page.has_more {
                    return Ok(names);
                }
            }
            Err(unanswered())
        })
    }

    fn open<'a>(&'a self, grain: &'a GrainId, slot: &'a str, token: Token) -> Answer<'a, Stored> {
        Box::pin(async move {
            let done = self.write(Op::Open { grain: grain.clone(), slot: slot.into(), token })?;
            if let Done::Stored(stored) = done { Ok(stored) } else { Err(unanswered()) }
        })
    }

    fn commit(&self, commit: Commit) -> Answer<'_, ()> {
        Box::pin(async { self.write(Op::Commit(commit)).map(drop) })
    }

    fn open_shard<'a>(&'a self, _: &'a GrainType, _: ShardId, _: Grant, _: SessionId) -> Answer<'a, ()> {
        Box::pin(async { Err(read_only()) })
    }

    fn save<'a>(&'a self, write: Write<'a>, value: Bytes) -> Answer<'a, Version> {
        self.set(write, Some(value))
    }

    fn clear<'a>(&'a self, write: Write<'a>) -> Answer<'a, Version> {
        self.set(write, None)
    }

    fn has_tables(&self) -> bool {
        true
    }
}

fn read_only() -> StoreError {
    StoreError::Unsupported("a backup is only read".into())
}
