//! Servers for WebSocket clients, and the one load generator that the rows `edge-*` put on all of them.
//!
//! A `server` is a process with a port for clients, and one for its feed: lines that it passes on to its one room.
//! `gateway` is Millet's, `bare` the floor's; `scene` is the state that they show. A `crowd` is many of `client`, each on
//! a `socket`. A `rig` is a server with its crowd. `usage` asks the kernel what they cost. `field` is a state of
//! which each client sees a part, and `zone` Millet's grain for it.

mod bare;
pub mod client;
pub mod crowd;
pub mod field;
mod gateway;
pub mod rig;
pub mod scene;
pub mod server;
pub mod socket;
pub mod usage;
mod zone;

use std::time::Duration;

use anyhow::Result;
use serde::{Deserialize, Serialize};

use crate::child::Child;

/// Messages gather for this long in a flood.
const WINDOW: Duration = Duration::from_millis(20);
/// For a start, a batch of logins, or the last delivery.
const PATIENCE: Duration = Duration::from_secs(120);
const ANY_PORT: &str = "127.0.0.1:0";

/// Whose server it is.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum Kind {
    Millet,
    Bare,
    SocketIo,
    Colyseus,
    Nats,
}

/// What a server does with a line of its feed.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum Work {
    /// It sends the line to the room at once.
    Room,
    /// It may gather lines for [`WINDOW`].
    Flood,
    /// It changes the scene.
    View,
    /// It changes the field, which has so many players, and so many entities that stand still.
    Near { players: u32, still: u32 },
}

/// What a server and its clients agree on.
#[derive(Clone, Serialize, Deserialize)]
pub struct Setup {
    kind: Kind,
    work: Work,
    /// A file with the server's certificate and key. Empty: no TLS.
    pem: String,
}

/// What another process of this program does.
#[derive(Serialize, Deserialize)]
enum Task {
    Store { dir: String },
    Gateway { setup: Setup, dir: String, store: String },
    Bare(Setup),
    Crowd { setup: Setup, address: String, users: std::ops::Range<u64> },
}

impl Task {
    fn start(&self) -> Result<Child> {
        Child::start(&["child", "edge", &serde_json::to_string(self)?])
    }
}

/// Does a child's task until the parent ends.
pub fn run(task: &str) -> Result<()> {
    let told = crate::child::end_with_parent();
    match serde_json::from_str(task)? {
        Task::Store { dir } => gateway::store(&dir),
        Task::Gateway { setup, dir, store } => gateway::serve(setup, &dir, store),
        Task::Bare(setup) => bare::serve(&setup),
        Task::Crowd { setup, address, users } => crowd::serve(setup, &address, users, &told),
    }
}
