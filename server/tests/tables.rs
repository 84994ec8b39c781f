//! Tables in grains: crashes, moves, panics, other writers, and stores that cannot commit them.

use std::sync::Arc;

use millet::{
    PagedTable, Table,
    core::{
        BoxFuture, Epoch, GrainType, Grant, MemoryStore, SessionId, ShardId,
        store::{Change, Commit, Part, RowRange, StateStore, StoreError, Stored, Token, Version, Write},
    },
    prelude::*,
    rt::Bytes,
    testing::{Cluster, eventually},
};

/// Its key names the store of its state, and that of its tables.
struct Chest {
    count: Box<Persistent<u64>>,
    whole: Table<u64, String>,
    paged: PagedTable<u64, String>,
    turns: u64,
}

impl Grain for Chest {
    type Service = ChestService;
    millet::states!(count, whole, paged);
    millet::migrates!(turns);
    fn create(c: &mut Create<'_, Self>) -> Self {
        let Key::Text(key) = c.key().clone() else { unreachable!("its keys are texts") };
        let (states, tables) = key.split_once(' ').expect("two stores");
        let (whole, paged) = (c.table_in(tables, "whole"), c.paged_table_in(tables, "paged"));
        Self { count: Box::new(c.state_in(states, "count")), whole, paged, turns: 0 }
    }
}

#[millet::grain(name = "test.Chest", key = text)]
impl Chest {
    /// Changes all three, and returns how many such turns its memory has seen.
    async fn put(&mut self, _: &Ctx<Self>, item: String) -> Result<u64, PlatformError> {
        **self.count += 1;
        self.whole.insert(**self.count, item.clone());
        self.paged.insert(**self.count, item.clone()).await?;
        assert!(item != "bomb", "this test panics on purpose");
        self.turns += 1;
        Ok(self.turns)
    }

    async fn refill(&mut self, _: &Ctx<Self>, rows: u64) -> Result<(), PlatformError> {
        self.paged.clear().await?;
        self.paged.insert_all((0..rows).map(|key| (key, String::new()))).await
    }

    async fn counts(&self, _: &Ctx<Self>) -> Result<(u64, usize, usize), PlatformError> {
        Ok((**self.count, self.whole.iter().count(), self.paged.range(.., 99).await?.len()))
    }

    async fn token(&self, ctx: &Ctx<Self>) -> (Epoch, SessionId) {
        (ctx.epoch(), ctx.session())
    }

    async fn wander(&mut self, ctx: &Ctx<Self>) -> bool {
        ctx.migrate()
    }
}

/// A store with only the released methods.
#[derive(Default)]
struct Plain(MemoryStore);

type Answer<'a, T> = BoxFuture<'a, Result<T, StoreError>>;

impl StateStore for Plain {
    fn open<'a>(&'a self, grain: &'a GrainId, slot: &'a str, token: Token) -> Answer<'a, Stored> {
        self.0.open(grain, slot, token)
    }
    fn open_shard<'a>(
        &'a self,
        ty: &'a GrainType,
        shard: ShardId,
        grant: Grant,
        by: SessionId,
    ) -> Answer<'a, ()> {
        self.0.open_shard(ty, shard, grant, by)
    }
    fn load<'a>(
        &'a self,
        grain: &'a GrainId,
        slot: &'a str,
        shard: ShardId,
        token: Token,
    ) -> Answer<'a, Stored> {
        self.0.load(grain, slot, shard, token)
    }
    fn save<'a>(&'a self, write: Write<'a>, value: Bytes) -> Answer<'a, Version> {
        self.0.save(write, value)
    }
    fn clear<'a>(&'a self, write: Write<'a>) -> Answer<'a, Version> {
        self.0.clear(write)
    }
}

async fn start(nodes: usize) -> (Cluster, Arc<MemoryStore>) {
    let store = Arc::new(MemoryStore::new());
    let own = store.clone();
    let started = Cluster::start(nodes, move |node| {
        node.grain::<Chest>().store("own", own.clone()).store("plain", Arc::new(Plain::default()))
    });
    (started.await.expect("it starts"), store)
}

fn grain(stores: &str) -> GrainId {
    GrainId::new(GrainType::new("test.Chest").expect("a name"), Key::text(stores).expect("a key"))
}

