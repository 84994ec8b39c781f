//! A state store in memory: for tests, and for nodes that keep nothing. The reference for the rules
//! of `StateStore`, in the smallest form they can be written.

mod inbox;
mod indexes;
mod reads;

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use self::{inbox::Inbox, indexes::Indexes};
use crate::{
    BoxFuture, Epoch, GrainId, GrainType, Grant, SessionId, ShardId, limits, sabotage,
    store::{
        Commit, Floors, Incoming, MessageId, MoveSource, Page, Part, RowChange, RowPage, RowRange, Scan,
        Scanned, StateStore, StoreError, Stored, Token, Version, Write,
        index::{IndexAnswer, IndexRequest},
        listing,
    },
};
use bytes::Bytes;

/// All rows in one map behind one lock.
#[derive(Default)]
pub struct MemoryStore(Mutex<Tables>);

/// What the store holds, and its rules. Pure.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Tables {
    rows: BTreeMap<(GrainId, String), Row>,
    shards: BTreeMap<(GrainType, ShardId), Grant>,
    /// The highest generation seen of a type: lower ones are over (R11).
    generations: BTreeMap<GrainType, u32>,
    oldest: SessionId,
    table_rows: BTreeMap<(GrainId, String), BTreeMap<Bytes, Bytes>>,
    inboxes: BTreeMap<GrainId, Inbox>,
    indexes: Indexes,
    last_message: u64,
    /// The database that the store is sealed for.
    moved_to: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Row {
    floor: Epoch,
    version: Version,
    /// Token of the write that made `version`.
    writer: Epoch,
    value: Option<Bytes>,
}

impl MemoryStore {
    /// A panic elsewhere leaves the tables whole: every operation checks before it changes anything.
    fn tables(&self) -> MutexGuard<'_, Tables> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// An empty store.
    pub fn new() -> Self {
        Self::default()
    }

    /// Refuses sessions below `oldest` from now on and drops the floors without a value that were granted
    /// before it: every token of a living session is above them. Never goes back.
    pub fn oldest_living(&self, oldest: SessionId) {
        let t = &mut *self.tables();
        if t.moved_to.is_some() {
            return;
        }
        t.oldest = t.oldest.max(oldest);
        let oldest = t.oldest;
        t.rows.retain(|_, row| row.value.is_some() || row.floor.grant.index >= oldest.0);
    }

    /// Rows kept, floors without value included.
    pub fn row_count(&self) -> usize {
        self.tables().rows.len()
    }
}

impl Tables {
    /// The checks every operation starts with: session, generation, shard floor.
    fn admit(&self, ty: &GrainType, shard: Option<ShardId>, token: Token) -> Result<(), StoreError> {
        if let Some(target) = self.moved_to.as_ref().filter(|_| token != Token::ABOVE_ALL) {
            return Err(StoreError::Moved(target.clone()));
        }
        if token.session < self.oldest {
            return Err(StoreError::SessionEnded(token.session));
        }
        let given = token.epoch;
        let generation = self.generations.get(ty).copied().unwrap_or_default();
        let mut floor = Epoch { grant: Grant { generation, index: 0 }, activation: 0 };
        if let Some(shard) = shard {
            let grant = self.shards.get(&(ty.clone(), shard)).copied().unwrap_or_default();
            floor = floor.max(Epoch { grant, activation: 0 });
        }
        fence(given, floor)
    }

    /// An admitted token's generation ends the lower ones (R11).
    fn raise_generation(&mut self, ty: &GrainType, token: Token) {
        self.generations.insert(ty.clone(), token.epoch.grant.generation);
    }

    /// Refuses a token below the floor, raises the floor to it, and returns the value and its version.
    pub fn open(&mut self, grain: &GrainId, slot: &str, token: Token) -> Result<Stored, StoreError> {
        self.admit(&grain.ty, None, token)?;
        let row = self.rows.entry((grain.clone(), slot.to_owned())).or_default();
        fence(token.epoch, row.floor)?;
        let floor = token.epoch;
        sabotage!(R2, let floor = row.floor);
        row.floor = floor;
        let stored = Stored { version: row.version, value: row.value.clone() };
        self.raise_generation(&grain.ty, token);
        Ok(stored)
    }

