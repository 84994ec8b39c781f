//! The game's calls in their order, with the answers that they must get, and the storm of logins after a restart.

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _, future::try_join_all, stream};
use serde_json::json;
use tokio::{runtime::Runtime, time::timeout};

use super::player::{Act, Backend, Player, Session};
use crate::{drive::draw, edge::usage::raise_file_limit, row::Size};

/// The calls that are under way at once.
const CALLERS: usize = 64;
/// What a server does within this time after its last answer belongs to the step.
const SETTLE: Duration = Duration::from_millis(500);
/// For one step, and for the storm.
const PATIENCE: Duration = Duration::from_secs(300);
/// A refused login of the storm pauses for a random time up to this, and then twice as long, up to [`LONGEST_PAUSE_MS`].
const FIRST_PAUSE_MS: u64 = 500;
const LONGEST_PAUSE_MS: u64 = 8_000;

/// One kind of call, which every player makes.
struct Step {
    figure: &'static str,
    rounds: u64,
    act: fn(Turn<'_>) -> Act,
    /// The answer, for so many players.
    answer: fn(u64) -> u64,
}

/// Who acts, and for which time.
#[derive(Clone, Copy)]
struct Turn<'a> {
    players: &'a [Player],
    number: u64,
    round: u64,
}

const STEPS: [Step; 11] = [
    Step::writes("rename_us", 1, |turn| Act::Rename(format!("Player {}", turn.number))),
    Step::writes("first_score_us", 1, |turn| Act::Score(turn.number)),
    Step::writes("score_us", 4, |turn| Act::Score(turn.higher_score())),
    Step { figure: "top_us", rounds: 1, act: |_| Act::Top(100), answer: |count| count.min(100) },
    Step::writes("earn_us", 5, |_| Act::Earn),
    Step { figure: "balance_us", rounds: 4, act: |_| Act::Balance, answer: |_| 5 },
    Step::writes("save_us", 4, |turn| turn.save()),
    Step { figure: "load_us", rounds: 4, act: |_| Act::Load, answer: |_| 3 },
    Step::writes("befriend_us", 10, |turn| turn.befriend()),
    Step { figure: "friends_us", rounds: 2, act: |_| Act::Friends, answer: |_| 10 },
    Step::writes("message_us", 4, |turn| Act::Say(turn.other(1).id.clone())),
];

impl Step {
    const fn writes(figure: &'static str, rounds: u64, act: fn(Turn<'_>) -> Act) -> Self {
        Self { figure, rounds, act, answer: |_| 0 }
    }
}

impl Turn<'_> {
    fn count(self) -> u64 {
        self.players.len() as u64
    }

    fn other(&self, distance: u64) -> &Player {
        &self.players[((self.number + distance) % self.count()) as usize]
    }

    /// It beats all scores of earlier rounds, in another order of players.
    fn higher_score(self) -> u64 {
        (self.round + 1) * self.count() + self.number * 7919 % self.count()
    }

    /// About 2 KB, of which one number changes.
    fn save(self) -> Act {
        let item = |id: u64| json!({ "id": id, "kind": format!("item-{id}"), "level": id % 9 });
        Act::Save(json!({ "n": self.round, "items": Vec::from_iter((0..50).map(item)) }))
    }

    /// Asks the next five players, and then accepts the five before.
    fn befriend(self) -> Act {
        let distance = if self.round < 5 { self.round + 1 } else { self.count() + 4 - self.round };
        Act::Befriend(self.other(distance).id.clone())
    }
}

