//! Why a node did not start, or did not go on.

use std::io;

use millet_ports::{listen::BindError, security::SecurityError};
use millet_world::{config::ConfigError, signals::Ending};

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// A setting is wrong, or contradicts another.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// Certificates, tokens, or the lack of them.
    #[error(transparent)]
    Security(#[from] SecurityError),
    /// A port cannot be listened on.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// A grain type is registered wrongly.
    #[error(transparent)]
    Grains(#[from] millet_runtime::BuildError),
    /// A check that the program gave to `check_at_start` has failed.
    #[error("{0}")]
    Check(String),
    /// The build contradicts what its cluster has stored. The text has each finding and its fix.
    #[error("this build does not fit the cluster:\n{0}")]
    Incompatible(String),
    /// The data directory, or the metadata member in it.
    #[cfg(feature = "cluster")]
    #[error("{0} (node.data_dir)")]
    Member(millet_raft_meta::MemberError),
    /// The database of `node.state_store` cannot be used as it is set up. One that is only down is no error.
    #[error("{0} (node.state_store)")]
    Database(String),
    /// The grains' interfaces cannot be offered to callers.
    #[error(transparent)]
    Interfaces(#[from] millet_ports::api::InterfaceError),
    /// The admin services' own descriptors.
    #[cfg(feature = "cluster")]
    #[error("reflection: {0}")]
    Reflection(tonic_reflection::server::Error),
    /// Asked to make a cluster.
    #[error("this node is no metadata member (node.roles); run init at one that is")]
    NoMember,
    /// The build has no Raft, and the node is not in memory.
    #[error("this build has nodes in memory only; build with the feature `cluster` of millet-lite")]
    NoCluster,
    /// Built so that a panic ends the process.
    #[error(
        "built with panic = \"abort\"; remove it from the Cargo profile: a panicking grain must not end the process"
    )]
    PanicAbort,
    /// The process was asked to end before the node had started.
    #[error("{0} came while the node was starting")]
    Ended(Ending),
    /// A thread or runtime could not be started.
    #[error("cannot start {what}: {source}")]
    System {
        /// Names the thread or runtime.
        what: &'static str,
        /// What the system said.
        source: io::Error,
    },
}
