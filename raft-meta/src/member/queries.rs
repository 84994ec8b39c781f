//! Read-only queries for operators: leases, pins and history. They read this member's applied state, which may lag.

use millet_core::{GrainId, GrainType, NodeId, Revision, SessionId, ShardId, lease::Holder};
use tokio::sync::watch;

use super::Member;
use crate::{
    history::{Kinds, LeaseHistory, Page, Since},
    machine::{Labels, LeaseKey, Pin},
};

/// Leases of one session and type.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LeaseCount {
    /// A live session.
    pub session: SessionId,
    /// The node that holds that session.
    pub node: NodeId,
    /// The node's name.
    pub name: String,
    /// The grain type that is counted.
    pub ty: GrainType,
    /// How many leases of that type the session holds.
    pub leases: u64,
}

/// The number of leases per session and type.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LeaseCounts {
    /// As of this entry.
    pub revision: Revision,
    /// By type and session; those that hold none are left out.
    pub counts: Vec<LeaseCount>,
    /// Rows of ended sessions that are not swept yet. They are not part of `counts`.
    pub dead_rows: u64,
}

/// The lease holders of some grains.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Holders {
    /// As of this entry.
    pub revision: Revision,
    /// One per grain, in the order of the request.
    pub holders: Vec<Option<Holder>>,
}

/// Which shards are pinned, and which nodes labelled.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PinnedShards {
    /// As of this entry.
    pub revision: Revision,
    /// Every pinned shard, with its pin.
    pub pins: Vec<(GrainType, ShardId, Pin)>,
    /// The revision at which any pin was last removed.
    pub unpinned: Revision,
    /// The labels of every node that has some.
    pub labels: Labels,
}

impl Member {
    /// Which shards are pinned to which nodes, and how nodes are labelled.
    pub fn pins(&self) -> Option<PinnedShards> {
        let running = self.shared.running()?;
        let machine = running.machine.read();
        let named = |(ty, shard, pin): (u64, ShardId, &Pin)| {
            Some((machine.type_entry(ty)?.row().ty.clone(), shard, pin.clone()))
        };
        Some(PinnedShards {
            revision: machine.revision(),
            pins: machine.pins().filter_map(named).collect(),
            unpinned: machine.unpinned(),
            labels: machine.labels().clone(),
        })
    }

    /// The numbers of shards that types had before they were changed.
    pub fn former_shard_counts(&self) -> Vec<(GrainType, u32)> {
        let Some(running) = self.shared.running() else { return Vec::new() };
        let machine = running.machine.read();
        let counts = machine.types().flat_map(|(ty, entry)| {
            machine.former_shard_counts(ty).map(|shards| (entry.row().ty.clone(), shards))
        });
        counts.collect()
    }

    /// The number of leases per session and type. Reads counters and scans no rows.
    pub fn lease_counts(&self) -> Option<LeaseCounts> {
        let running = self.shared.running()?;
        let machine = running.machine.read();
        let mut counts = Vec::new();
        for (_, entry) in machine.types() {
            for (session, leases) in entry.leases() {
                let Some(of) = machine.session(session) else { continue };
                let (node, name) = (of.node.id, of.node.name.clone());
                counts.push(LeaseCount { session, node, name, ty: entry.row().ty.clone(), leases });
            }
        }
        Some(LeaseCounts { revision: machine.revision(), counts, dead_rows: machine.dead_rows() })
    }

    /// The holders of these grains. `None`: this member belongs to no cluster, or the cluster is being created.
    pub fn holders(&self, grains: &[GrainId]) -> Option<Holders> {
        let running = self.shared.running()?;
        let secret = running.machine.read().cluster()?.secret;
        let keys: Vec<_> = grains.iter().map(|grain| LeaseKey::of(&secret, grain)).collect();
        let machine = running.machine.read();
        let holders = keys.into_iter().map(|key| machine.holder(key)).collect();
        Some(Holders { revision: machine.revision(), holders })
    }

    /// The history of a grain's lease, as far as this member has recorded it.
    pub fn lease_history(&self, grain: &GrainId) -> Option<LeaseHistory> {
        let running = self.shared.running()?;
        let secret = running.machine.read().cluster()?.secret;
        Some(running.record.lease(LeaseKey::of(&secret, grain)))
    }

    /// Up to `limit` events of these kinds (none: all), in the order in which they happened here.
    pub fn events(&self, from: Since, kinds: &Kinds, limit: usize) -> Option<Page> {
        Some(self.shared.running()?.record.page(from, kinds, limit))
    }

    /// Watches the number of the latest event, for callers that wait for more.
    pub fn told(&self) -> Option<watch::Receiver<u64>> {
        Some(self.shared.running()?.record.told())
    }
}
