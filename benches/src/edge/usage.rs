//! What single processes and sockets use, as Linux counts it.

use std::{collections::BTreeMap, fs, net::SocketAddr, path::PathBuf};

use anyhow::{Context, Result};

/// The CPU time of one process since a moment. [`crate::drive::Cpu`] counts in steps of 10 ms, too coarse for a view.
pub struct Stopwatch {
    pid: u32,
    before: BTreeMap<PathBuf, u64>,
}

impl Stopwatch {
    /// Counts from now on.
    pub fn start(pid: u32) -> Result<Self> {
        Ok(Self { pid, before: nanos_by_thread(pid)? })
    }

    /// User and system time of the threads that still exist.
    pub fn us(&self) -> Result<f64> {
        let since = |(thread, nanos)| nanos - self.before.get(&thread).unwrap_or(&0);
        Ok(nanos_by_thread(self.pid)?.into_iter().map(since).sum::<u64>() as f64 / 1000.0)
    }
}

fn nanos_by_thread(pid: u32) -> Result<BTreeMap<PathBuf, u64>> {
    let read = |thread: fs::DirEntry| {
        let text = fs::read_to_string(thread.path().join("schedstat")).ok()?;
        Some((thread.path(), text.split(' ').next()?.parse().ok()?))
    };
    let all: BTreeMap<_, _> = fs::read_dir(format!("/proc/{pid}/task"))?.flatten().filter_map(read).collect();
    Some(all).filter(|all| !all.is_empty()).context("this benchmark needs Linux's /proc/PID/schedstat")
}

/// Resident bytes that are not mapped from files.
pub fn memory(pid: u32) -> Result<f64> {
    let rollup = fs::read_to_string(format!("/proc/{pid}/smaps_rollup"))?;
    let line = rollup.lines().find_map(|line| line.strip_prefix("Anonymous:"));
    Ok(crate::memory::kibibytes(line.context("smaps_rollup has no Anonymous line")?)? as f64)
}

/// The bytes that the kernel has taken from a server, and not yet sent to this client.
pub fn unsent(server: SocketAddr, client: SocketAddr) -> Result<usize> {
    let [from, to] = [server, client].map(|address| format!(":{:04X}", address.port()));
    let queue = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [_, local, remote, _, queues, ..] if local.ends_with(&from) && remote.ends_with(&to) => {
            usize::from_str_radix(queues.split(':').next()?, 16).ok()
        }
        _ => None,
    };
    fs::read_to_string("/proc/net/tcp")?.lines().find_map(queue).context("the client's connection is gone")
}

/// Lets this process and its children open as many files as the hard limit allows.
pub fn raise_file_limit() -> Result<()> {
    #[cfg(target_os = "linux")]
    {
        use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
        let maximum = getrlimit(Resource::Nofile).maximum;
        setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;
    }
    Ok(())
}
