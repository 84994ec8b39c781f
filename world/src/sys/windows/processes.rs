//! Clocks, and the figures and handles of processes, on Windows.

use std::{
    io,
    os::windows::{
        io::{AsRawHandle as _, OwnedHandle},
        process::CommandExt as _,
    },
    process::Command,
    time::{Duration, UNIX_EPOCH},
};

use windows_sys::Win32::{
    Foundation::FILETIME,
    System::{
        Diagnostics::ToolHelp::{
            CreateToolhelp32Snapshot, PROCESSENTRY32W, Process32FirstW, Process32NextW, TH32CS_SNAPPROCESS,
        },
        Performance::{QueryPerformanceCounter, QueryPerformanceFrequency},
        ProcessStatus::{K32GetProcessMemoryInfo, PROCESS_MEMORY_COUNTERS},
        Threading::{
            CREATE_NEW_PROCESS_GROUP, GetCurrentProcess, GetProcessHandleCount, GetProcessTimes, OpenProcess,
            PROCESS_QUERY_LIMITED_INFORMATION, PROCESS_TERMINATE, TerminateProcess,
        },
    },
};

use super::call::{check, owned};
use crate::sys::usage::Process;

/// Windows has no limit to speak of, but the limits of connections derive from one. This is its number of dynamic ports.
const MOST_FILES: u64 = 16_384;
/// From 1601, where a `FILETIME` begins, to 1970.
const BEFORE_1970: Duration = Duration::from_secs(11_644_473_600);
/// The exit code that a shell reports after `kill -9`.
const KILLED: u32 = 128 + 9;

/// The performance counter goes on in sleep, and is the same for all processes.
pub fn boottime_ns() -> u64 {
    let (mut ticks, mut per_second) = (0_i64, 0_i64);
    // SAFETY: each call writes one `i64`. Neither fails since Windows XP.
    unsafe {
        QueryPerformanceCounter(&mut ticks);
        QueryPerformanceFrequency(&mut per_second);
    }
    (i128::from(ticks) * 1_000_000_000 / i128::from(per_second)) as u64
}

/// Counts sleep, as std's `Instant` does here. Of the clocks that do not, one is too coarse and Wine lacks the other.
pub fn monotonic_ns() -> u64 {
    boottime_ns()
}

pub fn wall_ns() -> u64 {
    UNIX_EPOCH.elapsed().map_or(0, |since| since.as_nanos() as u64)
}

pub fn cpu_ns() -> u64 {
    start_and_cpu().1.as_nanos() as u64
}

fn start_and_cpu() -> (Duration, Duration) {
    let [mut start, mut end, mut kernel, mut user] = [FILETIME::default(); 4];
    // SAFETY: the call writes the four values.
    check(unsafe { GetProcessTimes(GetCurrentProcess(), &mut start, &mut end, &mut kernel, &mut user) })
        .expect("a process may read its own times");
    let time = |t: FILETIME| {
        Duration::from_nanos((u64::from(t.dwHighDateTime) << 32) | u64::from(t.dwLowDateTime)) * 100
    };
    (time(start).saturating_sub(BEFORE_1970), time(kernel) + time(user))
}

/// The limit is a constant.
pub fn raise_file_limit() -> io::Result<()> {
    Ok(())
}

pub fn file_limit() -> usize {
    MOST_FILES as usize
}

pub fn file_limits() -> (Option<u64>, Option<u64>) {
    (Some(MOST_FILES), Some(MOST_FILES))
}

pub fn process() -> Option<Process> {
    let ((started, cpu), mut handles) = (start_and_cpu(), 0_u32);
    // SAFETY: the call writes one `u32`.
    check(unsafe { GetProcessHandleCount(GetCurrentProcess(), &mut handles) }).ok()?;
    Some(Process {
        resident_bytes: resident_bytes(std::process::id()).ok()?,
        open_files: handles.into(),
        file_limit: Some(MOST_FILES),
        threads: threads().ok()?.into(),
        cpu,
        started,
    })
}

fn threads() -> io::Result<u32> {
    let mut entry = PROCESSENTRY32W { dwSize: size_of::<PROCESSENTRY32W>() as u32, ..Default::default() };
    // SAFETY: the handle is new, and the entry names its size.
    unsafe {
        let all = owned(CreateToolhelp32Snapshot(TH32CS_SNAPPROCESS, 0))?;
        check(Process32FirstW(all.as_raw_handle(), &mut entry))?;
        while entry.th32ProcessID != std::process::id() {
            check(Process32NextW(all.as_raw_handle(), &mut entry))?;
        }
    }
    Ok(entry.cntThreads)
}

pub fn resident_bytes(pid: u32) -> io::Result<u64> {
    let process = open(pid, PROCESS_QUERY_LIMITED_INFORMATION)?;
    let (mut counters, bytes) =
        (PROCESS_MEMORY_COUNTERS::default(), size_of::<PROCESS_MEMORY_COUNTERS>() as u32);
    // SAFETY: the handle is open, and the counters have `bytes` bytes.
    check(unsafe { K32GetProcessMemoryInfo(process.as_raw_handle(), &mut counters, bytes) })?;
    Ok(counters.WorkingSetSize as u64)
}

fn open(pid: u32, rights: u32) -> io::Result<OwnedHandle> {
    // SAFETY: the handle is new.
    unsafe { owned(OpenProcess(rights, 0, pid)) }
}

pub struct Handle(OwnedHandle);

impl Handle {
    pub fn open(pid: u32) -> io::Result<Self> {
        open(pid, PROCESS_TERMINATE).map(Self)
    }

    pub fn kill(&self) -> io::Result<()> {
        // SAFETY: the handle is open.
        check(unsafe { TerminateProcess(self.0.as_raw_handle(), KILLED) })
    }

    pub fn set_paused(&self, _: bool) -> io::Result<()> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "Windows cannot pause a process; run this on Linux"))
    }
}

pub fn kill_self() -> io::Result<()> {
    Handle::open(std::process::id())?.kill()
}

pub fn own_group(command: &mut Command) -> &mut Command {
    command.creation_flags(CREATE_NEW_PROCESS_GROUP)
}

pub fn exec(_: &mut Command) -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, "Windows cannot replace a process; run this on Linux")
}
