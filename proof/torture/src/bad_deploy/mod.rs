//! `cargo xtask bad-deploy`: a build doubles a reward while players trade and buy. It is rolled back, and repaired by the
//! runbook under the same load, while the node of the repair's job is killed.
//!
//! - `game`: the two builds. `load`: the players. `books`: what they must have.

mod books;
mod game;
mod load;

use std::{
    fs,
    path::{Path, PathBuf},
    sync::atomic::Ordering::Relaxed,
    time::Duration,
};

use anyhow::{Context, Result, anyhow, bail, ensure};
use books::{Books, Figures};
pub use game::install;
use load::Load;
use millet::{config::DatabaseUrl, world::OsClock};
use millet_core::Clock as _;
use millet_test_postgres::Server;
use serde_json::Value;
use tracing::info;

use crate::{
    bank::Schema,
    cluster::{Cluster, Equipment, WORKERS, name, within},
    operator::Operator,
    run::{folder, fresh_seed},
    spec::Hosts,
};

/// From the root of the repository.
const RUNBOOK: &str = "docs/operate/bad-build.md";
/// The runbook's job, and its list of users.
const JOB: &str = "quest-gold";
const LIST: &str = "hit.txt";
/// The job is paced to last at least so long, so that the kill meets it.
const JOB_SECONDS: u64 = 10;
/// Between two looks at the job.
const LOOK: Duration = Duration::from_millis(300);
/// For the load to reach the next step, on a busy machine.
const STEP_LIMIT: Duration = Duration::from_secs(1_800);

/// What a run is told.
#[derive(clap::Args, Debug)]
pub struct Options {
    /// How many players there are. The bad build runs until it has hit a quarter of them.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(40..=100_000))]
    players: u32,
    /// Keeps the state in this PostgreSQL database, as `bank` does.
    #[arg(long, value_name = "URL")]
    store: Option<DatabaseUrl>,
    /// Keeps the state in a PostgreSQL server that the run starts.
    #[arg(long, conflicts_with = "store")]
    postgres: bool,
    /// Makes these mistakes. The run then passes only if its figures show each.
    #[arg(long, value_delimiter = ',')]
    control: Vec<Control>,
    /// What the acts are drawn from.
    #[arg(long)]
    seed: Option<u64>,
    /// Prints only the last line, which is JSON, unless the run fails.
    #[arg(long)]
    pub json: bool,
    /// Keeps the schema, and the logs and data of a good run too.
    #[arg(long)]
    keep: bool,
    /// Where runs keep their files.
    #[arg(long, default_value = "target/torture")]
    dir: PathBuf,
}

#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
enum Control {
    /// Nobody follows the runbook: no player is found, and each who was hit has a wrong balance.
    NoRepair,
    /// The wallets are set back to an export from before the bad build: paid gems are lost.
    Restore,
    /// The shop's method lacks `#[once]`: repeated orders are charged twice.
    NoOnce,
}

impl Control {
    fn is_caught(self, figures: &Figures) -> bool {
        match self {
            Self::NoRepair => figures.missed == figures.hit && figures.wrong_balances == figures.hit,
            Self::Restore => figures.paid_lost > 0 && figures.wrong_balances > 0,
            Self::NoOnce => figures.charged_twice > 0,
        }
    }
}

/// Runs; returns the exit code.
pub async fn run(options: Options) -> Result<i32> {
    let seed = options.seed.unwrap_or_else(fresh_seed);
    let server =
        options.postgres.then(|| Server::start().context("PostgreSQL is not installed")).transpose()?;
    let url = server.as_ref().map(|server| server.url().into()).or(options.store.clone());
    let schema = url.as_ref().map(Schema::choose).transpose()?;
    let dir = folder(&options.dir, seed)?;
    let equipment = Equipment::none(schema.as_ref().map(|schema| schema.url.clone()));
    let cluster = Cluster::new(&dir, equipment, Hosts::Game { is_bad: false }).await?;
    let incident = Incident {
        options: &options,
        cluster: &cluster,
        load: Load::new(
            &cluster.apis,
            options.players as usize,
            !options.control.contains(&Control::NoOnce),
        )?,
        operator: Operator::new(&cluster, &dir, options.json)?,
    };
    let ran = tokio::select! {
        ran = incident.run(seed, &dir) => ran,
        _ = tokio::signal::ctrl_c() => Err(anyhow!("interrupted")),
    };
    cluster.stop().await;
    if let Some(schema) = schema {
        schema.end(options.keep).await;
    }
    let files = format!("seed {seed}, files in {}", dir.display());
    let figures = ran.context(files.clone())?;

    if !figures.shows_work() {
        println!("INVALID: a run needs trades, orders, and players who were not hit");
    }
    let is_good = figures.shows_work()
        && figures.is_repaired() == options.control.is_empty()
        && options.control.iter().all(|control| control.is_caught(&figures));
    if is_good && !options.keep {
        fs::remove_dir_all(&dir).context("removing the files of a good run")?;
    } else {
        eprintln!("{files}");
    }
    println!("{}", serde_json::to_string(&figures)?);
    Ok(i32::from(!is_good))
}

