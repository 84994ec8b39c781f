//! One cluster of the sweep `data-large`, and its measurements.

use std::{
    fs,
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use tokio::runtime::Handle;

use super::{
    super::{
        admin::Admin,
        load::{Load, Tally},
        rig::{seconds, wait},
        usage::{cached_bytes, cpu_us, disk_bytes, peak_bytes},
    },
    visitor::{Visitor, Visitors},
};
use crate::{
    child::Variables,
    drive::{self, Target as _},
    host::Members,
    node::with_node,
    row::{Figures, Size},
};

/// The default quota would keep twice the store's size free on the disk.
const SETTINGS: Variables =
    &[("MILLET_NODE_STATE_ENGINE", "redb"), ("MILLET_NODE_STATE_QUOTA_BYTES", "1000000000000")];
/// The member that leads both groups, except during an audit.
const LEADER: usize = 0;
/// The member that is restarted and replaced.
const LAST: usize = 2;
/// The fill reports its progress after so many players.
const FILL_STEP: u64 = 100_000;
/// How long [`retry`] goes on.
const PATIENCE: Duration = Duration::from_secs(120);

/// Three members, a worker in this process, and their figures so far.
pub struct Cluster {
    /// The worker's pool. The caller of a method enters it.
    pub pool: Handle,
    pub figures: Figures,
    members: Members,
    admin: Admin,
    target: Visitors,
    players: u64,
    size: Size,
    /// Of each member, over all its processes.
    peak_bytes: [u64; 3],
    saves: Saves,
    restarts: Vec<Restart>,
}

/// The rounds of saves so far.
#[derive(Default)]
struct Saves {
    tally: Tally,
    took: Duration,
    worker_cpu_us: f64,
    /// Before the first round. A checkpoint may outlast its round, so the time between rounds counts too.
    members_cpu_us: f64,
}

/// One kill and one orderly stop, with the start after each.
struct Restart {
    crash_start_s: f64,
    stop_s: f64,
    start_s: f64,
    failed: u64,
}

impl Cluster {
    /// Starts an empty cluster, and runs `work` on a thread that may block.
    pub fn run(
        players: u64,
        size: Size,
        work: impl FnOnce(Self) -> Result<Figures> + Send + 'static,
    ) -> Result<Figures> {
        let members = Members::three_with("", SETTINGS)?;
        with_node(members.worker("grains").grain::<Visitor>(), move |node| async move {
            let (pool, target, admin) = (Handle::current(), Visitors::new(node), Admin::of(&members));
            let (figures, peak_bytes, saves, restarts) = Default::default();
            let cluster =
                Self { pool, figures, members, admin, target, players, size, peak_bytes, saves, restarts };
            tokio::task::spawn_blocking(move || work(cluster)).await?
        })
    }

    /// Prints a figure at once. Of several with one name, the result has the highest.
    fn record(&mut self, name: &'static str, value: f64) {
        eprintln!("{} players: {name} = {value:.3}", self.players);
        match self.figures.iter_mut().find(|figure| figure.0 == name) {
            Some(figure) => figure.1 = figure.1.max(value),
            None => self.figures.push((name, value)),
        }
    }

    /// Stores all players.
    pub fn fill(&mut self) -> Result<()> {
        self.lead(LEADER)?;
        let start = Instant::now();
        for first in (0..self.players).step_by(FILL_STEP as usize) {
            let end = self.players.min(first + FILL_STEP);
            self.target.fill(first..end)?;
            let disk_mb = disk_bytes(&self.members.dir(LEADER))? / 1_000_000;
            eprintln!("{end} players are stored after {:.0?}; one member has {disk_mb} MB", start.elapsed());
        }
        (0..=LAST).try_for_each(|member| self.catch_up(member))?;
        self.record("fill_s", start.elapsed().as_secs_f64());
        self.memory()
    }

    /// Fills the engines' caches.
    pub fn warm_up(&mut self) -> Result<()> {
        self.lead(LEADER)?;
        let failed = finish(self.full_load(self.size.seconds(10) * 1_000)).failed;
        self.saves.tally.failed += failed;
        Ok(())
    }

    /// Runs one round of saves.
    pub fn save(&mut self) -> Result<()> {
        if self.saves.took.is_zero() {
            self.saves.members_cpu_us = cpu_us(&self.members.pids())?;
        }
        let worker = [std::process::id()];
        let (before_us, start) = (cpu_us(&worker)?, Instant::now());
        let tally = finish(self.full_load(self.size.seconds(10) * 1_000));
        self.saves.took += start.elapsed();
        self.saves.worker_cpu_us += cpu_us(&worker)? - before_us;
        eprintln!("{} players: {} saves in {:.1?}", self.players, tally.done, start.elapsed());
        self.saves.tally.merge(tally);
        Ok(())
    }

    /// Records the figures of all rounds of saves.
    pub fn record_saves(&mut self) -> Result<()> {
        let Saves { mut tally, took, worker_cpu_us, members_cpu_us } = std::mem::take(&mut self.saves);
        ensure!(tally.done > 0, "every save has failed");
        let (done, members_cpu_us) = (tally.done as f64, cpu_us(&self.members.pids())? - members_cpu_us);
        self.record("per_s", done / took.as_secs_f64());
        self.record("cpu_us", (worker_cpu_us + members_cpu_us) / done);
        self.record("members_cpu_us", members_cpu_us / done);
        self.record("p99_ms", tally.p99_ms());
        self.record("failed", tally.failed as f64);
        match self.cached_share() {
            Ok(share) => self.record("cached_share", share),
            Err(error) => eprintln!("cached_share is missing; it needs fincore: {error:#}"),
        }
        Ok(())
    }

    /// Takes the median, because a purge may shorten the log during a save.
    pub fn log_bytes(&mut self) -> Result<()> {
        let (mut seed, mut growths) = (1, Vec::new());
        for _ in 0..self.size.of(101, 3) {
            let before = self.members.status(LEADER)?.log_bytes;
            retry(|| wait(self.target.ask(drive::draw(&mut seed, self.players), 1)))?;
            growths.push(self.members.status(LEADER)?.log_bytes as f64 - before as f64);
        }
        self.record("log_bytes", median(growths));
        Ok(())
    }

    /// Kills the last member and starts it, then stops it and starts it. Each end follows `load_ms` of full load.
    pub fn restart(&mut self, load_ms: u64) -> Result<()> {
        let steady = self.steady_load();
        let (_, crash_start_s, crash_failed) = self.restart_after(load_ms, |members| {
            members.kill_last();
            Ok(())
        })?;
        let (stop_s, start_s, stop_failed) = self.restart_after(load_ms, Members::stop_last)?;
        let (players, failed) = (self.players, crash_failed + stop_failed + finish(steady).failed);
        eprintln!(
            "{players} players: start after a kill {crash_start_s:.3} s, stop {stop_s:.3} s, start {start_s:.3} s"
        );
        self.restarts.push(Restart { crash_start_s, stop_s, start_s, failed });
        Ok(())
    }

    /// Returns the seconds of the end and of the start, and the failed calls.
    fn restart_after(
        &mut self,
        load_ms: u64,
        end: fn(&mut Members) -> Result<()>,
    ) -> Result<(f64, f64, u64)> {
        self.lead(LEADER)?;
        let load = self.full_load(load_ms);
        self.note_peaks()?;
        let end_s = seconds(|| end(&mut self.members))?;
        let failed = finish(load).failed;
        let start_s = seconds(|| {
            self.members.start_next(|_| Ok(()))?;
            self.catch_up(LAST)
        })?;
        Ok((end_s, start_s, failed))
    }

    /// Records the means of all restarts, and the slowest start after a kill.
    pub fn record_restarts(&mut self) {
        let all = std::mem::take(&mut self.restarts);
        let mean = |time: fn(&Restart) -> f64| all.iter().map(time).sum::<f64>() / all.len() as f64;
        self.record("crash_start_s", mean(|one| one.crash_start_s));
        self.record("slowest_crash_start_s", all.iter().map(|one| one.crash_start_s).fold(0.0, f64::max));
        self.record("stop_s", mean(|one| one.stop_s));
        self.record("start_s", mean(|one| one.start_s));
        self.record("restart_failed", all.iter().map(|one| one.failed as f64).sum());
    }

    /// Measures the latency of a steady load: alone, during a backup, and while a fresh member replaces the last.
    pub fn backup_and_join(&mut self) -> Result<()> {
        self.lead(LEADER)?;
        // The worker finds the new leader before the measurement.
        retry(|| wait(self.target.ask(0, 1)))?;
        let load = self.steady_load();
        self.let_run(self.size.seconds(20) * 1_000);
        let mut alone = finish(load);
        let alone_ms = alone.p99_ms();
        self.record("steady_p99_ms", alone_ms);
        self.record("steady_failed", alone.failed as f64);

        let load = self.steady_load();
        let backup_s = seconds(|| self.admin.back_up(self.players))?;
        let mut tally = finish(load);
        self.record("backup_s", backup_s);
        self.record("backup_failed", tally.failed as f64);
        self.record("backup_p99_ratio", tally.p99_ms() / alone_ms);
        self.footprint()?;

        // The old member goes first, so that the disk never holds four copies.
        let old = self.members.status(LAST)?.id;
        self.members.stop_last()?;
        fs::remove_dir_all(self.members.dir(LAST))?;
        let load = self.steady_load();
        let join_s = seconds(|| {
            self.members.start_next(|addr| retry(|| self.admin.replace(old, addr)))?;
            self.catch_up(LAST)
        })?;
        let mut tally = finish(load);
        self.record("join_s", join_s);
        self.record("join_failed", tally.failed as f64);
        self.record("join_p99_ratio", tally.p99_ms() / alone_ms);
        Ok(())
    }

    /// Reads the last member's copy, which answers while that member leads.
    pub fn audit(&mut self) -> Result<()> {
        self.lead(LAST)?;
        let audited = self.target.audit(self.players)?;
        self.record("audited", audited as f64);
        Ok(())
    }

    /// Records the use of disk and memory.
    pub fn footprint(&mut self) -> Result<()> {
        let stored = retry(|| {
            let bytes = self.members.status(LEADER)?.stored_bytes;
            ensure!(bytes > 0, "the leader reports an empty store");
            Ok(bytes as f64)
        })?;
        self.record("stored_mb", stored / 1e6);
        for member in 0..=LAST {
            let disk = disk_bytes(&self.members.dir(member))?;
            self.record("disk_ratio", disk as f64 / stored);
        }
        self.memory()
    }

    fn memory(&mut self) -> Result<()> {
        self.note_peaks()?;
        let peaks_mb = self.peak_bytes.map(|bytes| bytes as f64 / 1e6);
        eprintln!("the highest memory of each member so far: {peaks_mb:.0?} MB");
        self.record("memory_mb", peaks_mb.into_iter().fold(0.0, f64::max));
        Ok(())
    }

    fn note_peaks(&mut self) -> Result<()> {
        for (peak, pid) in self.peak_bytes.iter_mut().zip(self.members.pids()) {
            *peak = peak_bytes(&[pid])?.max(*peak);
        }
        Ok(())
    }

    fn cached_share(&self) -> Result<f64> {
        let (mut cached, mut allocated) = (0_u64, 0_u64);
        for member in 0..=LAST {
            let engine = self.members.dir(member).join("state");
            cached += cached_bytes(&engine)?;
            allocated += disk_bytes(&engine)?;
        }
        Ok(cached as f64 / allocated.max(1) as f64)
    }

    /// Makes a member the leader of both groups.
    fn lead(&mut self, member: usize) -> Result<()> {
        retry(|| {
            let status = self.members.status(member)?;
            status.followed_groups.iter().try_for_each(|group| self.admin.transfer(*group, status.id))
        })
    }

    /// Waits until a member has applied all that the leader has applied by now.
    fn catch_up(&mut self, member: usize) -> Result<()> {
        let goal = self.members.status(LEADER)?.applied;
        retry(|| {
            let applied = self.members.status(member)?.applied;
            ensure!(applied >= goal, "a member has applied only {applied} of {goal} entries");
            Ok(())
        })
    }

    /// A saturating load that has run for so long.
    fn full_load(&self, time_ms: u64) -> Load {
        let load = Load::start(&self.target, self.size.callers(64), self.players);
        self.let_run(time_ms);
        load
    }

    fn steady_load(&self) -> Load {
        Load::steady(&self.target, if self.size.smoke { 10 } else { 200 }, self.players)
    }

    fn let_run(&self, time_ms: u64) {
        // tidy: sleep: the length of a phase
        std::thread::sleep(Duration::from_millis(self.size.of(time_ms, 100)));
    }
}

/// Stops a load, and prints why calls have failed.
fn finish(load: Load) -> Tally {
    let tally = load.stop();
    if let Some(error) = &tally.error {
        eprintln!("{} calls have failed, the last with: {error}", tally.failed);
    }
    tally
}

/// Repeats `attempt` until it succeeds. After [`PATIENCE`] it returns the last error.
fn retry<T>(mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let start = Instant::now();
    loop {
        let outcome = attempt();
        if outcome.is_ok() || start.elapsed() > PATIENCE {
            return outcome;
        }
        std::thread::sleep(Duration::from_millis(10)); // tidy: sleep: between two attempts, bounded
    }
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}
