//! openraft's types, filled in for Millet. Nothing outside `raft/` names them.

use openraft::{
    BasicNode, EntryPayload, Membership,
    impls::leader_id_adv,
    type_config::alias::{EntryOf, LogIdOf, SnapshotMetaOf, StoredMembershipOf, VoteOf},
};

pub(crate) use crate::group::Blob;

openraft::declare_raft_types!(
    /// Millet's Raft: opaque commands in, opaque replies out.
    pub(crate) Cfg:
        D = Blob,
        R = Blob,
        NodeId = u64,
        Node = BasicNode,
);

pub(crate) type LogId = LogIdOf<Cfg>;
pub(crate) type Vote = VoteOf<Cfg>;
pub(crate) type Entry = EntryOf<Cfg>;
pub(crate) type Payload = EntryPayload<Blob, Membership<u64, BasicNode>>;
pub(crate) type StoredMembership = StoredMembershipOf<Cfg>;
pub(crate) type SnapshotMeta = SnapshotMetaOf<Cfg>;
pub(crate) type LeaderId = leader_id_adv::LeaderId<u64, u64>;