    /// Raises one floor for all keys of a shard.
    pub fn open_shard(
        &mut self,
        ty: &GrainType,
        shard: ShardId,
        grant: Grant,
        session: SessionId,
    ) -> Result<(), StoreError> {
        let token = Token { epoch: Epoch { grant, activation: 0 }, session };
        self.admit(ty, Some(shard), token)?;
        self.raise_generation(ty, token);
        self.shards.insert((ty.clone(), shard), grant);
        Ok(())
    }

    /// Reads a value under its shard's floor, and writes nothing.
    pub fn load(
        &self,
        grain: &GrainId,
        slot: &str,
        shard: ShardId,
        token: Token,
    ) -> Result<Stored, StoreError> {
        self.admit(&grain.ty, Some(shard), token)?;
        let Some(row) = self.rows.get(&(grain.clone(), slot.to_owned())) else {
            return Ok(Stored::default());
        };
        fence(token.epoch, row.floor)?;
        Ok(Stored { version: row.version, value: row.value.clone() })
    }

    /// See [`StateStore::save`]; without a value, [`StateStore::clear`].
    pub fn write(&mut self, w: Write<'_>, value: Option<Bytes>) -> Result<Version, StoreError> {
        self.write_with(w, value, &[])
    }

    fn write_with(
        &mut self,
        w: Write<'_>,
        value: Option<Bytes>,
        rows: &[RowChange],
    ) -> Result<Version, StoreError> {
        if let Some(bytes) = value.as_ref().map(Bytes::len).filter(|n| *n > limits::STATE_BYTES) {
            return Err(StoreError::TooLarge { bytes, limit: limits::STATE_BYTES });
        }
        self.admit(&w.grain.ty, w.shard, w.token)?;
        let key = (w.grain.clone(), w.slot.to_owned());
        let fresh = Row::default();
        let row = self.rows.get(&key).unwrap_or(&fresh);
        fence(w.token.epoch, row.floor)?;
        let next = Version(w.version.0 + 1);
        if row.version == next && row.writer == w.token.epoch {
            return Ok(next);
        }
        if row.version != w.version {
            return Err(StoreError::Version { given: w.version, stored: row.version });
        }
        self.indexes.follow(w, value.as_deref(), rows);
        let row = self.rows.entry(key).or_default();
        *row = Row { floor: w.token.epoch, version: next, writer: w.token.epoch, value };
        self.raise_generation(&w.grain.ty, w.token);
        Ok(next)
    }

    /// See [`StateStore::commit`].
    pub fn commit(&mut self, commit: &Commit) -> Result<(), StoreError> {
        let mut stored = Vec::new();
        for part in commit.parts() {
            let w = part.write();
            self.admit(&w.grain.ty, w.shard, w.token)?;
            let row = self.rows.get(&(w.grain.clone(), w.slot.to_owned())).cloned().unwrap_or_default();
            fence(w.token.epoch, row.floor)?;
            stored.push((row.version, row.writer));
        }
        if !commit.is_new(&stored)? {
            return Ok(());
        }
        for (to, budget) in commit.growing_budgets() {
            if self.inboxes.get(to).is_some_and(|inbox| inbox.is_full(budget)) {
                return Err(budget.refusal(to));
            }
        }
        commit.changes().for_each(|part| self.take_messages(part));
        for part in commit.changes() {
            self.write_with(part.write(), part.value().cloned(), part.rows())
                .expect("every part was checked");
            self.change_rows(part);
            for sent in part.sent() {
                self.last_message += 1;
                let id = MessageId { due_ms: sent.due_ms, number: self.last_message };
                self.inboxes.entry(sent.to.clone()).or_default().insert(id, sent.body.clone());
            }
        }
        Ok(())
    }

    fn change_rows(&mut self, part: &Part) {
        let name = (part.write().grain.clone(), part.write().slot.to_owned());
        let mut rows = self.table_rows.remove(&name).unwrap_or_default();
        for (key, value) in part.rows().iter().filter(|(key, _)| !listing::is_reserved(key)) {
            match value {
                Some(value) => rows.insert(key.clone(), value.clone()),
                None => rows.remove(key),
            };
        }
        if !rows.is_empty() {
            self.table_rows.insert(name, rows);
        }
    }

