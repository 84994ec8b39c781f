//! A grain of which the cluster has one, with state that may lose its last second.

use std::time::Duration;

use millet::prelude::*;

/// Knows the largest order.
pub struct Board {
    record: Persistent<u64>,
}

impl Grain for Board {
    type Service = BoardService;
    fn options() -> GrainOptions {
        GrainOptions::sharded(1).idle_after(None)
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { record: c.state::<u64>("record").write_behind(Duration::from_secs(1)) }
    }
    millet::states!(record);
}

#[millet::grain(name = "guide.Board", key = int)]
impl Board {
    /// Notes an order.
    async fn note(&mut self, _ctx: &Ctx<Self>, coins: u64) {
        *self.record = coins.max(*self.record);
    }

    /// Returns the largest order.
    async fn record(&self, _ctx: &Ctx<Self>) -> u64 {
        *self.record
    }
}
