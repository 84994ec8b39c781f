//! One client of a player: logs in once, enters the hall, calls its user's grain, watches chests, and records
//! all that it hears.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use millet::edge::{
    Socket,
    bot::{Bot, Dial, Failure, Heard, Options},
};
use millet_oracle::history::{Contents, Play, Step};
use serde_json::{Value, json};
use tokio::{
    io::{copy_bidirectional, duplex},
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep, timeout, timeout_at},
};

use super::{Players, own_stream, pick};
use crate::grains::{lobby::failure, player::HALL};

/// A connection that is cut lives this long at most.
const CUT_MS: u64 = 4_000;
/// The user whose chest all others watch too.
const PUBLIC_CHEST: u64 = 1;

/// A client at work. Dropping it closes its connection without a logout.
pub(super) struct Device {
    client: Arc<Client>,
    bot: Bot,
    _tasks: JoinSet<()>,
}

struct Client {
    players: Arc<Players>,
    number: u64,
    user: u64,
    state: watch::Sender<State>,
}

#[derive(Default)]
struct State {
    is_online: bool,
    is_in_hall: bool,
    has_ended: bool,
    /// The last message of each stream.
    last: BTreeMap<String, u64>,
    /// How many gifts the view of its user's chest shows.
    shown: Option<usize>,
}

impl Device {
    /// A busy one keeps calling, and half of its connections are cut. Another only listens once it is in the hall.
    pub(super) fn start(players: &Arc<Players>, user: u64, is_busy: bool) -> Self {
        let (number, state) = (players.recorder.number(), watch::Sender::default());
        let client = Arc::new(Client { players: players.clone(), number, user, state });
        client.record(Step::Login(user));
        let mut dice = players.dice(number);
        // Some give a paused gateway up before its node session ends, and some are still there when it wakes.
        let patience = Duration::from_millis(*pick(&[1_000, 5_000], &mut dice));
        let options =
            Options { dial: dial(players.clone(), is_busy), token: None, patience, seed: dice.roll() };
        let hearing = client.clone();
        let (bot, connections) = Bot::new(options, move |heard| hearing.hear(heard));
        let mut tasks = JoinSet::new();
        tasks.spawn(connections);
        tasks.spawn(client.clone().act(bot.clone(), is_busy));
        tasks.spawn(client.clone().watch(bot.clone(), user, "own"));
        if user != PUBLIC_CHEST {
            tasks.spawn(client.clone().watch(bot.clone(), PUBLIC_CHEST, "public"));
        }
        Self { client, bot, _tasks: tasks }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.client.state.borrow().has_ended
    }

    pub(super) async fn ended(&self) {
        self.reaches(|_| false).await;
    }

    /// Waits until it is in the hall. False if it ends first.
    pub(super) async fn listens(&self) -> bool {
        self.reaches(|state| state.is_in_hall).await
    }

    /// Waits for a new message in both streams, or for `until`, and records that. False if it ends first.
    pub(super) async fn wait_for_news(&self, until: Instant) -> bool {
        if self.listens().await {
            let recorder = &self.client.players.recorder;
            let (since, old) = (recorder.now(), recorder.number());
            let news = self.reaches(|state| state.last.values().filter(|last| **last > old).count() == 2);
            if timeout_at(until, news).await != Ok(false) {
                self.client.record(Step::Waited(since));
                return true;
            }
        }
        false
    }

    /// Waits until some client has had the push of each gift, and its own view shows them. False if it ends first.
    pub(super) async fn collects(&self, gifts: &[u64]) -> bool {
        let mut received = self.client.players.received.subscribe();
        tokio::select! {
            biased;
            () = self.ended() => return false,
            _ = received.wait_for(|received| gifts.iter().all(|gift| received.contains(gift))) => {}
        }
        self.reaches(|state| state.shown >= Some(gifts.len())).await
    }

    pub(super) fn record_awaited(&self, gift_count: usize) {
        self.client.record(Step::Awaited(gift_count));
    }

    pub(super) async fn log_out(self) {
        let _vanishes_instead = self.bot.call("millet.logout", json!({})).await;
    }

    async fn reaches(&self, wanted: impl Fn(&State) -> bool) -> bool {
        let mut state = self.client.state.subscribe();
        state.wait_for(|state| state.has_ended || wanted(state)).await.is_ok_and(|state| !state.has_ended)
    }
}

