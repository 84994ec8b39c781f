//! `cargo xtask tasks`: stored tasks move money through a rolling deploy, and then through kills. Each fault has its own wave
//! of tasks, and waits until one of their steps runs on its node.
//!
//! - `plan`: what each task does. `grains`: what the nodes run. `witness`: where they report.
//! - `load`: the driver's calls. `books`: the verdict.

mod books;
mod grains;
mod load;
mod plan;
mod witness;

use std::{fs, ops::Range, path::PathBuf, time::Duration};

use anyhow::{Context, Result, anyhow, bail, ensure};
use books::{Books, Check, Figures};
use futures::{StreamExt, TryStreamExt, stream};
pub use grains::install;
use load::Load;
use millet::config::DatabaseUrl;
use millet_test_postgres::Server;
use plan::STEPS;
use tokio::{sync::mpsc, time::timeout};
use tracing::info;

use crate::{
    bank::Schema,
    cluster::{Cluster, Equipment, MEMBERS, WORKERS, name},
    run::{folder, fresh_seed},
    spec::Hosts,
};

/// Every so many kills, one is of a member.
const MEMBER_EVERY: u64 = 5;
/// A wave of so many tasks has each kind.
const SMALLEST_WAVE: u64 = 10;
/// How long a fault waits for a step to hit, on a busy machine.
const AIM_LIMIT: Duration = Duration::from_secs(30);

/// What a run is told.
#[derive(clap::Args, Debug)]
pub struct Options {
    /// How many tasks there are. Each of the three restarts and each kill needs ten.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(..=100_000))]
    count: u64,
    /// How many nodes are killed after the deploy. Every fifth is a member, and the others are workers.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(..=1_000))]
    kills: u64,
    /// Keeps the state in this PostgreSQL database, as `bank` does.
    #[arg(long, value_name = "URL")]
    store: Option<DatabaseUrl>,
    /// Keeps the state in a PostgreSQL server that the run starts.
    #[arg(long, conflicts_with = "store")]
    postgres: bool,
    /// For a run with `MILLET_RULE_OFF`: it passes only if each of these checks fails.
    #[arg(long, value_delimiter = ',')]
    must_break: Vec<Check>,
    /// What the payments are drawn from.
    #[arg(long)]
    seed: Option<u64>,
    /// Prints only the last line, which is JSON, unless the run fails.
    #[arg(long)]
    pub json: bool,
    /// Keeps the schema, and the logs, data and witness of a good run too.
    #[arg(long)]
    keep: bool,
    /// Where runs keep their files.
    #[arg(long, default_value = "target/torture")]
    dir: PathBuf,
}

impl Options {
    fn waves(&self) -> u64 {
        WORKERS.len() as u64 + self.kills
    }

    /// The numbers of a wave's tasks.
    fn wave(&self, n: u64) -> Range<u64> {
        self.count * n / self.waves()..self.count * (n + 1) / self.waves()
    }
}

/// Runs; returns the exit code.
pub async fn run(options: Options) -> Result<i32> {
    let fewest = SMALLEST_WAVE * options.waves();
    ensure!(
        options.count >= fewest,
        "a deploy and {} kills need a --count of {fewest} or more",
        options.kills
    );
    let seed = options.seed.unwrap_or_else(fresh_seed);
    let server =
        options.postgres.then(|| Server::start().context("PostgreSQL is not installed")).transpose()?;
    let url = server.as_ref().map(|server| server.url().into()).or(options.store.clone());
    let schema = url.as_ref().map(Schema::choose).transpose()?;
    let dir = folder(&options.dir, seed)?;
    let equipment = Equipment::none(schema.as_ref().map(|schema| schema.url.clone()));
    let cluster = Cluster::new(&dir, equipment, Hosts::Tasks { is_new: false }).await?;
    let load = Load::new(&cluster.apis, &dir, seed, options.count)?;
    let (starts, mut numbers) = mpsc::channel(options.count as usize);
    let numbers = stream::poll_fn(|cx| numbers.poll_recv(cx));
    let trial = Trial { options: &options, cluster: &cluster, load: &load, starts };
    let ran = tokio::select! {
        ran = trial.run() => ran,
        Err(error) = numbers.map(Ok).try_for_each_concurrent(None, |number| load.attend(number)) => Err(error),
        error = load.follow_witness() => Err(error),
        _ = tokio::signal::ctrl_c() => Err(anyhow!("interrupted")),
    };
    cluster.stop().await;
    if let Some(schema) = schema {
        schema.end(options.keep).await;
    }
    let files = format!("seed {seed}, files in {}", dir.display());
    let figures = ran.context(files.clone())?;

    let (broken, is_valid) = (figures.broken(), figures.started == options.count && figures.shows_work());
    if !is_valid {
        println!(
            "INVALID: all tasks must start, some must compensate, and the deploy and the kills must meet steps"
        );
    }
    let is_good = is_valid
        && broken.is_empty() == options.must_break.is_empty()
        && options.must_break.iter().all(|check| broken.contains(check));
    if is_good && !options.keep {
        fs::remove_dir_all(&dir).context("removing the files of a good run")?;
    } else {
        eprintln!("broken checks: {broken:?}; {files}");
    }
    println!("{}", serde_json::to_string(&figures)?);
    Ok(i32::from(!is_good))
}

