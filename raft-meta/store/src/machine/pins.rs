//! Shards that an administrator has pinned to a node. Pins outlive leaders and sessions. Apply only stores them;
//! `leader::Planner` honours a pin whenever its node may be chosen.

use std::collections::BTreeMap;

use millet_core::{Revision, ShardId};
use serde::{Deserialize, Serialize};

use super::{Labels, Machine, Pinning, Reply, State, levels::PINS_LEVEL};

/// Pins of one cluster. People set them one by one; every plan looks at all of them, and every snapshot holds
/// them, with a node's name of up to 256 bytes each.
pub const PINS: usize = 1_024;

/// The node that a shard is pinned to.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Pin {
    /// The node's name. It outlives the node's sessions and, where the settings give it, its disk.
    pub node: String,
    /// The entry that set it.
    pub since: Revision,
}

/// The state added by [`PINS_LEVEL`].
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) struct Pins {
    rows: BTreeMap<(u64, ShardId), Pin>,
    /// The latest entry that removed a pin.
    unpinned: Revision,
    pub(super) labels: Labels,
}

impl Pins {
    /// The type's first pinned shard.
    pub(super) fn first_of(&self, ty: u64) -> Option<ShardId> {
        self.rows.keys().find(|(of, _)| *of == ty).map(|(_, shard)| *shard)
    }

    /// Removes a type's pins after its shard table was replaced.
    pub(super) fn forget_type(&mut self, index: u64, ty: u64) {
        let before = self.rows.len();
        self.rows.retain(|(of, _), _| *of != ty);
        if self.rows.len() < before {
            self.unpinned = Revision(index);
        }
    }
}

impl Machine {
    /// Every pin, by type and shard.
    pub fn pins(&self) -> impl Iterator<Item = (u64, ShardId, &Pin)> {
        self.state.pins.rows.iter().map(|((ty, shard), pin)| (*ty, *shard, pin))
    }

    /// The pins of one type.
    pub fn pins_of(&self, ty: u64) -> impl Iterator<Item = (ShardId, &Pin)> {
        let all = (ty, ShardId(0))..=(ty, ShardId(u32::MAX));
        self.state.pins.rows.range(all).map(|((_, shard), pin)| (*shard, pin))
    }

    /// The latest entry that removed a pin; 0 if there is none.
    pub fn unpinned(&self) -> Revision {
        self.state.pins.unpinned
    }
}

impl State {
    /// Sets or removes a pin. Idempotent.
    pub(super) fn pin(&mut self, index: u64, Pinning { ty, shard, node }: Pinning) -> Reply {
        if self.head.feature < PINS_LEVEL {
            return Reply::Refused(format!("a pin needs feature level {PINS_LEVEL}"));
        }
        let (key, pins) = ((ty, shard), &mut self.pins);
        let Some(node) = node else {
            if pins.rows.remove(&key).is_some() {
                pins.unpinned = Revision(index);
            }
            return Reply::Done;
        };
        if self.head.types.get(&ty).and_then(|kind| kind.shard(shard)).is_none() {
            return Reply::Refused("there is no such shard any more; look at the list of shards".into());
        }
        if self.counts.is_changing(ty) {
            return Reply::Refused("the type's number of shards is changing; pin it afterwards".into());
        }
        match pins.rows.get(&key) {
            Some(pin) if pin.node == node => return Reply::Done,
            None if pins.rows.len() >= PINS => {
                return Reply::Refused(format!("{PINS} shards are pinned, the limit; unpin some"));
            }
            Some(_) | None => {}
        }
        pins.rows.insert(key, Pin { node, since: Revision(index) });
        Reply::Done
    }
}
