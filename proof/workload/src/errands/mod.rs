//! Errands: stored tasks that post, retry, sleep, fail and are cancelled (G15). Here are their callers, and the reading at
//! the end; `grains` has the task.

mod grains;

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use millet::{Key, NodeBuilder, client::Client};
use millet_oracle::errands::{Diary, Errand, ErrandRecord};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use crate::{Dice, Stop};
pub use grains::Outside;
use grains::{Runner, TILLS, Till, runner, till};

/// Longer than a failover.
const DEADLINE: Duration = Duration::from_secs(6);
/// Between two errands.
const PAUSE: Duration = Duration::from_millis(500);
/// So long after the recovery time an errand may go on. After an outage its pauses are long.
const PATIENCE: Duration = Duration::from_secs(60);
/// Between two readings of an errand that has not ended.
const AGAIN: Duration = Duration::from_secs(2);

/// The load of stored tasks in one run.
pub struct Errands {
    /// A client for each worker.
    pub ways: Arc<[Client]>,
    /// The same that the nodes have.
    pub outside: Outside,
    /// What the errands derive from.
    pub seed: u64,
    /// After so much time without a fault, every grain answers.
    pub recovery: Duration,
}

impl Errands {
    /// Gives a node the grains.
    #[must_use]
    pub fn install(node: NodeBuilder, outside: Outside) -> NodeBuilder {
        node.resource(outside).grain::<Runner>().grain::<Till>()
    }

    /// Starts errands until `stop`. Returns their numbers, for [`Errands::read_back`].
    ///
    /// Cancel safety: dropping it drops the calls under way.
    pub async fn run(self: Arc<Self>, stop: Stop) -> Vec<u64> {
        let (mut dice, mut calls) = (Dice::new(self.seed, 0), JoinSet::new());
        while !*stop.borrow() {
            let errand = Errand {
                number: self.outside.new_number(),
                steps: 2 + dice.below(3) as u32,
                work_ms: dice.below(800),
                sleep_ms: dice.below(3_000),
                is_flaky: dice.percent(25),
                fails: dice.percent(20),
                is_rolled_back: dice.percent(10),
            };
            let cancel_after = dice.percent(30).then(|| Duration::from_millis(dice.below(4_000)));
            calls.spawn(self.clone().order(errand, cancel_after));
            sleep(PAUSE).await;
        }
        calls.join_all().await
    }

    /// Records each errand's diary once it has ended, and then the postings. A reading resumes no task.
    ///
    /// Cancel safety: dropping it ends the reading.
    pub async fn read_back(&self, numbers: &[u64]) {
        sleep(self.recovery.max(DEADLINE)).await;
        let until = Instant::now() + PATIENCE;
        let diaries = join_all(numbers.iter().map(|number| self.last_diary(*number, until))).await;
        for (number, diary) in numbers.iter().zip(diaries) {
            self.outside
                .record(diary.map_or_else(ErrandRecord::Unread, |it| ErrandRecord::Read(*number, it)));
        }
        for key in 0..TILLS {
            let read = self.way(key).call::<till::Read>(Key::Int(key), till::ReadArgs {}, DEADLINE).await;
            let unread = |error| ErrandRecord::Unread(format!("till {key} cannot be read: {error:?}"));
            self.outside.record(read.map_or_else(unread, ErrandRecord::Posted));
        }
    }

    async fn order(self: Arc<Self>, errand: Errand, cancel_after: Option<Duration>) -> u64 {
        let (number, args) = (errand.number, runner::StartArgs { errand });
        self.outside.record(ErrandRecord::Ordered(errand));
        if self.way(number).call::<runner::Start>(Key::Int(number), args, DEADLINE).await.is_ok() {
            self.outside.record(ErrandRecord::Started(number));
        }
        if let Some(time) = cancel_after {
            sleep(time).await;
            let cancel = self.way(number + 1).call::<runner::Cancel>(
                Key::Int(number),
                runner::CancelArgs {},
                DEADLINE,
            );
            // The diary says whether the cancel is stored.
            drop(cancel.await);
        }
        number
    }

    async fn last_diary(&self, number: u64, until: Instant) -> Result<Diary, String> {
        loop {
            let read =
                self.way(number).call::<runner::Read>(Key::Int(number), runner::ReadArgs {}, DEADLINE).await;
            let is_over = read.as_ref().is_ok_and(|diary| !diary.is_started || !diary.endings.is_empty());
            if is_over || Instant::now() >= until {
                return read.map_err(|error| format!("errand {number} cannot be read: {error:?}"));
            }
            sleep(AGAIN).await;
        }
    }

    fn way(&self, number: u64) -> &Client {
        &self.ways[(number % self.ways.len() as u64) as usize]
    }
}
