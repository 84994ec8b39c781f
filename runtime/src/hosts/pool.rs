//! Picks the worker of a pool that gets a message. A worker is an activation under a key of its own; the caller's key is
//! ignored.

use std::sync::atomic::Ordering;

use millet_core::{Chain, ErrorKind, Key, NodeId};

use crate::{Grain, activation::host::Host, calling::message::is_reentrant};

/// Differs between nodes and from the small keys of callers, so that a chain of calls names the workers that really wait.
fn worker_key(node: NodeId, number: u16) -> Key {
    Key::Int((node.0 | 1 << 63) ^ u64::from(number))
}

impl<G: Grain> Host<G> {
    /// The first idle worker, else a new one, else the one with the fewest messages. Never one that waits in `chain`.
    pub(super) fn pick_worker(&self, workers: u16, chain: &Chain) -> Result<Key, ErrorKind> {
        // Shared turns overlap and do not count as waiting messages, so ties go round.
        let turn = self.picks.fetch_add(1, Ordering::Relaxed);
        let node = self.deps.owners.node();
        let (mut unborn, mut least, mut refusal) = (None, None, None);
        for number in 0..workers {
            let key = worker_key(node, number);
            if is_reentrant(chain, self.ty.as_str(), &key) {
                continue;
            }
            match self.catalog.find(&key).map(|worker| worker.load()) {
                Some(0) => return Ok(key),
                Some(load) => {
                    let rank = (load, (usize::from(number) + turn) % usize::from(workers), number);
                    least = Some(least.map_or(rank, |least| rank.min(least)));
                }
                None if unborn.is_some() => {}
                None => match self.may_activate(&key) {
                    Ok(()) => unborn = Some(key),
                    Err(kind) => refusal = Some(kind),
                },
            }
        }
        unborn.or(least.map(|(.., number)| worker_key(node, number))).ok_or_else(|| {
            let chain = format!("every worker of {} waits in this chain of calls", self.ty);
            refusal.unwrap_or(ErrorKind::CallCycle { chain })
        })
    }
}
