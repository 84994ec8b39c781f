//! Member processes that sync every write, and the workers that host the accounts.

use std::{
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use millet::Node;
use millet_runtime::commit::Counter;

use super::{
    grain::{Account, AccountService, EVENTS, IS_HOT},
    load::wait,
    task::Runner,
};
use crate::{child::Child, floors::sql::Copies, host::Members, node::with_node, row::Figures};

/// A count that stands still for so long has lost something.
const PATIENCE: Duration = Duration::from_secs(30);

/// Where and how the accounts run. There are three members, unless it says otherwise.
#[derive(Clone, Copy, PartialEq)]
pub enum Hosting {
    /// In the callers' process.
    Local,
    /// The same, as hot grains.
    Hot,
    /// The same as `Local`, with the topic.
    WithTopic,
    /// In place of accounts, the callers' process hosts grains with stored tasks.
    WithTasks,
    /// In so many other processes, with a member for each copy.
    Apart(usize, Copies),
}

impl Hosting {
    /// The variant *remote* of a row.
    pub const REMOTE: Self = Self::Apart(2, Copies::Three);
}

/// A running cluster.
pub struct Bank {
    pub node: Arc<Node>,
    hosts: Vec<Child>,
    members: Members,
}

impl Bank {
    /// Starts a cluster, and runs `work` on a thread that may block.
    pub fn run(
        hosting: Hosting,
        work: impl FnOnce(&mut Self) -> Result<Figures> + Send + 'static,
    ) -> Result<Figures> {
        IS_HOT.store(hosting == Hosting::Hot, Ordering::Relaxed);
        let members = if matches!(hosting, Hosting::Apart(_, Copies::One)) {
            Members::one()?
        } else {
            Members::three()?
        };
        let worker = members.worker("callers");
        let (worker, hosts) = match hosting {
            Hosting::Local | Hosting::Hot => (worker.grain::<Account>(), Vec::new()),
            Hosting::WithTopic => (worker.grain::<Account>().topics(&[&EVENTS]), Vec::new()),
            Hosting::WithTasks => (worker.grain::<Runner>(), Vec::new()),
            Hosting::Apart(hosts, _) => {
                let hosts = (0..hosts).map(|n| members.accounts_process(&format!("host{n}")));
                (worker, hosts.collect::<Result<_>>()?)
            }
        };
        with_node(worker, move |node| async move {
            tokio::task::spawn_blocking(move || work(&mut Self { node, hosts, members })).await?
        })
    }

    /// The ids of the other processes.
    pub fn pids(&self) -> Vec<u32> {
        self.hosts.iter().map(Child::pid).chain(self.members.pids()).collect()
    }

    /// Adds to the accounts `0..keys`, and returns their balances.
    pub fn add_to_all(&self, keys: u64, amount: u64) -> Result<Vec<u64>> {
        let add = |key: u64| async move { self.node.get::<AccountService>(key).add(amount).await };
        Ok(wait(stream::iter(0..keys).map(add).buffered(256).try_collect())?)
    }

    /// The messages whose effect is stored, on all workers.
    pub fn taken(&mut self) -> Result<u64> {
        self.count(Counter::Taken, "taken")
    }

    /// The repeated attempts of transactions, on all workers.
    pub fn repeated(&mut self) -> Result<u64> {
        self.count(Counter::Repeated, "repeated")
    }

    fn count(&mut self, counter: Counter, word: &str) -> Result<u64> {
        self.hosts.iter_mut().try_fold(self.node.runtime().commits().read(counter), |sum, host| {
            Ok(sum + host.ask(word)?.parse::<u64>()?)
        })
    }
}

/// Waits until a rising count is exactly `goal`.
pub fn reach(what: &str, goal: u64, mut read: impl FnMut() -> Result<u64>) -> Result<()> {
    let (mut last, mut since) = (0, Instant::now());
    loop {
        let count = read()?;
        if count == goal {
            return Ok(());
        } else if count > last {
            (last, since) = (count, Instant::now());
        }
        ensure!(count < goal && since.elapsed() < PATIENCE, "{what} is {count}, and should be {goal}");
        std::thread::sleep(Duration::from_millis(10)); // tidy: sleep: polls seldom, because its CPU time is measured too
    }
}
