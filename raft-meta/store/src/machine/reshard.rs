//! Changes a type's number of shards (D6). The change is replicated state, so any leader continues it.
//!
//! 1. `Command::Reshard` stops all grants of the type, and the leader revokes its shards.
//! 2. The entry that frees the last shard starts a new generation with an empty table. Stores fence the old generation
//!    when a new owner opens its shard (R11).
//! 3. If an owner keeps its shard, the change is given up, and the old shards are assigned again.

use std::collections::{BTreeMap, BTreeSet};

use millet_core::{
    ShardId, hash, limits,
    model::{Change, NodeInfo, Ownership, ShardState},
    offer::{BUILD_MARKER, FOLLOWS_SHARDS, Offer},
    sabotage,
};
use serde::{Deserialize, Serialize};

use super::{Machine, Reply, Resharding, State, apply::Entry, levels::RESHARD_LEVEL, shard};

/// The state added by [`RESHARD_LEVEL`], by type.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) struct ShardCounts {
    /// The changes under way.
    changing: BTreeMap<u64, Resharding>,
    /// The numbers that a type has had. A program may declare any of them. [`limits::SHARDS`] bounds each set.
    former: BTreeMap<u64, BTreeSet<u32>>,
}

impl ShardCounts {
    pub(super) fn is_changing(&self, ty: u64) -> bool {
        self.changing.contains_key(&ty)
    }

    pub(super) fn give_up(&mut self, ty: u64) {
        self.changing.remove(&ty);
    }

    /// A recovery keeps the former numbers. A change under way ends with its generation.
    pub(super) fn recovered(&self) -> Self {
        Self { changing: BTreeMap::new(), former: self.former.clone() }
    }
}

impl Machine {
    /// Whether the type's number of shards is changing.
    pub fn is_resharding(&self, ty: u64) -> bool {
        self.state.counts.is_changing(ty)
    }

    /// The numbers of shards that the type had before its changes, in rising order.
    pub fn former_shard_counts(&self, ty: u64) -> impl Iterator<Item = u32> {
        self.state.counts.former.get(&ty).into_iter().flatten().copied()
    }

    /// Whether the command would change anything, or why it would be refused.
    pub fn may_reshard(&self, change: Resharding) -> Result<bool, String> {
        self.state.may_reshard(change)
    }
}

impl State {
    pub(super) fn reshard(&mut self, change: Resharding) -> Reply {
        match self.may_reshard(change) {
            Ok(true) => _ = self.counts.changing.insert(change.ty, change),
            Ok(false) => {}
            Err(why) => return Reply::Refused(why),
        }
        Reply::Done
    }

    fn may_reshard(&self, change: Resharding) -> Result<bool, String> {
        let Resharding { ty, generation, shards } = change;
        let row = self.head.types.get(&ty).ok_or("there is no such grain type")?.row();
        let name = &row.ty;
        let Ownership::Sharded { shards: before } = row.ownership else {
            return Err(format!("{name} is leased: it has no shards"));
        };
        match self.counts.changing.get(&ty) {
            Some(other) if other.shards != shards => {
                return Err(format!(
                    "{name} is changing to {} shards; wait until that has ended",
                    other.shards
                ));
            }
            None if before != shards => {}
            Some(_) | None => return Ok(false),
        }
        if !shard::is_valid(Ownership::Sharded { shards }) {
            return Err(format!("a type has 1 to {} shards, not {shards}", limits::SHARDS));
        }
        if self.head.feature < RESHARD_LEVEL {
            return Err("not every metadata member is known to run a build that can change shards; upgrade or start them".into());
        }
        if let Some(old) = self.head.sessions.iter().find(|session| is_old_host(&session.node)) {
            return Err(format!("node {} runs a build that cannot change shards; upgrade it", old.node.name));
        }
        if generation != row.generation {
            return Err(format!("{name} has changed meanwhile, and has {before} shards; look again"));
        }
        if let Some(ShardId(pinned)) = self.pins.first_of(ty) {
            return Err(format!(
                "{name}/{pinned} is pinned, and would get other grains; unpin the type's shards first"
            ));
        }
        let total: usize = self.head.types.values().map(|entry| entry.shards().len()).sum();
        if total - before as usize + shards as usize > limits::TOTAL_SHARDS {
            return Err(format!("all types together may have {} shards; choose fewer", limits::TOTAL_SHARDS));
        }
        Ok(true)
    }

    /// Ends the changes whose shards are all free. Called after every command.
    pub(super) fn finish_reshards(&mut self, entry: &mut Entry) {
        for change in Vec::from_iter(self.counts.changing.values().copied()) {
            let Some(kind) = self.head.types.get_mut(&change.ty) else { continue };
            let before = u32::try_from(kind.shards().len()).unwrap_or(u32::MAX);
            sabotage!(D6Revoke, (0..before).for_each(|n| kind.put_shard(ShardId(n), ShardState::Free)));
            let mut holders = kind.shards().iter().filter_map(ShardState::holder);
            if holders.any(|(session, _)| self.head.sessions.is_living(session)) {
                continue;
            }
            self.counts.changing.remove(&change.ty);
            // Checked again, because a node of an old build may have joined.
            if self.may_reshard(change) == Ok(true)
                && self.type_set(entry, change.ty, Ownership::Sharded { shards: change.shards })
                    == Reply::Done
            {
                self.counts.former.entry(change.ty).or_default().insert(before);
                self.redeclare_sessions(entry);
            }
        }
    }

    fn redeclare_sessions(&mut self, entry: &mut Entry) {
        for mut info in Vec::from_iter(self.head.sessions.iter().map(super::Session::info)) {
            self.accept_former_counts(&mut info.node);
            if let Some(session) = self.head.sessions.get_mut(info.id).filter(|s| *s.node != info.node) {
                session.redeclare(info.node.clone());
                entry.change(Change::Session(info));
            }
        }
    }

    /// Replaces former numbers of shards in a node's declarations with the current ones, so that it is eligible (R11).
    pub(super) fn accept_former_counts(&self, node: &mut NodeInfo) {
        if is_old_host(node) {
            return;
        }
        for decl in &mut node.types {
            if let Ownership::Sharded { shards } = decl.ownership
                && self.counts.former.get(&decl.ty.id()).is_some_and(|former| former.contains(&shards))
                && let Some(kind) = self.head.types.get(&decl.ty.id()).filter(|kind| kind.is_sharded())
            {
                decl.ownership = kind.row().ownership;
            }
        }
    }
}

/// Whether the node hosts grains with a build that computes shards from the number in its code.
fn is_old_host(node: &NodeInfo) -> bool {
    !node.types.is_empty() && !Offer::of(node, hash::type_id(BUILD_MARKER)).serves(FOLLOWS_SHARDS)
}
