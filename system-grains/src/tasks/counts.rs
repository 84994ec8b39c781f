//! Counts what a node's tasks do, for its metrics.
//!
//! A turn that starts or ends a task may be rolled back and repeated. So it only notes that. A further turn, which begins
//! after the commit, counts what the table still shows. The turns of a run are never repeated, and count at once.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use millet_core::GrainType;
use millet_runtime::beside::AnyTurn;
use parking_lot::Mutex;

use super::names::TaskId;

/// What is counted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TaskEvent {
    /// A start is stored.
    Started,
    /// A task has ended with a result.
    Done,
    /// A task has ended with an error.
    Failed,
    /// A task has ended after a cancel.
    Cancelled,
    /// An attempt of a step or of a compensation has failed.
    AttemptFailed,
    /// A task was paused.
    Paused,
    /// A task was found stuck. That repeats whenever the build looks at it.
    Stuck,
}

type OfType = [AtomicU64; TaskEvent::Stuck as usize + 1];

/// A node's counts, by grain type. Tasks are counted only if their runtime has this resource.
#[derive(Default)]
pub struct TaskCounts(Mutex<BTreeMap<GrainType, Arc<OfType>>>);

impl TaskCounts {
    /// How often this has happened on this node.
    pub fn count(&self, ty: &GrainType, event: TaskEvent) -> u64 {
        self.0.lock().get(ty).map_or(0, |counts| counts[event as usize].load(Ordering::Relaxed))
    }
}

/// One activation's part in the counts.
pub(super) struct Tally {
    counts: Option<Arc<OfType>>,
    /// Starts and ends whose commits may still be missing. The key says whether it is the start.
    noted: BTreeMap<(TaskId, bool), TaskEvent>,
}

impl Tally {
    pub(super) const NONE: Self = Self { counts: None, noted: BTreeMap::new() };

    /// Finds the counts of the turn's type, the first time.
    pub(super) fn attach(&mut self, turn: AnyTurn<'_>, find: &dyn Fn() -> Option<Arc<TaskCounts>>) {
        if self.counts.is_none() {
            self.counts = find().map(|all| all.0.lock().entry(turn.grain().ty).or_default().clone());
        }
    }

    pub(super) fn add(&self, event: TaskEvent) {
        if let Some(counts) = &self.counts {
            counts[event as usize].fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Notes a task's start or end. Returns true if a turn has to be queued for [`settle`](Self::settle).
    pub(super) fn note(&mut self, id: TaskId, event: TaskEvent) -> bool {
        let is_first = self.noted.is_empty();
        if self.counts.is_some() {
            self.noted.insert((id, event == TaskEvent::Started), event);
        }
        is_first && self.counts.is_some()
    }

    /// Counts what was noted, if the table shows it. `has_ended` gives `None` for a task that the table lacks.
    pub(super) fn settle(&mut self, last_id: TaskId, has_ended: &dyn Fn(TaskId) -> Option<bool>) {
        let noted = std::mem::take(&mut self.noted);
        for (&(id, is_start), &event) in &noted {
            let is_stored = match has_ended(id) {
                Some(has_ended) => is_start || has_ended,
                // Its start was rolled back, unless it has ended and is forgotten already.
                None => noted.contains_key(&(id, false)) && id <= last_id,
            };
            if is_stored {
                self.add(event);
            }
        }
    }
}
