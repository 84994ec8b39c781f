//! The figures that every system reports of a process.

use std::time::Duration;

/// The resource usage of this process.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Process {
    /// Memory that is in RAM.
    pub resident_bytes: u64,
    /// Open file descriptors; on Windows, handles.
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
