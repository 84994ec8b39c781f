//! The driver's calls, its books, and its verdict on a restored bank.

use std::{
    cell::{Cell, RefCell},
    fmt::Debug,
    time::Duration,
};

use anyhow::{Result, bail};
use futures::future::try_join_all;
use millet::{CallError, client::Client, core::Method, prelude::Key, world::OsClock};
use millet_core::Clock as _;
use tokio::time::{Instant, interval, sleep};

use super::bank::{ACCOUNTS, SCRIBBLE_BYTES, TELLERS, Transfer, account, teller};

/// Of one try: longer than a failover.
const DEADLINE: Duration = Duration::from_secs(15);
/// Of all tries of a call, on a busy machine.
const ANSWER_LIMIT: Duration = Duration::from_secs(120);
/// Between two calls of a teller.
const PAUSE: Duration = Duration::from_millis(20);

/// When a transfer was first tried, and when it was acknowledged.
#[derive(Clone, Copy)]
struct Times {
    began_ms: u64,
    acknowledged_ms: Option<u64>,
}

/// What is wrong with a restored bank.
pub(super) struct Verdict {
    /// The balances that do not follow from the tellers' counts.
    pub wrong_sums: u64,
    /// The transfers that are missing or there, and should not be at that time.
    pub misplaced: u64,
    /// By teller.
    pub counts: Vec<u64>,
    /// When the oldest lost transfer was acknowledged.
    pub oldest_lost_ms: Option<u64>,
}

pub(super) struct Load {
    seed: u64,
    ways: Ways,
    /// By teller.
    books: RefCell<Vec<Vec<Times>>>,
}

/// Connections to the workers of one cluster.
pub(super) struct Ways {
    clients: Vec<Client>,
    failures: Cell<u64>,
}

impl Ways {
    pub fn to(apis: &[String]) -> Result<Self> {
        let clients = apis.iter().map(|api| Client::connect([api])).collect::<Result<_, _>>()?;
        Ok(Self { clients, failures: Cell::new(0) })
    }

    /// Tries each node in turn until the grain answers.
    async fn call<M: Method<Error: Debug>>(&self, key: u64, args: impl Fn() -> M::Args) -> Result<M::Res> {
        let (start, mut way) = (Instant::now(), key as usize);
        loop {
            match self.clients[way % self.clients.len()].call::<M>(Key::Int(key), args(), DEADLINE).await {
                Ok(value) => return Ok(value),
                Err(CallError::Platform(_) | CallError::App(_)) if start.elapsed() < ANSWER_LIMIT => way += 1,
                Err(error) => bail!("{} of {key}: {error:?}", M::INFO.name),
            }
            self.failures.update(|count| count + 1);
            sleep(5 * PAUSE).await;
        }
    }
}

impl Load {
    pub fn new(apis: &[String], seed: u64) -> Result<Self> {
        Ok(Self { seed, ways: Ways::to(apis)?, books: vec![Vec::new(); TELLERS as usize].into() })
    }

    /// Ends only with an error.
    pub async fn run(&self) -> Result<()> {
        try_join_all((0..TELLERS).map(|teller| self.serve(teller))).await.map(drop)
    }

    async fn serve(&self, key: u64) -> Result<()> {
        for (number, what) in (0..).zip(Transfer::all_of(self.seed, key)) {
            let times = Times { began_ms: OsClock.wall_ms(), acknowledged_ms: None };
            self.books.borrow_mut()[key as usize].push(times);
            self.ways.call::<teller::Transfer>(key, || teller::TransferArgs { number, what }).await?;
            self.books.borrow_mut()[key as usize][number as usize].acknowledged_ms = Some(OsClock.wall_ms());
            sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Adds so many MiB a second to the log. Ends only with an error.
    pub async fn scribble(&self, mib: u64) -> Result<()> {
        let Some(pause_us) = (SCRIBBLE_BYTES * 1_000_000).checked_div(mib << 20) else {
            return std::future::pending().await;
        };
        let mut ticks = interval(Duration::from_micros(pause_us));
        for seed in 0..u64::MAX {
            ticks.tick().await;
            self.ways.call::<teller::Scribble>(TELLERS, || teller::ScribbleArgs { seed }).await?;
        }
        Ok(())
    }

    pub fn acknowledged(&self) -> u64 {
        self.books.borrow().iter().flatten().filter(|times| times.acknowledged_ms.is_some()).count() as u64
    }

    /// The tries that have failed so far.
    pub fn failures(&self) -> u64 {
        self.ways.failures.get()
    }

    /// Reads a restored bank. It must have all that was acknowledged before `reached_ms`, and nothing that began after
    /// `at_ms`.
    pub async fn judge(&self, ways: &Ways, reached_ms: u64, at_ms: u64) -> Result<Verdict> {
        let counts =
            try_join_all((0..TELLERS).map(|key| ways.call::<teller::Count>(key, || teller::CountArgs {})))
                .await?;
        let balance = |key| ways.call::<account::Balance>(key, || account::BalanceArgs {});
        let mut unexplained = try_join_all((0..ACCOUNTS).map(balance)).await?;
        let (mut misplaced, mut lost) = (0, Vec::new());
        for (key, (count, times)) in (0..).zip(counts.iter().copied().zip(&*self.books.borrow())) {
            for Transfer { from, to, amount } in Transfer::all_of(self.seed, key).take(count as usize) {
                unexplained[from as usize] += amount;
                unexplained[to as usize] -= amount;
            }
            let Some((there, missing)) = times.split_at_checked(count as usize) else {
                bail!("teller {key} has {count} transfers, and was given {}", times.len());
            };
            misplaced += there.iter().filter(|times| times.began_ms > at_ms).count();
            lost.extend(missing.iter().filter_map(|times| times.acknowledged_ms));
        }
        misplaced += lost.iter().filter(|acknowledged_ms| **acknowledged_ms < reached_ms).count();
        let wrong_sums = unexplained.iter().filter(|rest| **rest != 0).count() as u64;
        Ok(Verdict {
            wrong_sums,
            misplaced: misplaced as u64,
            counts,
            oldest_lost_ms: lost.into_iter().min(),
        })
    }
}
