//! A grain with a resource, a timer, and slow work beside its turns.

use std::{sync::Arc, time::Duration};

use millet::prelude::*;

/// Asks for the price of a coin, and blocks its thread meanwhile: a database, say.
pub struct PriceFeed(pub Box<dyn Fn() -> u64 + Send + Sync>);

/// Knows the latest price.
pub struct Exchange {
    feed: Arc<PriceFeed>,
    price: Option<u64>,
}

impl Grain for Exchange {
    type Service = ExchangeService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { feed: c.resource(), price: None }
    }
    async fn activate(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        ctx.timer(Duration::ZERO, Some(Duration::from_secs(5)), |exchange, ctx| {
            Box::pin(async move { exchange.refresh(ctx) })
        });
        Ok(())
    }
}

impl Exchange {
    fn refresh(&self, ctx: &Ctx<Self>) {
        let feed = Arc::clone(&self.feed);
        ctx.spawn_blocking(move || (feed.0)(), |exchange, _ctx, price| exchange.price = Some(price));
    }
}

#[millet::grain(name = "guide.Exchange", key = text)]
impl Exchange {
    /// Returns the latest price, if one is known.
    async fn price(&self, _ctx: &Ctx<Self>) -> Option<u64> {
        self.price
    }
}
