//! A fault that waits for its writes, and the test's handle to it.

use std::sync::Arc;

use millet_core::{
    GrainId,
    store::{Part, StoreError},
};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{
    PATIENCE,
    fault::{StoreFault, Writes},
};

/// A fault from [`Cluster::inject`](super::Cluster::inject). Dropping it ends the fault, and releases what it holds.
#[must_use = "the fault ends when this is dropped"]
pub struct Trap(pub(super) Arc<Armed>);

/// A write that has met a fault.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct TrappedWrite {
    /// The number of the node that has sent it.
    pub node: usize,
    /// The grains whose states it changes or checks.
    pub grains: Vec<GrainId>,
}

pub(super) struct Armed {
    pub(super) fault: StoreFault,
    pub(super) released: CancellationToken,
    writes: Mutex<Writes>,
    hits: watch::Sender<Vec<Hit>>,
}

/// A write, and once it is decided, whether it was stored.
type Hit = (TrappedWrite, Option<Result<(), StoreError>>);

impl Trap {
    pub(super) fn new(writes: Writes, fault: StoreFault) -> Self {
        let (released, hits) = Default::default();
        Self(Arc::new(Armed { fault, released, writes: Mutex::new(writes), hits }))
    }

    /// Waits for the first write that meets the fault.
    ///
    /// # Panics
    /// If none comes within a minute.
    pub async fn hit(&self) -> TrappedWrite {
        self.until("no write has met the fault", |hits| !hits.is_empty()).await;
        self.hits().remove(0)
    }

    /// The writes that have met the fault so far.
    pub fn hits(&self) -> Vec<TrappedWrite> {
        self.0.hits.borrow().iter().map(|(write, _)| write.clone()).collect()
    }

    /// Ends the fault, and lets what it holds go on. Returns for each of its writes whether the store has taken it.
    ///
    /// # Panics
    /// If one is delayed by more than another minute.
    pub async fn release(self) -> Vec<Result<(), StoreError>> {
        self.0.released.cancel();
        self.until("a write has not arrived", |hits| hits.iter().all(|(_, stored)| stored.is_some())).await;
        self.0.hits.borrow().iter().filter_map(|(_, stored)| stored.clone()).collect()
    }

    async fn until(&self, or_else: &str, is_met: fn(&[Hit]) -> bool) {
        let mut hits = self.0.hits.subscribe();
        let is_in_time = tokio::time::timeout(PATIENCE, hits.wait_for(|hits| is_met(hits))).await.is_ok();
        assert!(is_in_time, "{or_else} within {PATIENCE:?}");
    }
}

impl Drop for Trap {
    fn drop(&mut self) {
        self.0.released.cancel();
    }
}

impl Armed {
    /// The write's number among the hits, if it is one.
    pub(super) fn catch(&self, write: &TrappedWrite, parts: &[Part]) -> Option<usize> {
        let mut writes = self.writes.lock();
        writes.takes(parts).then(|| {
            self.hits.send_modify(|hits| hits.push((write.clone(), None)));
            self.hits.borrow().len() - 1
        })
    }

    pub(super) fn note_stored(&self, hit: usize, stored: Result<(), StoreError>) {
        self.hits.send_modify(|hits| hits[hit].1 = Some(stored));
    }
}
