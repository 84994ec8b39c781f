//! A board of the kit, called from another process. Every call is safe to repeat, and is repeated until it is answered.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use millet::{NodeBuilder, prelude::*};
use millet_kit::{
    Kit, KitError,
    rank::{Board, Place, RankRef, RankService},
};
use parking_lot::Mutex;

use super::scores::{Reference, Users, first_score, user_id};

/// The most that `import` takes.
const IMPORT_SCORES: u64 = 4_000;
/// The most that `page` returns.
pub const PAGE_PLACES: usize = 100;
/// A call that fails for so long fails the run.
const PATIENCE: Duration = Duration::from_secs(300);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const PROGRESS_EVERY: Duration = Duration::from_secs(10);

/// Lets a node host the boards.
pub fn install(node: NodeBuilder) -> NodeBuilder {
    let kit = Kit::new().board("small", Board::last()).board("large", Board::last());
    kit.board("cached", Board::last().paged().cache_bytes(10 << 20)).install(node)
}

/// A board, and what it must hold.
pub struct Leaderboard {
    grain: RankRef,
    pub entries: u64,
    pub reference: Mutex<Reference>,
    /// Calls that have failed and were repeated.
    pub repeats: AtomicU64,
}

impl Leaderboard {
    /// Fills a board by `import`, in the order of the ids.
    pub async fn load(node: &Node, name: &str, entries: u64) -> Result<Arc<Self>> {
        let grain = node.get::<RankService>(Key::text(name)?);
        let reference = Mutex::new(Reference::new(entries));
        let board = Self { grain, entries, reference, repeats: AtomicU64::new(0) };
        let (start, mut told, mut loaded) = (Instant::now(), Instant::now(), 0);
        while loaded < entries {
            let users = loaded..entries.min(loaded + IMPORT_SCORES);
            let scores = || users.clone().map(|user| (user_id(user), first_score(user, entries) as i64));
            loaded += board.answered(|| board.grain.import(scores().collect())).await? as u64;
            if told.elapsed() > PROGRESS_EVERY {
                eprintln!("{name}: {loaded} of {entries} entries after {:.0?}", start.elapsed());
                told = Instant::now();
            }
        }
        Ok(Arc::new(board))
    }

    /// Gives a random user a random score.
    pub async fn update(&self, users: &mut Users) -> Result<()> {
        let user = users.draw(self.entries);
        let score = self.reference.lock().update(user, &mut users.seed);
        self.submit(user, score as i64).await
    }

    /// Sets a score on the board, and not in the reference.
    pub async fn submit(&self, user: u64, score: i64) -> Result<()> {
        let place = self.answered(|| self.grain.submit(user_id(user), score)).await?;
        ensure!(place.score == score, "the score {score} was answered with {place:?}");
        Ok(())
    }

    /// A user's place, which must exist.
    pub async fn place(&self, user: u64) -> Result<Place> {
        let place = self.answered(|| self.grain.place(user_id(user))).await?;
        place.with_context(|| format!("user {user} has no place"))
    }

    /// The places after the first `skip`.
    pub async fn page(&self, skip: u64) -> Result<Vec<Place>> {
        self.answered(|| self.grain.page(1, skip, PAGE_PLACES)).await
    }

    async fn answered<T, Call>(&self, call: impl Fn() -> Call) -> Result<T>
    where
        Call: IntoFuture<Output = Result<T, CallError<KitError>>>,
    {
        let start = Instant::now();
        loop {
            match call().await {
                Err(CallError::Platform(error)) if start.elapsed() < PATIENCE => {
                    let count = self.repeats.fetch_add(1, Ordering::Relaxed) + 1;
                    if count.is_power_of_two() {
                        eprintln!("repeat {count}: {error}");
                    }
                }
                answer => return Ok(answer?),
            }
            tokio::time::sleep(RETRY_PAUSE).await; // tidy: sleep: between two tries, bounded
        }
    }
}
