//! Ends, pauses and measures processes, for tools and samples that run nodes. What a system cannot do is `Unsupported`.

use std::{
    io,
    process::{Command, Stdio},
};

use tokio::process::Child;

use super::{supervisor, sys};

/// Whether a node can run under a launcher. Without one, a crash is seen when the node's session expires.
pub const HAS_LAUNCHER: bool = cfg!(target_os = "linux");

/// A process that need not be a child. It is not confused with a later one that has the same id.
pub struct Handle(sys::Handle);

impl Handle {
    /// The process that has this id now.
    pub fn open(pid: u32) -> io::Result<Self> {
        sys::Handle::open(pid).map(Self)
    }

    /// `kill -9`.
    pub fn kill(&self) -> io::Result<()> {
        self.0.kill()
    }

    /// SIGSTOP or SIGCONT. Windows refuses.
    pub fn set_paused(&self, is_paused: bool) -> io::Result<()> {
        self.0.set_paused(is_paused)
    }
}

/// The memory of a process that is in RAM.
pub fn resident_bytes(pid: u32) -> io::Result<u64> {
    sys::resident_bytes(pid)
}

/// `kill -9` for this process.
pub fn kill_self() -> io::Result<()> {
    sys::kill_self()
}

/// Gives a command its own process group, so that the terminal's Ctrl-C does not reach it.
pub fn own_group(command: &mut Command) -> &mut Command {
    sys::own_group(command)
}

/// Prepares a node's command for [`terminate`]. This sets its standard input. On Windows, the caller becomes the
/// node's [`supervisor`].
pub fn allow_terminate(command: &mut Command) {
    if cfg!(windows) {
        command.stdin(Stdio::piped()).env(supervisor::VARIABLE, "1");
    } else {
        command.stdin(Stdio::null());
    }
}

/// Asks a node to leave, by SIGTERM. On Windows it closes the node's input, which `Child::wait` does too.
pub fn terminate(child: &mut Child) -> io::Result<()> {
    sys::terminate(child)
}

/// Replaces this process with the command, or returns why it cannot. Windows refuses.
pub fn exec(command: &mut Command) -> io::Error {
    sys::exec(command)
}
