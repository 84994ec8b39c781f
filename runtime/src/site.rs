//! What a runtime is told of its node: its labels, and its bounds.

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use millet_core::{labels::Labels, world::Threads};

/// The most different sets of labels in a runtime's life.
const LABEL_SETS: usize = 64;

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

/// The limits of a runtime. They can change while it runs.
#[doc(hidden)]
#[derive(Clone)]
pub struct Limits {
    /// As [`Site::max_activations`].
    pub max_activations: Option<u64>,
    /// As [`Site::max_memory`].
    pub max_memory: Option<(u64, Arc<dyn Threads>)>,
    /// The bytes of all messages that wait.
    pub mailbox_bytes: usize,
    /// A turn that takes this long is slow. Zero: none is.
    pub slow_turn: Duration,
    /// The turn limit of the program's types that have none. Zero is no limit.
    pub turn_limit: Duration,
}

/// The node's labels. Grains borrow them for as long as they like, so earlier sets are kept.
pub(crate) struct LabelSets {
    sets: Box<[OnceLock<Labels>]>,
    current: AtomicUsize,
}

impl LabelSets {
    pub(crate) fn new(first: Labels) -> Self {
        let sets = [OnceLock::from(first)].into_iter().chain(std::iter::repeat_with(OnceLock::new));
        Self { sets: sets.take(LABEL_SETS).collect(), current: AtomicUsize::new(0) }
    }

    pub(crate) fn get(&self) -> &Labels {
        self.sets[self.current.load(Ordering::Acquire)].get().expect("a set is stored before it is current")
    }

    pub(crate) fn set(&self, labels: &Labels) -> Result<(), String> {
        let at = self.sets.iter().position(|set| set.get_or_init(|| labels.clone()) == labels);
        let at = at.ok_or_else(|| format!("the node has had {LABEL_SETS} different sets of labels"))?;
        self.current.store(at, Ordering::Release);
        Ok(())
    }
}
