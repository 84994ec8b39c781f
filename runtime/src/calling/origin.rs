//! The turn that a call comes from: what nested calls inherit, and the fence their outputs pass.

use std::sync::{
    Arc, Weak,
    atomic::{AtomicU32, Ordering},
};

use millet_core::{
    BootTime, BoxFuture, Epoch, ErrorKind, GrainId, RequestId, Sender, SessionId, hash::grain_hash,
};
use xxhash_rust::xxh3::xxh3_128;

use super::message::Trail;
use crate::checks::LeaseStatus;

/// The error for a call that meets a frozen session.
#[cold]
pub(crate) fn frozen() -> ErrorKind {
    ErrorKind::Unavailable { what: "this node's session is frozen".into() }
}

/// An activation without its type. Outputs that have left their turn are checked against its lease.
pub(crate) trait Fence: Send + Sync {
    fn now(&self) -> LeaseStatus;
    fn leave(self: Arc<Self>, until: BootTime) -> BoxFuture<'static, bool>;
    /// Notes a call that belongs to no turn. The turn that runs now may have made it.
    fn note_detached_call(&self, now: BootTime);
}

pub(crate) struct Origin {
    pub(crate) grain: GrainId,
    pub(crate) deadline: BootTime,
    pub(crate) request: RequestId,
    /// The grain itself is the last frame of its chain.
    pub(crate) trail: Trail,
    pub(crate) session: SessionId,
    pub(crate) epoch: Epoch,
    pub(crate) fence: Weak<dyn Fence>,
    pub(crate) calls: AtomicU32,
    /// Of those, the ones that are known not to have run.
    pub(crate) refused: AtomicU32,
    pub(crate) is_detached: bool,
}

impl Origin {
    /// The id of this turn's next call: the same if the same request runs the same turn again (R14).
    pub(crate) fn next_request(&self, now: BootTime) -> RequestId {
        if self.is_detached {
            self.fence.upgrade().inspect(|fence| fence.note_detached_call(now));
        }
        let n = self.calls.fetch_add(1, Ordering::Relaxed);
        let mut bytes = [0u8; 28];
        bytes[..16].copy_from_slice(&self.request.0.to_le_bytes());
        bytes[16..24].copy_from_slice(&grain_hash(&self.grain).to_le_bytes());
        bytes[24..].copy_from_slice(&n.to_le_bytes());
        RequestId(xxh3_128(&bytes))
    }

    pub(crate) fn sender(&self) -> Sender {
        Sender { session: self.session, epoch: Some(self.epoch) }
    }

    /// Whether an output may leave now.
    pub(crate) fn lease_status(&self) -> LeaseStatus {
        self.fence.upgrade().map_or(LeaseStatus::Ended, |f| f.now())
    }

    /// Waits until an output may leave; false if it never may.
    pub(crate) async fn leave(&self, until: BootTime) -> bool {
        match self.fence.upgrade() {
            Some(fence) => fence.leave(until).await,
            None => false,
        }
    }
}