    fn take_messages(&mut self, part: &Part) {
        let Some(inbox) = self.inboxes.get_mut(part.write().grain) else { return };
        for id in part.taken() {
            inbox.remove(id);
        }
        if inbox.messages().is_empty() {
            self.inboxes.remove(part.write().grain);
        }
    }

    fn seal(&mut self, target: &str, only_if_empty: bool) -> Option<String> {
        if !only_if_empty || (self.type_ids().is_empty() && self.inboxes.is_empty()) {
            self.moved_to.get_or_insert_with(|| target.to_owned());
        }
        self.moved_to.clone()
    }
}

/// Lower tokens are refused (G1a).
fn fence(given: Epoch, floor: Epoch) -> Result<(), StoreError> {
    sabotage!(Fence, return Ok(()));
    if given < floor { Err(StoreError::Fenced { given, floor }) } else { Ok(()) }
}

impl StateStore for MemoryStore {
    fn open<'a>(
        &'a self,
        grain: &'a GrainId,
        slot: &'a str,
        token: Token,
    ) -> BoxFuture<'a, Result<Stored, StoreError>> {
        Box::pin(async move { self.tables().open(grain, slot, token) })
    }

    fn open_shard<'a>(
        &'a self,
        ty: &'a GrainType,
        shard: ShardId,
        grant: Grant,
        session: SessionId,
    ) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move { self.tables().open_shard(ty, shard, grant, session) })
    }

    fn load<'a>(
        &'a self,
        grain: &'a GrainId,
        slot: &'a str,
        shard: ShardId,
        token: Token,
    ) -> BoxFuture<'a, Result<Stored, StoreError>> {
        Box::pin(async move { self.tables().load(grain, slot, shard, token) })
    }

    fn save<'a>(&'a self, write: Write<'a>, value: Bytes) -> BoxFuture<'a, Result<Version, StoreError>> {
        Box::pin(async move { self.tables().write(write, Some(value)) })
    }

    fn clear<'a>(&'a self, write: Write<'a>) -> BoxFuture<'a, Result<Version, StoreError>> {
        Box::pin(async move { self.tables().write(write, None) })
    }

    fn commit(&self, commit: Commit) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move { self.tables().commit(&commit) })
    }

    fn has_tables(&self) -> bool {
        true
    }

    fn rows(&self, range: RowRange) -> BoxFuture<'_, Result<RowPage, StoreError>> {
        Box::pin(async move { Ok(self.tables().range(range)) })
    }

    fn inbox<'a>(
        &'a self,
        grain: &'a GrainId,
        from: MessageId,
        limit: usize,
    ) -> BoxFuture<'a, Result<Page<Incoming>, StoreError>> {
        Box::pin(async move { Ok(self.tables().inbox(grain, from, limit)) })
    }

    fn due<'a>(
        &'a self,
        now_ms: u64,
        after: Option<&'a GrainId>,
        limit: usize,
    ) -> BoxFuture<'a, Result<Page<GrainId>, StoreError>> {
        Box::pin(async move { Ok(self.tables().due(now_ms, after, limit)) })
    }

    fn slots<'a>(&'a self, ty: &'a GrainType) -> BoxFuture<'a, Result<Vec<String>, StoreError>> {
        Box::pin(async move { Ok(self.tables().slots(ty)) })
    }

    fn scan(&self, scan: Scan) -> BoxFuture<'_, Result<Page<Scanned>, StoreError>> {
        Box::pin(async move { Ok(self.tables().scan(&scan)) })
    }

    fn index(&self, request: IndexRequest) -> BoxFuture<'_, Result<IndexAnswer, StoreError>> {
        Box::pin(async move { self.tables().index(request) })
    }
}

impl MoveSource for MemoryStore {
    fn seal<'a>(
        &'a self,
        target: &'a str,
        only_if_empty: bool,
    ) -> BoxFuture<'a, Result<Option<String>, StoreError>> {
        Box::pin(async move { Ok(self.tables().seal(target, only_if_empty)) })
    }

    fn type_ids(&self) -> BoxFuture<'_, Result<Vec<u64>, StoreError>> {
        Box::pin(async move { Ok(self.tables().type_ids()) })
    }

    fn floors<'a>(&'a self, ty: &'a GrainType) -> BoxFuture<'a, Result<Floors, StoreError>> {
        Box::pin(async move { Ok(self.tables().floors(ty)) })
    }
}
