//! The adapter to openraft, and the only module that names it. Everything else uses the handle [`Group`].
//!
//! openraft has the consensus algorithm, and leaves storage and transport to its user. Its safety depends on what they
//! promise. `log`, `machine` and `network` implement its traits over Millet's write-ahead log, state machines and gRPC.
//!
//! Invariants:
//!
//! - An append is acknowledged only after its sync, and a vote is durable before it is sent.
//! - The log is purged only up to a snapshot file or a checkpoint (R19, S1).
//! - A read confirms the leadership with a quorum (read index). It never relies on a leader's lease (R24).
//! - Only the admitted start of each member's data directory may send or receive messages (`admitted`).
//! - Every encoded form has a version byte. Indexes count from 1 here and from 0 in openraft (`codec`).
//!
//! The path of a proposal:
//!
//! ```plain
//! handle    `Group::propose` hands the command to openraft
//! log       appends it, and reports when it is synced
//! network   sends it to the followers, whose `inbound` appends it there
//! machine   applies it once a majority has it; the reply returns to the proposer
//! ```
//!
//! `compaction`, `snapshots`, `files` and `chunks` take, keep and send snapshots. `recovery` runs before Raft starts.
//! `reading` and `holds` serve an archive.

mod admitted;
mod chunks;
mod codec;
mod commit_notices;
mod compaction;
pub(crate) mod connection;
mod contact;
mod copies;
mod files;
mod handle;
mod heartbeat;
mod holds;
mod inbound;
mod log;
mod log_size;
mod machine;
mod members;
mod network;
mod offline;
mod reading;
mod recovery;
#[cfg(test)]
mod recovery_tests;
mod snapshots;
#[cfg(test)]
mod suite;

mod types;

pub(crate) use admitted::AdmittedStarts;
pub(crate) use chunks::{CHUNK_BYTES, QUEUED_CHUNKS, paced};
#[cfg(feature = "fuzzing")]
pub(crate) use codec::any_bytes;
pub use compaction::GroupSize;
pub(crate) use contact::Contact;
pub(crate) use files::{Damage, SnapshotFile, SnapshotFiles};
pub(crate) use handle::{Core, Group, GroupMetrics, GroupOptions, Leadership, ProposeError};
pub(crate) use inbound::Inbound;
pub(crate) use log_size::{RESERVE_BYTES, RESERVE_FACTOR};
pub(crate) use machine::Executor;
pub(crate) use members::{GroupView, Roster};
pub(crate) use network::{LEFT_HEADER, MESSAGE_BYTES, is_wrong_receiver, wrong_receiver};
pub(crate) use offline::{Content, Founding, found, replay};
pub(crate) use snapshots::{SnapshotReader, Snapshots};
