//! Listens for SIGTERM and SIGINT, the requests to end a process. On Windows, Ctrl-C counts as SIGINT. Ctrl-Break, a
//! closed console and a shutdown count as SIGTERM.

use std::{fmt, io};

use super::sys;

/// Its number on every Unix.
const SIGTERM: i32 = 15;

/// A request to end this process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ending {
    /// From a supervisor.
    Sigterm,
    /// From a terminal: Ctrl-C.
    Sigint,
}

impl Ending {
    /// The exit code that a shell reports for a process ended by this signal.
    pub fn exit_code(self) -> u8 {
        match self {
            Self::Sigterm => 128 + 15,
            Self::Sigint => 128 + 2,
        }
    }
}

impl fmt::Display for Ending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Sigterm => "SIGTERM",
            Self::Sigint => "SIGINT",
        })
    }
}

/// Receives SIGTERM and SIGINT. Once it is created, these signals no longer end the process by themselves.
pub struct Endings {
    terminate: sys::Terminations,
    interrupt: sys::Interrupts,
}

impl Endings {
    /// Begins to listen.
    ///
    /// # Errors
    /// A signal handler cannot be installed.
    pub fn new() -> io::Result<Self> {
        let (terminate, interrupt) = sys::endings()?;
        Ok(Self { terminate, interrupt })
    }

    /// Waits for the next request to end.
    ///
    /// Cancel safety: none is lost.
    pub async fn next(&mut self) -> Ending {
        tokio::select! {
            _ = self.terminate.recv() => Ending::Sigterm,
            _ = self.interrupt.recv() => Ending::Sigint,
        }
    }

    /// Listens only if this is PID 1 (in a container) and has no handler yet: the kernel would discard the signals.
    pub fn of_first_process() -> Option<Self> {
        if std::process::id() != 1 || has_handler(SIGTERM) {
            return None;
        }
        Self::new().inspect_err(|e| tracing::warn!(error = %e, "signals do not end this process")).ok()
    }
}

/// Whether this process has a handler for a signal, as far as the system says so.
fn has_handler(signal: i32) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
    let mask = caught.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0);
    mask >> (signal - 1) & 1 == 1
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use tokio::signal::unix::{SignalKind, signal};

    use super::*;

    #[tokio::test]
    async fn a_handler_is_seen() {
        let kind = SignalKind::user_defined2();
        assert!(!has_handler(kind.as_raw_value()));
        let _heard = signal(kind).expect("a handler");
        assert!(has_handler(kind.as_raw_value()));
        assert!(Endings::of_first_process().is_none(), "a test is not the first process");
    }
}