/// Plays the game. After each step `meter` gets its figure's name and its number of calls.
pub fn play<S: Session>(
    server: SocketAddr,
    size: Size,
    mut meter: impl FnMut(&'static str, u64) -> Result<()>,
) -> Result<()> {
    let count = size.callers.unwrap_or(size.of(1_500, 12));
    ensure!(count > 10, "each player needs ten friends, so --callers must be 11 or more");
    let mut end = async |figure, calls| {
        // tidy: sleep: the time after the last answer that the row counts
        tokio::time::sleep(if size.smoke { Duration::ZERO } else { SETTLE }).await;
        meter(figure, calls)
    };
    driver()?.block_on(async {
        let players =
            &each(count, |number| Player::log_in::<S>(server, number)).await.context("signing up")?;
        end("sign_up_us", count).await?;
        for Step { figure, rounds, act, answer } in STEPS {
            let call = async |at| {
                let turn = Turn { players, number: at % count, round: at / count };
                let (got, expected) = (turn.other(0).act(act(turn)).await?, answer(count));
                ensure!(got == expected, "the answer is {got}, not {expected}");
                Ok(())
            };
            each(rounds * count, call).await.context(figure)?;
            end(figure, rounds * count).await?;
        }
        each(count, |number| players[number as usize].act(Act::LogOut)).await.context("logging out")?;
        let again = each(count, |number| Player::log_in::<S>(server, number)).await.context("logging in")?;
        ensure_same(players, &again)?;
        end("log_in_again_us", count).await
    })
}

/// How a storm has ended.
pub struct Storm {
    /// From the server's readiness until the first login, and until the last.
    pub times: [Duration; 2],
    /// The logins that failed, and were tried again.
    pub retries: u64,
}

/// Kills the server of connected players, who all log in at once when it is back. `on_ready` comes just before that.
pub fn storm<B: Backend>(
    backend: &mut B,
    size: Size,
    on_ready: impl FnOnce(&mut B) -> Result<()>,
) -> Result<Storm> {
    let (count, server, driver) = (size.callers(10_000), backend.address(), driver()?);
    let players = driver.block_on(each(count, |number| Player::log_in::<B::Session>(server, number)))?;
    backend.restart()?;
    on_ready(backend)?;
    driver.block_on(async {
        let began = Instant::now();
        let logins =
            try_join_all((0..count).map(|number| tokio::spawn(insist::<B::Session>(server, number))));
        let (again, retries, ends): (Vec<_>, Vec<u64>, BTreeSet<Instant>) =
            timeout(PATIENCE, logins).await.context("not all players are in")??.into_iter().collect();
        let times = [ends.first(), ends.last()].map(|end| *end.unwrap_or(&began) - began);
        ensure_same(&players, &again).map(|()| Storm { times, retries: retries.into_iter().sum() })
    })
}

/// Tries until the player is in. Returns how often that has failed, and when it has worked.
async fn insist<S: Session>(server: SocketAddr, number: u64) -> (Player, u64, Instant) {
    let (mut retries, mut pause_ms, mut random) = (0, FIRST_PAUSE_MS, number + 1);
    loop {
        if let Ok(player) = Player::log_in::<S>(server, number).await {
            return (player, retries, Instant::now());
        }
        // tidy: sleep: the client's backoff
        tokio::time::sleep(Duration::from_millis(draw(&mut random, pause_ms))).await;
        (retries, pause_ms) = (retries + 1, LONGEST_PAUSE_MS.min(2 * pause_ms));
    }
}

/// One thread, so that the players leave the server a core.
fn driver() -> Result<Runtime> {
    raise_file_limit()?;
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?)
}

/// Makes so many calls, [`CALLERS`] at a time. Returns their answers in order.
async fn each<T, F: Future<Output = Result<T>>>(count: u64, call: impl Fn(u64) -> F) -> Result<Vec<T>> {
    let calls = stream::iter(0..count).map(|at| {
        let answer = call(at);
        async move { answer.await.map(|answer| (at, answer)) }
    });
    let answers = timeout(PATIENCE, calls.buffer_unordered(CALLERS).try_collect::<Vec<_>>());
    let mut answers = answers.await.context("the calls have not ended")??;
    answers.sort_by_key(|(at, _)| *at);
    Ok(answers.into_iter().map(|(_, answer)| answer).collect())
}

fn ensure_same(before: &[Player], after: &[Player]) -> Result<()> {
    ensure!(before.iter().zip(after).all(|(a, b)| a.id == b.id), "a device has logged in as another user");
    Ok(())
}
