//! A grain that takes its memory and its timer along when it moves.

use std::time::Duration;

use millet::prelude::*;

/// One lot. Only the sale is stored; bids are too many for that.
pub struct Auction {
    bids: Vec<u64>,
    sold_for: Persistent<Option<u64>>,
}

impl Grain for Auction {
    type Service = AuctionService;
    fn options() -> GrainOptions {
        GrainOptions::default().placed(Placement::LeastLoaded).versions(1..=2)
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { bids: Vec::new(), sold_for: c.state("sold_for") }
    }
    millet::states!(sold_for);
    millet::migrates!(bids);
}

#[millet::grain(name = "guide.Auction", key = int)]
impl Auction {
    /// Takes a bid. The lot is sold after a minute without another.
    async fn bid(&mut self, ctx: &Ctx<Self>, coins: u64) -> Result<(), String> {
        let minute = Duration::from_secs(60);
        ctx.method_timer::<auction::Sell>("hammer", auction::SellArgs {}, minute, None)
            .map_err(|e| e.to_string())?;
        self.bids.push(coins);
        Ok(())
    }

    /// Sells for the highest bid.
    async fn sell(&mut self, _ctx: &Ctx<Self>) {
        *self.sold_for = self.bids.iter().max().copied();
    }

    /// Says what it was sold for.
    async fn price(&self, _ctx: &Ctx<Self>) -> Option<u64> {
        *self.sold_for
    }
}
