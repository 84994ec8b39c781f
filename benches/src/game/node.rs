//! Millet's server: the kit, one grain of the game's own, and one node with all roles.

use std::{path::Path, sync::Arc};

use anyhow::Context as _;
use millet::{Node, all::*};
use millet_kit::{
    Goods, Kit,
    rank::{Board, RankService},
    wallet::WalletService,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::counts::Counters;
use crate::{child, host, node::with_node_in};

/// The game's one leaderboard.
pub const BOARD: &str = "weekly";

/// What the node's process is told. A restart uses the same.
#[derive(Serialize, Deserialize)]
pub struct Setup {
    pub dir: String,
    pub peer: String,
    pub clients: String,
    pub store: Store,
}

/// Where the grains keep their state.
#[derive(Serialize, Deserialize)]
pub enum Store {
    BuiltIn,
    /// The server's URL.
    Postgres(String),
    /// In memory, where each operation is counted.
    Counted,
}

/// Runs the node until the parent ends. Told `counts`, it says them. Told anything else, it says its session.
pub fn run(setup: &str) -> anyhow::Result<()> {
    let (told, Setup { dir, peer, clients, store }) =
        (child::end_with_parent(), serde_json::from_str(setup)?);
    let mut config = host::settings(Path::new(&dir), &peer, &[]);
    config.node.roles = ["meta", "worker", "gateway"].map(String::from).into();
    config.node.client_listen = clients;
    if let Store::Postgres(url) = &store {
        config.node.state_store = url.as_str().into();
    }
    let kit =
        Kit::new().accounts().signups_per_address(u32::MAX).board(BOARD, Board::best()).wallets().chat();
    let mut builder = kit.install(Node::builder().config(config)).grain::<Hero>();
    let counters = matches!(store, Store::Counted).then(Arc::<Counters>::default);
    if let Some(counters) = &counters {
        builder = builder.store("default", counters.clone());
    }
    let of_tasks = counters.clone();
    let count_tasks = |world: &mut _| of_tasks.into_iter().for_each(|counters| counters.count_tasks(world));
    with_node_in(builder, count_tasks, |node| async move {
        child::say_ready("")?;
        let answer = move |line: String| match counters.as_ref().filter(|_| line == "counts") {
            Some(counters) => child::say_ready(&serde_json::to_string(&counters.read(&node))?),
            None => child::say_ready(&node.directory().living_session().context("no session")?.0.to_string()),
        };
        tokio::task::spawn_blocking(move || told.into_iter().try_for_each(answer)).await?
    })
}

/// A player's own grain.
#[derive(Grain)]
pub struct Hero {
    #[state("save")]
    save: Persistent<Value>,
}

#[millet::grain(name = "game.Hero", key = text)]
impl Hero {
    #[client]
    async fn score(&mut self, ctx: &Ctx<Self>, points: i64) -> CallResult<()> {
        let submitted = ctx.get::<RankService>(BOARD).submit(ctx.text_key().to_owned(), points).await;
        Ok(submitted.map(drop).map_err(|error| error.to_string())?)
    }

    #[client]
    async fn earn(&mut self, ctx: &Ctx<Self>) -> CallResult<()> {
        let credited = ctx.get::<WalletService>(ctx.text_key()).credit(Goods::from([("gold", 1)])).await;
        Ok(credited.map(drop).map_err(|error| error.to_string())?)
    }

    #[client]
    async fn save(&mut self, value: Value) {
        *self.save = value;
    }

    #[client]
    async fn load(&self) -> Value {
        (*self.save).clone()
    }
}
