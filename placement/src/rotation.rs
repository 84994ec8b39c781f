//! Round robin: the hosts of a type take turns, in proportion to their weights.
//!
//! This is nginx's smooth weighted round robin. Each choice adds every host's weight to its credit, and the richest host
//! pays the sum. With equal weights that is a plain rotation.

use std::collections::{BTreeMap, VecDeque};

use millet_core::NodeId;

/// The last choices that are kept. A call asks several times where its grain goes, and must get one answer.
const REMEMBERED: usize = 4096;

/// One node's rotation over the hosts of one type.
#[derive(Default, Debug)]
pub struct Rotation {
    credits: BTreeMap<NodeId, i64>,
    /// By the grain's hash.
    chosen: BTreeMap<u64, NodeId>,
    /// The keys of `chosen`, the oldest first.
    order: VecDeque<u64>,
}

impl Rotation {
    /// The host for the grain with this hash, of `hosts` with their weights. `None` only if there are none.
    pub fn choose(&mut self, hash: u64, hosts: &[(NodeId, u32)]) -> Option<NodeId> {
        if let Some(&node) = self.chosen.get(&hash)
            && hosts.iter().any(|(host, _)| *host == node)
        {
            return Some(node);
        }
        let node = self.take_turn(hosts)?;
        if self.chosen.insert(hash, node).is_none() {
            self.order.push_back(hash);
        }
        if self.order.len() > REMEMBERED
            && let Some(oldest) = self.order.pop_front()
        {
            self.chosen.remove(&oldest);
        }
        Some(node)
    }

    fn take_turn(&mut self, hosts: &[(NodeId, u32)]) -> Option<NodeId> {
        let credit = |node| self.credits.get(&node).copied().unwrap_or(0);
        self.credits = hosts.iter().map(|&(node, weight)| (node, credit(node) + i64::from(weight))).collect();
        let (node, credit) = self.credits.iter_mut().max_by_key(|(_, credit)| **credit)?;
        *credit -= hosts.iter().map(|(_, weight)| i64::from(*weight)).sum::<i64>();
        Some(*node)
    }
}
