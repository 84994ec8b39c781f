//! The calls that only macOS has.

#![expect(unsafe_code, reason = "rustix has neither `proc_pidinfo` nor the clock that stops in sleep")]

use std::{io, mem::MaybeUninit, time::Duration};

use rustix::{
    process::{Pid, Resource, Rlimit, Signal, getrlimit, kill_process, setrlimit},
    time::{ClockId, clock_gettime},
};

use super::{
    unix::{cpu_ns, nanos, to_pid},
    usage::Process,
};

/// `OPEN_MAX`, which setrlimit(2) advises. The hard limit usually says "unlimited", but the kernel has a limit.
const MOST_FILES: u64 = 10_240;

/// On macOS this clock goes on in sleep.
pub fn boottime_ns() -> u64 {
    nanos(clock_gettime(ClockId::Monotonic))
}

pub fn monotonic_ns() -> u64 {
    // SAFETY: this is the signature in `time.h`. The call takes no pointer, and accepts any number.
    unsafe extern "C" {
        safe fn clock_gettime_nsec_np(clock: libc::clockid_t) -> u64;
    }
    clock_gettime_nsec_np(libc::CLOCK_UPTIME_RAW)
}

fn capped(limit: Option<u64>) -> u64 {
    limit.map_or(MOST_FILES, |limit| limit.min(MOST_FILES))
}

pub fn raise_file_limit() -> io::Result<()> {
    let limit = getrlimit(Resource::Nofile);
    if capped(limit.current) == capped(limit.maximum) {
        return Ok(());
    }
    Ok(setrlimit(Resource::Nofile, Rlimit { current: Some(capped(limit.maximum)), ..limit })?)
}

pub fn file_limit() -> usize {
    capped(getrlimit(Resource::Nofile).current) as usize
}

pub fn process() -> Option<Process> {
    let info = task_info(std::process::id()).ok()?;
    Some(Process {
        resident_bytes: info.ptinfo.pti_resident_size,
        // The listing includes the descriptor that reads it.
        open_files: std::fs::read_dir("/dev/fd").ok()?.count().saturating_sub(1) as u64,
        file_limit: Some(file_limit() as u64),
        threads: info.ptinfo.pti_threadnum.try_into().ok()?,
        cpu: Duration::from_nanos(cpu_ns()),
        started: Duration::from_secs(info.pbsd.pbi_start_tvsec)
            + Duration::from_micros(info.pbsd.pbi_start_tvusec),
    })
}

pub fn resident_bytes(pid: u32) -> io::Result<u64> {
    Ok(task_info(pid)?.ptinfo.pti_resident_size)
}

fn task_info(pid: u32) -> io::Result<libc::proc_taskallinfo> {
    const BYTES: i32 = size_of::<libc::proc_taskallinfo>() as i32;
    let mut info = MaybeUninit::<libc::proc_taskallinfo>::zeroed();
    // SAFETY: the buffer has `BYTES` bytes, and holds only integers, which are initialized.
    unsafe {
        match libc::proc_pidinfo(
            pid.cast_signed(),
            libc::PROC_PIDTASKALLINFO,
            0,
            info.as_mut_ptr().cast(),
            BYTES,
        ) {
            BYTES => Ok(info.assume_init()),
            _ => Err(io::Error::last_os_error()),
        }
    }
}

/// macOS has no descriptor for a process. The time of its start tells it from a later one with the same id.
pub struct Handle {
    pid: u32,
    started: (u64, u64),
}

impl Handle {
    pub fn open(pid: u32) -> io::Result<Self> {
        let info = task_info(pid)?.pbsd;
        Ok(Self { pid, started: (info.pbi_start_tvsec, info.pbi_start_tvusec) })
    }

    pub fn kill(&self) -> io::Result<()> {
        Ok(kill_process(self.running()?, Signal::KILL)?)
    }

    pub fn set_paused(&self, is_paused: bool) -> io::Result<()> {
        Ok(kill_process(self.running()?, if is_paused { Signal::STOP } else { Signal::CONT })?)
    }

    fn running(&self) -> io::Result<Pid> {
        match Self::open(self.pid)?.started == self.started {
            true => to_pid(self.pid),
            false => Err(rustix::io::Errno::SRCH.into()),
        }
    }
}
