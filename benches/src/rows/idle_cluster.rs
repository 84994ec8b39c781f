//! What a cluster costs while nobody calls it.

use std::time::{Duration, Instant};

use anyhow::Result;

use crate::{
    drive::{self, Cpu},
    floors::etcd::{self, Etcd},
    host::Members,
    row::{Figures, Goal, Row, Side, Size},
};

/// Measures three members that have nothing to do.
pub const ROW: Row = Row {
    name: "idle-cluster",
    work: "three member processes at default settings, without a call, for 15 s after 3 s in which they settle. \
           Per member: CPU in percent of a core, and syncs of the log a second. Beside it three members of etcd from \
           Debian's package, which sync nothing while idle",
    sides: &[Side::new("millet", millet), Side::new("etcd", members_of_etcd).needs(etcd::PROGRAM)],
    goals: &[Goal::at_most("cpu_percent", 1.0).times("etcd"), Goal::at_most("syncs_per_s", 1.0)],
    peers: &[],
    missing: &[],
};

fn millet(size: Size) -> Result<Figures> {
    let mut members = Members::three()?;
    let pids = members.pids();
    settle(size);
    let (before, began) = (members.syncs()?, Instant::now());
    let cpu = cpu_percent(&pids, size)?;
    let syncs = (members.syncs()? - before) as f64 / pids.len() as f64 / began.elapsed().as_secs_f64();
    Ok(vec![cpu, ("syncs_per_s", syncs)])
}

fn members_of_etcd(size: Size) -> Result<Figures> {
    let members = Etcd::start()?;
    let pids = members.pids();
    let _led = drive::in_pool(async move { members.leader().await.map(drop).map(|()| members) })?;
    settle(size);
    Ok(vec![cpu_percent(&pids, size)?])
}

fn settle(size: Size) {
    // tidy: sleep: what a start leaves to do is not idle cost
    std::thread::sleep(Duration::from_millis(size.of(3_000, 0)));
}

fn cpu_percent(pids: &[u32], size: Size) -> Result<(&'static str, f64)> {
    let (cpu, began) = (Cpu::start(pids)?, Instant::now());
    // tidy: sleep: the time that is measured
    std::thread::sleep(Duration::from_millis(size.of(15_000, 1_000)));
    Ok(("cpu_percent", 100.0 * cpu.us()? / began.elapsed().as_micros() as f64 / pids.len() as f64))
}
