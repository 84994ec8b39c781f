//! `cargo xtask bank`: only the bank's load, while each node is killed and paused in turn. It needs no privilege and no tool.
//!
//! - `faults`: the kills and pauses. `counts`: the last line. `schema`: where a run on PostgreSQL keeps its state.

mod counts;
mod faults;
mod schema;

use std::{
    fs::File,
    io::{BufReader, BufWriter},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result, anyhow, bail};
use millet::{client::Client, config::DatabaseUrl, world::OsClock};
use millet_oracle::{Grade, Header, Run, history::Phase};
use millet_workload::{Bank, Recorder};
use tokio::sync::watch;

use crate::{
    cluster::{Cluster, Equipment, name},
    host::clocks::true_time,
    run::{TTL, folder, fresh_seed},
    spec::Hosts,
    traffic::{RECOVERY, bank_limits},
};
use counts::Counts;
pub use schema::Schema;

/// Each makes about three calls at once.
const CALLERS: u64 = 12;
/// Mean pause of a caller.
const PAUSE: Duration = Duration::from_millis(20);
/// All nodes read one wall clock, which the machine may adjust.
const WALL_ERROR_US: u64 = 100_000;

/// What a run of the bank is told.
#[derive(clap::Args, Debug)]
pub struct Options {
    /// How many accounts the callers choose from.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(Bank::BUSY_ACCOUNTS..=1 << 32))]
    accounts: u64,
    /// How long the load runs, at least. There is a fault for every 5 s, so 60 kill and pause each node once.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u32).range(1..=1_800))]
    seconds: u32,
    /// Keeps the state in this PostgreSQL database, in a new schema that is removed at the end. With `?schema=NAME`, in
    /// that schema, which stays, and which no cluster may have used.
    #[arg(long, value_name = "URL")]
    store: Option<DatabaseUrl>,
    /// What the orders are drawn from.
    #[arg(long)]
    seed: Option<u64>,
    /// Prints only the last line, which is JSON, unless the run fails.
    #[arg(long)]
    pub json: bool,
    /// Keeps the schema, and the logs, data and history of a good run too.
    #[arg(long)]
    keep: bool,
    /// Where runs keep their files.
    #[arg(long, default_value = "target/torture")]
    dir: PathBuf,
}

/// Runs; returns the exit code.
pub async fn run(options: Options) -> Result<i32> {
    let seed = options.seed.unwrap_or_else(fresh_seed);
    let schema = options.store.as_ref().map(Schema::choose).transpose()?;
    let dir = folder(&options.dir, seed)?;
    let history = dir.join("history.jsonl");
    let equipment = Equipment::none(schema.as_ref().map(|schema| schema.url.clone()));
    let cluster = Cluster::new(&dir, equipment, Hosts::Bank).await?;
    let ran = tokio::select! {
        ran = under_faults(&options, seed, &cluster, &history) => ran,
        _ = tokio::signal::ctrl_c() => Err(anyhow!("interrupted")),
    };
    cluster.stop().await;
    if let Some(schema) = schema {
        schema.end(options.keep).await;
    }
    let files = format!("seed {seed}, files in {}", dir.display());
    ran.context(files.clone())?;

    let run = Run::read(BufReader::new(File::open(&history)?))?;
    let verdict = millet_oracle::check(&run);
    let counts = Counts::of(&run, &verdict);
    let is_good = verdict.grade() == Grade::Pass && counts.shows_work();
    if !options.json || !is_good {
        print!("{}", verdict.screen());
    }
    if !counts.shows_work() {
        println!("INVALID: a run needs transfers, sends, repeats, audits and a fault; give it more seconds");
    }
    if is_good && !options.keep {
        std::fs::remove_dir_all(&dir).context("removing the files of a good run")?;
    } else {
        eprintln!("{files}");
    }
    println!("{}", serde_json::to_string(&counts)?);
    Ok(i32::from(!is_good))
}

async fn under_faults(options: &Options, seed: u64, cluster: &Cluster, history: &Path) -> Result<()> {
    cluster.bring_up(cluster.all()).await?;
    cluster.all().for_each(|i| cluster.node(i).is_made());
    let mut header = Header::new("bank", seed, u64::try_from(TTL.as_micros())?);
    header.limits.bank = Some(bank_limits(Some(WALL_ERROR_US)));
    let recorder = Recorder::new(Arc::new(OsClock), BufWriter::new(File::create(history)?), &header)?;
    let bank = Arc::new(Bank {
        ways: cluster.apis.iter().map(|api| Client::connect([api])).collect::<Result<_, _>>()?,
        recorder: recorder.clone(),
        time: true_time()?,
        seed,
        accounts: options.accounts,
        callers: CALLERS,
        pause: PAUSE,
        recovery: RECOVERY,
        committed: 0.into(),
        is_rush: false,
    });
    let (stop, stopped) = watch::channel(false);
    let (orders, faults) = tokio::join!(bank.clone().run(stopped), async {
        let faults = faults::in_turn(cluster, &bank, options.seconds).await;
        recorder.phase(Phase::FaultsOver);
        stop.send_replace(true);
        faults
    });
    faults?;
    bank.read_back(&orders).await;
    if let Some(ending) = cluster.reap().pop() {
        bail!("{} ended by itself ({}); its log:\n{}", name(ending.node), ending.status, ending.log);
    }
    recorder.finish().context("writing the history")
}
