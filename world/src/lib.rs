//! The outside world: clock, entropy, disk, threads, tasks, network. Everything above it goes through
//! these seams, so that production and the simulator run the same assembly.
//!
//! This folder is the only place that names the operating system, sockets and the task spawner's runtime.
//! A node's settings are in `config`, which programs reach as `millet::config`.

#[doc(hidden)]
pub mod busy_poll;
mod clock;
#[doc(hidden)]
pub mod config;
#[doc(hidden)]
mod counted;
#[cfg(target_os = "linux")]
mod crash_note;
pub mod dial;
pub mod disk;
mod fatal;
#[doc(hidden)]
pub mod file_status;
mod heap;
#[doc(hidden)]
pub mod in_process;
#[cfg(unix)]
pub mod inherited;
mod isolation;
#[cfg(target_os = "linux")]
pub mod launch;
mod memory;
pub mod net;
pub mod os;
mod places;
pub mod private;
#[doc(hidden)]
pub mod process;
pub mod signals;
mod sockets;
mod spare;
mod stall;
#[doc(hidden)]
pub mod supervisor;
mod sys;
mod tasks;
#[doc(hidden)]
pub mod terminal;
mod writes;

use std::{fs::File, io, path::Path, sync::Arc};

pub use clock::{OsClock, OsEntropy};
pub use dial::Dial;
pub use disk::RealDisk;
pub use fatal::Fatal;
use millet_core::{
    clock::Clock,
    limits, text,
    world::{Disk, Entropy, Spawner, Threads},
};
pub use net::{Accepted, Incoming, OsNet};
pub use places::{Placed, UnknownName};
pub use sockets::{Listener, Net, Reading, Stream, Writing};
#[doc(hidden)]
pub use spare::Spare;
#[cfg(windows)]
pub use sys::inherited;
pub use tasks::{Marked, OsThreads, Tasks, grain_pool, network_pool};

/// Everything a node needs from outside, in one cheap-to-clone value.
#[derive(Clone)]
pub struct World {
    /// Boot, monotonic and wall clock.
    pub clock: Arc<dyn Clock>,
    /// The source of ids and secrets.
    pub entropy: Arc<dyn Entropy>,
    /// Holds the data directory.
    pub disk: Arc<dyn Disk>,
    /// Named OS threads.
    pub threads: Arc<dyn Threads>,
    /// Where grains' tasks start.
    pub spawner: Arc<dyn Spawner>,
    /// Runs network tasks, apart from grains, so that no turn can delay an incoming keepalive or vote.
    pub io: Arc<dyn Spawner>,
    /// Runs the TLS handshakes of nodes, probes and administrators. Their CPU time must not delay grains or network.
    pub handshakes: Arc<dyn Spawner>,
    /// Runs the TLS handshakes of callers, so that a flood of unknown callers cannot delay the other handshakes.
    pub caller_handshakes: Arc<dyn Spawner>,
    /// Bind and connect.
    pub net: Arc<dyn Net>,
    /// Ends the process with a reason, for example when the runtime hangs or a member's disk fails.
    pub fatal: Fatal,
}

impl World {
    /// The real world: grains run on `grains`, the network and its handshakes on `io`, which may be the same runtime.
    pub fn real(grains: tokio::runtime::Handle, io: tokio::runtime::Handle, disk: Arc<dyn Disk>) -> Self {
        let io: Arc<dyn Spawner> = Arc::new(Tasks::new(io));
        Self {
            clock: Arc::new(OsClock),
            entropy: Arc::new(OsEntropy::default()),
            disk,
            threads: Arc::new(OsThreads),
            spawner: Arc::new(Tasks::new(grains)),
            handshakes: io.clone(),
            caller_handshakes: io.clone(),
            io,
            net: Arc::new(OsNet),
            fatal: fatal::abort(),
        }
    }

    /// The real world with everything on the runtime that runs this: for tests and tools.
    ///
    /// # Panics
    /// Outside of a tokio runtime.
    pub fn here() -> Self {
        let runtime = tokio::runtime::Handle::current();
        Self::real(runtime.clone(), runtime, Arc::new(RealDisk))
    }
}

/// Reads a text file before there is a world: the configuration.
///
/// # Errors
/// It cannot be read, is larger than [`limits::TEXT_FILE_BYTES`], or is no text.
pub fn read_text(path: &Path) -> io::Result<String> {
    let bytes = text::at_most(limits::TEXT_FILE_BYTES, File::open(path)?)?;
    let text =
        text::read(&bytes).map_err(|e| io::Error::new(io::ErrorKind::InvalidData, format!("it {e}")))?;
    Ok(text.into_owned())
}

/// Whether the path exists.
#[doc(hidden)]
pub fn exists(path: &Path) -> bool {
    path.exists()
}

/// The absolute path, if it leads to a regular file. Links are not resolved, because Kubernetes replaces them.
fn regular_file(path: &Path) -> Option<std::path::PathBuf> {
    std::path::absolute(path).ok().filter(|path| path.is_file())
}
