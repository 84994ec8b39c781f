//! Reads of a paged table while its commits are under way. All times are simulated.

use std::{
    cell::Cell,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use bytes::Bytes;
use futures::future::{BoxFuture, join, join_all};
use millet::{
    PagedTable, Table,
    core::{
        GrainId, GrainType, Grant, MemoryStore, SessionId, ShardId,
        store::{Commit, RowPage, RowRange, StateStore, StoreError, Stored, Token, Version, Write},
    },
    prelude::*,
    testing::{Cluster, StoreFault, Writes, grain_id, pass},
};
use xxhash_rust::xxh3::xxh3_64;

use crate::stage::SECOND;

thread_local! {
    static IS_HOT: Cell<bool> = const { Cell::new(true) };
    static READ_ERROR: Cell<Option<String>> = const { Cell::new(None) };
}

/// Does the same with both tables, and compares what they return.
struct Twins {
    whole: Table<u32, u32>,
    paged: PagedTable<u32, u32>,
}

impl Grain for Twins {
    type Service = TwinsService;
    fn options() -> GrainOptions {
        if IS_HOT.get() { GrainOptions::default().hot() } else { GrainOptions::default() }
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { whole: c.table("whole"), paged: c.paged_table("paged").cache_bytes(700) }
    }
    millet::states!(whole, paged);
}

#[millet::grain(name = "test.Twins", key = int)]
impl Twins {
    /// Makes a change and some reads, which follow from the seed.
    async fn shuffle(&mut self, _: &Ctx<Self>, seed: u32) -> Result<(), PlatformError> {
        let [kind, key, other, limit, ..] =
            xxh3_64(&seed.to_le_bytes()).to_le_bytes().map(|byte| u32::from(byte % 32));
        let (Self { whole, paged }, limit) = (self, limit as usize % 8);
        match kind {
            0 => _ = (whole.clear(), paged.clear().await?),
            1..8 => assert_eq!(paged.remove(&key).await?, whole.remove(&key)),
            8..12 => {
                paged.remove_all(key..key + 6).await?;
                whole.retain(|own, _| !(key..key + 6).contains(own));
            }
            12..20 => {
                paged.insert_all((key..key + 6).map(|key| (key, seed))).await?;
                whole.extend((key..key + 6).map(|key| (key, seed)));
            }
            _ => assert_eq!(paged.insert(key, seed).await?, whole.insert(key, seed)),
        }
        assert_eq!((paged.len(), paged.get(&other).await?.as_ref()), (whole.len(), whole.get(&other)));
        let rows = || whole.range(other..other + 12).map(|(key, value)| (*key, *value));
        assert_eq!(paged.range(other..other + 12, limit).await?, Vec::from_iter(rows().take(limit)));
        assert_eq!(
            paged.range_rev(other..other + 12, limit).await?,
            Vec::from_iter(rows().rev().take(limit))
        );
        Ok(())
    }

    /// Every fifth is rolled back.
    #[transaction]
    async fn atomic(&mut self, ctx: &Ctx<Self>, seed: u32) -> Result<(), CallError<String>> {
        self.shuffle(ctx, seed).await?;
        if seed.is_multiple_of(5) { Err(CallError::App("no".into())) } else { Ok(()) }
    }

    /// Adds these keys, or clears the table if there are none. Returns the lowest key that it had.
    async fn fill(&mut self, _: &Ctx<Self>, start: u32, end: u32) -> Result<Option<u32>, PlatformError> {
        let lowest = self.paged.range(.., 1).await?.pop().map(|(key, _)| key);
        match start == end {
            true => self.paged.clear().await?,
            false => self.paged.insert_all((start..end).map(|key| (key, 0))).await?,
        }
        Ok(lowest)
    }

    /// Notes its error, because the caller hears only that of the commit.
    async fn read_late(&mut self, _: &Ctx<Self>) -> Result<(), PlatformError> {
        pass(SECOND).await;
        READ_ERROR.set(self.paged.range(.., 1).await.err().map(|error| error.to_string()));
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_read_after_a_failed_commit_names_that_failure() {
    let cluster = Cluster::start(1, |node| node.grain::<Twins>()).await.unwrap();
    let twins = cluster.get::<TwinsService>(1);
    twins.fill(5, 6).await.unwrap();
    cluster.slow_store(SECOND / 10);
    let refusal = StoreFault::Refuse(StoreError::Invalid("not today".into()));
    let _trap = cluster.inject(Writes::of::<TwinsService>(1), refusal);
    let (filled, read) = join(twins.fill(1, 2), twins.read_late()).await;
    assert!(filled.is_err() && read.is_err());
    let said = READ_ERROR.take().unwrap();
    assert!(
        ["an earlier commit", "not today", "Call again"].iter().all(|part| said.contains(part)),
        "{said}"
    );
    assert_eq!(twins.fill(7, 8).await, Ok(Some(5)));
}

#[tokio::test(start_paused = true)]
async fn q11_reads_see_staged_rows_and_do_not_wait_for_their_commits() {
    for is_hot in [true, false] {
        IS_HOT.set(is_hot);
        let (cluster, store) = start(3).await;
        let twins = cluster.get::<TwinsService>(1);
        let turn = async |seed| match is_hot {
            true => twins.shuffle(seed).await.map_err(|error| error.to_string()),
            false => match twins.atomic(seed).await {
                Err(CallError::App(_)) => Ok(()),
                heard => heard.map_err(|error| error.to_string()),
            },
        };
        for round in 0..10 {
            let heard = join_all((0..100).map(|seed| turn(100 * round + seed))).await;
            assert_eq!(heard.into_iter().find(Result::is_err), None);
        }
        let commits = store.look(&grain_id::<TwinsService>(1), "paged").await.unwrap().version.0;
        assert!((10..250).contains(&commits), "{commits}");
    }
}

#[tokio::test(start_paused = true)]
async fn staged_rows_of_a_large_table_do_not_outlive_its_clearing() {
    let (cluster, _) = start(500).await;
    let twins = cluster.get::<TwinsService>(1);
    let fills = [(10, 1500), (5, 6), (0, 0), (70, 80), (60, 61), (0, 0), (0, 0)];
    let lowest = join_all(fills.map(|(start, end)| twins.fill(start, end))).await;
    assert_eq!(lowest, [None, Some(10), Some(5), None, Some(70), Some(60), None].map(Ok));
}

async fn start(page_rows: usize) -> (Cluster, Arc<Distant>) {
    let store = Arc::new(Distant { store: MemoryStore::default(), page_rows, has_late_answer: false.into() });
    let shared = store.clone();
    let cluster = Cluster::start(1, move |node| node.grain::<Twins>().store("default", shared.clone())).await;
    (cluster.expect("a node starts"), store)
}

/// A store whose pages are old when they arrive. A read can also see every second commit before that is answered.
struct Distant {
    store: MemoryStore,
    page_rows: usize,
    has_late_answer: AtomicBool,
}

type Answer<'a, T> = BoxFuture<'a, Result<T, StoreError>>;

macro_rules! unchanged {
    ($method:ident<$a:lifetime>($($name:ident: $ty:ty),*) -> $answer:ty) => {
        fn $method<$a>(&$a self, $($name: $ty),*) -> Answer<$a, $answer> {
            self.store.$method($($name),*)
        }
    };
}

impl StateStore for Distant {
    fn commit(&self, commit: Commit) -> Answer<'_, ()> {
        Box::pin(async {
            pass(SECOND / 10).await;
            self.store.commit(commit).await?;
            if self.has_late_answer.fetch_not(Relaxed) {
                pass(SECOND / 10).await;
            }
            Ok(())
        })
    }
    fn rows(&self, range: RowRange) -> Answer<'_, RowPage> {
        Box::pin(async move {
            let page = self.store.rows(RowRange { limit: range.limit.min(self.page_rows), ..range }).await;
            pass(SECOND * 3 / 1000).await;
            page
        })
    }
    fn has_tables(&self) -> bool {
        true
    }
    unchanged!(open<'a>(grain: &'a GrainId, slot: &'a str, token: Token) -> Stored);
    unchanged!(open_shard<'a>(ty: &'a GrainType, shard: ShardId, grant: Grant, by: SessionId) -> ());
    unchanged!(load<'a>(grain: &'a GrainId, slot: &'a str, shard: ShardId, token: Token) -> Stored);
    unchanged!(look<'a>(grain: &'a GrainId, slot: &'a str) -> Stored);
    unchanged!(save<'a>(write: Write<'a>, value: Bytes) -> Version);
    unchanged!(clear<'a>(write: Write<'a>) -> Version);
}
