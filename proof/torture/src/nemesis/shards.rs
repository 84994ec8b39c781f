//! Changes of the accounts' number of shards (D6): one while an owner is cut off, and one while a node is killed.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use futures::future::try_join_all;
use millet_client::Client;
use millet_core::GrainType;
use millet_proto::{
    admin::{ListShardsRequest, ReshardRequest, ShardInfo, placement_service_client::PlacementServiceClient},
    wire::{
        InspectActRequest,
        inspect_act_request::{Act, Pause},
        inspect_client::InspectClient,
    },
};
use millet_raft_meta::client::SteerClient;
use millet_testkit::SeededEntropy;
use millet_workload::read_account;
use tokio::{task::JoinSet, time::sleep};

use super::{Effect, Stage, between, network, pick, until_valid};
use crate::cluster::{MEMBERS, WORKERS, name};

/// The first is in every run, and the others are the bank's.
const TYPES: [&str; 3] = ["proof.Account", "bank.Sharded", "bank.Hot"];
const COUNTS: [u32; 5] = [3, 4, 8, 21, 64];
/// Enough accounts that each worker has some.
const WATCHED: u32 = 16;
/// About as long as a change takes.
const CHANGE: Duration = Duration::from_millis(500);
/// The command's pause has this limit and so many rounds, because calls that were under way activate grains again.
const PAUSE_MS: u64 = 2_500;
const PAUSE_ROUNDS: usize = 3;
/// A command that is repeated must succeed within this.
const REPEATED: Duration = Duration::from_secs(90);

pub async fn reshard(stage: &Stage, entropy: &SeededEntropy) -> Result<Effect> {
    let first = while_cut_off(stage, entropy).await?;
    let second = while_killed(stage, entropy).await?;
    Ok(Effect::everywhere(true, format!("{first}; {second}")))
}

/// The owner keeps its callers. The command would wait for it, so this pauses the other workers and asks the leader
/// itself, as if the cut had begun just after the command's pause.
async fn while_cut_off(stage: &Stage, entropy: &SeededEntropy) -> Result<String> {
    let (ty, rows) = (TYPES[0], list(stage).await?);
    let generation = rows.iter().find(|row| row.r#type == ty).context("no accounts")?.generation;
    let (worker, shards) = (pick(entropy, WORKERS), another_count(entropy, &rows, ty));
    let options = stage.cluster.client_options();
    let leader = SteerClient::new(&options.cluster, &options.members, options.dial);
    read_through(stage, worker).await?;
    let change = async {
        for _ in 0..PAUSE_ROUNDS {
            let others = WORKERS.filter(|other| *other != worker);
            try_join_all(others.map(|other| pause(stage, other, ty, generation))).await?;
        }
        leader.reshard(&GrainType::new(ty)?, generation, shards, false).await?;
        sleep(CHANGE).await;
        read_through(stage, worker).await
    };
    let links = network::around(stage, worker, false);
    tokio::join!(network::cut(stage, &links, stage.ttl + 2 * CHANGE), change).1?;
    until_valid(stage, worker).await?;
    // Nobody asks again: the change must end by itself.
    let start = Instant::now();
    while count(&list(stage).await?, ty) != shards as usize {
        ensure!(start.elapsed() < super::RECOVERY, "{ty} has not got its {shards} shards");
        sleep(CHANGE).await;
    }
    Ok(format!("{shards} shards without {}", name(worker)))
}

/// Holds a worker's calls to the type back, and ends its activations. Otherwise an account's spawned payment to the owner
/// that is cut off would keep its shard (W3), and the leader would give the change up.
async fn pause(stage: &Stage, worker: usize, ty: &str, generation: u32) -> Result<()> {
    let node = stage.cluster.node(worker);
    let request = InspectActRequest {
        cluster: stage.cluster.client_options().cluster,
        session: node.heard().stats.session,
        timeout_ms: PAUSE_MS,
        act: Some(Act::Pause(Pause { r#type: ty.into(), generation, only_check: false })),
    };
    InspectClient::connect(format!("http://{}", node.peer())).await?.act(request).await?;
    Ok(())
}

/// Reads accounts through another worker and then through this one, which must not answer under an older grant (I3).
async fn read_through(stage: &Stage, worker: usize) -> Result<()> {
    let apis = &stage.cluster.apis;
    let way = |step| Client::connect([&apis[(worker - WORKERS.start + step) % apis.len()]]);
    let (ways, mut reads) = ([way(1)?, way(0)?], JoinSet::new());
    for number in 0..WATCHED {
        let (ways, recorder) = (ways.clone(), stage.recorder.clone());
        reads.spawn(async move {
            for way in &ways {
                read_account(way, &recorder, number).await;
            }
        });
    }
    reads.join_all().await;
    Ok(())
}

/// Kills a worker, the metadata leader or the node that runs the commands.
async fn while_killed(stage: &Stage, entropy: &SeededEntropy) -> Result<String> {
    let (cluster, rows, asked) = (&stage.cluster, list(stage).await?, pick(entropy, MEMBERS));
    let victim = [pick(entropy, WORKERS), cluster.until_led().await?, asked][pick(entropy, 0..3)];
    let mut commands = JoinSet::new();
    for ty in TYPES.into_iter().filter(|ty| count(&rows, ty) > 0) {
        commands.spawn(command(cluster.node(asked).admin(), ty, another_count(entropy, &rows, ty)));
    }
    let delay = between(entropy, Duration::ZERO, CHANGE);
    sleep(delay).await;
    cluster.kill(victim).await?;
    cluster.bring_up([victim]).await?;
    let counts = commands.join_all().await.into_iter().collect::<Result<Vec<_>>>()?;
    Ok(format!("{counts:?} shards, {} killed after {delay:?}", name(victim)))
}

/// Repeats the command until it is done, as an operator would.
async fn command(admin: String, ty: &str, shards: u32) -> Result<u32> {
    let start = Instant::now();
    loop {
        let asked = async {
            let mut client = PlacementServiceClient::connect(format!("http://{admin}")).await?;
            let answer = client.reshard(ReshardRequest { r#type: ty.into(), shards, options: None }).await?;
            ensure!(answer.into_inner().result.is_some_and(|result| result.done), "{ty} is still changing");
            Ok(shards)
        };
        match asked.await {
            Err(_) if start.elapsed() < REPEATED => sleep(CHANGE).await,
            outcome => return outcome,
        }
    }
}

async fn list(stage: &Stage) -> Result<Vec<ShardInfo>> {
    let admin = stage.cluster.node(stage.cluster.until_led().await?).admin();
    let mut client = PlacementServiceClient::connect(format!("http://{admin}")).await?;
    Ok(client.list_shards(ListShardsRequest::default()).await?.into_inner().shards)
}

fn count(rows: &[ShardInfo], ty: &str) -> usize {
    rows.iter().filter(|row| row.r#type == ty).count()
}

fn another_count(entropy: &SeededEntropy, rows: &[ShardInfo], ty: &str) -> u32 {
    let others: Vec<_> = COUNTS.into_iter().filter(|n| *n as usize != count(rows, ty)).collect();
    others[pick(entropy, 0..others.len())]
}
