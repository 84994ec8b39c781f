//! Backups, and recovery of a new cluster (R16) from a backup file or from the directory of a member that has lost its
//! quorum for good. This module works offline. `service::backup` takes backups; `millet_proto::backup` is the format.

mod reader;
mod recover;
mod source;

use millet_proto::wire::BackupHeader;

pub use reader::BackupReader;
pub use recover::{NewMember, Recovered, force_new_cluster, restore};
pub use source::{Counted, verify};

use crate::{machine::Machine, state::StateSurvey};

/// A summary of a backup or a data directory.
#[derive(Debug)]
pub struct Survey {
    /// The backup's origin. For a data directory: its member, and the latest time that it is known to have seen.
    pub header: BackupHeader,
    /// Bytes read and verified.
    pub bytes: u64,
    /// The last entry of the `meta` group in it.
    pub meta_index: u64,
    /// The `meta` group's state: sessions, types and leases.
    pub meta: Machine,
    /// The last entry of the `state` group in it.
    pub state_index: u64,
    /// Counts of what the `state` group holds.
    pub state: StateSurvey,
}

impl Survey {
    /// The highest generation that occurs in the data.
    pub fn generation(&self) -> u32 {
        let types = self.meta.types().map(|(_, ty)| ty.row().generation);
        types.chain([self.meta.generation(), self.state.generation]).max().unwrap_or(0)
    }
}
