//! The built-in store on redb with millions of players, against a tenth of them. Both clusters run at once and take
//! turns, because a shared machine's speed changes more over minutes than the two sizes differ.
//!
//! `cluster` has the measurements, and `visitor` the grain and the audit.

mod cluster;
mod visitor;

use anyhow::{Result, ensure};

use self::cluster::Cluster;
use crate::{
    row::{Figures, Size},
    sweep::Sweep,
};

/// Measures three members on redb against the number of stored players.
pub const SWEEP: Sweep = Sweep {
    name: "data-large",
    work: "three member processes on redb store so many sharded players of 10 KB of JSON, and three others a tenth of \
           them. The clusters take turns, and `growth/` is `large/` over `small/`. Each call activates a random \
           player, changes one number and saves. `per_s`, `p99_ms` and `cpu_us` (of worker and members, a call): 64 \
           tasks for 12 rounds of 10 s. `log_bytes`: of a save that has a log entry to itself. `cached_share`: of the \
           engines' files, in the page cache. A follower is killed, or stopped, under the 64 tasks, and catches up \
           under 200 calls a second: `crash_start_s`, `stop_s` and `start_s` are means of 12. Under 200 calls a \
           second the leader streams a backup, and a fresh member replaces the follower: `backup_p99_ratio` and \
           `join_p99_ratio` are over `steady_p99_ms`, that load alone. `disk_ratio`: the largest data directory over \
           `stored_mb`, the compressed data. `memory_mb`: the highest resident memory of any member. All changed \
           players and 10,000 others are read back from the restarted member and from the fresh one. Goals: \
           `crash_start_s`, `stop_s` and `p99_ms` grow at most 2 times, `cpu_us` 1.3 times; 500 MB; a `disk_ratio` of \
           2.5; 500 `log_bytes`; in backup and join no failed call, and ratios of at most 3",
    axis: "players",
    points: &[2_000_000],
    memory: |_| 5 << 30,
    run,
};

/// Rounds of saves, and of restarts.
const ROUNDS: u64 = 12;

fn run(players: u64, size: Size) -> Result<Figures> {
    let players = size.of(players, 64);
    ensure!(players >= 10, "it needs at least ten players");
    Cluster::run(players, size, move |large| {
        Cluster::run(players / 10, size, move |small| {
            let mut both = [large, small];
            measure(&mut both, size.of(ROUNDS, 1))?;
            Ok(compare(both.map(|cluster| cluster.figures)))
        })
    })
}

fn measure(both: &mut [Cluster; 2], rounds: u64) -> Result<()> {
    let mut each = |phase: &dyn Fn(&mut Cluster) -> Result<()>| {
        both.iter_mut().try_for_each(|cluster| {
            let pool = cluster.pool.clone();
            let _entered = pool.enter();
            phase(cluster)
        })
    };
    each(&Cluster::fill)?;
    each(&Cluster::warm_up)?;
    for _ in 0..rounds {
        each(&Cluster::save)?;
    }
    each(&Cluster::record_saves)?;
    each(&Cluster::log_bytes)?;
    each(&Cluster::footprint)?;
    // A restart's time depends on how full the write buffer is, so each round ends the member at another moment.
    for round in 0..rounds {
        each(&|cluster| cluster.restart(2_000 + 400 * round))?;
    }
    each(&|cluster| {
        cluster.record_restarts();
        cluster.audit()
    })?;
    each(&|cluster| {
        cluster.backup_and_join()?;
        cluster.footprint()?;
        cluster.audit()?;
        cluster.footprint()
    })
}

/// The figures of both clusters, and their ratios.
fn compare([large, small]: [Figures; 2]) -> Figures {
    let ratio = |&(name, value): &(&'static str, f64)| {
        small.iter().find(|figure| figure.0 == name && figure.1 > 0.0).map(|figure| (name, value / figure.1))
    };
    let growth = large.iter().filter_map(ratio).collect();
    let named = |(line, figures): (&'static str, Figures)| {
        figures.into_iter().map(move |(name, value)| (&*format!("{line}/{name}").leak(), value))
    };
    [("small", small), ("large", large), ("growth", growth)].into_iter().flat_map(named).collect()
}
