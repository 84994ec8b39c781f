//! The bank: transactions, sends, repeated requests, a topic and hot grains (G9 to G11).
//!
//! - `orders`: what callers ask for. `callers`: their calls. `journals`: what is read at the end.
//! - `accounts`: the three grain types. `book`: what their turns do.
//! - `flaky`: the store of a *rush*, which is the load for the queue of commits (Q1 to Q11).

#[macro_use]
mod accounts;
mod book;
mod callers;
mod flaky;
mod journals;
mod orders;

use std::{
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};

use millet::{NodeBuilder, client::Client, world::World};
use millet_oracle::{
    bank::{Order, Record},
    history::{Fault, Micros, Observed},
};
use tokio::task::JoinSet;

use crate::{Recorder, Stop};
use book::RushStore;
use flaky::FlakyStore;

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
    /// How many callers there are. Outside a rush, the first only changes hot accounts.
    pub callers: u64,
    /// Mean pause of a caller.
    pub pause: Duration,
    /// After so much time without a fault, every message must have arrived.
    pub recovery: Duration,
    /// Counts the answers of transactions, so that a driver can wait for progress.
    pub committed: AtomicU64,
    /// Whether all orders meet at a few accounts. The nodes then need [`Bank::prepare_rush`].
    pub is_rush: bool,
}

impl Bank {
    /// The first accounts get a large part of all orders, so that transactions conflict.
    pub const BUSY_ACCOUNTS: u64 = 12;
    /// The accounts and callers of a rush. More callers would mostly wait for locks.
    pub const RUSH_SIZE: (u64, u64) = (36, 2);

    /// Gives a node the accounts and their topic. It must have a [`Host`](crate::Host) as a resource.
    #[must_use]
    pub fn install(node: NodeBuilder, time: TrueTime) -> NodeBuilder {
        let node = node.resource(time).resource(RushStore(None)).topics(&[&book::PAYMENTS]);
        node.grain::<accounts::Sharded>().grain::<accounts::Leased>().grain::<accounts::Hot>()
    }

    /// After [`Bank::install`]: the node reaches the store of these members with delays and losses, and its accounts have
    /// shared readers and a paged table.
    #[must_use]
    pub fn prepare_rush(node: NodeBuilder, world: &World, members: Vec<String>) -> NodeBuilder {
        let store = FlakyStore::new(world, members);
        node.store("default", store.clone()).resource(RushStore(Some(store)))
    }

    /// Calls until `stop`, which comes after the last fault. Returns the orders, for [`Bank::read_back`].
    ///
    /// Cancel safety: dropping it leaves calls without an end in the history.
    pub async fn run(self: Arc<Self>, stop: Stop) -> Vec<Order> {
        self.subscribe(&stop).await;
        let start = self.recorder.now();
        let callers = (0..self.callers).map(|number| self.clone().caller(number, stop.clone()));
        let orders = JoinSet::from_iter(callers).join_all().await.into_iter().flatten().collect();
        if self.is_rush {
            let (kind, target, end) = ("flaky_store".into(), "every worker".into(), self.recorder.now());
            // The oracle checks its effect.
            self.recorder.fault(Fault { kind, target, session: None, start, end, took_effect: true });
        }
        orders
    }

    fn way(&self, number: u64) -> &Client {
        &self.ways[(number % self.ways.len() as u64) as usize]
    }

    fn record(&self, record: Record) {
        self.recorder.observe(Observed::Bank { record });
    }
}
