//! The built-in store on redb with millions of players: saves, restarts, a backup and a new member. `visitor` has the
//! grain and the audit.

mod visitor;

use std::{
    fs,
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};

use self::visitor::{Visitor, Visitors};
use super::{
    admin::Admin,
    load::{Load, Tally},
    rig::{seconds, wait},
    usage::{Usage, cached_bytes, disk_bytes, peak_bytes},
};
use crate::{
    child::Variables,
    drive::{self, Target as _},
    host::Members,
    node::with_node,
    row::{Figures, Size},
    sweep::Sweep,
};

/// Measures three members on redb against the number of stored players.
pub const SWEEP: Sweep = Sweep {
    name: "data-large",
    work: "three member processes on redb store so many sharded players of 10 KB of JSON. Each call activates a random \
           player, changes one number and saves. `per_s`, `p99_ms`, `checkpoints` and `cpu_us` (of all processes, a \
           call): 64 tasks for 30 s. `log_bytes`: of a save that has a log entry to itself. `cached_share`: of the \
           engines' files, in the page cache. A follower is killed, or stopped, under the 64 tasks, and catches up \
           under 200 calls a second: `crash_start_s`, `stop_s` and `start_s` are medians of three. Under 200 calls a \
           second the leader streams a backup, and a fresh member replaces the follower: `backup_p99_ratio` and \
           `join_p99_ratio` are over `steady_p99_ms`, that load alone. `disk_ratio`: the largest data directory over \
           `stored_mb`, the compressed data. `memory_mb`: the highest resident memory of any member. All changed \
           players and 10,000 others are read back from the restarted member and from the fresh one. Goals: \
           `crash_start_s`, `stop_s` and `p99_ms` grow at most 2 times, `cpu_us` 1.3 times; 500 MB; a `disk_ratio` of \
           2.5; 500 `log_bytes`; in backup and join no failed call, and ratios of at most 3",
    axis: "players",
    points: &[200_000, 2_000_000],
    memory: |_| 3 << 30,
    run,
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

fn run(players: u64, size: Size) -> Result<Figures> {
    let players = size.of(players, 64);
    ensure!(players > 0, "it needs at least one player");
    let members = Members::three_with("", SETTINGS)?;
    with_node(members.worker("grains").grain::<Visitor>(), move |node| async move {
        let (target, admin) = (Visitors::new(node), Admin::of(&members));
        let run = Run { members, admin, target, players, size, peak_bytes: [0; 3], figures: Vec::new() };
        tokio::task::spawn_blocking(move || run.measure()).await?
    })
}

/// One size's cluster, and its figures so far.
struct Run {
    members: Members,
    admin: Admin,
    target: Visitors,
    players: u64,
    size: Size,
    /// Of each member, over all its processes.
    peak_bytes: [u64; 3],
    figures: Figures,
}

impl Run {
    fn measure(mut self) -> Result<Figures> {
        self.fill()?;
        self.saves()?;
        self.log_bytes()?;
        self.footprint()?;
        self.restarts()?;
        self.audit()?;
        self.backup_and_join()?;
        self.footprint()?;
        self.audit()?;
        self.memory()?;
        Ok(self.figures)
    }

    /// Prints a figure at once. Of several with one name, the result has the highest.
    fn record(&mut self, name: &'static str, value: f64) {
        eprintln!("{} players: {name} = {value:.3}", self.players);
        match self.figures.iter_mut().find(|figure| figure.0 == name) {
            Some(figure) => figure.1 = figure.1.max(value),
            None => self.figures.push((name, value)),
        }
    }

    fn fill(&mut self) -> Result<()> {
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

    fn saves(&mut self) -> Result<()> {
        self.lead(LEADER)?;
        let unmeasured = finish(self.full_load(5));
        match self.cached_share() {
            Ok(share) => self.record("cached_share", share),
            Err(error) => eprintln!("cached_share is missing; it needs fincore: {error:#}"),
        }
        let snapshots = self.members.status(LEADER)?.snapshots;
        let (before, start) = (Usage::now()?, Instant::now());
        let mut tally = finish(self.full_load(self.size.seconds(30)));
        let (took, after, done) = (start.elapsed(), Usage::now()?, tally.done as f64);
        ensure!(tally.done > 0, "every save has failed");
        self.record("per_s", done / took.as_secs_f64());
        self.record("cpu_us", (after.cpu_us - before.cpu_us) / done);
        self.record("p99_ms", tally.p99_ms());
        self.record("failed", (unmeasured.failed + tally.failed) as f64);
        let checkpoints = self.members.status(LEADER)?.snapshots - snapshots;
        self.record("checkpoints", checkpoints as f64);
        Ok(())
    }

    /// Takes the median, because a purge may shorten the log during a save.
    fn log_bytes(&mut self) -> Result<()> {
        let (mut seed, mut growths) = (1, Vec::new());
        for _ in 0..self.size.of(101, 3) {
            let before = self.members.status(LEADER)?.log_bytes;
            retry(|| wait(self.target.ask(drive::draw(&mut seed, self.players), 1)))?;
            growths.push(self.members.status(LEADER)?.log_bytes as f64 - before as f64);
        }
        self.record("log_bytes", median(growths));
        Ok(())
    }

    fn restarts(&mut self) -> Result<()> {
        let steady = self.steady_load();
        let (_, crash_start_s, crash_failed) = self.restart_after(|members| {
            members.kill_last();
            Ok(())
        })?;
        self.record("crash_start_s", crash_start_s);
        let (stop_s, start_s, stop_failed) = self.restart_after(Members::stop_last)?;
        self.record("stop_s", stop_s);
        self.record("start_s", start_s);
        self.record("restart_failed", (crash_failed + stop_failed + finish(steady).failed) as f64);
        Ok(())
    }

    /// Ends the last member under full load and starts it, several times. Returns the median seconds of the end and of
    /// the start, and the failed calls.
    fn restart_after(&mut self, end: fn(&mut Members) -> Result<()>) -> Result<(f64, f64, u64)> {
        let (mut ends, mut starts, mut failed) = (Vec::new(), Vec::new(), 0);
        for _ in 0..self.size.of(3, 1) {
            self.lead(LEADER)?;
            let load = self.full_load(3);
            self.note_peaks()?;
            let end_s = seconds(|| end(&mut self.members))?;
            failed += finish(load).failed;
            let start_s = seconds(|| {
                self.members.start_next(|_| Ok(()))?;
                self.catch_up(LAST)
            })?;
            eprintln!("a member has ended in {end_s:.3} s, and started and caught up in {start_s:.3} s");
            ends.push(end_s);
            starts.push(start_s);
        }
        Ok((median(ends), median(starts), failed))
    }

    fn backup_and_join(&mut self) -> Result<()> {
        self.lead(LEADER)?;
        // The worker finds the new leader before the measurement.
        retry(|| wait(self.target.ask(0, 1)))?;
        let load = self.steady_load();
        self.let_run(self.size.seconds(20));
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
    fn audit(&mut self) -> Result<()> {
        self.lead(LAST)?;
        let audited = self.target.audit(self.players)?;
        self.record("audited", audited as f64);
        Ok(())
    }

    /// Records the use of disk and memory.
    fn footprint(&mut self) -> Result<()> {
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

    /// A saturating load that has run for so many seconds.
    fn full_load(&self, time_s: u64) -> Load {
        let load = Load::start(&self.target, self.size.callers(64), self.players);
        self.let_run(time_s);
        load
    }

    fn steady_load(&self) -> Load {
        Load::steady(&self.target, if self.size.smoke { 10 } else { 200 }, self.players)
    }

    fn let_run(&self, time_s: u64) {
        // tidy: sleep: the length of a phase
        std::thread::sleep(Duration::from_millis(self.size.of(time_s * 1_000, 100)));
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
