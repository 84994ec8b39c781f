//! The only place that names openraft: its types, our log and machines behind its traits, its network
//! over tonic, and [`Group`], the handle everything else uses.

mod admitted;
mod chunks;
mod codec;
mod commit_notices;
mod compaction;
mod contact;
mod copies;
mod files;
mod handle;
mod heartbeat;
mod inbound;
mod log;
mod log_size;
mod machine;
mod members;
mod network;
mod offline;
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