#[tokio::test(start_paused = true)]
async fn rows_outlive_a_crash_and_a_move_but_not_the_panic_of_their_turn() {
    let (mut cluster, _) = start(3).await;
    let [first, chest] =
        [0, 1].map(|node| cluster.node(node).get::<ChestService>(grain("default default").key));
    assert_eq!(first.put("axe".into()).await, Ok(1));
    cluster.crash(0);
    assert_eq!(eventually(async || chest.counts().await.ok()).await, (1, 1, 1));
    assert_eq!(chest.put("bomb".into()).await.unwrap_err().ran(), Ran::Yes);
    assert_eq!(chest.put("bow".into()).await, Ok(1));

    let (_, before) = chest.token().await.unwrap();
    assert_eq!(chest.wander().await, Ok(true));
    eventually(async || chest.token().await.ok().filter(|(_, session)| *session != before)).await;
    assert_eq!(chest.put("cap".into()).await, Ok(2), "the image was used");
    assert_eq!(chest.counts().await, Ok((3, 3, 3)));
}

/// Shows G8.
#[tokio::test(start_paused = true)]
async fn g8_rows_and_states_are_stored_together_or_not_at_all() {
    for fenced in ["count", "whole", "paged"] {
        let (cluster, store) = start(1).await;
        let chest = cluster.get::<ChestService>(grain("own own").key);
        chest.put("axe".into()).await.unwrap();
        let (epoch, session) = chest.token().await.unwrap();
        let newer = Token { epoch: Epoch { activation: u32::MAX, ..epoch }, session };
        store.open(&grain("own own"), fenced, newer).await.unwrap();
        assert!(chest.put("bow".into()).await.is_err());
        assert_eq!(chest.counts().await, Ok((1, 1, 1)), "{fenced}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_reader_that_finds_another_version_ends_the_activation() {
    let ((cluster, store), grain) = (start(1).await, &grain("own own"));
    let chest = cluster.get::<ChestService>(grain.key.clone());
    chest.put("axe".into()).await.unwrap();
    let (epoch, session) = chest.token().await.unwrap();
    let Stored { version, value } = store.look(grain, "paged").await.unwrap();
    let write = Write { grain, slot: "paged", shard: None, token: Token { epoch, session }, version };
    store.commit(Commit::new(vec![Part::new(write, Change::Save(value.unwrap()))]).unwrap()).await.unwrap();

    let said = chest.counts().await.unwrap_err().to_string();
    assert!(said.contains("version 2 in its store, and 1 in this activation"), "{said}");
    assert_eq!(chest.counts().await, Ok((1, 1, 1)));
    assert!(chest.token().await.unwrap().0 > epoch);
}

#[tokio::test(start_paused = true)]
async fn stores_that_cannot_commit_the_rows_are_refused() {
    let (cluster, _) = start(1).await;
    let [split, plain] =
        ["default own", "plain plain"].map(|stores| cluster.get::<ChestService>(grain(stores).key));
    for (chest, words) in [
        (&split, r#"was not saved: invalid commit: "count" and "whole" are in different stores"#),
        (&plain, r#"the store "plain" cannot keep table "whole""#),
    ] {
        let said = chest.put("axe".into()).await.unwrap_err().to_string();
        assert!(said.contains(words), "{said}");
    }
    assert_eq!(split.counts().await, Ok((0, 0, 0)));
}

#[tokio::test(start_paused = true)]
async fn the_rows_of_a_cleared_table_are_removed_after_the_reply() {
    let ((cluster, store), grain) = (start(1).await, &grain("own own"));
    let chest = cluster.get::<ChestService>(grain.key.clone());
    let has_rows = async || !store.rows(RowRange::all(grain, "paged")).await.unwrap().rows.items.is_empty();
    chest.refill(2500).await.unwrap();
    chest.refill(0).await.unwrap();
    assert_eq!((chest.counts().await, has_rows().await), (Ok((0, 0, 0)), true));
    eventually(async || (!has_rows().await).then_some(())).await;
    chest.refill(2).await.unwrap();
    assert_eq!(chest.counts().await, Ok((0, 0, 2)));
}
