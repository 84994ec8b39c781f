//! Picks the worker of a pool that gets a message. A worker is an activation under a key of its own.

use std::sync::atomic::Ordering;

use millet_core::{
    Chain, ErrorKind, GrainId, Key,
    hash::key_hash,
    pool::{WORKER_ENTRY, may_name_worker, worker_key, worker_number},
};

use crate::{
    activation::host::Host,
    calling::{
        header::Trail,
        message::{check_chain, is_reentrant},
    },
};

impl Host {
    /// The worker for a message that was sent to `key`.
    pub(super) fn pick_worker(&self, workers: u16, key: &Key, trail: &Trail) -> Result<Key, ErrorKind> {
        let node = self.deps.owners.node();
        let worker =
            if may_name_worker(key) && is_only_for(&GrainId::new(self.ty.clone(), key.clone()), trail) {
                if worker_number(node, key).is_none_or(|number| number >= workers) {
                    let why = "this worker's node has left, or cannot be reached".into();
                    return Err(ErrorKind::ActivateFailed { why });
                }
                key.clone()
            } else if self.options.is_hash_pool {
                let number = key_hash(self.ty.id(), key) % u64::from(workers);
                let worker = worker_key(node, u16::try_from(number).expect("it is below `workers`"));
                check_chain(trail.chain(), &self.ty, &worker, false)?;
                worker
            } else {
                return self.least_busy_worker(workers, trail.chain());
            };
        self.may_activate(&worker).map(|()| worker)
    }

    /// The first idle worker, else a new one, else the one with the fewest messages. Never one that waits in `chain`.
    fn least_busy_worker(&self, workers: u16, chain: &Chain) -> Result<Key, ErrorKind> {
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

/// Whether it is a part of a call to all workers. No other worker may run it: that one has its own part.
fn is_only_for(worker: &GrainId, trail: &Trail) -> bool {
    let entry = trail.context().and_then(|context| context.iter().find(|(name, _)| name == WORKER_ENTRY));
    entry.is_some_and(|(_, named)| *named == worker.to_string())
}
