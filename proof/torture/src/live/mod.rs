//! `cargo xtask torture --live`: a whole game on the kit, with PostgreSQL and TLS, under faults. It needs no privilege.
//!
//! - `game`: what the nodes host. `steam`, `stand_ins`: its providers and shops. `faults`: the faults.
//! - `calls`, `devices`: retried calls of servers, and of players' clients through `gateways`. `outcome`: how they end.
//! - `parts`: runs the rounds of `accounts`, `own_data`, `purchases`, `shops`, `restores`, `social`, `matches` and
//!   `support`.
//! - `facts`: what their answers have promised. `audit` reads it back.

mod accounts;
mod audit;
mod calls;
mod devices;
mod facts;
mod faults;
mod game;
mod gateways;
mod matches;
mod outcome;
mod own_data;
mod parts;
mod purchases;
mod restores;
mod shops;
mod social;
pub mod stand_ins;
mod steam;
mod support;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, Result, anyhow};
use calls::Load;
use faults::Faults;
pub use game::install;
use millet_test_postgres::Server;
use outcome::{Failure, Outcome};
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::{
    cluster::{Cluster, Equipment, Shared},
    kit,
    run::{folder, fresh_seed},
    spec::{AUTHORITY_FOLDER, Hosts},
};

/// Between two acts of each of the kit's three exact callers.
const PAUSE: Duration = Duration::from_millis(1_500);
/// For their scores and rewards to arrive after the last fault, on a busy machine. Each minute of a run adds a second.
const RECOVERY: Duration = Duration::from_secs(30);

/// What a run of the live game is told.
#[derive(clap::Args, Debug)]
pub struct Options {
    /// How long faults come, at least. Kills go on until all receipts are sent and each part has had a round.
    #[arg(long, default_value_t = 300, value_parser = clap::value_parser!(u64).range(1..=14_400))]
    seconds: u64,
    /// How many receipts are sent, each by two accounts at once. They are spread over the run.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(10..=100_000))]
    receipts: u64,
    /// What the faults are drawn from.
    #[arg(long)]
    seed: Option<u64>,
    /// Prints only the last line, which is JSON, unless the run fails.
    #[arg(long)]
    pub json: bool,
    /// Keeps the logs of a good run too.
    #[arg(long)]
    keep: bool,
    /// Where runs keep their files.
    #[arg(long, default_value = "target/torture")]
    dir: PathBuf,
}

/// Runs; returns the exit code.
pub async fn run(options: Options) -> Result<i32> {
    let seed = options.seed.unwrap_or_else(fresh_seed);
    let mut database = Server::start().context("PostgreSQL is not installed")?;
    let url =
        format!("{}?sslmode=verify-full&sslrootcert={}", database.url(), database.enable_tls().display());
    let (steam, _steam_task) = steam::start().await?;
    let dir = folder(&options.dir, seed)?;
    let cluster =
        Arc::new(Cluster::new(&dir, Equipment::none(Some(url.into())), Hosts::Live { steam }).await?);
    let mut figures = json!({ "seed": seed });
    let outcome = tokio::select! {
        outcome = Box::pin(play(&options, seed, &dir, &cluster, &mut database, &mut figures)) => outcome,
        _ = tokio::signal::ctrl_c() => Err(anyhow!("interrupted").into()),
    };
    cluster.stop().await;
    match &outcome {
        Ok(()) => {}
        Err(Failure::Violation(what)) => println!("VIOLATION: {what}"),
        Err(Failure::Invalid(why) | Failure::RateLimited(why)) => println!("INVALID: {why}"),
    }
    if outcome.is_ok() && !options.keep {
        std::fs::remove_dir_all(&dir).context("removing the files of a good run")?;
    } else {
        eprintln!("seed {seed}, files in {}", dir.display());
    }
    figures["violations"] = json!(u8::from(matches!(outcome, Err(Failure::Violation(_)))));
    figures["passed"] = json!(outcome.is_ok());
    println!("{figures}");
    Ok(i32::from(outcome.is_err()))
}

/// Ends at the first failure.
async fn play(
    options: &Options,
    seed: u64,
    dir: &Path,
    cluster: &Shared,
    database: &mut Server,
    figures: &mut Value,
) -> Outcome {
    let stand_ins = stand_ins::StandIns::start(dir)?;
    cluster.bring_up(cluster.all()).await?;
    cluster.all().for_each(|i| cluster.node(i).is_made());
    let authority =
        std::fs::read(dir.join(AUTHORITY_FOLDER).join("ca.pem")).context("reading the nodes' CA")?;
    let (stop, stopped) = watch::channel(false);
    let load = Load::new(cluster, authority, stand_ins, stopped.clone())?;
    let mut faults = Faults::prepare(cluster, &load.ways, seed, dir).await?;
    // Only accounts get mail.
    for user in kit::USERS {
        load.import(user, json!({})).await?;
    }
    let (length, receipts) = (Duration::from_secs(options.seconds), options.receipts);
    let strikes = async {
        faults.run(database, length, || parts::idle(&load.work.borrow(), receipts).is_empty()).await?;
        stop.send_replace(true);
        Ok::<_, Failure>(())
    };
    let exact = async {
        let checked = kit::run(load.ways.clone(), seed, PAUSE, RECOVERY + length / 60, stopped).await;
        checked.map_err(|why| match why.starts_with(kit::UNANSWERED) {
            true => Failure::Invalid(why),
            false => Failure::Violation(format!("K1 {why}")),
        })
    };
    let played = tokio::try_join!(strikes, parts::run(&load, length, receipts), exact);
    figures["work"] = json!(*load.work.borrow());
    figures["unanswered_tries"] = json!(load.unanswered_count.get());
    // A node that has ended by itself explains other failures.
    faults.report(figures)?;
    let ((), buyer, exact) = played?;
    figures["k1"] = json!(exact);
    figures["facts"] = json!(load.audit().await?);
    purchases::check_the_audit(&load, &buyer).await?;
    let idle = [parts::idle(&load.work.borrow(), receipts), faults.without_effect()].concat();
    if idle.is_empty() {
        return Ok(());
    }
    Err(Failure::Invalid(format!("too little of {}; give the run more seconds", idle.join(", "))))
}
