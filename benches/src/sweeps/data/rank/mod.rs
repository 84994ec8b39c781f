//! A large leaderboard of the kit beside a small one and Redis, and its ranks after kills.
//!
//! `scores`: the entries and the reference; `board` and `redis`: the sides; `passes`: the timing; `kills`: the faults.

mod board;
mod kills;
mod passes;
mod redis;
mod scores;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
pub use board::install;

use self::{board::Leaderboard, passes::Side, redis::Redis};
use super::{
    rig::{Rig, Store, wait},
    usage::{Usage, disk_bytes, peak_bytes},
};
use crate::{
    child::Child,
    row::{Figures, Size},
    sweep::Sweep,
};

/// Measures boards in the built-in store.
pub const BUILT_IN: Sweep = Sweep {
    name: "rank-built-in",
    work: "one process hosts three boards of the kit, and three member processes store them. `large` has so many \
           entries, `small` 10,000, and `cached` 10,000 in a paged tree that is all cached. Another process gives random \
           users random scores (`update`) and asks for their places (`rank`). `always` and `everysec` are sorted sets \
           in one Redis with that `appendfsync`. All take turns in five passes. Latency and CPU time are of one caller, \
           `per_s` is of 64. `over-SIDE` is `large` as a multiple of that side, pass by pass. Then, during updates, the \
           host is replaced as in a deploy: `move_s` is the longest call, and `reloaded_mb` the new host's peak memory. \
           The host, the leader and the next host are killed, and places are compared with a sorted list. `restart_s` is \
           from the first kill to the next rank; Redis restarts from a compacted log. Goal: latency and CPU time of \
           `over-small` are at most 3",
    axis: "entries",
    // Ten million are more than this store is for.
    points: &[1_000_000],
    memory: |entries| (1 << 30) + entries * 700,
    run: |entries, size| run(Store::BuiltIn, entries, size),
};

/// Measures boards in PostgreSQL.
pub const POSTGRES: Sweep = Sweep {
    name: "rank-postgres",
    work: "the work and goal of `rank-built-in`, on one PostgreSQL server with its default settings. It is killed \
           too. Further goals, over Redis: 0.7 of its updates, as many ranks, at most 0.6 of its memory and 0.5 of its \
           restart; no call fails in the move",
    points: &[10_000_000],
    memory: |entries| (1 << 30) + entries * 300,
    run: |entries, size| run(Store::Postgres, entries, size),
    ..BUILT_IN
};

/// The longest wait for a store's work after the load.
const QUIET_SECONDS: u64 = 60;
/// Idle processes use less CPU time in a second.
const QUIET_CPU_US: f64 = 200_000.0;

fn run(store: Store, entries: u64, size: Size) -> Result<Figures> {
    let (few, many) = (size.of(10_000, 20), size.of(entries, 200));
    anyhow::ensure!(size.callers(passes::CALLERS) <= few.min(many), "a board needs a user for each caller");
    Rig::run_with(store, size, std::convert::identity, move |rig| {
        let host = rig.members.boards_process("boards")?;
        let load = |name, entries| wait(Leaderboard::load(&rig.node, name, entries));
        let start = Instant::now();
        let large = load("large", many)?;
        let mut figures =
            report("millet", vec![("entries", many as f64), ("load_s", start.elapsed().as_secs_f64())]);
        let mut sides = vec![
            ("small", Side::Millet(load("small", few)?)),
            ("large", Side::Millet(large.clone())),
            ("cached", Side::Millet(load("cached", few)?)),
        ];
        let redis = if size.smoke { None } else { Redis::start()? };
        if let Some(redis) = &redis {
            wait(redis.load(few))?;
            figures.extend(report("redis", wait(redis.load(many))?));
            let set = |fsync, entries| Side::Redis { server: redis.clone(), fsync, entries };
            sides.extend([("always-small", set("always", few)), ("always-large", set("always", many))]);
            sides.extend([
                ("everysec-small", set("everysec", few)),
                ("everysec-large", set("everysec", many)),
            ]);
        }
        settle(rig, size)?;
        figures.extend(passes::measure(&sides, size)?);
        figures.extend(report("millet", space(rig, &host)?));
        drop(sides);
        if let Some(redis) = redis {
            let redis = Arc::into_inner(redis).context("no side uses Redis any more")?;
            figures.extend(report("redis", redis.restart(many)?));
        }
        figures.extend(report("millet", kills::run(rig, host, &large, size)?));
        Ok(figures)
    })
}

/// Waits for the snapshots and vacuums that the load has caused. They would add to every side, and hide a difference.
fn settle(rig: &Rig, size: Size) -> Result<()> {
    rig.settle();
    for _ in 0..size.of(QUIET_SECONDS, 0) {
        let before = Usage::now()?;
        std::thread::sleep(Duration::from_secs(1)); // tidy: sleep: the time over which CPU use is measured
        if Usage::now()?.cpu_us - before.cpu_us < QUIET_CPU_US {
            break;
        }
        eprintln!("the store is still busy");
    }
    Ok(())
}

fn space(rig: &Rig, host: &Child) -> Result<Figures> {
    let mut bytes = vec![("memory_mb", peak_bytes(&[host.pid()])?)];
    if let Some(server) = &rig.server {
        bytes.push(("disk_mb", server.sql("SELECT pg_database_size(current_database())").parse()?));
    } else {
        bytes.push(("disk_mb", disk_bytes(&rig.members.dir(0))?));
        bytes.push(("member_mb", peak_bytes(&rig.members.pids())?));
    }
    Ok(bytes.into_iter().map(|(name, bytes)| (name, bytes as f64 / 1e6)).collect())
}

/// Names figures `LINE/FIGURE`. Prints them too, so that a later failure does not lose them.
fn report(line: &str, figures: Figures) -> Figures {
    eprintln!("{line}: {figures:.2?}");
    figures.into_iter().map(|(name, value)| (&*format!("{line}/{name}").leak(), value)).collect()
}
