//! `realm demo`: starts the nodes, drives the bots, takes a node away, brings it back (or upgrades them all), and at
//! the end reads everything back to see whether an acknowledged deed was lost or any was doubled.

mod accounts;
mod bots;
mod calls;
pub mod cluster;
mod database;
mod readback;
mod report;
mod upgrade;
pub mod visit;

use std::{path::PathBuf, sync::Arc, time::Duration};

use anyhow::{Context, Result};
use millet::config::DatabaseUrl;

use accounts::Target;
use bots::Bots;
use cluster::Cluster;
use database::Schema;
use report::{Report, Table};

/// Which node is taken away.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub enum Victim {
    /// The one with the most activations.
    Busiest,
    /// The metadata leader.
    Leader,
    /// A node that does not lead.
    Follower,
}

/// The demo's settings.
#[derive(Clone, Debug, clap::Args)]
pub struct Options {
    /// Node processes, each with a metadata member.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=9))]
    nodes: u64,
    /// Players, each with a bot.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u64).range(2..=1_000_000))]
    players: u64,
    /// Seconds of load.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    seconds: u64,
    /// Seconds of load before a node is taken away.
    #[arg(long, default_value_t = 8)]
    kill_after: u64,
    /// Which node is taken away.
    #[arg(long, value_enum, default_value_t = Victim::Busiest)]
    victim: Victim,
    /// SIGTERM instead of `kill -9`: the node leaves in good order.
    #[arg(long)]
    graceful: bool,
    /// Start each node under a launcher, as `millet run` does: a crash is seen at once.
    #[arg(long)]
    launcher: bool,
    /// The program of an earlier build: nodes start with it, and one after the other comes back as this build, as
    /// long as that takes.
    #[arg(long, value_name = "PROGRAM", conflicts_with_all = ["graceful", "no_kill"])]
    upgrade_from: Option<PathBuf>,
    /// Nodes and players speak TLS.
    #[arg(long, conflicts_with = "upgrade_from")]
    tls: bool,
    /// Keep the state in this PostgreSQL database, in a new schema that is removed at the end. With `?schema=NAME`, in
    /// that schema, which stays, and which no cluster may have used.
    #[arg(long, value_name = "URL", conflicts_with = "upgrade_from")]
    store: Option<DatabaseUrl>,
    /// Take no node away.
    #[arg(long)]
    no_kill: bool,
    /// The load's seed.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Keep the nodes' folders and logs, and the schema of `--store`.
    #[arg(long)]
    keep: bool,
    /// Calls a second; without it, 60 % of what a short measurement at the start finds.
    #[arg(long)]
    rate: Option<f64>,
    /// End with the full report: failed calls, latencies and failover times. A run that fails does, unless it was only slow.
    #[arg(long)]
    verbose: bool,
    /// Print the full report, and a JSON object as the last line.
    #[arg(long)]
    json: bool,
}

/// Part of the measured capacity that bots use by default.
const LOAD: f64 = 0.6;
/// How long the capacity is measured, and with how many waiting callers.
const MEASURE: (Duration, usize) = (Duration::from_secs(2), 64);
/// How long after its loss a node is started again, at least.
const RESTART_AFTER: Duration = Duration::from_secs(6);
/// How long the last calls may take to end: their deadline is 10 s.
const SETTLE: Duration = Duration::from_secs(12);

/// Runs the demo. The process's exit code: 0 if nothing was lost, doubled or a survivor's fault.
pub(crate) async fn run(o: Options) -> Result<i32> {
    anyhow::ensure!(
        cfg!(feature = "full") || !o.tls && o.store.is_none(),
        "this build has neither TLS nor PostgreSQL; for --tls and --store, write `cargo run --profile demo` for `cargo demo`"
    );
    let dir = tempfile::Builder::new().prefix("realm-").tempdir().context("making a temporary folder")?;
    let schema = o.store.as_ref().map(Schema::choose).transpose()?;
    let mut cluster = Cluster::start(dir.path(), &o, schema.as_ref().map(|schema| schema.url.clone()))?;
    let result = play(&o, &mut cluster).await;
    let heard = cluster.heard.clone();
    drop(cluster);
    if o.keep {
        println!("kept: {}", dir.keep().display());
    } else if let Some(schema) = &schema {
        schema.remove().await;
    }
    let (mut report, noticed) = (result?, heard.lock().database);
    report.database = schema.map(|_| noticed);
    print!("{}", if o.verbose || o.json { report.full() } else { report.ending(o.graceful) });
    if o.json {
        println!("{}", serde_json::to_string(&report)?);
    }
    Ok(i32::from(report.has_failed()))
}

