//! The workload on the cluster: the colleagues' grains and clients, through the proxies, and the history
//! that they write.

use std::{
    fs::File,
    io::{BufReader, BufWriter},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result};
use millet::{
    adapters::meta::{Clients, ClusterStore},
    client::Client,
    world::{OsClock, OsNet},
};
use millet_oracle::{
    Header, Verdict,
    bank::BankLimits,
    check_history,
    history::{Invariant, Limits, Workload},
};
use millet_workload::{
    Bank, Players, Recorder, Settings, StoreRegisters, client, converge, read_back, store_client,
};
use tokio::{
    sync::watch,
    task::{JoinHandle, JoinSet},
};

use crate::{cluster::Cluster, host::clocks::true_time, kit, nemesis::Kind, spec::Hosts};

/// A call that has no answer for so long is unknown to its client, who goes on.
const DEADLINE: Duration = Duration::from_secs(6);
/// What one process may have resident: far above what this load needs, far below what a leak would take.
const RSS_BYTES: u64 = 512 * 1024 * 1024;
/// Mean pause of a player, and between the messages of a stream.
const PLAYER_PAUSE: Duration = Duration::from_millis(400);
/// Mean pause of a caller of the rush. With the usual one, the shops fall behind and most calls time out.
const RUSH_PAUSE: Duration = Duration::from_millis(800);
/// Reading everything back, per pass.
const READ_BACK: Duration = Duration::from_secs(60);

/// The bank's recovery time: 2 TTL + 5 s, as in I10.
pub const RECOVERY: Duration = Duration::from_secs(2 * millet_core::limits::SESSION_TTL.as_secs() + 5);

/// What must have been checked, or the run shows nothing.
const REQUIRED: [Invariant; 10] = [
    Invariant::NoLostWrite,
    Invariant::ExactlyOnce,
    Invariant::MonotoneEpochs,
    Invariant::Linearizable,
    Invariant::Reminders,
    Invariant::Ids,
    Invariant::Convergence,
    Invariant::Memory,
    Invariant::Conservation,
    Invariant::AtMostOne,
];

/// Clients at work.
pub struct Traffic {
    ways: Arc<[Client]>,
    stores: Arc<StoreRegisters>,
    recorder: Arc<Recorder>,
    stop: watch::Sender<bool>,
    clients: JoinSet<()>,
    file: PathBuf,
}

/// What the bank's checks compare with.
pub fn bank_limits(wall_error_us: Option<u64>) -> BankLimits {
    BankLimits {
        recovery_us: RECOVERY.as_secs() * 1_000_000,
        crash_kinds: Vec::new(),
        wall_error_us,
        is_rush: false,
    }
}

/// Begins the history of a run.
pub fn record(
    dir: &Path,
    seed: u64,
    ttl: Duration,
    kinds: &[Kind],
    hosts: Hosts,
) -> Result<(Arc<Recorder>, PathBuf)> {
    let file = dir.join("history.jsonl");
    let ttl_us = u64::try_from(ttl.as_micros()).context("a short time to live")?;
    let mut header = Header::new("torture", seed, ttl_us);
    header.limits = Limits {
        rss_bytes: Some(RSS_BYTES),
        effects: kinds.iter().map(|k| (k.name().to_owned(), 1)).collect(),
        requires: REQUIRED.to_vec(),
        players: Players::limits([Kind::ResetLinks, Kind::ClockJump].map(|k| k.name().into()).into()),
        bank: hosts.has_bank().then(|| BankLimits { is_rush: hosts == Hosts::Rush, ..bank_limits(None) }),
        ..Limits::default()
    };
    let to = BufWriter::new(File::create(&file).context("creating the history")?);
    Ok((Recorder::new(Arc::new(OsClock), to, &header)?, file))
}

impl Traffic {
    /// Starts the clients.
    pub fn start(
        cluster: &Cluster,
        seed: u64,
        recorder: Arc<Recorder>,
        file: PathBuf,
        hosts: Hosts,
    ) -> Result<Self> {
        let mut settings = Settings { seed, deadline: DEADLINE, long_rings: true, ..Settings::default() };
        // The built-in store refuses its clients once the state is in a database.
        let store_count = if cluster.equipment.database.is_some() { 0 } else { 2 };
        settings.clients.extend([
            (Workload::Store, store_count),
            (Workload::Nomad, 2),
            (Workload::Reminder, 1),
        ]);
        let settings = Arc::new(settings);
        let ways: Arc<[Client]> =
            cluster.apis.iter().map(|a| Client::connect([a])).collect::<Result<_, _>>()?;
        let stores = StoreRegisters::new(Arc::new(store(cluster)));
        let (stop, stopped) = watch::channel(false);
        let mut clients = JoinSet::new();
        for role in settings.roles() {
            let (settings, recorder, stop) = (settings.clone(), recorder.clone(), stopped.clone());
            if role.workload == Workload::Store {
                clients.spawn(store_client(role, stores.clone(), settings, recorder, stop));
            } else {
                clients.spawn(client(role, ways.clone(), settings, recorder, stop));
            }
        }
        if hosts.has_bank() {
            let (ways, recorder, stop) = (ways.clone(), recorder.clone(), stopped.clone());
            let (time, is_rush) = (true_time()?, hosts == Hosts::Rush);
            let pause = if is_rush { RUSH_PAUSE } else { settings.pause };
            let (accounts, callers) = if is_rush { Bank::RUSH_SIZE } else { (1_000, 4) };
            let bank = Arc::new(Bank {
                ways,
                recorder,
                time,
                seed,
                accounts,
                callers,
                pause,
                recovery: RECOVERY,
                committed: 0.into(),
                is_rush,
            });
            clients.spawn(async move { bank.read_back(&bank.clone().run(stop).await).await });
        }
        let (net, gateways) = (Arc::new(OsNet), cluster.links.gateways());
        let players = Players {
            net,
            gateways,
            seed,
            pause: PLAYER_PAUSE,
            recorder: recorder.clone(),
            received: watch::Sender::default(),
        };
        clients.spawn(players.run(ways.clone(), stopped));
        Ok(Self { ways, stores, recorder, stop, clients, file })
    }

    /// Starts [the kit's load](kit::run), which ends with the clients.
    pub fn add_kit(&self, seed: u64) -> JoinHandle<Result<String, String>> {
        tokio::spawn(kit::run(self.ways.clone(), seed, kit::PAUSE, RECOVERY, self.stop.subscribe()))
    }

    /// After the last fault: every grain must answer within the bound. Returns how many did not.
    pub async fn converge(&self, bound: Duration) -> usize {
        converge(self.ways.clone(), Some(self.stores.clone()), self.recorder.clone(), bound).await
    }

    /// Ends the clients, reads everything back, and asks the oracle. Returns what was unreadable, and the
    /// verdict.
    pub async fn judge(mut self) -> Result<(usize, Verdict)> {
        self.stop.send_replace(true);
        while let Some(ended) = self.clients.join_next().await {
            ended.context("a client of the workload")?;
        }
        let unread = read_back(self.ways, Some(self.stores), self.recorder.clone(), READ_BACK).await;
        self.recorder.finish().context("writing the history")?;
        let file = self.file;
        let read = move || -> Result<Verdict> { Ok(check_history(BufReader::new(File::open(&file)?))?) };
        Ok((unread, tokio::task::spawn_blocking(read).await??))
    }
}

/// The cluster's state store.
fn store(cluster: &Cluster) -> ClusterStore {
    let clients = Arc::new(Clients::default());
    clients.join(&cluster.client_options());
    ClusterStore(clients)
}
