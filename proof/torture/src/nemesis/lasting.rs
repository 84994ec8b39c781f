//! Faults of links that last. After five TTLs, every call through a ready worker must succeed while the fault stands (G14).

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use millet::client::Client;
use millet_testkit::SeededEntropy;

use super::{Effect, Kind, Stage, network::around, pick, until_valid};
use crate::{
    cluster::{CLIENTS, DATABASE, NODES, WORKERS, name},
    net::Condition,
    probe::{self, PROBES},
};

type Pair = (usize, usize);

/// The time that the cluster has to find its cure.
const CURE_TTLS: u32 = 5;

/// Lets one such fault stand, and demands service.
pub async fn stand(stage: &Stage, kind: Kind, entropy: &SeededEntropy) -> Result<Effect> {
    let (leader, links) = (stage.cluster.until_led().await?, &stage.cluster.links);
    let node = match kind {
        Kind::NoDatabase => pick(entropy, WORKERS),
        _ if entropy.below(2) == 0 => leader,
        _ => pick(entropy, 0..NODES),
    };
    let sessions =
        || Vec::from_iter(stage.cluster.all().map(|i| stage.cluster.node(i).heard().stats.session));
    let (before, all) = (sessions(), around(stage, node, false));
    let towards = || Vec::from_iter(all.iter().copied().filter(|(_, to)| *to == node));
    let (pairs, change): (Vec<Pair>, fn(&mut Condition)) = match kind {
        Kind::Firewall => (towards(), |c| c.blocks_dials = true),
        Kind::ClosedPort => (towards(), |c| c.refuses = true),
        Kind::NoDatabase => (vec![(node, DATABASE), (DATABASE, node)], |c| c.cut = true),
        Kind::LargePackets => (all.clone(), |c| c.loses_large = true),
        Kind::Silence => {
            (links.pairs().filter(|(a, b)| *a != CLIENTS && *b != CLIENTS).collect(), |c| c.silences += 1)
        }
        _ => {
            let sure = pick(entropy, 0..all.len());
            let cut = all.iter().enumerate().filter(|(n, _)| *n == sure || entropy.below(3) == 0);
            (cut.map(|(_, pair)| *pair).collect(), |c| c.cut = true)
        }
    };
    pairs.iter().for_each(|pair| links.change(*pair, change));
    tokio::time::sleep(stage.ttl * if kind == Kind::Silence { 1 } else { CURE_TTLS }).await;
    let (served, after) = (demand(stage).await, sessions());

    links.heal();
    pairs.iter().for_each(|pair| links.change(*pair, |c| c.resets += 1));
    let ways =
        Vec::from_iter(pairs.iter().map(|(from, to)| format!("{}>{}", name(*from), name(*to)))).join(" ");
    let call_count = served.map_err(|error| error.context(format!("G14 is broken under {ways}")))?;
    ensure!(kind != Kind::Silence || before == after, "G14: sessions ended: {before:?}, then {after:?}");
    // A worker that is set aside would stay so for minutes. The next fault should meet a whole cluster.
    for worker in WORKERS.filter(|worker| stage.cluster.node(*worker).heard().stats.is_set_aside) {
        stage.cluster.terminate(worker).await?;
        stage.cluster.bring_up([worker]).await?;
    }
    for i in stage.cluster.all() {
        until_valid(stage, i).await?;
    }
    Ok(Effect::of(node, 0, true, format!("{ways}: {call_count} calls were answered meanwhile")))
}

/// Calls all probes through all ready workers, for a TTL. Returns the number of calls.
async fn demand(stage: &Stage) -> Result<u64> {
    let is_ready = |worker: &usize| {
        let stats = stage.cluster.node(*worker).heard().stats;
        stats.valid && !stats.is_set_aside
    };
    let (until, mut call_count) = (Instant::now() + stage.ttl, 0);
    while Instant::now() < until {
        let ready = Vec::from_iter(WORKERS.filter(is_ready));
        ensure!(ready.len() * 2 > WORKERS.len(), "only the workers {ready:?} are ready");
        for worker in ready {
            let client = Client::connect([&stage.cluster.apis[worker - WORKERS.start]])?;
            for grain in 0..PROBES {
                let answer = probe::save(&client, grain, stage.ttl - Duration::from_millis(500)).await;
                ensure!(answer.is_ok() || !is_ready(&worker), "through {}: {answer:?}", name(worker));
                call_count += 1;
            }
        }
    }
    Ok(call_count)
}
