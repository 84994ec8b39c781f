//! A grain of which the cluster has one, with state that may lose its last second.

use std::time::Duration;

use millet::all::*;

/// Knows the largest order.
#[derive(Grain)]
#[grain(options = GrainOptions::sharded(1).idle_after(None))]
pub struct Board {
    #[state("record", write_behind(Duration::from_secs(1)))]
    record: Persistent<u64>,
}

#[millet::grain(name = "guide.Board", key = int)]
impl Board {
    /// Notes an order.
    async fn note(&mut self, coins: u64) {
        *self.record = coins.max(*self.record);
    }

    /// Returns the largest order.
    async fn record(&self) -> u64 {
        *self.record
    }
}
