//! One player's client: a bot, and a log of what it has heard. Times are on the machine's boot clock.

use std::{
    collections::BTreeMap,
    hash::{BuildHasher, RandomState},
    sync::{Arc, atomic::AtomicBool},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, anyhow, ensure};
use millet::edge::bot::{Bot, Heard, Options};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::task::AbortHandle;

use super::{
    Cluster, LIMIT, LOOK, all, boot_ns,
    check::{Item, Stamp},
    network::Balancer,
    pb::{Nothing, Visit, avatar},
};

/// The error of a call that got no answer until the bot gave up.
pub const HUNG: &str = "timeout";
/// How long a handshake or a ping may take.
const PATIENCE: Duration = Duration::from_secs(5);

/// What a client has heard.
#[derive(Default)]
pub struct Log {
    /// The number of its session.
    pub session: u64,
    /// When its login was answered.
    pub answered_ns: Option<u64>,
    /// From each broken connection to the resumed session.
    pub resumes_ns: Vec<u64>,
    /// Why it has given up.
    pub offline: Option<String>,
    pub pushes: usize,
    pub gaps: usize,
    /// The numbers of the confirmed pushes that it was shown.
    pub letters: Vec<u64>,
    /// The longest silence that has ended since the live line last took this.
    pub quiet_ns: u64,
    streams: BTreeMap<String, Vec<Item>>,
    lost_ns: Option<u64>,
    last_push_ns: Option<u64>,
    silence_ns: u64,
}

impl Log {
    /// Whether it has a session and a connection.
    pub fn is_online(&self) -> bool {
        self.answered_ns.is_some() && self.lost_ns.is_none() && self.offline.is_none()
    }

    /// What it has got in a stream.
    pub fn stream(&self, name: &str) -> &[Item] {
        self.streams.get(name).map_or(&[], Vec::as_slice)
    }

    /// The longest time without a message since the last call of this, a silence that still lasts included.
    pub fn take_silence_ns(&mut self) -> u64 {
        self.end_silence(boot_ns());
        std::mem::take(&mut self.silence_ns)
    }

    fn end_silence(&mut self, now: u64) {
        let silence = self.last_push_ns.replace(now).map_or(0, |last| now - last);
        (self.silence_ns, self.quiet_ns) = (self.silence_ns.max(silence), self.quiet_ns.max(silence));
    }

    fn hear(&mut self, heard: Heard) {
        let now = boot_ns();
        match heard {
            Heard::Online { session, .. } => {
                self.session = session;
                self.answered_ns.get_or_insert(now);
                self.resumes_ns.extend(self.lost_ns.take().map(|lost| now - lost));
            }
            Heard::Lost => self.lost_ns = self.lost_ns.or(self.answered_ns.and(Some(now))),
            Heard::Event { name, body, .. } if name == "letter" => {
                self.letters.extend(body["number"].as_u64())
            }
            Heard::Event { stream, body, .. } => {
                // A message of the game whose stamp cannot be read counts as lost.
                let Some(stamp) = stamp(&body["stamp"]) else { return };
                self.pushes += 1;
                self.end_silence(now);
                self.streams.entry(stream).or_default().push(Item::Message(stamp));
            }
            Heard::Gap { stream } => {
                self.gaps += 1;
                self.streams.entry(stream).or_default().push(Item::Gap);
            }
            Heard::Offline { error } => self.offline = Some(error),
        }
    }
}

/// Dropping it closes its connection.
pub struct Client {
    pub hero: u64,
    pub log: Arc<Mutex<Log>>,
    /// See [`Balancer::dial`].
    pub roams: Arc<AtomicBool>,
    pub bot: Bot,
    task: AbortHandle,
}

impl Client {
    /// Begins to connect. `patience` is how long a handshake or a ping may take.
    pub fn new(hero: u64, balancer: Arc<Balancer>, patience: Duration) -> Arc<Self> {
        let (log, roams) = (Arc::<Mutex<Log>>::default(), Arc::<AtomicBool>::default());
        let (its_log, it_roams) = (log.clone(), roams.clone());
        let options = Options {
            dial: Box::new(move || Box::pin(balancer.clone().dial(it_roams.clone()))),
            token: None,
            patience,
            seed: RandomState::new().hash_one(hero),
        };
        let (bot, run) = Bot::new(options, move |heard| its_log.lock().hear(heard));
        Arc::new(Self { hero, log, roams, bot, task: tokio::spawn(run).abort_handle() })
    }

    /// Connects and logs in, again if that fails.
    pub(crate) async fn logged_in(hero: u64, balancer: Arc<Balancer>) -> Result<Arc<Self>> {
        let end = Instant::now() + LIMIT;
        loop {
            let client = Self::new(hero, balancer.clone(), PATIENCE);
            let answer = client.enter().await;
            if client.log.lock().is_online() {
                return Ok(client);
            }
            ensure!(Instant::now() < end, "hero {hero} cannot log in: {answer:?}");
            tokio::time::sleep(LOOK).await;
        }
    }

    /// Calls the method that logs it in.
    pub(crate) async fn enter(&self) -> Result<Value, String> {
        self.call("game.Door.Enter", json!({ "hero": self.hero })).await
    }

    /// The answer, or the error's name.
    pub(crate) async fn call(&self, route: &str, args: Value) -> Result<Value, String> {
        self.bot.call(route, args).await.map_err(|failure| failure.error)
    }

    /// Calls a method without arguments until it succeeds.
    pub(crate) async fn insist(self: Arc<Self>, route: String) -> Result<()> {
        let end = Instant::now() + LIMIT;
        while let Err(error) = self.call(&route, json!({})).await {
            ensure!(Instant::now() < end, "{route} of hero {} keeps failing: {error}", self.hero);
            tokio::time::sleep(LOOK).await;
        }
        Ok(())
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Reads a `game.Stamp`, whose 64-bit numbers are text in JSON.
pub fn stamp(json: &Value) -> Option<Stamp> {
    let number = |field: &str| json[field].as_str()?.parse().ok();
    Some([number("grant")?, number("activation")?, number("number")?])
}

/// What the clients' avatars have heard. Waits up to `wait` for the LEFT of each.
pub(crate) async fn visits(
    cluster: &impl Cluster,
    clients: &[Arc<Client>],
    wait: Duration,
) -> Result<Vec<Vec<Visit>>> {
    let api = Arc::new(
        millet::client::Client::connect(&cluster.layout().apis[..1]).context("the first node's API")?,
    );
    let end = Instant::now() + wait;
    all(clients.iter().map(|client| (client.hero, api.clone())).map(|(hero, api)| async move {
        loop {
            let answer = api.call::<avatar::Visits>(hero, Nothing {}, LIMIT).await;
            let visits =
                answer.map_err(|error| anyhow!("reading the visits of hero {hero}: {error}"))?.visits;
            if visits.iter().any(|visit| visit.left) || Instant::now() >= end {
                return Ok(visits);
            }
            tokio::time::sleep(10 * LOOK).await;
        }
    }))
    .await
}
