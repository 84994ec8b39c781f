//! `realm logins`: a user who is logged in and calling logs in twice more, at the same moment on two gateways. Exactly
//! one session must stay, and no call of another may start a turn after a newer login was answered (C1).
//!
//! Many users race in each round, and in some rounds a gateway is paused. Users share tables whose turns are slow, so
//! an older session's call usually waits in a mailbox when the logins come.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Result, anyhow, ensure};
use millet::{config::Config, edge::limits::CALL_DEADLINE};
use parking_lot::Mutex;
use serde::Serialize;
use serde_json::json;
use tokio::task::JoinSet;

use super::{
    AT_ONCE, Cluster, LIMIT, LOOK, Outcome, Run, SEPARATE_GATEWAYS, all,
    check::{Finish, Races},
    client::Client,
    failures,
    network::{Balancer, Network},
    pb::{Nothing, Rolled, table},
};

/// Users at a table: a call waits for up to so many turns.
const SEATS: u64 = 10;
/// Calls that a session keeps under way: one at the table, one in the gateway.
const CALLS: usize = 2;
/// The fewest rounds. They include a short and a long pause.
const ROUNDS: u64 = 5;

/// The run's settings.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Pairs of logins.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(ROUNDS..=1_000_000))]
    races: u64,
    #[command(flatten)]
    run: Run,
}

#[derive(Default, Serialize)]
struct Report {
    #[serde(flatten)]
    races: Races,
    late_turns: usize,
    /// Turns whose start the tables have recorded, and calls that clients saw succeed.
    turns: usize,
    answered_calls: usize,
    /// Turns of older sessions that started after their race had begun.
    contested_turns: usize,
    races_in_short_pause: usize,
    races_in_long_pause: usize,
    /// Logins that failed without being replaced, and were made again; by the error's name.
    repeated_logins: BTreeMap<String, usize>,
}

/// Runs it on a cluster of the type `C`. Returns the exit code.
pub async fn run<C: Cluster>(o: Options) -> Result<i32> {
    o.run
        .on(&SEPARATE_GATEWAYS, Vec::new(), async |cluster: &mut C, network| {
            rounds(o.races, network, cluster).await
        })
        .await
}

async fn rounds(races: u64, network: Network, cluster: &impl Cluster) -> Result<Outcome<Report>> {
    let to = |node: usize| Balancer::new(&cluster.layout().gateways[node..=node], network);
    let (gateways, api) = ([to(1)?, to(2)?], millet::client::Client::connect(&cluster.layout().apis[..1])?);
    let report = Arc::<Mutex<Report>>::default();
    let users = (races / ROUNDS).min(AT_ONCE as u64);
    let mut ticket = 0;
    let mut connect = |hero: u64, side: u64| {
        ticket += 1;
        Racer::connect(hero, ticket, gateways[((hero + side) % 2) as usize].clone(), report.clone())
    };
    let first = all((0..users).map(|hero| connect(hero, 0))).await?;
    let mut older = all(first.into_iter().map(Racer::log_in)).await?;
    for round in 0..races.div_ceil(users) {
        let count = users.min(races - round * users);
        let a = all((0..count).map(|hero| connect(hero, 0))).await?;
        let b = all((0..count).map(|hero| connect(hero, 1))).await?;
        let (tickets, begun_ns): (Vec<_>, _) =
            (older.iter().map(|racer| racer.ticket).collect(), crate::boot_ns());
        let racing = all(older.into_iter().zip(a).zip(b).map(|((older, a), b)| race(older, a, b)));
        (_, older) = tokio::try_join!(pause(round, count as usize, cluster, &report), racing)?;
        let turns = judge_turns(&api, users, &report).await?;
        let mut r = report.lock();
        r.contested_turns +=
            turns.iter().filter(|t| t.boot_ns > begun_ns && tickets.contains(&t.ticket)).count();
        if round % 10 == 9 {
            println!("{r}");
        }
    }
    drop(older);
    // After this no call can start any more.
    tokio::time::sleep(CALL_DEADLINE).await;
    judge_turns(&api, users, &report).await?;

    let r = std::mem::take(&mut *report.lock());
    println!(
        "with a gateway paused: {} races below the TTL, {} above",
        r.races_in_short_pause, r.races_in_long_pause
    );
    println!("logins that failed and were repeated: {:?}", r.repeated_logins);
    println!("turns: {}, of which {} by an older session during its race\n{r}", r.turns, r.contested_turns);
    let failures = failures(&[
        (r.races.two_left > 0, "two sessions stayed"),
        (r.races.none_left > 0, "no session stayed"),
        (r.late_turns > 0, "turns started after a newer login was answered"),
        (r.contested_turns == 0, "no older session had a call under way"),
        (r.turns < r.answered_calls, "the tables have not recorded every turn"),
    ]);
    Ok(Outcome { report: r, failures })
}