struct Incident<'a> {
    options: &'a Options,
    cluster: &'a Cluster,
    load: Load,
    operator: Operator,
}

impl Incident<'_> {
    async fn run(&self, seed: u64, dir: &Path) -> Result<Figures> {
        let [list, payments] = [LIST, game::PAYMENTS].map(|name| dir.join(name));
        fs::write(&list, "").and_then(|()| fs::write(&payments, ""))?;
        self.cluster.bring_up(self.cluster.all()).await?;
        self.cluster.all().for_each(|i| self.cluster.node(i).is_made());
        self.load.join_all().await?;
        if self.options.control.contains(&Control::Restore) {
            self.operator.run("milletctl data export kit.Wallet --to wallets").await?;
        }
        let ((), left_at_kill) = tokio::try_join!(self.load.play(seed), async {
            let times = self.damage().await?;
            let left_at_kill = self.repair(times).await?;
            self.load.is_over.store(true, Relaxed);
            Ok(left_at_kill)
        })?;
        let held = self.load.holdings().await?;
        if let Some(ending) = self.cluster.reap().pop() {
            bail!("{} ended by itself ({}); its log:\n{}", name(ending.node), ending.status, ending.log);
        }
        let (listed, payments) = (fs::read_to_string(list)?, fs::read_to_string(payments)?);
        Ok(Figures { left_at_kill, ..self.load.books.lock().judge(&held, &listed, &payments) })
    }

    /// Rolls the bad build out and back. The times around it are as rough as an operator's: they include honest quests.
    async fn damage(&self) -> Result<(u64, u64)> {
        let (from_ms, players) = (OsClock.wall_ms(), self.options.players as usize);
        self.until(|books| books.quest_count >= players / 10).await?;
        self.load.spares_some.store(true, Relaxed);
        info!("rolling out the bad build");
        self.roll(true).await?;
        self.until(|books| {
            books.hit.len() >= players / 4 && books.trade_count > 0 && !books.orders.is_empty()
        })
        .await?;
        info!("rolling back");
        self.roll(false).await?;
        self.load.spares_some.store(false, Relaxed);
        let quest_count = self.load.books.lock().quest_count;
        self.until(|books| books.quest_count >= quest_count + players / 10).await?;
        Ok((from_ms, OsClock.wall_ms()))
    }

    /// Returns how many calls the job had left at the kill.
    async fn repair(&self, (from_ms, until_ms): (u64, u64)) -> Result<u64> {
        if self.options.control.contains(&Control::NoRepair) {
            return Ok(0);
        }
        if self.options.control.contains(&Control::Restore) {
            return self
                .operator
                .run("milletctl data import wallets --replace --rewind --yes")
                .await
                .map(|_| 0);
        }
        let rate = (self.load.books.lock().hit.len() as u64 / JOB_SECONDS).max(1);
        let values = [("FROM", from_ms), ("UNTIL", until_ms), ("RATE", rate)];
        let runbook = async {
            self.operator.follow_runbook(RUNBOOK, &values).await?;
            // Without this job, the wait for it would never end.
            self.operator.ask(&format!("job wait {JOB}")).await
        };
        Ok(tokio::try_join!(runbook, self.kill_the_jobs_node())?.1)
    }

    /// Waits for the job's first success, kills its node, and starts that again.
    async fn kill_the_jobs_node(&self) -> Result<u64> {
        let count = |value: &Value| value.as_str().and_then(|text| text.parse().ok()).unwrap_or(0_u64);
        loop {
            tokio::time::sleep(LOOK).await;
            let Ok(owner) = self.operator.ask(&format!("ring owner millet.Job/{JOB}")).await else {
                continue;
            };
            let Ok(status) = self.operator.ask(&format!("job status {JOB}")).await else { continue };
            let (total, done) = (count(&status["job"]["total"]), count(&status["job"]["succeeded"]));
            ensure!(done == 0 || done < total, "the job was done before its node could be killed: {owner}");
            if let Some(node) =
                WORKERS.into_iter().find(|i| done > 0 && owner["owner"]["nodeName"] == name(*i))
            {
                info!("killing {} after {done} of {total} calls", name(node));
                self.cluster.kill(node).await?;
                self.cluster.bring_up([node]).await?;
                return Ok(total - done);
            }
        }
    }

    async fn roll(&self, is_bad: bool) -> Result<()> {
        for node in WORKERS {
            self.cluster.terminate(node).await?;
            self.cluster.node(node).set_hosts(Hosts::Game { is_bad });
            self.cluster.bring_up([node]).await?;
        }
        Ok(())
    }

    async fn until(&self, is_reached: impl Fn(&Books) -> bool) -> Result<()> {
        let is_reached = within(STEP_LIMIT, || is_reached(&self.load.books.lock())).await;
        ensure!(is_reached, "the load has not reached the next step in {STEP_LIMIT:?}");
        Ok(())
    }
}
