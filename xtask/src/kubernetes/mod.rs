//! `cargo xtask kubernetes`: the chart on a real Kubernetes. A control plane (`crate::control_plane`) and machines
//! (`machine`) run apart from this one (`crate::apart`); `acts`, `backups` and `archive` do what users do, by commands out
//! of the project's pages (`pages`) and under load (`load`).

mod acts;
mod archive;
mod backups;
mod load;
mod machine;
mod pages;
mod stage;

use std::{path::Path, time::Instant};

use anyhow::{Result, bail, ensure};

use crate::{
    apart::{self, Rights},
    cargo, chart,
    control_plane::{self, Cluster},
    image, skew,
};
use acts::ACTS;
use machine::Machine;
use pages::Reader;
use stage::Stage;

/// How it is called.
pub const USAGE: &str = "       cargo xtask kubernetes [--quick | --only ACT | --shell | --published]
  --quick      installs and upgrades only
  --only       installs, then this act
  --shell      installs, then a shell in which kubectl, helm and milletctl find the cluster
  --published  installs the chart and the build that were published last, and upgrades to these";

/// Machines at first.
const MACHINES: usize = 3;
/// Volumes, each used once.
const VOLUMES: usize = 19;

/// Runs the acts; true if all went well.
pub fn run(root: &Path, options: &[&str]) -> Result<bool> {
    match options {
        [] | ["--quick" | "--shell" | "--published"] => {}
        ["--only", act] => {
            let names = ACTS.map(|(name, ..)| name);
            ensure!(names.contains(act), "acts are {}", names.join(", "));
        }
        _ => bail!("usage:\n{USAGE}"),
    }
    let programs = [&control_plane::PROGRAMS[..], &machine::PROGRAMS, &image::TOOLS].concat();
    if let Some(lacks) = apart::missing(root, Rights::Root, &programs) {
        return Ok(apart::skipped("kubernetes", &lacks));
    }
    let published = if options == ["--published"] { Some(skew::published(root)?) } else { None };
    image::make(root, &cargo::programs(root)?, published.as_deref())?;
    machine::prepare(root)?;
    apart::run(root, &[&["kubernetes"], options].concat())
}

/// What runs apart from the machine.
pub fn inside(root: &Path, words: &[&str]) -> Result<bool> {
    let dir = apart::furnish()?;
    match words {
        ["chart", options @ ..] => chart::server::run(root, &dir, options == ["--quick"]),
        ["kubernetes", options @ ..] => play(root, &dir, options),
        _ => bail!("usage:\n{USAGE}"),
    }
}

fn play(root: &Path, dir: &Path, options: &[&str]) -> Result<bool> {
    let start = Instant::now();
    let cluster = Cluster::start(root, dir)?;
    cluster.start_dns()?;
    let machines = (1..=MACHINES).map(|n| Machine::start(&cluster, root, n)).collect::<Result<_>>()?;
    machine::disks(&cluster, VOLUMES)?;
    machine::until_ready(&cluster, MACHINES)?;
    cluster.kubectl(&["label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted"])?;
    line("cluster", start, "ok", &format!("{MACHINES} machines, DNS that remembers for 30 s"));

    let reader = Reader::new(&cluster, root, &cargo::target(root).join("debug"))?;
    let mut stage = Stage { cluster: &cluster, reader, machines, loads: 0 };
    let mut passed = true;
    for (name, is_quick, act) in ACTS {
        let is_wanted = match options {
            [] => name != "published",
            ["--quick"] => is_quick,
            ["--only", only] => name == "install" || name == *only,
            ["--published"] => name == "published",
            _ => name == "install",
        };
        if !is_wanted {
            continue;
        }
        let start = Instant::now();
        match act(&mut stage) {
            Ok(seen) => line(name, start, "ok", &seen),
            Err(e) => {
                line(name, start, "FAILED", &format!("{e:#}"));
                println!("{}", stage.scene());
                passed = false;
                break;
            }
        }
    }
    if options == ["--shell"] {
        stage.reader.shell()?;
    }
    Ok(passed)
}

fn line(name: &str, start: Instant, word: &str, seen: &str) {
    println!("kubernetes: {name:<12}{word:<7} {:>6.1} s  {seen}", start.elapsed().as_secs_f64());
}
