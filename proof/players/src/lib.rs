//! Runs in which players connect to node processes: [`play`] through kills and a deploy, [`idle`] for memory and the
//! death of a gateway, [`logins`] for logins that race. `check` judges. This file has what the three share.
//! They play the game of `samples/realm`, whose program has a command for each.

mod check;
mod client;
mod cluster;
pub mod idle;
mod letters;
pub mod logins;
mod network;
pub mod play;
mod tables;
mod views;

/// What is generated from the realm's `proto/game.proto`.
mod pb {
    millet::include_grains!("game");
}

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use millet::world::os::boottime_ns as boot_ns;
use serde::Serialize;
use tokio::task::JoinSet;

pub use self::cluster::Cluster;
use self::network::Network;

/// How long a run waits for something that must come.
const LIMIT: Duration = Duration::from_secs(60);
/// Between two looks or tries.
const LOOK: Duration = Duration::from_millis(20);
/// The bar for the 99th percentile from a broken connection to the resumed session.
const RESUME_MS: u64 = 2000;
/// Clients that log in, or are asked about, at the same time.
const AT_ONCE: usize = 100;
/// One node with the grains, and two that are only gateways.
const SEPARATE_GATEWAYS: [&str; 3] = ["meta,worker", "gateway", "gateway"];

/// The settings of every run.
#[derive(Debug, clap::Args)]
struct Run {
    /// Clients have 5 % packet loss and 80 ms of delay each way. One lost packet takes longer than the time limits
    /// allow, so they do not count.
    #[arg(long)]
    rough: bool,
    /// Added by `--rough` once it has made its network namespace.
    #[arg(long, hide = true, requires = "rough")]
    in_namespace: bool,
    /// Start the nodes without a launcher: a crash is seen when the node's session expires.
    #[arg(long)]
    no_launcher: bool,
    /// Keep the nodes' folders and logs.
    #[arg(long)]
    keep: bool,
    /// Print a JSON object as the last line.
    #[arg(long)]
    json: bool,
}

/// A run's figures, and why it has failed, if it has.
#[derive(Serialize)]
struct Outcome<R> {
    #[serde(flatten)]
    report: R,
    failures: Vec<&'static str>,
}

impl Run {
    /// What lies between clients and gateways. For `--rough` it may replace this process: call it first.
    fn network(&self) -> Network {
        match (self.rough, self.in_namespace) {
            (false, _) => Network::Direct,
            (true, true) => Network::Namespace,
            (true, false) => {
                let Err(why) = Network::enter_namespace("--in-namespace");
                println!("no network namespace ({why:#}): a proxy plays the packet loss");
                Network::Proxy
            }
        }
    }

    /// Starts nodes with these roles and flags, runs `acts`, and ends the nodes. Returns the exit code.
    async fn on<C: Cluster, R: Serialize>(
        &self,
        roles: &[&str],
        flags: Vec<String>,
        acts: impl AsyncFnOnce(&mut C, Network) -> Result<Outcome<R>>,
    ) -> Result<i32> {
        // These runs pause processes, use launchers, and connect from all over 127.0.0.0/8.
        ensure!(cfg!(target_os = "linux"), "realm players, idle and logins need Linux; realm demo runs here");
        let network = self.network();
        millet::world::os::raise_file_limit().context("raising the file limit")?;
        let mut dir =
            tempfile::Builder::new().prefix("realm-").tempdir().context("making a temporary folder")?;
        if self.keep {
            dir.disable_cleanup(true);
            println!("kept: {}", dir.path().display());
        }
        let mut cluster = C::start(dir.path(), roles, &flags, !self.no_launcher)?;
        for i in 0..roles.len() {
            cluster.until_ready(i).await?;
        }
        println!("look around: milletctl --admin {} client list", cluster.layout().admins.join(","));
        let outcome = acts(&mut cluster, network).await;
        drop(cluster);
        let outcome = outcome?;
        println!("network: {}", network.describe()?);
        match outcome.failures.as_slice() {
            [] => println!("passed"),
            failures => println!("FAILED: {}", failures.join("; ")),
        }
        if self.json {
            println!("{}", serde_json::to_string(&outcome)?);
        }
        Ok(i32::from(!outcome.failures.is_empty()))
    }
}

/// The name that the game gives to a table's room.
fn room(table: impl std::fmt::Display) -> String {
    format!("table-{table}")
}

/// The texts of the conditions that are true.
fn failures(conditions: &[(bool, &'static str)]) -> Vec<&'static str> {
    conditions.iter().filter(|(has_failed, _)| *has_failed).map(|(_, text)| *text).collect()
}

/// Waits for a condition. False if it has not come within [`LIMIT`].
async fn until(mut condition: impl FnMut() -> bool) -> bool {
    let end = Instant::now() + LIMIT;
    while !condition() {
        if Instant::now() > end {
            return false;
        }
        tokio::time::sleep(LOOK).await;
    }
    true
}

/// Runs the jobs, [`AT_ONCE`] at a time. Returns their results in order, or the first error.
async fn all<T: Send + 'static>(
    jobs: impl IntoIterator<Item = impl Future<Output = Result<T>> + Send + 'static>,
) -> Result<Vec<T>> {
    let (mut jobs, mut running, mut done) = (jobs.into_iter().enumerate(), JoinSet::new(), Vec::new());
    loop {
        for (i, job) in jobs.by_ref().take(AT_ONCE - running.len()) {
            running.spawn(async move { job.await.map(|result| (i, result)) });
        }
        let Some(result) = running.join_next().await else { break };
        done.push(result??);
    }
    done.sort_by_key(|(i, _)| *i);
    Ok(done.into_iter().map(|(_, result)| result).collect())
}