struct Trial<'a> {
    options: &'a Options,
    cluster: &'a Cluster,
    load: &'a Load,
    /// Takes each task's number once.
    starts: mpsc::Sender<u64>,
}

impl Trial<'_> {
    async fn run(&self) -> Result<Figures> {
        self.cluster.bring_up(self.cluster.all()).await?;
        self.cluster.all().for_each(|i| self.cluster.node(i).is_made());
        self.deploy().await?;
        for count in 0..self.options.kills {
            self.kill(count).await?;
        }
        self.load.until_ended(0..self.options.count).await;
        let figures = self.load.judge().await?;
        self.check_nodes()?;
        Ok(figures)
    }

    async fn deploy(&self) -> Result<()> {
        let mut old = Vec::from_iter(WORKERS);
        for wave in 0..WORKERS.len() as u64 {
            let node = self.aim(wave, &old).await?;
            old.retain(|other| *other != node);
            let met = self.load.books.borrow().under_way_on(&name(node)).count() as u64;
            self.load.books.send_modify(|books| books.figures.steps_met_by_deploy += met);
            info!("replacing {}, which runs {met} steps", name(node));
            self.cluster.terminate(node).await?;
            self.cluster.node(node).set_hosts(Hosts::Tasks { is_new: true });
            self.cluster.bring_up([node]).await?;
        }
        // So no kill can excuse a step that the deploy has dropped.
        self.load.until_ended(0..self.options.wave(WORKERS.len() as u64).start).await;
        let has_frozen = WORKERS.into_iter().any(|i| self.cluster.node(i).has_said("frozen: not renewed", 0));
        if has_frozen && self.load.books.borrow().figures.repeated_in_deploy > 0 {
            eprintln!(
                "a worker's session froze during the deploy, which repeats steps; is the machine too busy?"
            );
        }
        Ok(())
    }

    async fn kill(&self, count: u64) -> Result<()> {
        let worker = self.aim(WORKERS.len() as u64 + count, &Vec::from_iter(WORKERS)).await?;
        let is_member = (count + 1).is_multiple_of(MEMBER_EVERY);
        let node =
            if is_member { MEMBERS.start + (count / MEMBER_EVERY) as usize % MEMBERS.len() } else { worker };
        self.load.books.send_modify(|Books { figures, .. }| {
            *(if is_member { &mut figures.member_kills } else { &mut figures.worker_kills }) += 1;
        });
        self.cluster.kill(node).await?;
        self.load.read_witness()?;
        self.load.books.send_modify(|books| books.bury(&name(node)));
        info!(figures = ?self.load.books.borrow().figures, "killed {}", name(node));
        self.cluster.bring_up([node]).await
    }

    /// Starts a wave, and returns one of these workers as soon as it runs a step. Each wave aims at a later step than the
    /// last, in a circle.
    async fn aim(&self, wave: u64, workers: &[usize]) -> Result<usize> {
        self.check_nodes()?;
        let (tasks, mut books) = (self.options.wave(wave), self.load.books.subscribe());
        books.wait_for(|books| books.figures.started >= tasks.start).await.map(drop)?;
        tasks.into_iter().try_for_each(|number| self.starts.try_send(number))?;
        let step = (wave % u64::from(STEPS)) as u8;
        let in_turn = || workers.iter().cycle().skip(wave as usize).take(workers.len()).copied();
        let busy = |books: &Books| in_turn().find(|i| books.under_way_on(&name(*i)).any(|at| at == step));
        let found = timeout(AIM_LIMIT, books.wait_for(|books| busy(books).is_some())).await;
        // A fault that meets no step shows in the figures.
        Ok(found.ok().and_then(|books| busy(&*books.ok()?)).unwrap_or(workers[0]))
    }

    fn check_nodes(&self) -> Result<()> {
        if let Some(ending) = self.cluster.reap().into_iter().find(|ending| !ending.expected) {
            bail!("{} ended by itself ({}); its log:\n{}", name(ending.node), ending.status, ending.log);
        }
        Ok(())
    }
}
