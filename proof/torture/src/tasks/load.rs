//! The driver's calls, and its watch over the witness. An order gets its start, and at most one signal or cancel.

use std::{fmt::Debug, ops::Range, path::Path, time::Duration};

use anyhow::{Result, bail, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use millet::{CallError, client::Client, core::Method, prelude::Key};
use parking_lot::Mutex;
use tokio::{
    sync::{Semaphore, watch},
    time::{Instant, sleep, timeout},
};

use super::{
    books::{Books, Figures},
    grains::{account, order},
    plan::{BEFORE_THE_WAIT, Kind, Plan},
    witness::{self, Reader},
};
use crate::cluster::LOOK;

/// Of one try: longer than a failover.
const DEADLINE: Duration = Duration::from_secs(10);
/// Of all tries of a call, on a busy machine.
const ANSWER_LIMIT: Duration = Duration::from_secs(120);
/// Between two tries.
const PAUSE: Duration = Duration::from_millis(100);
/// Balances that are read at a time.
const READERS: usize = 32;
/// If the witness hears nothing for so long, the tasks that have not ended are lost. A step pauses for up to a minute.
const SILENCE: Duration = Duration::from_secs(75);

/// Tasks under way at a time. So a slow machine gets less work, and its calls do not time out.
const PLACES: usize = 20;

pub(super) struct Load {
    places: Semaphore,
    ways: Vec<Client>,
    seed: u64,
    count: u64,
    witness: Mutex<Reader>,
    pub books: watch::Sender<Books>,
}

impl Load {
    pub fn new(apis: &[String], dir: &Path, seed: u64, count: u64) -> Result<Self> {
        Ok(Self {
            places: Semaphore::new(PLACES),
            ways: apis.iter().map(|api| Client::connect([api])).collect::<Result<_, _>>()?,
            seed,
            count,
            witness: Reader::create(&dir.join(witness::FILE))?.into(),
            books: watch::Sender::default(),
        })
    }

    fn accounts(&self) -> u64 {
        (self.count / 2).max(2)
    }

    fn plan(&self, number: u64) -> Plan {
        Plan { seed: self.seed, accounts: self.accounts(), number }
    }

    /// Brings the books up to date.
    pub fn read_witness(&self) -> Result<()> {
        let mut witness = self.witness.lock();
        let news = witness.news()?;
        if !news.is_empty() {
            self.books.send_modify(|books| news.into_iter().for_each(|report| books.record(report)));
        }
        Ok(())
    }

    /// Keeps the books up to date, until the witness cannot be read.
    pub async fn follow_witness(&self) -> anyhow::Error {
        loop {
            if let Err(error) = self.read_witness() {
                return error;
            }
            sleep(LOOK).await;
        }
    }

    /// Runs a task when a place is free. A lost task gives its place up, so that the run comes to its verdict.
    pub async fn attend(&self, number: u64) -> Result<()> {
        let place = self.places.acquire().await?;
        let end = async {
            drop(timeout(SILENCE, self.books.subscribe().wait_for(|books| books.has_ended(number))).await);
            drop(place);
            Ok(())
        };
        tokio::try_join!(self.start(number), end).map(drop)
    }

    /// Starts a task, and signals or cancels it if that is its plan.
    async fn start(&self, number: u64) -> Result<()> {
        let plan = self.plan(number);
        let id = self.call::<order::Start>(number, || order::StartArgs { id: number, plan }).await?.0;
        self.books.send_modify(|books| books.figures.started += 1);
        if matches!(plan.kind(), Kind::Sleeps | Kind::Fails) {
            return Ok(());
        }
        let step = (number / 10 % u64::from(BEFORE_THE_WAIT)) as u8;
        self.books.subscribe().wait_for(|books| books.has_reached(number, step)).await.map(drop)?;
        if plan.kind() == Kind::IsSignalled {
            return self.call::<order::Signal>(number, || order::SignalArgs { id }).await;
        }
        let is_cancelled = self.call::<order::Cancel>(number, || order::CancelArgs { id }).await?;
        ensure!(is_cancelled, "task {number} waits for a signal that never comes, but refuses its cancel");
        Ok(())
    }

    /// Waits until these tasks have ended, or nothing happens any more. It calls no grain.
    pub async fn until_ended(&self, tasks: Range<u64>) {
        let mut books = self.books.subscribe();
        for task in tasks {
            while !books.borrow_and_update().has_ended(task) {
                if timeout(SILENCE, books.changed()).await.is_err() {
                    return;
                }
            }
        }
    }

    /// Reads all balances, and compares them with the books.
    pub async fn judge(&self) -> Result<Figures> {
        let read = |key| self.call::<account::Balance>(key, || account::BalanceArgs {});
        let balances: Vec<_> =
            stream::iter(0..self.accounts()).map(read).buffered(READERS).try_collect().await?;
        self.read_witness()?;
        Ok(self.books.borrow().judge((0..self.count).map(|number| self.plan(number)), &balances))
    }

    /// Tries each node in turn until the grain answers.
    async fn call<M: Method<Error: Debug>>(&self, key: u64, args: impl Fn() -> M::Args) -> Result<M::Res> {
        let (start, mut way) = (Instant::now(), key as usize);
        loop {
            match self.ways[way % self.ways.len()].call::<M>(Key::Int(key), args(), DEADLINE).await {
                Ok(value) => return Ok(value),
                Err(CallError::Platform(_)) if start.elapsed() < ANSWER_LIMIT => way += 1,
                Err(error) => bail!("{} of {key}: {error:?}", M::INFO.name),
            }
            sleep(PAUSE).await;
        }
    }
}
