//! A rolling upgrade while the bots play: one node after the other leaves in good order and comes back, with its data,
//! as another build. In between, old and new nodes host guilds that pay each other.

use std::{sync::Arc, time::Duration};

use anyhow::{Result, bail, ensure};

use super::{
    bots::{Bots, Dice},
    cluster::Cluster,
    report::Table,
};
use crate::pb;

/// Load before the first node leaves, and behind each that came back: shards move to it meanwhile.
const CALM: Duration = Duration::from_secs(2);
/// Load behind the last one: the members find out that all of them are new, and note it in their directories.
const AFTERWARDS: Duration = Duration::from_secs(6);
/// How long the nodes may take until each build has guilds of its own, and until a debt is paid.
const LIMIT: Duration = Duration::from_secs(20);
/// Between two looks.
const LOOK: Duration = Duration::from_millis(100);

/// Replaces every node, the last one first, as a StatefulSet does.
pub(crate) async fn roll(cluster: &mut Cluster, bots: &Arc<Bots>, table: &mut Table) -> Result<()> {
    table.until(bots.now() + CALM).await;
    for node in (0..cluster.layout.apis.len()).rev() {
        table.say(format!("SIGTERM to node {}, of the earlier build", node + 1));
        cluster.terminate(node)?;
        table.meanwhile(cluster.until_gone(node)).await?;
        cluster.upgrade(node)?;
        cluster.spawn(node)?;
        table.meanwhile(cluster.until_ready(node)).await?;
        table.say(format!("node {} is back, of this build", node + 1));
        table.until(bots.now() + if node > 0 { CALM } else { AFTERWARDS }).await;
        if node > 0 {
            let paid = table.meanwhile(pay_each_other(cluster, bots, node)).await?;
            table.say(paid);
        }
    }
    Ok(())
}

/// A guild, and whether the node that hosts it and the one that the call came in through are new.
struct Seat {
    guild: u64,
    host: bool,
    ingress: bool,
}

/// Calls between grains in both directions: a guild on an old node pays one on a new node, and the other way round.
/// Nodes from `first` on are new.
async fn pay_each_other(cluster: &Cluster, bots: &Bots, first: usize) -> Result<String> {
    let seats = settled(cluster, bots, first).await?;
    let through = |ingress: bool| seats.iter().filter(|s| s.ingress == ingress && s.host != ingress).count();
    for to_new in [true, false] {
        let of = |host: bool| seats.iter().find(|seat| seat.host == host).map(|seat| seat.guild);
        let (Some(from), Some(to)) = (of(!to_new), of(to_new)) else { bail!("a build has no guild") };
        let transfer = pb::TransferRequest { id: Dice(bots.now().as_nanos() as u64).next(), to, gold: 1 };
        let sent = bots.calls.transfer(from, from, transfer).await;
        ensure!(sent.is_ok(), "guild {from} does not pay: {:?}", sent.err());
        let until = bots.now() + LIMIT;
        // Others pay meanwhile; the oldest debt is paid first.
        while !bots.calls.treasury(from).await.is_ok_and(|a| a.value.pending == 0) {
            ensure!(bots.now() < until, "guild {from} has not paid guild {to} after {LIMIT:?}");
            tokio::time::sleep(LOOK).await;
        }
    }
    Ok(format!(
        "guilds of old and new nodes paid each other; {} calls came through an old node to a new one, {} the other way",
        through(false),
        through(true)
    ))
}

/// Where every guild is, once each build has one and was reached through the other.
async fn settled(cluster: &Cluster, bots: &Bots, first: usize) -> Result<Vec<Seat>> {
    let until = bots.now() + LIMIT;
    loop {
        let mut seats = Vec::new();
        for guild in 0..bots.guilds() {
            let Ok(answer) = bots.calls.treasury(guild).await else { continue };
            let heard = cluster.heard.lock();
            if let Some(host) = heard.sessions.iter().position(|s| s.contains(&answer.host)) {
                seats.push(Seat { guild, host: host >= first, ingress: answer.ingress >= first });
            }
        }
        if [true, false].iter().all(|new| seats.iter().any(|s| s.ingress == *new && s.host != *new)) {
            return Ok(seats);
        }
        ensure!(
            bots.now() < until,
            "after {LIMIT:?} a build still has no guild that is called through the other"
        );
        tokio::time::sleep(LOOK).await;
    }
}
