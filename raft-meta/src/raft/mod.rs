//! The only place that names openraft: its types, our log and machines behind its traits, its network
//! over tonic, and [`Group`], the handle everything else uses.

mod beat;
mod codec;
mod contact;
mod files;
mod handle;
mod length;
mod log;
mod machine;
mod members;
mod network;
mod notices;
mod offline;
mod port;
mod shortening;
mod speakers;
#[cfg(test)]
mod suite;

mod types;

#[cfg(feature = "fuzzing")]
pub(crate) use codec::any_bytes;
pub(crate) use contact::Contact;
pub(crate) use files::{Damage, SnapshotFile, SnapshotFiles};
pub(crate) use handle::{Core, Group, GroupMetrics, GroupOptions, Leadership, ProposeError};
pub(crate) use machine::Place;
pub(crate) use members::{Look, Roster};
pub(crate) use network::{LEFT_HEADER, MESSAGE_BYTES, is_somebody_else, somebody_else};
pub(crate) use offline::{Content, Founding, found, replay};
pub(crate) use port::Port;
pub(crate) use speakers::Speakers;
