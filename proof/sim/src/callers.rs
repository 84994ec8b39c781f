//! What runs on the machine outside the cluster: the clients, and the operator who replaces lost members.

use std::{sync::Arc, time::Duration};

use millet::{
    client::{Client, Options},
    world::Dial,
};
use millet_core::store::StateStore;
use millet_oracle::history::{Phase, Workload};
use millet_proto::wire::{ReplaceMemberRequest, members_client::MembersClient};
use millet_raft_meta::client::{ClientOptions, StateClient};
use millet_workload::{
    Bank, Errands, Players, Stop, StoreRegisters, client, converge, read_back, store_client,
};
use tokio::sync::watch;

use crate::{
    aim::Aim,
    canary,
    cluster::{Shared, Stage},
    params::{Params, Part},
    pauses,
    process::{AGAIN, Outcome},
    world::Machine,
};

/// Connections to the state store: enough for each of its clients to have its own.
const STORES: usize = 6;
/// Mean pause of a player, and between the messages of a stream.
const PLAYER_PAUSE: Duration = Duration::from_millis(200);
/// How long the operator waits for one answer.
const ASKED: Duration = Duration::from_secs(2);

/// A member that has lost its disk, and the address of the empty one that is to take its place.
#[derive(Clone)]
pub struct Replacement {
    pub member: u64,
    pub addr: String,
    pub outcome: Outcome,
}

/// Everything that callers do in a run.
pub async fn run(machine: Arc<Machine>, shared: Arc<Shared>) {
    let Shared { params, recorder, done, .. } = &*shared;
    let dial = Dial::new(machine.world().net);
    drop(shared.cluster_id.subscribe().wait_for(|id| !id.is_empty()).await);
    let store = ClientOptions {
        cluster: shared.cluster_id.borrow().clone(),
        members: params.members(),
        dial: dial.clone().or_failing(),
        spawner: machine.world().spawner,
    };
    let stores = (0..STORES).map(|_| Arc::new(StateClient::new(&store)) as Arc<dyn StateStore>);
    let (ways, stores) = (ways(params, &dial), StoreRegisters::over(stores.collect()));
    tokio::spawn(replace_members(store, shared.replacement.subscribe()));

    let settings = Arc::new(params.load());
    let (stop, stopped) = watch::channel(false);
    for role in settings.roles() {
        let (ways, stores, settings) = (ways.clone(), stores.clone(), settings.clone());
        let (recorder, stopped, shared) = (recorder.clone(), stopped.clone(), shared.clone());
        tokio::spawn(async move {
            tokio::time::sleep(shared.params.ramp(role.client)).await;
            match role.workload {
                Workload::Store => store_client(role, stores, settings, recorder, stopped).await,
                _ => client(role, ways, settings, recorder, stopped).await,
            }
            shared.done.lock().stopped += 1;
        });
    }
    if params.aim == Some(Aim::Lasting) {
        for (worker, way) in ways.iter().enumerate() {
            tokio::spawn(canary::demand(
                worker,
                way.clone(),
                shared.demand.clone(),
                recorder.clone(),
                stopped.clone(),
            ));
        }
    }
    if params.players {
        let players = Players {
            net: machine.world().net,
            gateways: params.gateways(),
            seed: params.seed_of(4),
            pause: PLAYER_PAUSE,
            received: watch::Sender::default(),
            recorder: recorder.clone(),
        };
        let (playing, shared) = (players.run(ways.clone(), stopped.clone()), shared.clone());
        tokio::spawn(async move {
            playing.await;
            shared.done.lock().stopped += 1;
        });
    }
    let bank = params.bank.then(|| tokio::spawn(run_bank(shared.clone(), ways.clone(), stopped.clone())));
    let errands =
        params.has_tasks().then(|| tokio::spawn(run_errands(shared.clone(), ways.clone(), stopped.clone())));
    let (bound, mut stage) = (params.bound(), shared.stage.subscribe());
    let mut reached = async |wanted: Stage| drop(stage.wait_for(|s| *s >= wanted).await);
    reached(Stage::Converge).await;
    let left = converge(ways.clone(), Some(stores.clone()), recorder.clone(), bound).await;
    done.lock().converged = Some(left);
    reached(Stage::Stop).await;
    stop.send_replace(true);
    reached(Stage::ReadBack).await;
    let left = match params.without {
        Some(Part::ReadBack) => {
            recorder.phase(Phase::ReadBack);
            0
        }
        _ => read_back(ways, Some(stores), recorder.clone(), bound).await,
    };
    for load in bank.into_iter().chain(errands) {
        load.await.expect("a load does not panic");
    }
    done.lock().read = Some(left);
}

