//! Saves against the number of stored players. For the built-in store also memory, restarts, a backup and a new member.

use anyhow::{Result, ensure};

use super::{
    admin::Admin,
    load::Load,
    player::{BYTES, Player, Players},
    rig::{Rig, Store, seconds, wait},
    usage::{disk_bytes, peak_bytes},
};
use crate::{
    drive,
    host::Members,
    row::{Figures, Size},
    sweep::Sweep,
};

/// Measures three members against the number of stored players.
pub const BUILT_IN: Sweep = Sweep {
    name: "data-built-in",
    work: "three member processes store so many players of 10 KB of JSON. 64 tasks change one number of random players: \
           at least 60,000 saves, from the end of one snapshot to the end of a later one. `cpu_us`: of all processes, \
           a save. `written_kb`: by one member, a save. Then the log fills to four fifths. `disk_mb`: one data \
           directory. While one task goes on saving, the seconds of the third member's start after `kill -9`, its \
           orderly stop and its start; `served`, `failed` and `slowest_s` are of those saves. Without load, the \
           seconds of a backup and of adding a fourth member. `memory_mb`: the highest resident memory of any member \
           in all that. Goals: `cpu_us` and `written_kb` grow at most 1.3 times; 400 MB; a stop within 45 s",
    axis: "players",
    points: &[10_000, 100_000],
    memory: |players| (1 << 30) + players * 30_000,
    run: |players, size| run(Store::BuiltIn, players, size),
};

/// Measures PostgreSQL against the number of stored players.
pub const POSTGRES: Sweep = Sweep {
    name: "data-postgres",
    work: "one PostgreSQL server with its default settings stores so many players of 10 KB of JSON. 64 tasks make \
           60,000 saves that change one number of a random player. `cpu_us` and `written_kb`: of all processes, the \
           server's too, a save, with a final vacuum and checkpoint. `wal_kb`: the server's log, a save. `disk_mb`: \
           the database without its log. Goal: `cpu_us` and `written_kb` grow at most 1.3 times",
    run: |players, size| run(Store::Postgres, players, size),
    ..BUILT_IN
};

const CALLERS: u64 = 64;

fn run(store: Store, players: u64, size: Size) -> Result<Figures> {
    let players = size.of(players, 64);
    Rig::run::<Player>(store, size, move |rig| {
        let target = Players { node: rig.node.clone(), bytes: BYTES };
        wait(drive::once_each(&target, 0..players, CALLERS))?;
        let cost = rig.measure(&target, CALLERS, players, size.of(60_000, 64))?;
        let (gold, earned) = (wait(drive::total(&target, 0..players))?, players + cost.saves);
        ensure!(gold == earned, "the players hold {gold} gold, and have earned {earned}");
        let mut figures = cost.figures();
        if let Some(server) = &rig.server {
            figures.push((
                "disk_mb",
                server.sql("SELECT pg_database_size(current_database()) / 1e6").trim().parse()?,
            ));
        } else {
            // A start just after a snapshot would have no log to apply.
            let load = Load::start(&target, CALLERS, players);
            load.until(|done| Ok(done >= cost.period * 4 / 5))?;
            load.stop();
            figures.extend(operate(&mut rig.members, &target, players)?);
        }
        Ok(figures)
    })
}

/// Restarts a member twice, takes a backup and adds a member.
fn operate(members: &mut Members, target: &Players, players: u64) -> Result<Figures> {
    let mut figures = vec![("disk_mb", disk_bytes(&members.dir(0))? as f64 / 1e6)];
    let mut peak = peak_bytes(&members.pids())?;
    let load = Load::start(target, 1, players);
    members.kill_last();
    figures.push(("crash_start_s", seconds(|| members.start_next(|_| Ok(())))?));
    peak = peak.max(peak_bytes(&members.pids())?);
    figures.push(("stop_s", seconds(|| members.stop_last())?));
    figures.push(("start_s", seconds(|| members.start_next(|_| Ok(())))?));
    let tally = load.stop();
    figures.extend([("served", tally.done as f64), ("failed", tally.failed as f64)]);
    figures.push(("slowest_s", tally.slowest.as_secs_f64()));
    let admin = Admin::of(members);
    figures.push(("backup_s", seconds(|| admin.back_up(players))?));
    figures.push(("join_s", seconds(|| members.start_next(|addr| admin.add(addr)))?));
    figures.push(("memory_mb", peak.max(peak_bytes(&members.pids())?) as f64 / 1e6));
    Ok(figures)
}
