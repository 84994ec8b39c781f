//! The state machine, one replica without Raft, against the suite that every state store must pass.

use millet_core::store::listing::Brought;
use millet_core::store::{
    Commit, Floors, Incoming, MessageId, MoveSource, Page, RowPage, RowRange, Scan, Scanned,
};
use millet_proto::state::{Found, Query};
use millet_testkit::store_suite;

use super::*;

/// A state store of one replica without Raft: every operation is an entry of its own.
pub struct OneReplica {
    pub group: Mutex<StateGroup>,
    pub reader: StateReader,
    /// `None`: entries are those from below feature level 7.
    pub quota_bytes: Option<u64>,
    /// `None`: entries are those from below feature level 8.
    pub timed_limit: Option<u64>,
}

impl OneReplica {
    pub fn new(group: StateGroup) -> Self {
        Self {
            reader: group.reader(),
            group: Mutex::new(group),
            quota_bytes: Some(u64::MAX),
            timed_limit: Some(millet_core::limits::INBOX_TIMED_MESSAGES as u64),
        }
    }

    pub fn apply(&self, command: &StateCommand) -> Vec<StateResult> {
        let mut group = self.group.lock();
        let next = entry(group.applied().index + 1, command);
        StateReply::decode(&group.apply(vec![next]).unwrap()[0]).unwrap().0
    }

    pub fn carry_out(&self, op: Op) -> StateResult {
        let command = match self.quota_bytes {
            Some(quota_bytes) => {
                StateCommand::Packed { ops: vec![op.into()], quota_bytes, timed_limit: self.timed_limit }
            }
            None => StateCommand::Batch(vec![op]),
        };
        self.apply(&command).remove(0)
    }

    pub fn ask(&self, query: Query) -> Found {
        self.reader.query(&[query]).unwrap().remove(0)
    }

    fn write(
        &self,
        w: Write<'_>,
        value: Option<Bytes>,
        entries: Option<Brought>,
    ) -> Result<Version, StoreError> {
        let op = Op::Write {
            grain: w.grain.clone(),
            slot: w.slot.into(),
            shard: w.shard,
            token: w.token,
            version: w.version,
            value,
            entries,
        };
        match self.carry_out(op)? {
            Done::Written(version) => Ok(version),
            other => panic!("{other:?} does not answer a write"),
        }
    }
}

fn stored(result: StateResult) -> Result<Stored, StoreError> {
    match result? {
        Done::Stored(stored) => Ok(stored),
        other => panic!("{other:?} does not answer a read"),
    }
}