/// The bank's callers, and the reading of its accounts.
async fn run_bank(shared: Arc<Shared>, ways: Arc<[Client]>, stop: Stop) {
    let is_rush = shared.params.is_rush();
    let (accounts, callers) = if is_rush { Bank::RUSH_SIZE } else { (300, 6) };
    let bank = Arc::new(Bank {
        ways,
        recorder: shared.recorder.clone(),
        time: shared.true_time(),
        seed: shared.params.seed_of(5),
        accounts,
        callers,
        pause: Duration::from_millis(shared.params.pause_ms),
        recovery: shared.params.bound(),
        committed: 0.into(),
        is_rush,
    });
    let orders = bank.clone().run(stop).await;
    shared.done.lock().stopped += 1;
    drop(shared.stage.subscribe().wait_for(|stage| *stage >= Stage::ReadBack).await);
    if shared.params.without != Some(Part::ReadBack) {
        if let Some(pause) = pauses::longest() {
            tokio::time::sleep(pause + shared.params.bound()).await;
        }
        bank.read_back(&orders).await;
    }
}

/// The callers of stored tasks, and the reading of their ends.
async fn run_errands(shared: Arc<Shared>, ways: Arc<[Client]>, stop: Stop) {
    let Shared { params, outside, .. } = &*shared;
    let errands = Arc::new(Errands {
        ways,
        outside: outside.clone(),
        seed: params.seed_of(6),
        recovery: params.bound(),
    });
    let numbers = errands.clone().run(stop).await;
    shared.done.lock().stopped += 1;
    drop(shared.stage.subscribe().wait_for(|stage| *stage >= Stage::ReadBack).await);
    if params.without != Some(Part::ReadBack) {
        errands.read_back(&numbers).await;
    }
}

/// A client knows one node, so that it is known which one it asks; or all, where failover is measured.
fn ways(params: &Params, dial: &Dial) -> Arc<[Client]> {
    let apis = params.apis();
    let known = if params.aim == Some(Aim::Failover) { apis.len() } else { 1 };
    let way = |first: usize| {
        let addrs = apis.iter().cycle().skip(first).take(known);
        let channels =
            addrs.map(|addr| (addr.clone(), dial.lazy(addr).expect("names of machines are addresses")));
        Client::over(channels, &Options::default()).expect("there is a channel")
    };
    (0..apis.len()).map(way).collect()
}

/// Asks one member after the other until each replacement is done. A run in which one never is does not settle.
async fn replace_members(store: ClientOptions, mut wanted: watch::Receiver<Option<Replacement>>) {
    while wanted.changed().await.is_ok() {
        let Some(Replacement { member, addr, outcome }) = wanted.borrow().clone() else { continue };
        let request = ReplaceMemberRequest {
            cluster: store.cluster.clone(),
            member,
            addr,
            limit_ms: 1_500,
            ..Default::default()
        };
        for through in store.members.iter().filter(|other| **other != request.addr).cycle() {
            tokio::time::sleep(AGAIN).await;
            let mut members = MembersClient::new(store.dial.channel(through));
            match tokio::time::timeout(ASKED, members.replace(request.clone())).await {
                Ok(Ok(changed)) if changed.get_ref().done => break,
                answer => tracing::info!(member, through, ?answer, "not replaced yet"),
            }
        }
        let _ = outcome.set(true);
    }
}
