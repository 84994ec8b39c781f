//! The calls that Linux and macOS share.

use std::{
    fs::{DirBuilder, File},
    io,
    os::unix::{
        fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _},
        process::CommandExt as _,
    },
    path::Path,
    process::Command,
};
pub use std::{
    fs::{canonicalize, remove_file, rename},
    os::unix::fs::FileExt,
};

use rustix::{
    process::{Pid, Resource, Signal, getpid, getrlimit, kill_process},
    termios::{self, LocalModes, OptionalActions, Termios},
    time::{ClockId, Timespec, clock_gettime},
};
use tokio::{
    net::TcpStream,
    process::Child,
    signal::unix::{self as signals, SignalKind},
};

#[inline]
pub fn wall_ns() -> u64 {
    nanos(clock_gettime(ClockId::Realtime))
}

pub fn cpu_ns() -> u64 {
    nanos(clock_gettime(ClockId::ProcessCPUTime))
}

#[inline]
pub(super) fn nanos(t: Timespec) -> u64 {
    let seconds = u64::try_from(t.tv_sec).unwrap_or(0);
    seconds.saturating_mul(1_000_000_000).saturating_add(u64::try_from(t.tv_nsec).unwrap_or(0))
}

pub fn create_dir(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)
}

pub fn free_bytes(dir: &Path) -> Option<u64> {
    // A file system without a size reports no blocks at all.
    let found = rustix::fs::statvfs(dir).ok().filter(|found| found.f_blocks > 0)?;
    Some(found.f_bavail.saturating_mul(found.f_frsize))
}

pub fn lock_exclusive(file: &File) -> io::Result<()> {
    Ok(rustix::fs::flock(file, rustix::fs::FlockOperation::NonBlockingLockExclusive)?)
}

pub fn unlock(file: &File) -> io::Result<()> {
    Ok(rustix::fs::flock(file, rustix::fs::FlockOperation::Unlock)?)
}

pub fn user() -> u32 {
    rustix::process::geteuid().as_raw()
}

pub fn create_private(path: &Path) -> io::Result<File> {
    File::options().read(true).write(true).create_new(true).mode(0o600).open(path)
}

pub fn is_private(file: &File, others: u32) -> io::Result<bool> {
    let about = file.metadata()?;
    Ok(about.uid() == user() && about.mode() & others == 0)
}

pub fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// A removed file has no name here.
pub fn is_removed(_: &Path) -> bool {
    false
}

pub fn file_limits() -> (Option<u64>, Option<u64>) {
    let limit = getrlimit(Resource::Nofile);
    (limit.current, limit.maximum)
}

/// Whether a read would find bytes or an error.
#[inline]
pub fn has_input(socket: &TcpStream) -> bool {
    rustix::io::ioctl_fionread(socket) != Ok(0)
}

pub(super) fn to_pid(pid: u32) -> io::Result<Pid> {
    let valid = i32::try_from(pid).ok().and_then(Pid::from_raw);
    valid.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, format!("{pid} is no process id")))
}

pub fn kill_self() -> io::Result<()> {
    Ok(kill_process(getpid(), Signal::KILL)?)
}

pub fn own_group(command: &mut Command) -> &mut Command {
    command.process_group(0)
}

pub fn terminate(child: &mut Child) -> io::Result<()> {
    let pid = child.id().ok_or_else(|| io::Error::other("the process has ended"))?;
    Ok(kill_process(to_pid(pid)?, Signal::TERM)?)
}

pub fn exec(command: &mut Command) -> io::Error {
    command.exec()
}

pub type Terminations = signals::Signal;
pub type Interrupts = signals::Signal;

pub fn endings() -> io::Result<(Terminations, Interrupts)> {
    Ok((signals::signal(SignalKind::terminate())?, signals::signal(SignalKind::interrupt())?))
}

pub type InputMode = Termios;

pub fn input_mode() -> Option<InputMode> {
    termios::tcgetattr(io::stdin()).ok()
}

pub fn single_keys(mode: &InputMode) -> InputMode {
    let mut mode = mode.clone();
    mode.local_modes.remove(LocalModes::ICANON | LocalModes::ECHO);
    mode
}

pub fn set_input_mode(mode: &InputMode) -> io::Result<()> {
    Ok(termios::tcsetattr(io::stdin(), OptionalActions::Now, mode)?)
}

pub fn terminal_rows() -> Option<usize> {
    termios::tcgetwinsize(io::stdout()).ok().map(|size| usize::from(size.ws_row))
}

/// They are always on.
pub fn enable_escape_codes() -> io::Result<()> {
    Ok(())
}
