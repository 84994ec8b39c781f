//! The one grain of these tests, with a turn of each kind.

use std::{
    cell::Cell,
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use millet::{prelude::*, testing::*};
use serde::{Deserialize, Serialize};
use serde_json::Value;

thread_local! {
    /// Of the nodes that this test starts.
    pub static OPTIONS: Cell<fn() -> GrainOptions> = Cell::new(GrainOptions::default);
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Bag {
    gold: u64,
    items: BTreeMap<String, Vec<String>>,
}

#[derive(Serialize, Deserialize)]
pub struct Sheet {
    bag: Bag,
    x: u32,
}

pub struct Hero {
    bag: Persistent<Bag>,
    x: u32,
    computed: AtomicU64,
}

impl Grain for Hero {
    type Service = HeroService;
    fn options() -> GrainOptions {
        OPTIONS.get()()
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { bag: c.state("bag"), x: 0, computed: 0.into() }
    }
    millet::states!(bag);
}

#[millet::grain(name = "game.Hero", key = int)]
impl Hero {
    #[view]
    async fn sheet(&self) -> Sheet {
        Sheet { bag: self.bag.clone(), x: self.x }
    }

    async fn earn(&mut self) {
        self.bag.gold += 1; // Saved, and then shown.
    }

    #[view(room = "party:{key}")]
    async fn place(&self, _: &Ctx<Self>) -> Result<u32, String> {
        self.computed.fetch_add(1, Relaxed);
        if self.x == 13 { Err("hidden".into()) } else { Ok(self.x) }
    }

    async fn computed(&self, _: &Ctx<Self>) -> u64 {
        self.computed.load(Relaxed)
    }

    #[client(open)]
    async fn enter(&self, ctx: &Ctx<Self>, user: u64) -> Result<(), PlatformError> {
        ctx.client().login(user).await
    }

    async fn walk(&mut self, _: &Ctx<Self>, x: u32) {
        self.x = x;
    }

    async fn put(&mut self, _: &Ctx<Self>, name: String, items: Vec<String>) {
        self.bag.items.insert(name, items);
        self.bag.items.retain(|_, items| !items.is_empty());
    }

    /// Walks in a timer, or earns without an `x`.
    async fn later(&self, ctx: &Ctx<Self>, x: Option<u32>) {
        ctx.timer(Duration::from_millis(1), None, move |hero, _| {
            match x {
                Some(x) => hero.x = x,
                None => hero.bag.gold += 1,
            }
            Box::pin(async {})
        });
    }

    async fn mail(&mut self, ctx: &Ctx<Self>, to: u64) -> Result<(), PlatformError> {
        ctx.send::<HeroService>(to).earn()?;
        Ok(())
    }

    /// It is taken back if it gives more than one coin.
    #[transaction]
    async fn give(&mut self, ctx: &Ctx<Self>, to: u64, gold: u64) -> Result<(), CallError<String>> {
        ctx.get::<HeroService>(to).receive(gold).await?;
        pass(Duration::from_millis(50)).await;
        if gold > 1 { Err(CallError::App("too much".into())) } else { Ok(()) }
    }

    #[transaction]
    async fn receive(&mut self, _: &Ctx<Self>, gold: u64) -> Result<(), String> {
        self.bag.gold += gold;
        Ok(())
    }
}

pub async fn start(nodes: usize) -> Cluster {
    Cluster::start(nodes, |node| node.grain::<Hero>()).await.expect("starts")
}

pub async fn enter(cluster: &Cluster, node: usize, user: u64) -> Player {
    let player = cluster.player(node);
    eventually(async || player.call("game.Hero.enter", json!({ "user": user })).await.ok()).await;
    player
}

/// The player of hero 1, and his sheet.
pub async fn owner(cluster: &Cluster, node: usize) -> (Player, WatchedView) {
    let player = enter(cluster, node, 1).await;
    let sheet = player.watch("game.Hero.sheet").await.expect("his own");
    (player, sheet)
}

/// Before the gateway's periodic read, on the paused clock.
pub async fn soon<T>(work: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(20), work).await.expect("the view is current")
}

pub async fn stays(view: &mut WatchedView) {
    assert_eq!(tokio::time::timeout(Duration::from_secs(1), view.next()).await.ok(), None);
}

pub fn gold(sheet: &Value) -> u64 {
    sheet["bag"]["gold"].as_u64().expect("a sheet")
}
