//! The kit under faults: boards, seasons, wallets, mail and treasuries. Callers repeat each act until it is answered,
//! so the result is known exactly, and needs no history.
//!
//! - `books`: the acts, and what must come of them. `clerk`: the grain that runs them.

mod books;
mod clerk;

use std::{sync::Arc, time::Duration};

use books::Books;
pub use books::USERS;
pub use clerk::{Clerk, install, key, services};
use clerk::{POINTS, clerk as methods};
use millet::{CallError, client::Client};
use millet_kit::{
    KitError,
    rank::{Place, rank},
};
use millet_workload::{Dice, Stop};
use parking_lot::Mutex;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

/// Longer than a failover.
const DEADLINE: Duration = Duration::from_secs(6);
/// Between two tries, and the usual pause between two acts of a caller.
pub const PAUSE: Duration = Duration::from_millis(300);
/// Begins the errors that report no wrong answer, but a missing one.
pub const UNANSWERED: &str = "no answer";
const PAGE_PLACES: usize = 100;

struct Load {
    ways: Arc<[Client]>,
    books: Mutex<Books>,
    /// Between two acts of a caller.
    pause: Duration,
    /// After so much time without a fault, every call is answered and every message has arrived.
    recovery: Duration,
    stop: Stop,
}

/// Calls until `stop`, which comes after the last fault. Returns what it has checked, or the first violation.
pub async fn run(
    ways: Arc<[Client]>,
    seed: u64,
    pause: Duration,
    recovery: Duration,
    stop: Stop,
) -> Result<String, String> {
    let load = Arc::new(Load { ways, books: Mutex::default(), pause, recovery, stop });
    let callers = (0..USERS.len()).map(|index| load.clone().caller(index, Dice::new(seed, index as u64)));
    JoinSet::from_iter(callers).join_all().await.into_iter().collect::<Result<(), _>>()?;
    // Nobody calls meanwhile, so scores and rewards must arrive by themselves.
    sleep(recovery).await;
    for user in USERS {
        let held =
            load.read(|way| way.call::<methods::Count>(key(user), methods::CountArgs {}, DEADLINE)).await?;
        load.books.lock().check_gold(user, held)?;
    }
    let places = load.read_board().await?;
    let books = load.books.lock();
    books.check_board(&places)?;
    if places.is_empty() {
        return Err(format!("{UNANSWERED} to any score, so the run shows nothing"));
    }
    Ok(format!("{} acts, {} ranks", books.act_count, places.len()))
}

impl Load {
    async fn caller(self: Arc<Self>, index: usize, mut dice: Dice) -> Result<(), String> {
        let user = USERS[index];
        for id in (0..).take_while(|_| !*self.stop.borrow()) {
            let act = self.books.lock().draw(index, &mut dice);
            let call = |way| {
                Client::call::<methods::Run>(
                    way,
                    key(user),
                    methods::RunArgs { id, act: act.clone() },
                    DEADLINE,
                )
            };
            let answer = self.answer(dice.roll(), call).await?;
            if dice.percent(25) && self.answer(dice.roll(), call).await? != answer {
                return Err(format!("a repeat of act {id} of {user}, {act:?}, did not get {answer:?}"));
            }
            if !self.books.lock().enter(user, &act, answer.as_ref().err().map(|error| error.code)) {
                return Err(format!("act {id} of {user}, {act:?}, got {answer:?}"));
            }
            sleep(self.pause).await;
        }
        Ok(())
    }

    /// All places by pages. Each must also be what its user is told.
    async fn read_board(&self) -> Result<Vec<Place>, String> {
        let mut places = Vec::new();
        loop {
            let args = || rank::PageArgs { season: 1, skip: places.len() as u64, limit: PAGE_PLACES };
            let page = self.read(|way| way.call::<rank::Page>(key(POINTS), args(), DEADLINE)).await?;
            if page.is_empty() {
                return Ok(places);
            }
            for place in page {
                let args = || rank::PlaceArgs { user: place.user.clone() };
                let own = self.read(|way| way.call::<rank::Place>(key(POINTS), args(), DEADLINE)).await?;
                if own.as_ref() != Some(&place) {
                    return Err(format!("a page has {place:?}, and its user is told {own:?}"));
                }
                places.push(place);
            }
        }
    }

    async fn read<'a, T, F>(&'a self, call: impl Fn(&'a Client) -> F) -> Result<T, String>
    where
        F: Future<Output = Result<T, CallError<KitError>>>,
    {
        self.answer(0, call).await?.map_err(|error| format!("a read was refused: {error}"))
    }

    /// Repeats a call at each node in turn, until the grain answers or the recovery time after the faults has passed.
    async fn answer<'a, T, F>(
        &'a self,
        roll: u64,
        call: impl Fn(&'a Client) -> F,
    ) -> Result<Result<T, KitError>, String>
    where
        F: Future<Output = Result<T, CallError<KitError>>>,
    {
        let (mut way, mut last_fault) = (roll as usize % self.ways.len(), Instant::now());
        loop {
            match call(&self.ways[way]).await {
                Ok(value) => return Ok(Ok(value)),
                Err(CallError::App(error)) => return Ok(Err(error)),
                Err(_) if !*self.stop.borrow() => last_fault = Instant::now(),
                Err(error) if last_fault.elapsed() > self.recovery => {
                    return Err(format!("{UNANSWERED} after the faults: {error}"));
                }
                Err(_) => {}
            }
            way = (way + 1) % self.ways.len();
            sleep(PAUSE).await;
        }
    }
}
