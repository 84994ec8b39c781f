//! The players' calls. Each is repeated until it is answered, so the books are exact.

use std::{
    sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use anyhow::{Result, bail, ensure};
use futures::{StreamExt, TryStreamExt, future::try_join_all, stream};
use millet::{CallError, client::Client, core::Method, prelude::Key};
use millet_kit::{Code, Goods, KitError};
use millet_workload::Dice;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::{
    books::{Books, user},
    game::hero,
};

/// Of one try: longer than a failover.
const DEADLINE: Duration = Duration::from_secs(10);
/// Of all tries of a call, on a busy machine.
const ANSWER_LIMIT: Duration = Duration::from_secs(120);
/// Between two acts of a caller, and between two tries.
const PAUSE: Duration = Duration::from_millis(100);
/// Calls at a time, at most.
const MAX_CALLERS: usize = 32;

pub(super) struct Load {
    ways: Vec<Client>,
    player_count: usize,
    has_once: bool,
    next_id: AtomicU64,
    pub books: Mutex<Books>,
    /// While it is set, every second player does no quests. So not all are hit, however long the bad build runs.
    pub spares_some: AtomicBool,
    pub is_over: AtomicBool,
}

impl Load {
    /// Without `has_once`, orders go to the method that lacks that attribute.
    pub fn new(apis: &[String], player_count: usize, has_once: bool) -> Result<Self> {
        Ok(Self {
            ways: apis.iter().map(|api| Client::connect([api])).collect::<Result<_, _>>()?,
            player_count,
            has_once,
            next_id: 1.into(),
            books: Books::new(player_count).into(),
            spares_some: false.into(),
            is_over: false.into(),
        })
    }

    pub async fn join_all(&self) -> Result<()> {
        self.call_all::<hero::Join>(|| hero::JoinArgs { id: 0 }).await.map(drop)
    }

    /// The goods and the debt of each player.
    pub async fn holdings(&self) -> Result<Vec<(Goods, Goods)>> {
        self.call_all::<hero::Holdings>(|| hero::HoldingsArgs {}).await
    }

    /// Plays until `is_over`.
    pub async fn play(&self, seed: u64) -> Result<()> {
        let caller = async |number| {
            let mut dice = Dice::new(seed, number as u64);
            while !self.is_over.load(Relaxed) {
                self.act(&mut dice).await?;
                sleep(PAUSE).await;
            }
            Ok(())
        };
        try_join_all((0..(self.player_count / 100).clamp(3, MAX_CALLERS)).map(caller)).await.map(drop)
    }

    async fn act(&self, dice: &mut Dice) -> Result<()> {
        let (id, count) = (self.next_id.fetch_add(1, Relaxed), self.player_count as u64);
        let player = dice.below(count) as usize;
        let is_spared = player.is_multiple_of(2) && self.spares_some.load(Relaxed);
        match dice.below(10) {
            0..6 if !is_spared => {
                let paid = self.call::<hero::Quest>(player, || hero::QuestArgs { id }).await??;
                self.books.lock().quest(player, paid);
            }
            0..8 => {
                let seller = (player + 1 + dice.below(count - 1) as usize) % self.player_count;
                // Who spends doubled gold is in debt after the repair.
                let price =
                    if dice.percent(50) { self.books.lock().spendable(player) } else { 1 + dice.below(20) };
                match self
                    .call::<hero::Trade>(player, || hero::TradeArgs { id, seller: user(seller), price })
                    .await?
                {
                    Ok(()) => self.books.lock().trade(player, seller, price),
                    Err(error) => ensure!(error.code == Code::Insufficient, "a trade was refused: {error}"),
                }
            }
            _ => {
                self.buy(id, player).await?;
                // The shop posts an earlier order again, which may be from before the rollback or the repair.
                let (order, player) = {
                    let mut books = self.books.lock();
                    books.order(id, player);
                    books.orders[dice.below(books.orders.len() as u64) as usize]
                };
                self.buy(order, player).await?;
            }
        }
        Ok(())
    }

    async fn buy(&self, order: u64, player: usize) -> Result<()> {
        let answer = if self.has_once {
            self.call::<hero::Buy>(player, || hero::BuyArgs { order }).await
        } else {
            self.call::<hero::BuyWithoutOnce>(player, || hero::BuyWithoutOnceArgs { order }).await
        };
        Ok(answer??)
    }

    async fn call_all<M: Method<Error = KitError>>(&self, args: fn() -> M::Args) -> Result<Vec<M::Res>> {
        let call = async |player| Ok(self.call::<M>(player, args).await??);
        stream::iter(0..self.player_count).map(call).buffered(MAX_CALLERS).try_collect().await
    }

    /// Tries each node in turn until the grain answers.
    async fn call<M: Method<Error = KitError>>(
        &self,
        player: usize,
        args: impl Fn() -> M::Args,
    ) -> Result<Result<M::Res, KitError>> {
        let (key, start, mut way) = (Key::text(&user(player))?, Instant::now(), player);
        loop {
            match self.ways[way % self.ways.len()].call::<M>(key.clone(), args(), DEADLINE).await {
                Ok(value) => return Ok(Ok(value)),
                Err(CallError::App(error)) => return Ok(Err(error)),
                Err(error) if start.elapsed() > ANSWER_LIMIT => bail!("{} of {key}: {error}", M::INFO.name),
                Err(_) => way += 1,
            }
            sleep(PAUSE).await;
        }
    }
}
