//! The operating system calls that std does not have. Linux is production; macOS builds, with what it
//! offers instead. Nothing else in the workspace talks to the system directly.

use std::{
    fs::{DirBuilder, File},
    io,
    os::unix::fs::DirBuilderExt as _,
    path::Path,
    time::Duration,
};

use rustix::{
    process::{Resource, Rlimit, getrlimit, setrlimit},
    time::{ClockId, Timespec, clock_gettime},
};

/// Nanoseconds since boot, suspend included.
pub fn boottime_ns() -> u64 {
    #[cfg(target_os = "linux")]
    let clock = ClockId::Boottime;
    // On macOS this clock goes on in sleep.
    #[cfg(not(target_os = "linux"))]
    let clock = ClockId::Monotonic;
    nanos(clock_gettime(clock))
}

/// Nanoseconds since some start, suspend not included; for measuring.
pub fn monotonic_ns() -> u64 {
    nanos(clock_gettime(ClockId::Monotonic))
}

/// Nanoseconds since 1970, as this machine believes.
pub fn wall_ns() -> u64 {
    nanos(clock_gettime(ClockId::Realtime))
}

/// Nanoseconds of user and system time that this process has used.
pub(super) fn cpu_ns() -> u64 {
    nanos(clock_gettime(ClockId::ProcessCPUTime))
}

fn nanos(t: Timespec) -> u64 {
    let seconds = u64::try_from(t.tv_sec).unwrap_or(0);
    seconds.saturating_mul(1_000_000_000).saturating_add(u64::try_from(t.tv_nsec).unwrap_or(0))
}

/// Makes a folder that only its owner can look into; one that is there stays as it is.
pub fn create_dir(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)
}

/// Reserves `bytes` of disk space for a file, which then has that length.
pub fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    match rustix::fs::fallocate(file, rustix::fs::FallocateFlags::empty(), 0, bytes) {
        // Some file systems cannot; the zeros that are written next allocate as well.
        Err(rustix::io::Errno::OPNOTSUPP) => {}
        other => return Ok(other?),
    }
    file.set_len(bytes)
}

/// The bytes that a process without privileges can still write to the file system of `dir`.
pub fn free_bytes(dir: &Path) -> Option<u64> {
    // A file system without a size reports no blocks at all.
    let found = rustix::fs::statvfs(dir).ok().filter(|found| found.f_blocks > 0)?;
    Some(found.f_bavail.saturating_mul(found.f_frsize))
}

/// Makes everything on the file system of `dir` durable (R19).
pub fn sync_file_system(dir: &File) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::fs::syncfs(dir)?;
    #[cfg(not(target_os = "linux"))]
    {
        rustix::fs::sync();
        dir.sync_all()?;
    }
    Ok(())
}

/// Takes an exclusive lock on an open file, or fails with `WouldBlock`. The lock ends with [`unlock`], or when the file
/// is closed, also in every forked child.
pub fn lock_exclusive(file: &File) -> io::Result<()> {
    Ok(rustix::fs::flock(file, rustix::fs::FlockOperation::NonBlockingLockExclusive)?)
}

/// Lets go of a lock at once.
pub fn unlock(file: &File) -> io::Result<()> {
    Ok(rustix::fs::flock(file, rustix::fs::FlockOperation::Unlock)?)
}

/// The effective user id. The process trusts this user's files.
pub fn user() -> u32 {
    rustix::process::geteuid().as_raw()
}

/// Raises the soft limit of open files, which include connections, to the hard limit. It is low only for `select`.
pub fn raise_file_limit() -> io::Result<()> {
    let limit = getrlimit(Resource::Nofile);
    if limit.current == limit.maximum {
        return Ok(());
    }
    Ok(setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })?)
}

/// How many files this process may open.
pub fn file_limit() -> usize {
    getrlimit(Resource::Nofile).current.and_then(|limit| limit.try_into().ok()).unwrap_or(usize::MAX)
}

/// The resource usage of this process.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Process {
    /// Memory that is in RAM.
    pub resident_bytes: u64,
    /// Open file descriptors.
    pub open_files: u64,
    /// The limit of open files; `None` if there is none.
    pub file_limit: Option<u64>,
    /// How many threads it has.
    pub threads: u64,
    /// User and system time.
    pub cpu: Duration,
    /// When it started, since 1970.
    pub started: Duration,
}

/// The resource usage of this process; `None` without Linux's `/proc`.
pub fn process() -> Option<Process> {
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    // The listing includes the descriptor that reads it.
    let files = std::fs::read_dir("/proc/self/fd").ok()?.count().saturating_sub(1);
    let (wall, boot) = (wall_ns(), boottime_ns());
    let limit = getrlimit(Resource::Nofile).current;
    let figures =
        parse_stat(&stat, rustix::param::clock_ticks_per_second(), rustix::param::page_size(), wall, boot)?;
    Some(Process { open_files: files as u64, file_limit: limit, ..figures })
}

/// Parses `/proc/self/stat`. `wall_ns` and `boot_ns` are the current times.
fn parse_stat(stat: &str, ticks: u64, page: usize, wall_ns: u64, boot_ns: u64) -> Option<Process> {
    // The program's name may hold anything; what follows its last parenthesis does not. That is field 3.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
    let time = |n: u64| n.saturating_mul(1_000_000_000) / ticks.max(1);
    let age = boot_ns.saturating_sub(time(field(22)?));
    Some(Process {
        resident_bytes: field(24)?.saturating_mul(page as u64),
        threads: field(20)?,
        cpu: Duration::from_nanos(time(field(14)? + field(15)?)),
        started: Duration::from_nanos(wall_ns.saturating_sub(age)),
        ..Process::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_figures_of_a_process_are_read_whatever_it_is_called() {
        let stat = "7 (a) b (c) S 1 2 3 4 5 6 7 8 9 10 250 50 13 14 15 16 42 18 4000 20 3 22";
        let read = parse_stat(stat, 100, 4096, 1_000_000_000_000, 50_000_000_000).expect("read");
        assert_eq!((read.threads, read.resident_bytes), (42, 3 * 4096));
        assert_eq!((read.cpu, read.started), (Duration::from_secs(3), Duration::from_secs(990)));
        assert_eq!(parse_stat("7 (a", 100, 4096, 0, 0), None);
    }

    #[test]
    fn a_process_may_open_as_many_files_as_its_hard_limit_says() {
        let limit = getrlimit(Resource::Nofile);
        let lower = limit.maximum.map_or(Some(4096), |most| Some(most - 1));
        setrlimit(Resource::Nofile, Rlimit { current: lower, ..limit }).expect("lowered");
        raise_file_limit().expect("raised");
        assert_eq!(getrlimit(Resource::Nofile).current, limit.maximum);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn this_process_has_memory_files_and_threads() {
        let read = process().expect("Linux says");
        assert!(read.resident_bytes > 1_000_000 && read.open_files >= 3 && read.threads >= 1, "{read:?}");
        assert!(read.started <= Duration::from_nanos(wall_ns()), "{read:?}");
    }
}
