//! How the cluster stands, as members say it and clients hear it.

pub use millet_proto::wire::{GroupStatus, MemberRow};

/// How the cluster stands, as one member sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClusterStatus {
    /// The cluster's id.
    pub cluster: String,
    /// The member that answers.
    pub member: u64,
    /// How each Raft group stands at that member.
    pub groups: Vec<GroupStatus>,
    /// All members, as it knows.
    pub members: Vec<MemberRow>,
}
