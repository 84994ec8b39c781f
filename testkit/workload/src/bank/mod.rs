//! The bank: transactions, sends, repeated requests, a topic and hot grains (G9 to G11).
//!
//! - `orders`: what callers ask for. `callers`: their calls. `journals`: what is read at the end.
//! - `accounts`: the three grain types. `book`: what their turns do.

#[macro_use]
mod accounts;
mod book;
mod callers;
mod journals;
mod orders;

use std::{
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};

use millet::{NodeBuilder, client::Client};
use millet_oracle::{
    bank::{Order, Record},
    history::{Micros, Observed},
};
use tokio::task::JoinSet;

use crate::{Recorder, Stop};

/// A time that all nodes and callers share, and that no fault changes.
#[derive(Clone)]
pub struct TrueTime(pub Arc<dyn Fn() -> Micros + Send + Sync>);

/// The bank's load in one run.
pub struct Bank {
    /// A client for each worker.
    pub ways: Arc<[Client]>,
    /// Writes the history.
    pub recorder: Arc<Recorder>,
    /// The same that the nodes have.
    pub time: TrueTime,
    /// What the callers' choices derive from.
    pub seed: u64,
    /// How many accounts there are; at least [`Bank::BUSY_ACCOUNTS`].
    pub accounts: u64,
    /// How many callers there are. The first only changes hot accounts.
    pub callers: u64,
    /// Mean pause of a caller.
    pub pause: Duration,
    /// After so much time without a fault, every message must have arrived.
    pub recovery: Duration,
    /// Counts the answers of transactions, so that a driver can wait for progress.
    pub committed: AtomicU64,
}

impl Bank {
    /// The first accounts get a large part of all orders, so that transactions conflict.
    pub const BUSY_ACCOUNTS: u64 = 12;

    /// Gives a node the accounts and their topic. It must have a [`Host`](crate::Host) as a resource.
    #[must_use]
    pub fn install(node: NodeBuilder, time: TrueTime) -> NodeBuilder {
        let node = node.resource(time).topics(&[&book::PAYMENTS]);
        node.grain::<accounts::Sharded>().grain::<accounts::Leased>().grain::<accounts::Hot>()
    }

    /// Calls until `stop`, which comes after the last fault. Returns the orders, for [`Bank::read_back`].
    ///
    /// Cancel safety: dropping it leaves calls without an end in the history.
    pub async fn run(self: Arc<Self>, stop: Stop) -> Vec<Order> {
        self.subscribe(&stop).await;
        let callers = (0..self.callers).map(|number| self.clone().caller(number, stop.clone()));
        JoinSet::from_iter(callers).join_all().await.into_iter().flatten().collect()
    }

    fn way(&self, number: u64) -> &Client {
        &self.ways[(number % self.ways.len() as u64) as usize]
    }

    fn record(&self, record: Record) {
        self.recorder.observe(Observed::Bank { record });
    }
}
