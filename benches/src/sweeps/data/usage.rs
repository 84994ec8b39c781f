//! What the kernel counts of processes and folders.

use std::{fs, os::unix::fs::MetadataExt as _, path::Path, process::Command};

use anyhow::{Context, Result};
use millet_testkit::process::said;

use crate::drive::TICK_US;

/// How the names of a node's threads begin that write to sockets, and to no file.
const NETWORK_THREADS: [&str; 5] = ["millet-io", "millet-grains", "raft", "meta-leader", "tokio-"];

/// The CPU time and the written bytes of a process and all its descendants, also those that have ended.
#[derive(Clone, Copy)]
pub struct Usage {
    pub cpu_us: f64,
    /// The bytes that were passed to calls that write files.
    pub written_bytes: f64,
}

impl Usage {
    /// The usage of this process, which has started all nodes and servers.
    pub fn now() -> Result<Self> {
        let pids = fs::read_dir("/proc")?.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
        let all: Vec<Stat> = pids.filter_map(Stat::read).collect();
        let (mut usage, mut next) = (Self { cpu_us: 0.0, written_bytes: 0.0 }, vec![std::process::id()]);
        while let Some(pid) = next.pop() {
            next.extend(all.iter().filter(|stat| stat.parent == u64::from(pid)).map(|stat| stat.pid));
            match (written_bytes(pid), Stat::read(pid)) {
                (written, Some(stat)) => {
                    usage.cpu_us += stat.ticks as f64 * TICK_US;
                    usage.written_bytes += written? as f64;
                }
                // It has ended, and its parent has its figures now.
                (_, None) => return Self::now(),
            }
        }
        Ok(usage)
    }
}

struct Stat {
    pid: u32,
    parent: u64,
    ticks: u64,
}

impl Stat {
    fn read(pid: u32) -> Option<Self> {
        let text = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        // The fields of proc_pid_stat(5). The second is a name in brackets, which may hold spaces.
        let field = |n: usize| text.rsplit_once(')')?.1.split_whitespace().nth(n - 3)?.parse::<u64>().ok();
        Some(Self { pid, parent: field(4)?, ticks: (14..=17).map(field).sum::<Option<u64>>()? })
    }
}

/// Linux's `write_bytes` counts a whole folio for each small append, so this reads `wchar`. That leaves out `send`, which
/// PostgreSQL uses, but includes a node's `writev` to sockets.
fn written_bytes(pid: u32) -> Result<u64> {
    let sent = |thread: fs::DirEntry| {
        let name = fs::read_to_string(thread.path().join("comm")).ok()?;
        let bytes = figure(pid, &format!("task/{}/io", thread.file_name().display()), "wchar:").ok()?;
        NETWORK_THREADS.iter().any(|start| name.starts_with(start)).then_some(bytes)
    };
    let sent: u64 = fs::read_dir(format!("/proc/{pid}/task"))?.flatten().filter_map(sent).sum();
    Ok(figure(pid, "io", "wchar:")?.saturating_sub(sent))
}

/// The CPU time of these processes, without that of their running children.
pub fn cpu_us(pids: &[u32]) -> Result<f64> {
    let ticks: Option<u64> = pids.iter().map(|pid| Some(Stat::read(*pid)?.ticks)).sum();
    Ok(ticks.context("a process has ended")? as f64 * TICK_US)
}

/// The highest resident memory that any of these processes has had.
pub fn peak_bytes(pids: &[u32]) -> Result<u64> {
    pids.iter().try_fold(0, |peak: u64, pid| Ok(peak.max(figure(*pid, "status", "VmHWM:")? * 1024)))
}

/// The number behind `name` in one of a process's files in `/proc`.
fn figure(pid: u32, file: &str, name: &str) -> Result<u64> {
    let text = fs::read_to_string(format!("/proc/{pid}/{file}"))?;
    let number = text.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next());
    Ok(number.with_context(|| format!("{file} has no {name}"))?.parse()?)
}

/// The bytes of a folder's files that are in the page cache. It needs `fincore` of util-linux.
pub fn cached_bytes(path: &Path) -> Result<u64> {
    if path.is_dir() {
        return fs::read_dir(path)?.map(|entry| cached_bytes(&entry?.path())).sum();
    }
    let bytes = said(Command::new("fincore").args(["--bytes", "--noheadings", "--output", "RES"]).arg(path))?;
    Ok(bytes.trim().parse()?)
}

/// The space that a folder takes on its disk.
pub fn disk_bytes(path: &Path) -> Result<u64> {
    match fs::metadata(path) {
        Ok(found) if found.is_dir() => fs::read_dir(path)?.map(|entry| disk_bytes(&entry?.path())).sum(),
        // The member may remove a file meanwhile.
        found => Ok(found.map_or(0, |file| file.blocks() * 512)),
    }
}
