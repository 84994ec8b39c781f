//! The cluster's status, as members report it to clients.

pub use millet_proto::wire::{GroupStatus, MemberRow};

/// The cluster's status, as one member sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClusterStatus {
    /// The cluster's id.
    pub cluster: String,
    /// The member that answers.
    pub member: u64,
    /// The status of each Raft group at that member.
    pub groups: Vec<GroupStatus>,
    /// All members, as it knows.
    pub members: Vec<MemberRow>,
}
