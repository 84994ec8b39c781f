//! How long a crash is felt: a few grains of our own, each asked over and over, and who answered. A grain
//! that lived on a crashed node counts from the crash to its first answer from elsewhere (G3).
//!
//! The grains do no more than say where they are; what becomes of data is the workload's.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use millet::{client::Client, prelude::*};
use parking_lot::Mutex;
use tokio::task::JoinSet;

/// Grains that are asked.
pub const PROBES: u64 = 48;
/// Between two questions to one grain: the error of what is measured.
const EVERY: Duration = Duration::from_millis(100);
/// After a refusal or a lost answer, the next question comes so many times sooner.
const SOONER: u32 = 5;
/// A question waits inside the cluster for an owner; then it is asked again, through another worker.
const DEADLINE: Duration = Duration::from_millis(1_500);

/// A grain that only says where it lives.
pub struct Probe {
    seen: Persistent<u64>,
}

impl Grain for Probe {
    type Service = ProbeService;

    fn options() -> GrainOptions {
        GrainOptions::default().placed(Placement::Hash)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        // With a state, so that what is measured has the store's part in it.
        Self { seen: c.state("seen") }
    }

    millet::states!(seen);
}

#[millet::grain(name = "torture.Probe", key = int)]
impl Probe {
    /// Which session hosts it.
    #[outside]
    async fn whereabouts(&self, ctx: &Ctx<Self>) -> u64 {
        std::hint::black_box(*self.seen);
        ctx.session().0
    }

    /// Changes the state, so that the call needs the store.
    #[outside]
    async fn save(&mut self, _ctx: &Ctx<Self>, padding: String) {
        *self.seen += padding.len() as u64;
    }
}

/// Who answered last for each grain, and when.
#[derive(Clone, Copy, Debug)]
struct Answer {
    session: u64,
    at: Instant,
}

#[derive(Default)]
struct Seen {
    answered: u64,
    answers: BTreeMap<u64, Answer>,
    /// Grains whose node has crashed, which have not answered since: their node's session, and when.
    missing: BTreeMap<u64, (u64, Instant)>,
    /// What the last question without an answer was told.
    error: String,
    /// What was measured, for the crash under way.
    found: Vec<Duration>,
}

/// Asks the grains for as long as it lives.
pub struct Prober {
    seen: Arc<Mutex<Seen>>,
    _tasks: JoinSet<()>,
}

impl Prober {
    /// Starts to ask, through these workers.
    pub fn start(apis: &[String]) -> anyhow::Result<Self> {
        let clients: Vec<_> = apis.iter().map(|a| Client::connect([a])).collect::<Result<_, _>>()?;
        Ok(Self::over(&clients, EVERY))
    }

    /// As `start`, through these clients and at this pace.
    pub fn over(clients: &[Client], every: Duration) -> Self {
        let seen = Arc::<Mutex<Seen>>::default();
        let mut tasks = JoinSet::new();
        for grain in 0..PROBES {
            tasks.spawn(ask(grain, clients.to_vec(), every, seen.clone()));
        }
        Self { seen, _tasks: tasks }
    }

    /// Answers so far.
    pub fn answered(&self) -> u64 {
        self.seen.lock().answered
    }

    /// Says that the node with these sessions has crashed now; returns how many grains lived there.
    pub fn crashed(&self, session: u64) -> usize {
        let now = Instant::now();
        let mut seen = self.seen.lock();
        let lost: Vec<u64> =
            seen.answers.iter().filter(|(_, a)| a.session == session).map(|(g, _)| *g).collect();
        seen.missing.extend(lost.iter().map(|g| (*g, (session, now))));
        lost.len()
    }

    /// What the last question without an answer was told.
    pub fn error(&self) -> String {
        self.seen.lock().error.clone()
    }

    /// Grains of crashed nodes that have not answered yet.
    pub fn missing(&self) -> usize {
        self.seen.lock().missing.len()
    }

    /// What has been measured since the last call.
    pub fn take(&self) -> Vec<Duration> {
        std::mem::take(&mut self.seen.lock().found)
    }

    /// Grains that have answered after this moment.
    pub fn since(&self, moment: Instant) -> usize {
        self.seen.lock().answers.values().filter(|a| a.at > moment).count()
    }

    /// Grains that this session hosts, as they last said.
    pub fn hosted(&self, session: u64) -> usize {
        self.seen.lock().answers.values().filter(|a| a.session == session).count()
    }
}

/// Makes one grain save its state, by a call that is longer than a packet.
pub async fn save(client: &Client, grain: u64, deadline: Duration) -> Result<(), String> {
    let args = probe::SaveArgs { padding: "x".repeat(4_000) };
    client.call::<probe::Save>(grain, args, deadline).await.map_err(|error| error.to_string())
}

async fn ask(grain: u64, clients: Vec<Client>, every: Duration, seen: Arc<Mutex<Seen>>) {
    for turn in grain..u64::MAX {
        let client = &clients[usize::try_from(turn).unwrap_or(0) % clients.len()];
        let answer = client.call::<probe::Whereabouts>(grain, probe::WhereaboutsArgs {}, DEADLINE).await;
        let now = Instant::now();
        let session = match answer {
            Ok(session) => session,
            Err(error) => {
                seen.lock().error = error.to_string();
                tokio::time::sleep(every / SOONER).await;
                continue;
            }
        };
        {
            let mut seen = seen.lock();
            seen.answered += 1;
            seen.answers.insert(grain, Answer { session, at: now });
            // An answer that had left the node before it crashed says nothing.
            if let Some((lost, since)) = seen.missing.get(&grain).copied()
                && lost != session
            {
                seen.missing.remove(&grain);
                seen.found.push(now - since);
            }
        }
        tokio::time::sleep(every).await;
    }
}
