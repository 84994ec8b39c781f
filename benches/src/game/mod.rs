//! A whole game on the kit, and the same on Nakama, for the rows `game` and `game-storm`.
//!
//! `script` has the calls of its players and what they must answer. A `player` is a task with one connection. `millet` and
//! `nakama` each start a server and speak its protocol. `node` is Millet's server, and `counts` what its calls cause.

pub mod counts;
pub mod millet;
pub mod nakama;
pub mod node;
mod player;
pub mod script;

use anyhow::{Context as _, Result};
use millet_test_postgres::Server;

pub use self::player::Backend;

/// A PostgreSQL server that syncs its commits, and has the default buffers.
fn database() -> Result<Server> {
    let settings = ["fsync=on", "shared_buffers=128MB", "wal_keep_size=0"];
    Server::start_with(&settings).context("PostgreSQL is not installed")
}
