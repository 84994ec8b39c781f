//! The topics of the tests, and a grain that publishes and subscribes. docs/topics.md quotes this file.

use std::{cell::Cell, ops::Range, time::Duration};

use millet::{
    NodeBuilder,
    prelude::*,
    testing::eventually,
    topics::{Batch, GrainChange, Start, Topic, TopicCtx},
};
use serde::{Deserialize, Serialize};

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Trade {
    pub price: u64,
}

pub const TRADES: Topic<Trade> = Topic::new("trades").partitions(2).outside_readers().outside_publishers();
pub const RECENT: Topic<Trade> = Topic::new("recent").keep_bytes(6400).keep_for(Duration::from_secs(60));

pub fn node(builder: NodeBuilder) -> NodeBuilder {
    builder.grain::<Trader>().topics(&[&TRADES, &RECENT])
}

pub const CHANGES: Topic<GrainChange> = Topic::new("changes");
const DAY: Duration = Duration::from_secs(24 * 3600);

thread_local! {
    /// For the nodes that this thread builds.
    pub static PUBLISHES_CHANGES: Cell<bool> = const { Cell::new(false) };
}

/// With prices of three digits, each counts 64 bytes.
pub fn axes(prices: Range<u64>) -> Vec<(&'static str, Trade)> {
    prices.map(|price| ("axe", Trade { price })).collect()
}

/// Waits until the trader has got or missed so many messages.
pub async fn seen(trader: &TraderRef, count: u64) -> Book {
    eventually(async || {
        trader.book().await.ok().filter(|book| book.missed + book.prices.len() as u64 >= count)
    })
    .await
}

#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Book {
    pub sold: Vec<u64>,
    pub prices: Vec<u64>,
    pub missed: u64,
    refused_price: Option<u64>,
}

pub struct Trader {
    book: Persistent<Book>,
}

impl Grain for Trader {
    type Service = TraderService;
    fn options() -> GrainOptions {
        let options = GrainOptions::default().message_tries(2);
        if !PUBLISHES_CHANGES.get() {
            return options;
        }
        options.history(30 * DAY).publishes_changes(&CHANGES)
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { book: c.state("book") }
    }
    millet::states!(book);
}

#[millet::grain(name = "topics.Trader", key = int)]
impl Trader {
    async fn sell(&mut self, ctx: &Ctx<Self>, item: String, price: u64) -> Result<(), PlatformError> {
        ctx.topic(&TRADES).publish(item, &Trade { price })?;
        self.book.sold.push(price);
        Ok(())
    }

    async fn watch(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.topic(&TRADES).subscribe::<trader::OnTrades>(Start::Next).await
    }

    async fn on_trades(&mut self, batch: Batch<Trade>) {
        self.book.missed += batch.missed;
        self.book.prices.extend(batch.messages.iter().map(|message| message.value.price));
    }

    async fn unwatch(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.topic(&TRADES).unsubscribe()
    }

    async fn plan_sales(&mut self, ctx: &Ctx<Self>, count: u64) -> Result<(), PlatformError> {
        let later = ctx.send_after::<TraderService>(ctx.int_key(), Duration::from_secs(3600));
        (0..count).try_for_each(|price| later.sell("axe".into(), price))
    }

    #[transaction]
    async fn sell_if_even(&mut self, ctx: &Ctx<Self>, price: u64) -> Result<(), CallError<String>> {
        self.sell(ctx, "axe".into(), price).await?;
        if price.is_multiple_of(2) { Ok(()) } else { Err(CallError::App("odd".into())) }
    }

    async fn watch_recent(
        &mut self,
        ctx: &Ctx<Self>,
        refused_price: Option<u64>,
    ) -> Result<(), PlatformError> {
        self.book.refused_price = refused_price;
        ctx.topic(&RECENT).batches_of(10).subscribe::<trader::OnRecent>(Start::First).await
    }

    async fn on_recent(&mut self, trades: Batch<Trade>) -> Result<(), String> {
        let is_refused =
            trades.messages.iter().any(|message| Some(message.value.price) == self.book.refused_price);
        self.on_trades(trades).await;
        if is_refused { Err("refused".into()) } else { Ok(()) }
    }

    async fn watch_wrongly(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.topic(&TRADES).subscribe::<trader::OnWords>(Start::First).await
    }

    async fn on_words(&mut self, _ctx: &Ctx<Self>, words: Batch<String>) {
        self.book.missed += words.missed;
    }

    async fn book(&self, _ctx: &Ctx<Self>) -> Book {
        self.book.clone()
    }
}
