//! The operating system calls that std does not have. Linux is for production, and macOS and Windows are for
//! development (docs/systems.md). `sys` has the code for each.

use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
};

use super::sys;
pub use super::sys::Process;

/// Nanoseconds since boot, suspend included.
pub fn boottime_ns() -> u64 {
    sys::boottime_ns()
}

/// Nanoseconds since some start, for measuring. Suspend is included only on Windows.
pub fn monotonic_ns() -> u64 {
    sys::monotonic_ns()
}

/// Nanoseconds since 1970, as this machine believes.
pub fn wall_ns() -> u64 {
    sys::wall_ns()
}

/// Nanoseconds of user and system time that this process has used.
pub(super) fn cpu_ns() -> u64 {
    sys::cpu_ns()
}

/// Makes a folder that only its owner can look into; one that is there stays as it is.
pub fn create_dir(dir: &Path) -> io::Result<()> {
    sys::create_dir(dir)
}

/// Reserves `bytes` of disk space for a file, which then has that length.
pub fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    sys::allocate(file, bytes)
}

/// The bytes that a process without privileges can still write to the file system of `dir`.
pub fn free_bytes(dir: &Path) -> Option<u64> {
    sys::free_bytes(dir)
}

/// Makes everything on the file system of `dir` durable (R19). Only Linux can; other systems give `Unsupported`.
pub fn sync_file_system(dir: &File) -> io::Result<()> {
    sys::sync_file_system(dir)
}

/// Takes an exclusive lock on an open file, or fails with `WouldBlock`. The lock ends with [`unlock`], or when the file
/// is closed, also in every forked child.
pub fn lock_exclusive(file: &File) -> io::Result<()> {
    sys::lock_exclusive(file)
}

/// Lets go of a lock at once.
pub fn unlock(file: &File) -> io::Result<()> {
    sys::unlock(file)
}

/// The effective user id. The process trusts this user's files.
#[cfg(unix)]
pub fn user() -> u32 {
    sys::user()
}

/// Raises the soft limit of open files, which include connections, to the hard limit. It is low only for `select`.
pub fn raise_file_limit() -> io::Result<()> {
    sys::raise_file_limit()
}

/// How many files this process may open.
pub fn file_limit() -> usize {
    sys::file_limit()
}

/// The resource usage of this process; `None` if the system does not report it.
pub fn process() -> Option<Process> {
    sys::process()
}

/// The soft and the hard limit of open files; `None` is no limit.
#[doc(hidden)]
pub fn file_limits() -> (Option<u64>, Option<u64>) {
    sys::file_limits()
}

/// As std's `canonicalize`, without the prefix that Windows adds and that other programs may refuse.
#[doc(hidden)]
pub fn canonicalize(path: &Path) -> io::Result<PathBuf> {
    sys::canonicalize(path)
}

/// The user's home folder, if the environment names one.
#[doc(hidden)]
pub fn home_dir() -> Option<PathBuf> {
    let variable = if cfg!(windows) { "USERPROFILE" } else { "HOME" };
    std::env::var_os(variable).filter(|folder| !folder.is_empty()).map(PathBuf::from)
}
