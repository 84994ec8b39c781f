//! What the pages of one node share: the limit on their calls, and the counts of how those ended.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use millet_core::GrainType;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

/// Calls that a node has under way to the grains of one type. If they all call one grain in turn, those of eight nodes
/// fit into its mailbox.
const AT_ONCE: usize = 128;

/// A resource of every node that keeps reminders.
#[derive(Default)]
pub struct Calls {
    /// By type, so that slow handlers delay no other type's reminders. The cluster's limit on types bounds it.
    places: Mutex<HashMap<GrainType, Arc<Semaphore>>>,
    counts: [AtomicU64; 5],
}

/// What is counted of reminders' calls.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Counted {
    /// The method has returned, and not an error.
    Done,
    /// The method has returned its own error.
    Refused,
    /// The call failed, and is repeated.
    Failed,
    /// The call began more than ten seconds after it was due.
    Late,
    /// The reminder was parked, because nodes kept dying during its call.
    Parked,
}

impl Calls {
    /// How many there were since the node's start.
    pub fn count(&self, what: Counted) -> u64 {
        self.counts[what as usize].load(Ordering::Relaxed)
    }

    pub(crate) fn note(&self, what: Counted) {
        self.counts[what as usize].fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn places(&self, ty: &GrainType) -> Arc<Semaphore> {
        self.places.lock().entry(ty.clone()).or_insert_with(|| Arc::new(Semaphore::new(AT_ONCE))).clone()
    }
}