impl StateStore for OneReplica {
    fn open<'a>(
        &'a self,
        grain: &'a GrainId,
        slot: &'a str,
        token: Token,
    ) -> BoxFuture<'a, Result<Stored, StoreError>> {
        Box::pin(async move {
            stored(self.carry_out(Op::Open { grain: grain.clone(), slot: slot.into(), token }))
        })
    }
    fn open_shard<'a>(
        &'a self,
        ty: &'a GrainType,
        shard: ShardId,
        grant: Grant,
        session: SessionId,
    ) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(
            async move { self.carry_out(Op::OpenShard { ty: ty.clone(), shard, grant, session }).map(drop) },
        )
    }
    fn load<'a>(
        &'a self,
        grain: &'a GrainId,
        slot: &'a str,
        shard: ShardId,
        token: Token,
    ) -> BoxFuture<'a, Result<Stored, StoreError>> {
        Box::pin(async move { stored(self.reader.load(grain, slot, shard, token).unwrap()) })
    }
    fn save<'a>(&'a self, write: Write<'a>, value: Bytes) -> BoxFuture<'a, Result<Version, StoreError>> {
        Box::pin(async move { self.write(write, Some(value), None) })
    }
    fn save_listed<'a>(
        &'a self,
        write: Write<'a>,
        value: Bytes,
        entries: Brought,
    ) -> BoxFuture<'a, Result<Version, StoreError>> {
        Box::pin(async move { self.write(write, Some(value), Some(entries)) })
    }
    fn clear<'a>(&'a self, write: Write<'a>) -> BoxFuture<'a, Result<Version, StoreError>> {
        Box::pin(async move { self.write(write, None, None) })
    }
    fn commit(&self, commit: Commit) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move { self.carry_out(Op::Commit(commit)).map(drop) })
    }

    fn has_tables(&self) -> bool {
        true
    }

    fn rows(&self, range: RowRange) -> BoxFuture<'_, Result<RowPage, StoreError>> {
        Box::pin(async move {
            let Found::Rows(page) = self.ask(Query::Rows(range)) else { panic!("another answer") };
            Ok(page)
        })
    }

    fn inbox<'a>(
        &'a self,
        grain: &'a GrainId,
        from: MessageId,
        limit: usize,
    ) -> BoxFuture<'a, Result<Page<Incoming>, StoreError>> {
        Box::pin(async move {
            let query = Query::Inbox { grain: grain.clone(), from, limit, known: None };
            let Found::Inbox(page) = self.ask(query) else { panic!("another answer") };
            Ok(page)
        })
    }

    fn due<'a>(
        &'a self,
        now_ms: u64,
        after: Option<&'a GrainId>,
        limit: usize,
    ) -> BoxFuture<'a, Result<Page<GrainId>, StoreError>> {
        Box::pin(async move {
            let query = Query::Due { now_ms, after: after.cloned(), limit };
            let Found::Due { grains, resume_after } = self.ask(query) else { panic!("another answer") };
            Ok(Page { items: grains, has_more: resume_after.is_some() })
        })
    }

    fn parked<'a>(
        &'a self,
        after: Option<&'a GrainId>,
        limit: usize,
    ) -> BoxFuture<'a, Result<Page<GrainId>, StoreError>> {
        Box::pin(async move {
            let query = Query::Parked { after: after.cloned(), limit };
            let Found::Due { grains, resume_after } = self.ask(query) else { panic!("another answer") };
            Ok(Page { items: grains, has_more: resume_after.is_some() })
        })
    }

    fn slots<'a>(&'a self, ty: &'a GrainType) -> BoxFuture<'a, Result<Vec<String>, StoreError>> {
        Box::pin(async move {
            let query = Query::Slots { ty: ty.clone(), after: None };
            let Found::Slots(mut page) = self.ask(query) else { panic!("another answer") };
            page.items.sort();
            Ok(page.items)
        })
    }

    fn scan(&self, scan: Scan) -> BoxFuture<'_, Result<Page<Scanned>, StoreError>> {
        Box::pin(async move {
            let Found::Scan(page) = self.ask(Query::Scan(scan)) else { panic!("another answer") };
            Ok(page)
        })
    }
}

impl MoveSource for OneReplica {
    fn seal<'a>(
        &'a self,
        target: &'a str,
        only_if_empty: bool,
    ) -> BoxFuture<'a, Result<Option<String>, StoreError>> {
        Box::pin(async move {
            self.apply(&StateCommand::Seal { target: target.into(), only_if_empty });
            Ok(self.reader.moved_to().unwrap())
        })
    }

    fn type_ids(&self) -> BoxFuture<'_, Result<Vec<u64>, StoreError>> {
        Box::pin(async move {
            let Found::TypeIds(ids) = self.ask(Query::TypeIds) else { panic!("another answer") };
            Ok(ids)
        })
    }

    fn floors<'a>(&'a self, ty: &'a GrainType) -> BoxFuture<'a, Result<Floors, StoreError>> {
        Box::pin(async move {
            let Found::Floors(floors) = self.ask(Query::Floors(ty.clone())) else { panic!("another answer") };
            Ok(floors)
        })
    }
}

async fn conforms(make: impl AsyncFn() -> OneReplica) {
    store_suite::run(&make).await;
    store_suite::run_commits(&make).await;
    store_suite::run_tables(&make).await;
    store_suite::run_budgets(&make).await;
    store_suite::run_move_source(&make).await;
}

/// Shows G1a, G8.
#[tokio::test]
async fn the_state_machine_on_redb_conforms() {
    let engine = || buffered(redb_engine(&SimDisk::new()), 1000);
    conforms(async || OneReplica::new(StateGroup::open(engine()).unwrap())).await;
    store_suite::run(async || OneReplica { quota_bytes: None, ..OneReplica::new(fresh()) }).await;
}

/// Every second change makes room for itself.
#[tokio::test]
async fn the_state_machine_on_a_small_memtable_conforms() {
    let engine = || Arc::new(Memtable::over(redb_engine(&SimDisk::new()), 400));
    conforms(async || OneReplica::new(StateGroup::open(engine()).unwrap())).await;
}

/// Shows G1a, G8.
#[tokio::test]
async fn the_state_machine_on_sled_conforms() {
    let temp = tempfile::tempdir().unwrap();
    let made = Mutex::new(0);
    let make = async || {
        *made.lock() += 1;
        let dir = temp.path().join(format!("state-{}", made.lock()));
        OneReplica::new(
            StateGroup::open(engine::open(EngineKind::Sled, real(), &dir, CACHE).unwrap()).unwrap(),
        )
    };
    conforms(&make).await;
}