/// Stops a gateway in two rounds of ten. Which one, and how far into the logins, changes from time to time.
async fn pause(round: u64, races: usize, cluster: &impl Cluster, report: &Mutex<Report>) -> Result<()> {
    let ttl = Duration::from_millis(Config::default().cluster.session_ttl_ms);
    let length = match round % 10 {
        1 => {
            report.lock().races_in_short_pause += races;
            ttl / 4
        }
        3 => {
            report.lock().races_in_long_pause += races;
            ttl * 3 / 2
        }
        _ => return Ok(()),
    };
    let (node, after_ms) = (1 + (round / 10 % 2) as usize, [10, 0, 30, 60, 100][(round / 10 % 5) as usize]);
    tokio::time::sleep(Duration::from_millis(after_ms)).await;
    cluster.set_paused(node, true)?;
    tokio::time::sleep(length).await;
    cluster.set_paused(node, false)
}

/// One race. Returns the session that stays.
async fn race(older: Racer, a: Racer, b: Racer) -> Result<Racer> {
    let (a, b) = tokio::try_join!(a.log_in(), b.log_in())?;
    let (of_older, of_a, of_b) = tokio::try_join!(older.finish(), a.finish(), b.finish())?;
    older.report.lock().races.add(of_older, [of_a, of_b]);
    Ok(if of_a.stays { a } else { b })
}

/// Takes the turns that the tables have recorded since the last time, and counts the late ones.
async fn judge_turns(
    api: &millet::client::Client,
    users: u64,
    report: &Mutex<Report>,
) -> Result<Vec<Rolled>> {
    let take = |(key, api): (u64, millet::client::Client)| async move {
        let answer = api.call::<table::TakeRolls>(key, Nothing {}, LIMIT).await;
        Ok(answer.map_err(|error| anyhow!("reading the turns of table {key}: {error}"))?.rolls)
    };
    let turns = all((0..users.div_ceil(SEATS)).map(|key| (key, api.clone())).map(take)).await?.concat();
    let mut r = report.lock();
    r.turns += turns.len();
    r.late_turns += r.races.late(&turns);
    Ok(turns)
}

/// A client that keeps to one gateway, and calls without a break once it is logged in.
struct Racer {
    client: Arc<Client>,
    ticket: u64,
    gateway: Arc<Balancer>,
    report: Arc<Mutex<Report>>,
    calls: JoinSet<()>,
}

impl Racer {
    /// Opens the connection, so that the login is one packet.
    async fn connect(
        hero: u64,
        ticket: u64,
        gateway: Arc<Balancer>,
        report: Arc<Mutex<Report>>,
    ) -> Result<Self> {
        // Its patience outlasts every pause: the gateway wakes with open sockets.
        let client = Client::new(hero, gateway.clone(), LIMIT);
        client.clone().insist("game.Door.Knock".into()).await?;
        Ok(Self { client, ticket, gateway, report, calls: JoinSet::new() })
    }

    /// Ends when the login was answered, or replaced by another before that.
    async fn log_in(mut self) -> Result<Self> {
        let (hero, end) = (self.client.hero, Instant::now() + LIMIT);
        loop {
            let answer = self.client.enter().await;
            if self.client.log.lock().answered_ns.is_some() {
                break;
            }
            let farewell = self.client.log.lock().offline.clone();
            let error = farewell.or(answer.err()).unwrap_or_else(|| "no session".into());
            if error == "replaced" {
                return Ok(self);
            }
            ensure!(Instant::now() < end, "hero {hero} cannot log in: {error}");
            *self.report.lock().repeated_logins.entry(error).or_default() += 1;
            tokio::time::sleep(LOOK).await;
            self.client = Client::new(hero, self.gateway.clone(), LIMIT);
        }
        for _ in 0..CALLS {
            let (client, ticket, report) = (self.client.clone(), self.ticket, self.report.clone());
            self.calls.spawn(async move {
                while client.log.lock().offline.is_none() {
                    match roll(&client, ticket).await {
                        Ok(()) => report.lock().answered_calls += 1,
                        Err(_) => tokio::time::sleep(LOOK).await,
                    }
                }
            });
        }
        Ok(self)
    }

    /// Calls until a call succeeds or the client has heard that its session is over.
    async fn finish(&self) -> Result<Finish> {
        let (answered_ns, end) = (self.client.log.lock().answered_ns, Instant::now() + LIMIT);
        while self.client.log.lock().offline.is_none() {
            let Err(error) = roll(&self.client, self.ticket).await else {
                return Ok(Finish { ticket: self.ticket, answered_ns, stays: true });
            };
            ensure!(
                Instant::now() < end,
                "a session of hero {} neither works nor ends: {error}",
                self.client.hero
            );
            tokio::time::sleep(LOOK).await;
        }
        Ok(Finish { ticket: self.ticket, answered_ns, stays: false })
    }
}

async fn roll(client: &Client, ticket: u64) -> Result<(), String> {
    client
        .call(&format!("game.Table/{}.Roll", client.hero / SEATS), json!({ "ticket": ticket }))
        .await
        .map(drop)
}

impl std::fmt::Display for Report {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Races { races, two_left, none_left, .. } = self.races;
        write!(
            f,
            "{races} races: {two_left} left two sessions, {none_left} left none, {} late turns",
            self.late_turns
        )
    }
}
