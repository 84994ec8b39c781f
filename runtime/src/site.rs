//! What a runtime is told of its node: its labels, and its bounds.

use std::sync::Arc;

use millet_core::{labels::Labels, world::Threads};

/// The node that a runtime runs on.
#[derive(Clone, Default)]
pub struct Site {
    /// They decide which types it hosts, and for which it is preferred.
    pub labels: Labels,
    /// It hosts no type. It is given them only to know how they are placed.
    pub only_calls: bool,
    /// The most activations that it has at a time.
    pub max_activations: Option<u64>,
    /// The resident bytes above which it takes no more activations, and who tells how many there are.
    pub max_memory: Option<(u64, Arc<dyn Threads>)>,
}
