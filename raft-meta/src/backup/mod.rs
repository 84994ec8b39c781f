//! Disaster recovery: starts a new cluster from a backup file, or from a member that has lost its quorum for good
//! (R16).
//!
//! Either source may lack the old cluster's last entries. A cluster that simply continued its log would issue the same
//! fencing tokens again, while old nodes may still hold them. So a recovery always makes a new cluster:
//!
//! - It has a new id, so the old cluster's nodes and members are refused.
//! - Its generation is above the old one. Grants compare by generation first, so each new grant outranks all old ones.
//! - All sessions and leases end, and nothing is granted for one TTL, until the old holders have frozen.
//! - The identity file is written last, so a directory that is half made is refused.
//!
//! ```plain
//! backup        generation G, log index 900
//! old cluster   had gone on, and granted (G, 950)
//! new cluster   generation H > G; its grant (H, 905) fences (G, 950) in every store
//! ```
//!
//! This module works offline. `service::backup` takes backups, and `millet_proto::backup` is the format. `source` reads
//! and verifies the data, `recover` writes the new member, and `reader` serves a backup as a store. `replay` applies an
//! archive's log to a backup.

mod reader;
mod recover;
mod replay;
mod source;

use millet_proto::wire::BackupHeader;

pub use reader::BackupReader;
pub use recover::{NewMember, Recovered, force_new_cluster, restore};
#[doc(hidden)]
pub use replay::Replay;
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
