//! Rounds of the torture's faults of processes and links, and a `kill -9` of PostgreSQL after each round.

use std::{
    collections::BTreeMap,
    fs::File,
    io::BufReader,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result};
use millet::{client::Client, world::OsClock};
use millet_oracle::{Header, Run};
use millet_test_postgres::Server;
use millet_workload::Recorder;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::outcome::{Failure, Outcome};
use crate::{
    cluster::{READY, Shared, name},
    nemesis::{self, Kind, Stage},
    probe::Prober,
    run::{TTL, until_all_answer},
    watch::Watch,
};

/// The probes only tell the faults which workers host grains. No failover time is judged.
const PROBE_EVERY: Duration = Duration::from_secs(2);
/// Before a round and before a kill of the database, so that both meet a game at work.
const CALM: Duration = Duration::from_secs(5);
const DATABASE_AWAY: Duration = Duration::from_secs(2);
/// How long kills go on for a load that is behind.
const OVERTIME: Duration = Duration::from_secs(20 * 60);

pub(super) struct Faults {
    stage: Stage,
    seed: u64,
    history: PathBuf,
    kinds: Vec<Kind>,
    /// How many of each kind took effect.
    counts: BTreeMap<String, u64>,
}

impl Faults {
    pub(super) async fn prepare(cluster: &Shared, ways: &[Client], seed: u64, dir: &Path) -> Result<Self> {
        let (history, header) =
            (dir.join("history.jsonl"), Header::new("live", seed, u64::try_from(TTL.as_micros())?));
        let recorder = Recorder::new(Arc::new(OsClock), File::create(&history)?, &header)?;
        let watch = Arc::new(Watch::start(cluster, &recorder, dir));
        let prober = Arc::new(Prober::over(ways, PROBE_EVERY));
        until_all_answer(&prober, Instant::now(), READY).await.context("before any fault")?;
        // These faults call nodes in plaintext.
        let kinds = Kind::all().filter(|kind| !kind.is_on_request() && *kind != Kind::ReplaceMember);
        let kinds = kinds.filter(|kind| kind.need(&cluster.equipment).is_ok()).collect();
        let stage =
            Stage { cluster: cluster.clone(), prober, failovers: Arc::default(), recorder, watch, ttl: TTL };
        Ok(Self { stage, seed, history, kinds, counts: BTreeMap::new() })
    }

    /// A round has each kind once. After `length`, workers are killed until the load `is_done`.
    pub(super) async fn run(
        &mut self,
        database: &mut Server,
        length: Duration,
        is_done: impl Fn() -> bool,
    ) -> Result<()> {
        let start = Instant::now();
        while start.elapsed() < length {
            self.round(&self.kinds.clone()).await?;
            sleep(CALM).await;
            database.kill();
            sleep(DATABASE_AWAY).await;
            database.restart();
            tracing::info!(fault = "kill_database", "over");
            *self.counts.entry("kill_database".into()).or_default() += 1;
        }
        while !is_done() && start.elapsed() < length + OVERTIME {
            self.round(&[Kind::KillWorker]).await?;
        }
        let cluster = &self.stage.cluster;
        cluster.links.heal();
        cluster.bring_up(cluster.all()).await
    }

    /// Counts the faults. Fails if a node has ended by itself.
    pub(super) fn report(&mut self, figures: &mut Value) -> Outcome {
        for fault in self.recorded()?.faults.into_iter().filter(|fault| fault.took_effect) {
            *self.counts.entry(fault.kind).or_default() += 1;
        }
        let seen = self.stage.watch.seen();
        figures["faults"] = json!(self.counts);
        figures["rss_mib"] = json!(seen.rss_bytes.values().max().map(|bytes| bytes >> 20));
        let Some(ending) = seen.unexpected.first() else { return Ok(()) };
        let node = name(ending.node);
        Err(Failure::Violation(format!(
            "{node} ended by itself ({}); its log:\n{}",
            ending.status, ending.log
        )))
    }

    /// After `report`: the kinds that never took effect.
    pub(super) fn without_effect(&self) -> Vec<&'static str> {
        self.kinds.iter().map(|kind| kind.name()).filter(|name| !self.counts.contains_key(*name)).collect()
    }

    async fn round(&mut self, kinds: &[Kind]) -> Result<()> {
        sleep(CALM).await;
        self.seed = self.seed.wrapping_add(1);
        nemesis::run(&self.stage, self.seed, kinds, Instant::now()).await
    }

    fn recorded(&self) -> Result<Run> {
        self.stage.recorder.finish().context("writing the history")?;
        Ok(Run::read(BufReader::new(File::open(&self.history)?))?)
    }
}
