//! The owner of one table of a sharded grain, and a memory store that counts and can fail.

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use bytes::Bytes;
use millet_core::{
    BootTime, BoxFuture, Epoch, ErrorKind, GrainId, GrainType, Grant, MemoryStore, SessionId, ShardId,
    limits,
    store::{Commit, RowPage, RowRange, StateStore, StoreError, Stored, Token, Version, Write},
};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{
    fields::{
        Owner, PagedTable, RowKey, Table,
        field::{Fields, StateOrTable},
        loading,
        slots::Slot,
        stored::RowValue,
    },
    save::{direct, encode::Due, purge, store},
};

const SESSION: SessionId = SessionId(1);

pub(super) struct Bench {
    store: MemoryStore,
    page_rows: usize,
    start: Instant,
    /// Reads of rows, commits, and changed rows.
    counts: Mutex<[usize; 3]>,
    /// What becomes of the next reads of rows and commits.
    script: Mutex<VecDeque<Result<(), StoreError>>>,
    pub(super) is_unsettled: AtomicBool,
    /// The lease ends when so many commits were counted.
    pub(super) lease_commits: Mutex<Option<usize>>,
}

impl Bench {
    pub(super) fn with_pages_of(page_rows: usize) -> Arc<Self> {
        let (store, counts, script, is_unsettled, lease_commits) = Default::default();
        Arc::new(Self {
            store,
            page_rows,
            start: Instant::now(),
            counts,
            script,
            is_unsettled,
            lease_commits,
        })
    }

    /// With the keys below `count`, each with the value 0.
    pub(super) async fn filled(count: u32) -> Arc<Self> {
        let bench = Self::with_pages_of(limits::PAGE_ITEMS);
        let mut table = bench.paged::<u32, u32>().await;
        table.insert_all((0..count).map(|key| (key, 0))).await.unwrap();
        bench.save(&mut table).await.unwrap();
        bench.take_counts();
        bench
    }

    pub(super) async fn whole<K: RowKey, V: RowValue>(self: &Arc<Self>) -> Result<Table<K, V>, ErrorKind> {
        let mut table = Table::in_slot(self.slot());
        self.activate(&mut |see| see(table.as_state_or_table())).await?;
        Ok(table)
    }

    pub(super) async fn paged<K: RowKey + Clone, V: RowValue + Clone>(self: &Arc<Self>) -> PagedTable<K, V> {
        let mut table = PagedTable::in_slot(self.slot());
        self.activate(&mut |see| see(table.as_state_or_table())).await.unwrap();
        table
    }

    pub(super) async fn save(&self, table: &mut (dyn StateOrTable + Send)) -> Result<(), ErrorKind> {
        let until = self.now().after(limits::DEFAULT_DEADLINE);
        direct::save(self, &mut |see| see(table.as_state_or_table()), Due::Through, until).await.map(drop)
    }

    pub(super) async fn purge(&self, table: &mut (dyn StateOrTable + Send)) -> Result<bool, ErrorKind> {
        purge::purge_some(self, &mut |see| see(table.as_state_or_table())).await
    }

    /// Replaces the table's header.
    pub(super) async fn set_value(self: &Arc<Self>, value: Bytes) {
        let version = loading::open(&**self, &self.slot(), BootTime::NEVER).await.unwrap().version;
        store::write(&**self, &self.slot(), version, (Some(&value), &[]), BootTime::NEVER).await.unwrap();
    }

    pub(super) fn fail_after(&self, passing: usize, failing: usize, error: StoreError) {
        *self.script.lock() = [vec![Ok(()); passing], vec![Err(error); failing]].concat().into();
    }

    pub(super) fn take_counts(&self) -> [usize; 3] {
        std::mem::take(&mut self.counts.lock())
    }

    /// Returns how many heads are left.
    pub(super) fn sweep(&self) -> usize {
        self.store.oldest_living(SESSION);
        self.store.row_count()
    }

    fn slot(self: &Arc<Self>) -> Arc<Slot> {
        Slot::new("items", self.clone())
    }

    async fn activate(self: &Arc<Self>, fields: Fields<'_>) -> Result<(), ErrorKind> {
        let pages =
            loading::load(&**self, fields, &[self.slot()], Vec::new(), false, BootTime::NEVER).await?;
        loading::load_tables(self.clone(), fields, pages.expect("it is a table")).await
    }

    fn scripted<'a, T: 'a>(&self, call: Answer<'a, T>) -> Answer<'a, T> {
        match self.script.lock().pop_front() {
            Some(Err(error)) => Box::pin(async { Err(error) }),
            Some(Ok(())) | None => call,
        }
    }
}

impl Owner for Bench {
    fn grain(&self) -> GrainId {
        GrainId::new(GrainType::new("test.Bag").unwrap(), 1)
    }
    fn token(&self) -> Token {
        Token { epoch: Epoch::default(), session: SESSION }
    }
    fn shard(&self) -> Option<ShardId> {
        Some(ShardId(0))
    }
    fn now(&self) -> BootTime {
        BootTime(0).after(self.start.elapsed())
    }
    fn has_ended(&self) -> bool {
        false
    }
    fn may_write_now(&self) -> bool {
        let commits = self.counts.lock()[1];
        *self.lease_commits.lock() != Some(commits)
    }
    fn may_write(&self) -> BoxFuture<'_, bool> {
        Box::pin(async { false })
    }
    fn count_saves(&self, _: u64) {}
    fn mark_write_in_doubt(&self) {
        self.is_unsettled.store(true, Relaxed);
    }
    fn fail(&self, _: &ErrorKind) {}
    fn end_stale(self: Arc<Self>, why: &str) {
        panic!("nobody else writes: {why}");
    }
}

type Answer<'a, T> = BoxFuture<'a, Result<T, StoreError>>;

impl StateStore for Bench {
    fn open<'a>(&'a self, grain: &'a GrainId, slot: &'a str, token: Token) -> Answer<'a, Stored> {
        self.store.open(grain, slot, token)
    }
    fn open_shard<'a>(
        &'a self,
        ty: &'a GrainType,
        shard: ShardId,
        grant: Grant,
        by: SessionId,
    ) -> Answer<'a, ()> {
        self.store.open_shard(ty, shard, grant, by)
    }
    fn load<'a>(
        &'a self,
        grain: &'a GrainId,
        slot: &'a str,
        shard: ShardId,
        token: Token,
    ) -> Answer<'a, Stored> {
        self.store.load(grain, slot, shard, token)
    }
    fn save<'a>(&'a self, write: Write<'a>, value: Bytes) -> Answer<'a, Version> {
        self.store.save(write, value)
    }
    fn clear<'a>(&'a self, write: Write<'a>) -> Answer<'a, Version> {
        self.store.clear(write)
    }
    fn commit(&self, commit: Commit) -> Answer<'_, ()> {
        self.counts.lock()[1] += 1;
        self.counts.lock()[2] += commit.parts()[0].rows().len();
        self.scripted(self.store.commit(commit))
    }
    fn rows(&self, range: RowRange) -> Answer<'_, RowPage> {
        self.counts.lock()[0] += 1;
        self.scripted(self.store.rows(RowRange { limit: range.limit.min(self.page_rows), ..range }))
    }
}
