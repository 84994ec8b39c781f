//! An activation's in-memory state for its history: the recorder, and the causes of changes that have no entry yet.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use millet_core::store::{Part, Version};
use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;

use super::{
    causes::Causes,
    recorder::{Draft, Recorder},
};

#[derive(Default)]
pub(crate) struct Journal {
    /// `None` until the first change. One turn can save two states at once, which then take turns.
    pub(crate) recorder: Arc<tokio::sync::Mutex<Option<Recorder>>>,
    pub(crate) causes: Mutex<Causes>,
    /// Of the messages that run, by their request ids.
    pub(crate) senders: Mutex<BTreeMap<u128, String>>,
    /// The latest time that a coordinator has given to a transaction of this grain (H1).
    pub(crate) commit_ms: AtomicU64,
}

/// An entry on its way into a commit. No other is made until it is accepted or dropped.
pub(crate) struct Recorded {
    pub(crate) journal: Arc<Journal>,
    pub(crate) recorder: OwnedMutexGuard<Option<Recorder>>,
    pub(crate) draft: Draft,
}

impl Recorded {
    /// See [`Recorder::accept`].
    pub(crate) fn accept(mut self, saved: &[(&Part, Version)]) -> Option<Part> {
        saved.iter().for_each(|(part, _)| self.journal.causes.lock().forget(part.write().slot));
        self.draft.note_time(self.journal.commit_ms.load(Ordering::Relaxed));
        self.recorder.as_mut().expect("it has made the draft").accept(self.draft, saved)
    }
}

/// The versions that the changes among these parts have after a commit of their own.
pub(crate) fn next_versions(parts: &[Part]) -> Vec<(&Part, Version)> {
    parts
        .iter()
        .filter(|part| crate::rules::is_change(part))
        .map(|part| (part, part.write().version.next()))
        .collect()
}
