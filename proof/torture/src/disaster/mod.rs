//! `cargo xtask disaster` (G17): a bank is archived to S3 while leaders and the archiver are killed. Then all nodes end at
//! once, and lose their disks. The runbook restores the newest moment, and random earlier ones follow. Each restored
//! cluster is started, and its grains are asked.
//!
//! - `bank`: what the nodes run. `load`: the driver's calls, and its verdict. `s3`: the bucket.

mod bank;
mod load;
mod s3;

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result, anyhow, bail, ensure};
pub use bank::install;
use load::{Load, Verdict, Ways};
use millet::world::OsClock;
use millet_core::Clock as _;
use millet_testkit::process::Node;
use millet_workload::Dice;
use s3::{S3, URL};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::time::{Instant, sleep};
use tracing::info;

use crate::{
    cluster::{Cluster, Equipment, MEMBERS, WORKERS, name, within},
    operator::Operator,
    run::{folder, fresh_seed},
    spec::Hosts,
};

const RUNBOOK: &str = "docs/operate/cluster-is-gone.md";
/// The most that may be lost, in seconds.
const LOST_LIMIT: f64 = 5.0;
/// A restore may end so long before its time: entries have the time at which the archiver's member has applied them.
const PRECISION_MS: u64 = 5_000;
/// The log that a member holds for the archive (A1), and as much for all else.
const DISK_LIMIT_MIB: u64 = 2 * 1024;
/// Of every wait, on a busy machine.
const LIMIT: Duration = Duration::from_secs(300);
/// Between two looks at the archive or the disks.
const LOOK: Duration = Duration::from_millis(500);

/// What a run is told.
#[derive(clap::Args, Debug)]
pub struct Options {
    /// How many random moments are restored, beside the newest.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(..=1_000))]
    moments: u64,
    /// How often the leader and the archiver are killed.
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u64).range(..=1_000))]
    kills: u64,
    /// Before the kills, the bucket answers nothing for so long.
    #[arg(long, value_name = "SECONDS", default_value_t = 0, value_parser = clap::value_parser!(u64).range(..=7_200))]
    bucket_away: u64,
    /// Meanwhile so many MiB a second are added to the log. Beyond 1 GiB the archive gets a gap.
    #[arg(long, value_name = "MIB", default_value_t = 0, value_parser = clap::value_parser!(u64).range(..=100))]
    ballast: u64,
    /// For a run with `MILLET_RULE_OFF`: it passes only if a restored moment is wrong.
    #[arg(long)]
    must_break: bool,
    /// What the transfers and the moments are drawn from.
    #[arg(long)]
    seed: Option<u64>,
    /// Prints only the last line, which is JSON, unless the run fails.
    #[arg(long)]
    pub json: bool,
    /// Keeps the logs and data of a good run too.
    #[arg(long)]
    keep: bool,
    /// Where runs keep their files.
    #[arg(long, default_value = "target/torture")]
    dir: PathBuf,
}

/// The last line.
#[derive(Default, Serialize)]
struct Figures {
    acknowledged: u64,
    /// The age of the oldest lost transfer at the disaster.
    lost_s: f64,
    moments: u64,
    wrong_sums: u64,
    /// The transfers that a restore has lacked, or has had too early.
    misplaced: u64,
    /// How long before its time a restore has ended, at most.
    early_ms: u64,
    kills: u64,
    /// Each was shown, and a time in it was refused.
    gaps: u64,
    failed_while_away: u64,
    /// The largest data directory while the bucket was away.
    disk_mib: u64,
}

/// A line of `milletctl archive status`.
#[derive(Clone, Copy, Deserialize)]
struct Span {
    from_ms: u64,
    until_ms: u64,
    is_restorable: bool,
}

/// Runs; returns the exit code.
pub async fn run(options: Options) -> Result<i32> {
    let seed = options.seed.unwrap_or_else(fresh_seed);
    let dir = folder(&options.dir, seed)?;
    let (cluster, s3) =
        (Cluster::new(&dir, Equipment::none(None), Hosts::Disaster).await?, S3::start(&dir).await?);
    let operator = Operator::new(&cluster, &dir, options.json)?.with_variables(s3.variables());
    let (load, archiver) =
        (Load::new(&cluster.apis, seed)?, Node::new("the archiver", dir.join("archiver.log")));
    let recipient = operator.run("milletctl archive keygen --to archive.key").await?.trim().into();
    let trial = Trial {
        options: &options,
        seed,
        dir: &dir,
        cluster: &cluster,
        s3,
        operator,
        load,
        archiver,
        recipient,
    };
    let ran = tokio::select! {
        ran = trial.run() => ran,
        _ = tokio::signal::ctrl_c() => Err(anyhow!("interrupted")),
    };
    drop(trial);
    cluster.stop().await;
    let files = format!("seed {seed}, files in {}", dir.display());
    let figures = ran.context(files.clone())?;
    let is_good = (figures.wrong_sums + figures.misplaced > 0) == options.must_break
        && figures.lost_s <= LOST_LIMIT
        && figures.failed_while_away == 0
        && figures.disk_mib <= DISK_LIMIT_MIB
        && (figures.gaps == 0 || options.ballast > 0);
    if is_good && !options.keep {
        fs::remove_dir_all(&dir).context("removing the files of a good run")?;
    } else {
        eprintln!("{files}");
    }
    println!("{}", serde_json::to_string(&figures)?);
    Ok(i32::from(!is_good))
}