async fn play(o: &Options, cluster: &mut Cluster) -> Result<Report> {
    let authority = cluster.authority().await?;
    let mut shown = millet::client::Options::default();
    shown.authority = authority.as_ref().map(std::fs::read).transpose().context("the nodes' authority")?;
    let calls = calls::Calls::connect(&cluster.layout.apis, &shown, cluster.heard.clone())?;
    let bots = Bots::new(calls, o.players);
    for i in 0..o.nodes as usize {
        cluster.until_ready(i).await?;
        let serving = bots.calls.until_serving(i, o.players + i as u64).await;
        serving.with_context(|| format!("the log of node {}:\n{}", i + 1, cluster.log_tail(i)))?;
    }
    let ready_ms = cluster.started.elapsed().as_millis() as u64;
    println!("{} nodes ready in {ready_ms} ms; {} players log in", o.nodes, o.players);
    let scheme = if authority.is_some() { "https" } else { "http" };
    println!("console: {scheme}://{}/console/", cluster.layout.admins[0]);
    let ca = authority.map_or_else(String::new, |file| format!("--ca {} ", file.display()));
    println!("look around: milletctl {ca}--admin {} status", cluster.layout.admins.join(","));
    bots.enter().await;
    let rate = match o.rate {
        Some(rate) => rate,
        None => {
            let most = bots.capacity(o.seed, MEASURE.1, MEASURE.0).await;
            println!(
                "measured {most:.0} calls/s with {} waiting callers; bots make {:.0} calls/s",
                MEASURE.1,
                most * LOAD
            );
            if env!("OPT_LEVEL") == "0" {
                println!("this build is not optimized; `cargo run --release` is several times faster");
            }
            most * LOAD
        }
    };
    let mut table = Table::start(&bots, cluster.heard.clone());
    let begin = bots.now();
    let deeds_before = bots.accounts.lock().total.deeds;
    let mut loss = None;
    if o.upgrade_from.is_some() {
        let load = tokio::spawn(bots.clone().run(o.seed, rate, Duration::MAX));
        let done = upgrade::roll(cluster, &bots, &mut table).await;
        load.abort();
        done?;
    } else {
        let end = begin + Duration::from_secs(o.seconds);
        let load = tokio::spawn(bots.clone().run(o.seed, rate, end));
        if !o.no_kill && o.kill_after < o.seconds {
            table.until(begin + Duration::from_secs(o.kill_after)).await;
            loss = Some(lose_a_node(o, cluster, &bots, &mut table).await?);
        }
        table.until(end).await;
        load.await.context("the load ended early")?;
    }
    let played = (bots.now() - begin).as_secs_f64();
    let deeds_per_s = (bots.accounts.lock().total.deeds - deeds_before) as f64 / played;
    let settled = bots.now() + SETTLE;
    while bots.in_flight.load(std::sync::atomic::Ordering::Relaxed) > 0 && bots.now() < settled {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let expiry = loss.as_ref().and_then(|l| l.expiry_ms(&cluster.heard.lock().ended));
    if o.store.is_some() {
        println!("all nodes are killed and started, so that everything is read back from the database");
        cluster.restart_all().await?;
    }
    let read = readback::read_back(&bots).await;
    Ok(Report::new(
        o.nodes,
        o.players,
        ready_ms,
        deeds_per_s,
        &bots,
        &read,
        loss.as_ref().is_some_and(|l| l.led),
        expiry,
    ))
}

/// A node's loss, as the report needs it.
struct Loss {
    led: bool,
    sessions: std::collections::HashSet<u64>,
    boot_ns: u64,
}

impl Loss {
    /// From the kill to the first survivor that applied the end of its session.
    fn expiry_ms(&self, ended: &[(u64, u64)]) -> Option<u64> {
        let mine = ended.iter().filter(|(s, at)| self.sessions.contains(s) && *at >= self.boot_ns);
        mine.map(|(_, at)| (at - self.boot_ns) / 1_000_000).min()
    }
}

async fn lose_a_node(
    o: &Options,
    cluster: &mut Cluster,
    bots: &Arc<Bots>,
    table: &mut Table,
) -> Result<Loss> {
    let (victim, led, sessions) = choose(o.victim, cluster)?;
    let loss = Loss { led, sessions: sessions.clone(), boot_ns: crate::boot_ns() };
    bots.accounts.lock().node_lost(victim, &sessions, bots.now());
    if o.graceful {
        table.say(format!("SIGTERM to node {}{}", victim + 1, if led { " (leader)" } else { "" }));
        cluster.terminate(victim)?;
    } else {
        bots.calls.avoid(victim);
        cluster.kill(victim).await?;
        table.say(format!("kill -9 of node {}{}", victim + 1, if led { " (leader)" } else { "" }));
        probe(bots);
    }
    let back = bots.now() + RESTART_AFTER;
    if o.graceful {
        table.meanwhile(cluster.until_gone(victim)).await?;
    }
    table.until(back).await;
    table.say(format!("node {} starts again", victim + 1));
    cluster.spawn(victim)?;
    let ready = cluster.heard.clone();
    let calls = bots.calls.clone();
    tokio::spawn(async move {
        while !ready.lock().ready[victim] {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        calls.welcome(victim);
    });
    Ok(loss)
}

fn choose(how: Victim, cluster: &Cluster) -> Result<(usize, bool, std::collections::HashSet<u64>)> {
    let h = cluster.heard.lock();
    let leader = h
        .leader
        .context("no node has named the metadata leader yet; give the demo more time before --kill-after")?;
    let busiest = |skip: Option<usize>| {
        (0..h.activations.len()).filter(|i| Some(*i) != skip).max_by_key(|i| h.activations[*i])
    };
    let victim = match how {
        Victim::Leader => leader,
        Victim::Busiest => busiest(None).context("there are nodes")?,
        Victim::Follower => busiest(Some(leader)).context("there is a second node")?,
    };
    Ok((victim, victim == leader, h.sessions[victim].clone()))
}

/// One cheap call to each grain the victim owned, so that each one's failover is measured.
fn probe(bots: &Arc<Bots>) {
    for target in bots.accounts.lock().owned_by_victim() {
        let me = bots.clone();
        tokio::spawn(async move {
            match target {
                Target::Player(p) => drop(me.record(target, p, me.calls.profile(p)).await),
                Target::Org(g) => drop(me.record(target, g, me.calls.treasury(g)).await),
                Target::Board(b) => drop(me.record(target, b, me.calls.top(b, b)).await),
                Target::Gm => drop(me.record(target, 0, me.calls.hear(0, u64::MAX)).await),
            }
        });
    }
}
