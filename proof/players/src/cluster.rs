//! What the runs need of the realm's node processes. The program `realm` depends on this package, so it supplies them.

use std::path::Path;

use anyhow::Result;
use millet_process::Layout;

/// Node processes that host the realm's game, by position. Dropping the value ends them.
pub trait Cluster: Sized {
    /// Starts one node in `dir` for each list of roles, metadata members first. All get `flags`.
    fn start(dir: &Path, roles: &[&str], flags: &[String], has_launcher: bool) -> Result<Self>;
    /// The nodes' addresses.
    fn layout(&self) -> &Layout;
    /// Starts a node again, with the same folder and ports.
    fn spawn(&mut self, node: usize) -> Result<()>;
    /// Waits until a node has a session.
    fn until_ready(&self, node: usize) -> impl Future<Output = Result<()>>;
    /// Sends `kill -9` to the node itself, not to its launcher.
    fn kill(&mut self, node: usize) -> impl Future<Output = Result<()>>;
    /// Sends SIGTERM, and waits until the node has left in good order.
    fn leave(&mut self, node: usize) -> impl Future<Output = Result<()>>;
    /// Pauses or resumes the node itself, not its launcher.
    fn set_paused(&self, node: usize, is_paused: bool) -> Result<()>;
    /// The resident memory of a node's process.
    fn resident_bytes(&self, node: usize) -> Result<u64>;
}