struct Trial<'a> {
    options: &'a Options,
    seed: u64,
    dir: &'a Path,
    cluster: &'a Cluster,
    s3: S3,
    operator: Operator,
    load: Load,
    archiver: Node,
    recipient: String,
}

impl Trial<'_> {
    async fn run(&self) -> Result<Figures> {
        let (mut figures, mut dice) = (Figures::default(), Dice::new(self.seed, u64::MAX));
        self.cluster.bring_up(self.cluster.all()).await?;
        self.cluster.all().for_each(|i| self.cluster.node(i).is_made());
        self.start_archiver()?;
        let disaster_ms = tokio::select! {
            Err(error) = self.load.run() => return Err(error),
            disaster_ms = self.live_and_die(&mut figures, &mut dice) => disaster_ms?,
        };
        figures.acknowledged = self.load.acknowledged();

        let spans = self.spans().await?;
        let runbook = fs::read_to_string(RUNBOOK)?;
        let block = runbook.split("```sh\n").nth(1).and_then(|rest| rest.split("```").next());
        let block = block.with_context(|| format!("{RUNBOOK} has no commands"))?;
        let newest_ms = spans.last().context("the archive is empty")?.until_ms;
        let lost_ms = self.restore(block, (newest_ms, u64::MAX), &mut figures).await?.oldest_lost_ms;
        figures.lost_s = disaster_ms.saturating_sub(lost_ms.unwrap_or(disaster_ms)) as f64 / 1e3;

        let restore = block.lines().last().unwrap_or_default();
        let (good, gaps): (Vec<_>, Vec<_>) = spans.into_iter().partition(|span| span.is_restorable);
        for gap in gaps {
            self.lose_disks()?;
            let at_ms = gap.from_ms.midpoint(gap.until_ms);
            let refusal = self.operator.run(&self.filled(&format!("{restore} --at {at_ms}"))).await.err();
            ensure!(
                refusal.is_some_and(|why| why.to_string().contains("last good moment")),
                "{at_ms} is in a gap"
            );
            figures.gaps += 1;
        }
        for span in good.iter().cycle().take(self.options.moments as usize) {
            let at_ms = span.from_ms + dice.below(span.until_ms - span.from_ms + 1);
            let times = (at_ms.saturating_sub(PRECISION_MS), at_ms);
            let verdict = self.restore(&format!("{restore} --at {at_ms}"), times, &mut figures).await?;
            figures.early_ms =
                figures.early_ms.max(at_ms.saturating_sub(verdict.oldest_lost_ms.unwrap_or(at_ms)));
            ensure!(
                self.exported_counts(at_ms).await? == verdict.counts,
                "the export of {at_ms} differs from its restore"
            );
            figures.moments += 1;
        }
        Ok(figures)
    }

    /// Returns the time of the disaster.
    async fn live_and_die(&self, figures: &mut Figures, dice: &mut Dice) -> Result<u64> {
        self.until_archived().await?;
        if self.options.bucket_away > 0 {
            self.lose_bucket(figures).await?;
        }
        let mut pause = async || sleep(Duration::from_millis(1_000 + dice.below(3_000))).await;
        while figures.kills < self.options.kills {
            pause().await;
            let leader = self.cluster.until_led().await?;
            info!("killing {} and the archiver", name(leader));
            self.cluster.kill(leader).await?;
            self.kill_archiver().await?;
            self.start_archiver()?;
            self.until_served().await?;
            self.cluster.bring_up([leader]).await?;
            figures.kills += 1;
        }
        pause().await;
        if let Some(ending) = self.cluster.reap().into_iter().find(|ending| !ending.expected) {
            bail!("{} ended by itself ({}); its log:\n{}", name(ending.node), ending.status, ending.log);
        }
        self.kill_archiver().await?;
        let disaster_ms = OsClock.wall_ms();
        self.cluster.kill_all(LIMIT).await.map(|()| disaster_ms)
    }

    async fn lose_bucket(&self, figures: &mut Figures) -> Result<()> {
        let (failures, began) = (self.load.failures(), Instant::now());
        self.s3.set_away(true)?;
        let watch = async {
            while began.elapsed().as_secs() < self.options.bucket_away {
                let largest = MEMBERS.map(|i| bytes_in(&self.dir.join(name(i)))).max().unwrap_or(0);
                figures.disk_mib = figures.disk_mib.max(largest >> 20);
                sleep(LOOK).await;
            }
        };
        tokio::select! {
            Err(error) = self.load.scribble(self.options.ballast) => return Err(error),
            () = watch => {}
        }
        self.s3.set_away(false)?;
        let back = Instant::now();
        self.until_archived().await?;
        figures.failed_while_away = self.load.failures() - failures;
        info!("the archive has caught up after {:?}", back.elapsed());
        Ok(())
    }

    /// Bases are frequent, so that kills meet them, and restores begin at different ones.
    fn start_archiver(&self) -> Result<()> {
        let mut command = self.operator.command("milletctl");
        command.args(["archive", "run", URL, "--recipient", &self.recipient, "--base-every", "20s"]);
        Ok(self.archiver.start(&mut command, |_| ())?)
    }

    async fn kill_archiver(&self) -> Result<()> {
        ensure!(
            self.archiver.is_running(),
            "the archiver has ended by itself:\n{}",
            self.archiver.log_tail()
        );
        self.archiver.kill()?;
        ensure!(within(LIMIT, || !self.archiver.is_running()).await, "the archiver does not end");
        Ok(())
    }

    /// Waits until the bank makes transfers.
    async fn until_served(&self) -> Result<()> {
        let goal = self.load.acknowledged() + 10 * bank::TELLERS;
        ensure!(within(LIMIT, || self.load.acknowledged() >= goal).await, "the bank makes no transfers");
        Ok(())
    }

    /// Waits until the bank makes transfers, and these can be restored.
    async fn until_archived(&self) -> Result<()> {
        self.until_served().await?;
        let (now_ms, began) = (OsClock.wall_ms(), Instant::now());
        let has_it =
            |spans: Vec<Span>| spans.last().is_some_and(|span| span.is_restorable && span.until_ms > now_ms);
        while !self.spans().await.is_ok_and(has_it) {
            ensure!(began.elapsed() < LIMIT, "the archive does not catch up:\n{}", self.archiver.log_tail());
            sleep(LOOK).await;
        }
        Ok(())
    }

    async fn spans(&self) -> Result<Vec<Span>> {
        Ok(serde_json::from_value(self.operator.ask(&format!("archive status {URL}")).await?)?)
    }

    fn lose_disks(&self) -> Result<()> {
        self.cluster.all().try_for_each(|i| self.cluster.node(i).lose_disk())
    }

    /// The runbook's commands, for the first member.
    fn filled(&self, commands: &str) -> String {
        let commands = commands.replace("URL", URL).replace("DIR", &format!("{}/data", name(MEMBERS.start)));
        commands.replace("HOST:PORT", &self.cluster.node(MEMBERS.start).peer())
    }

    /// Restores, starts a member and a worker, and judges their bank by the times that [`Load::judge`] takes.
    async fn restore(
        &self,
        commands: &str,
        (reached_ms, at_ms): (u64, u64),
        figures: &mut Figures,
    ) -> Result<Verdict> {
        self.lose_disks()?;
        let printed = self.operator.run(&self.filled(commands)).await?;
        info!("{commands}\n{printed}");
        let (nodes, member) = ([MEMBERS.start, WORKERS.start], self.cluster.node(MEMBERS.start).peer());
        nodes.iter().for_each(|i| self.cluster.node(*i).set_members(vec![member.clone()]));
        self.cluster.bring_up(nodes).await?;
        let verdict = self.load.judge(&Ways::to(&self.cluster.apis[..1])?, reached_ms, at_ms).await?;
        self.cluster.kill_all(LIMIT).await?;
        figures.wrong_sums += verdict.wrong_sums;
        figures.misplaced += verdict.misplaced;
        Ok(verdict)
    }

    /// The tellers' counts at a time, read without a cluster.
    async fn exported_counts(&self, at_ms: u64) -> Result<Vec<u64>> {
        let export =
            format!("millet export --archive {URL} --identity archive.key --at {at_ms} --to tellers");
        let lines = self.operator.run(&format!("rm -f tellers; {export} >&2; cat tellers")).await?;
        let mut counts = vec![0; bank::TELLERS as usize];
        for line in lines.lines().map(serde_json::from_str::<Value>) {
            if let Some(line) = Some(line?).filter(|line| line["state"] == "count") {
                let count = counts.get_mut(line["key"].as_str().unwrap_or_default().parse::<usize>()?);
                *count.context("no such teller")? = line["value"].as_u64().context("no count")?;
            }
        }
        Ok(counts)
    }
}

/// Of all files below a folder. One that goes meanwhile counts as empty.
fn bytes_in(folder: &Path) -> u64 {
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => bytes_in(&entry.path()),
        found => found.map_or(0, |found| found.len()),
    };
    fs::read_dir(folder).into_iter().flatten().flatten().map(size).sum()
}
