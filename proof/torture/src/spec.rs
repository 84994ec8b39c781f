//! What the driver tells a node process (a file, named on its command line) and what the node says back,
//! one JSON object a line on standard output.

use std::{collections::BTreeMap, net::SocketAddr, path::PathBuf};

use serde::{Deserialize, Serialize};

/// Nodes get the database's URL in their environment, so that no file holds its password.
pub const DATABASE_VARIABLE: &str = "MILLET_TORTURE_DATABASE";
/// Within the folder of a run with TLS: the nodes' certificate authority.
pub const AUTHORITY_FOLDER: &str = "authority";

/// The grains that workers host.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Debug)]
pub enum Hosts {
    /// The workload's, the players' and the probes.
    Workload,
    /// The bank's.
    Bank,
    /// Both.
    WorkloadAndBank,
    /// Both, for the bank's rush.
    Rush,
    /// Both, and the kit.
    All,
    /// The game of `bad-deploy`, in one of its two builds.
    Game { is_bad: bool },
    /// The grains of `tasks`, in the build from before or after its deploy.
    Tasks { is_new: bool },
    /// The bank of `disaster`.
    Disaster,
    /// All of the kit, and the probes. Every port has TLS. `steam` is the address of a stand-in.
    Live { steam: SocketAddr },
}

impl Hosts {
    /// Whether the bank's grains are among them.
    pub fn has_bank(self) -> bool {
        !matches!(
            self,
            Self::Workload | Self::Game { .. } | Self::Tasks { .. } | Self::Disaster | Self::Live { .. }
        )
    }
}

/// One node process.
#[derive(Clone, Serialize, Deserialize, Debug)]
pub struct NodeSpec {
    /// The node's name, for logs.
    pub name: String,
    /// Its data directory.
    pub dir: PathBuf,
    /// The folder of its certificate authority, if it uses TLS.
    pub authority: Option<PathBuf>,
    /// Whether it is a metadata member; else it hosts grains.
    pub member: bool,
    /// Its state engine, if it is a member.
    pub engine: String,
    /// Which grains, if it is a worker.
    pub hosts: Hosts,
    /// Where it listens for other nodes; what they call it.
    pub peer: String,
    /// Where it listens for callers; empty: nowhere.
    pub api: String,
    /// Where a worker listens for players.
    pub gateway: String,
    /// Where a member listens for administrators; empty: nowhere.
    pub admin: String,
    /// The metadata members' peer addresses.
    pub members: Vec<String>,
    /// What it really dials, by what it means to dial: our proxies.
    pub routes: BTreeMap<String, String>,
    /// Makes the cluster, if it is not made yet.
    pub init: bool,
    /// Differs between all starts of all nodes of a run.
    pub start: u32,
}

/// What a node says.
#[derive(Clone, Serialize, Deserialize, Debug)]
#[serde(tag = "line", rename_all = "snake_case")]
pub enum Line {
    /// It has had its first valid session.
    Ready {
        /// The id of that session.
        session: u64,
        /// The cluster's id, as a member knows it.
        cluster: String,
    },
    /// Its figures, every [`LOOK_MS`] milliseconds.
    Stats(Stats),
}

/// Between two lines of figures, in milliseconds.
pub const LOOK_MS: u64 = 100;

/// A node's figures at one moment.
#[derive(Clone, Copy, Serialize, Deserialize, Debug, Default)]
pub struct Stats {
    /// Its session now; 0: none.
    pub session: u64,
    /// Whether that session is valid.
    pub valid: bool,
    /// Whether it has given up its grains because links fail.
    pub is_set_aside: bool,
    /// How many activations are alive on the node.
    pub activations: u64,
    /// Outputs that an ended or frozen session held back.
    pub fenced: u64,
    /// Whether it leads the metadata.
    pub leads: bool,
    /// The term of that group as it knows.
    pub term: u64,
    /// Its id as a member; 0: none.
    pub member: u64,
    /// Lease rows as it has applied them.
    pub leases: u64,
    /// Its boot clock.
    pub boot_ns: u64,
    /// Its wall clock.
    pub wall_ms: u64,
}