impl Drop for Device {
    fn drop(&mut self) {
        self.client.end("closed".into());
    }
}

impl Client {
    async fn act(self: Arc<Self>, bot: Bot, is_busy: bool) {
        let (players, mut dice) = (&self.players, self.players.dice(self.number));
        // A grain for each client: one that hangs holds up no other login.
        let login =
            bot.call(&format!("proof.Lobby/{}.login", self.number), json!({ "user": self.user })).await;
        if !self.state.borrow().is_online {
            return self.end(format!("no login: {login:?}"));
        }
        let mut enters = true;
        while (is_busy || enters) && !self.state.borrow().has_ended {
            let call = players.recorder.number();
            self.record(Step::Call(call));
            let end = bot.call("proof.Player.act", json!({ "call": call, "enters": enters })).await;
            if end == Ok(true.into()) {
                enters = false;
                self.record(Step::Listens(HALL.into()));
                self.state.send_modify(|state| state.is_in_hall = true);
            }
            players.record(end.map_or_else(|why| failure(call, why.ran, why.error), |_| Play::Done(call)));
            players.rest(&mut dice).await;
        }
    }

    async fn watch(self: Arc<Self>, bot: Bot, chest: u64, view: &'static str) {
        drop(self.state.subscribe().wait_for(|state| state.is_online).await);
        self.record(Step::Watch(chest));
        let name = format!("proof.Chest/{chest}.{view}");
        while !self.state.borrow().has_ended {
            let client = self.clone();
            if bot.watch(&name, move |value| client.see(chest, value)).await.is_ok() {
                return;
            }
            sleep(self.players.pause).await;
        }
    }

    fn see(&self, chest: u64, value: Result<Value, Failure>) {
        let parse = |value| serde_json::from_value::<Contents>(value).map_err(|error| error.to_string());
        let value = value.map_err(|why| why.error).and_then(parse);
        let shown = value.as_ref().ok().map(|value| value.count);
        self.record(value.map_or_else(|why| Step::NoView(chest, why), |value| Step::Saw(chest, value)));
        if chest == self.user {
            self.state.send_modify(|state| state.shown = shown);
        }
    }

    fn hear(&self, heard: Heard) {
        let named = |stream: String| if stream.is_empty() { own_stream(self.user) } else { stream };
        match heard {
            Heard::Online { session, resumed: false } => {
                self.record(Step::Online(session));
                self.record(Step::Listens(own_stream(self.user)));
                self.state.send_modify(|state| state.is_online = true);
            }
            Heard::Online { session, resumed: true } => self.record(Step::Resumed(session)),
            Heard::Lost => {}
            Heard::Event { name, body, .. } if name != "news" => {
                // Nothing expires and no outbox fills, so `millet.missed` counts as a gift that nobody gave.
                let gift = body["gift"].as_u64().unwrap_or(0);
                self.record(Step::Got(gift));
                self.players.received.send_if_modified(|received| received.insert(gift));
            }
            Heard::Event { stream, body, .. } => {
                // No message has the number 0, and the oracle says so.
                let message = body["message"].as_u64().unwrap_or(0);
                self.record(Step::Heard(message, named(stream.clone())));
                self.state.send_modify(|state| _ = state.last.insert(stream, message));
            }
            Heard::Gap { stream } => self.record(Step::Gap(named(stream))),
            Heard::Offline { error } => self.end(error),
        }
    }

    fn end(&self, why: String) {
        if self.state.send_if_modified(|state| !std::mem::replace(&mut state.has_ended, true)) {
            self.record(Step::Gone(why));
        }
    }

    fn record(&self, step: Step) {
        self.players.record(Play::Client(self.number, step));
    }
}

fn dial(players: Arc<Players>, may_cut: bool) -> Dial {
    Box::new(move || {
        let (players, mut dice) = (players.clone(), players.dice(players.recorder.number()));
        Box::pin(async move {
            let gateway = pick(&players.gateways, &mut dice);
            let mut socket = players.net.connect(gateway).await?;
            if !may_cut || dice.percent(50) {
                return Ok(Box::new(socket) as Box<dyn Socket>);
            }
            let ((near, mut far), life) = (duplex(4096), Duration::from_millis(dice.below(CUT_MS)));
            tokio::spawn(timeout(life, async move { copy_bidirectional(&mut far, &mut socket).await }));
            Ok(Box::new(near))
        })
    })
}
