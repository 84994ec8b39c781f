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

use futures::FutureExt as _;
use millet_core::GrainType;
use millet_runtime::beside::AnyTurn;
use parking_lot::Mutex;

use super::{
    book::{Book, BookOf},
    names::TaskId,
};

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

    /// Counts a task's start or end if this turn's commit stores it.
    pub(super) fn add_if_stored(&mut self, turn: AnyTurn<'_>, book_of: BookOf, id: TaskId, event: TaskEvent) {
        if self.counts.is_none() {
            return;
        }
        if self.noted.is_empty() {
            // The first poll queues the turn, and nobody needs its end.
            let _queued = turn.beside().turn(move |grain, _| book_of(grain).count_stored()).now_or_never();
        }
        self.noted.insert((id, event == TaskEvent::Started), event);
    }
}

impl Book {
    fn count_stored(&mut self) {
        let noted = std::mem::take(&mut self.tally.noted);
        for (&(id, is_start), &event) in &noted {
            let is_stored = match self.find(id.into()) {
                Some((_, head)) => is_start || head.state.has_ended(),
                // Its start was rolled back, unless it has ended and is forgotten already.
                None => noted.contains_key(&(id, false)) && id <= self.last_id(),
            };
            if is_stored {
                self.tally.add(event);
            }
        }
    }
}
