//! The load of `realm players`: heroes take turns to step at their tables, and search for gold. Each answer carries
//! the stamp of a message, which is thereby acknowledged.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use anyhow::Result;
use parking_lot::Mutex;
use serde_json::json;
use tokio::{
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval_at},
};

use super::{
    all,
    check::{Item, Stamp, Streams},
    client::{Client, Log, stamp},
    network::Balancer,
    room, until,
};

/// Heroes at a table, at most.
const SEATS: u32 = 20;
/// Between two steps at a table: 20 messages a second.
const STEP: Duration = Duration::from_millis(50);
/// Between two searches of a hero.
const SEARCH: Duration = Duration::from_secs(2);

/// The acknowledged messages of one stream, sorted.
pub type Acknowledged = Arc<Mutex<Vec<Stamp>>>;

/// One client's part in one stream: it causes messages by calls, and must hear all that are acknowledged.
pub struct Part {
    pub client: Arc<Client>,
    stream: String,
    pub acknowledged: Acknowledged,
    route: String,
    /// The view that these calls change.
    pub view: String,
    first: Duration,
    every: Duration,
}

impl Part {
    /// Whether the client has got the acknowledged message at this place or a later one, or has given up.
    fn has_reached(&self, place: usize) -> bool {
        let wanted = self.acknowledged.lock().get(place).copied();
        let log = self.client.log.lock();
        let last = log.stream(&self.stream).last();
        log.offline.is_some()
            || matches!((last, wanted), (Some(Item::Message(last)), Some(wanted)) if *last >= wanted)
    }
}

/// The calls that have ended.
#[derive(Clone, Default)]
pub struct Calls {
    pub count: usize,
    /// By the error's name.
    pub errors: BTreeMap<String, usize>,
}

/// All clients, seated.
pub struct Tables {
    pub clients: Vec<Arc<Client>>,
    pub calls: Mutex<Calls>,
    pub parts: Vec<Part>,
    is_over: AtomicBool,
}

impl Tables {
    /// Logs the heroes in and seats them. Nobody steps yet, so each must hear every message of its table.
    pub(crate) async fn seat(count: u32, balancer: &Arc<Balancer>) -> Result<Arc<Self>> {
        let clients = all((0..count).map(|hero| Client::logged_in(hero.into(), balancer.clone()))).await?;
        let tables = count.div_ceil(SEATS);
        let (mut parts, mut sitting) = (Vec::new(), Vec::new());
        for table in 0..tables {
            // Neighbours have connected to different gateways.
            let (from, to) = (count * table / tables, count * (table + 1) / tables);
            let steps = Acknowledged::default();
            for (hero, client) in (from..to).zip(&clients[from as usize..]) {
                sitting.push(client.clone().insist(format!("game.Table/{table}.Sit")));
                parts.push(Part {
                    client: client.clone(),
                    stream: room(table),
                    acknowledged: steps.clone(),
                    route: format!("game.Table/{table}.Step"),
                    view: format!("game.Table/{table}.Steps"),
                    first: STEP * (hero - from) + STEP * table / tables,
                    every: STEP * (to - from),
                });
                parts.push(Part {
                    client: client.clone(),
                    stream: String::new(),
                    acknowledged: Acknowledged::default(),
                    route: "game.Avatar.Search".into(),
                    view: "game.Avatar.Searches".into(),
                    first: SEARCH * hero / count,
                    every: SEARCH,
                });
            }
        }
        all(sitting).await?;
        println!("{count} heroes sit at {tables} tables");
        Ok(Arc::new(Self { clients, calls: Mutex::default(), parts, is_over: false.into() }))
    }

    /// Starts the calls.
    pub fn start(self: &Arc<Self>) -> JoinSet<()> {
        let now = Instant::now();
        (0..self.parts.len()).map(|part| self.clone().play(part, now)).collect()
    }

    /// Waits until every stream has brought every client a new message. False if one has not.
    pub(crate) async fn until_flowing(&self) -> bool {
        self.until_reached(|count| count).await
    }

    /// Ends the calls, waits for the last messages, and judges every stream.
    pub(crate) async fn finish(&self, calls: JoinSet<()>) -> Streams {
        self.is_over.store(true, Relaxed);
        calls.join_all().await;
        self.until_reached(|count| count.saturating_sub(1)).await;
        let mut streams = Streams::default();
        for part in &self.parts {
            let items = part.client.log.lock().stream(&part.stream).to_vec();
            streams.add(&part.acknowledged.lock(), &items);
        }
        streams
    }

    /// A sum over the clients.
    pub fn sum(&self, of: impl Fn(&Log) -> usize) -> usize {
        self.clients.iter().map(|client| of(&client.log.lock())).sum()
    }

    /// How many calls have failed.
    pub fn failed(&self) -> usize {
        self.calls.lock().errors.values().sum()
    }

    /// `place` gets the count of a stream's messages that are acknowledged now.
    async fn until_reached(&self, place: impl Fn(usize) -> usize) -> bool {
        let mut behind: Vec<_> =
            self.parts.iter().map(|part| (part, place(part.acknowledged.lock().len()))).collect();
        until(|| {
            behind.retain(|(part, place)| !part.has_reached(*place));
            behind.is_empty()
        })
        .await
    }

    async fn play(self: Arc<Self>, part: usize, start: Instant) {
        let Part { client, stream, acknowledged, route, first, every, .. } = &self.parts[part];
        let mut turns = interval_at(start + *first, *every);
        turns.set_missed_tick_behavior(MissedTickBehavior::Skip);
        for turn in 0u32.. {
            turns.tick().await;
            if self.is_over.load(Relaxed) || client.log.lock().offline.is_some() {
                return;
            }
            let args =
                if stream.is_empty() { json!({}) } else { json!({ "x": turn % 64, "y": client.hero % 64 }) };
            let answer = client.call(route, args).await;
            self.calls.lock().count += 1;
            match answer.and_then(|answer| stamp(&answer).ok_or_else(|| "no stamp".into())) {
                Ok(stamp) => {
                    let mut acknowledged = acknowledged.lock();
                    let at = acknowledged.partition_point(|other| *other < stamp);
                    acknowledged.insert(at, stamp);
                }
                Err(error) => *self.calls.lock().errors.entry(error).or_default() += 1,
            }
        }
    }
}
