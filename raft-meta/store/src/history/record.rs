//! Shares a member's history between its readers and its two writers: the apply thread and the leader watch.

use std::sync::Arc;

use millet_core::{Clock, Revision};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use super::{Cause, Entry, History, Kinds, LeaseHistory, LeaseScan, Page, Since};
use crate::machine::{Command, LeaseKey, Machine, MemberStep, Reply, Session, Transition};

/// The capacity for lease changes that is kept between batches of entries: 2 MB, one batch at full load.
const KEPT_CAPACITY: usize = 16_384;

/// The effects of a batch of entries. They are collected under the machine's lock and recorded after its release.
#[derive(Debug, Default)]
pub(crate) struct Notes {
    entries: Vec<Entry>,
    moved: Vec<Transition>,
}

/// The parts of a command that the history needs after `apply` has consumed the command.
#[derive(Debug)]
pub(crate) struct CommandSummary {
    cause: Option<Cause>,
    member: Option<(&'static str, Option<String>)>,
}

impl CommandSummary {
    pub(crate) fn of(command: &Command) -> Self {
        let member = match command {
            Command::Members(MemberStep::Begin { .. } | MemberStep::StandBy { .. }) => Some(("begun", None)),
            Command::Members(MemberStep::Cancel { .. } | MemberStep::GiveUp { .. }) => {
                Some(("given up", None))
            }
            Command::Members(MemberStep::Ended { change }) => Some(("ended", Some(change.to_string()))),
            Command::Members(
                MemberStep::End { .. } | MemberStep::NoReturn { .. } | MemberStep::Comes { .. },
            )
            | Command::Init(_)
            | Command::OpenSession(_)
            | Command::Tick(_)
            | Command::Batch(_)
            | Command::ShardDecisions(_)
            | Command::Sweep { .. }
            | Command::FeatureLevel(_)
            | Command::TypeSet { .. }
            | Command::Pin(_)
            | Command::Reshard(_)
            | Command::Label(_) => None,
        };
        Self { cause: Cause::of(command), member }
    }

    /// The step of a change of members that the entry made, if any. A repeated `Begin` makes none.
    fn member(self, index: u64, reply: &Reply) -> Option<(&'static str, String)> {
        match (self.member?, reply) {
            ((step, Some(text)), Reply::Done) => Some((step, text)),
            (("begun", None), Reply::Change(change)) if change.id != index => None,
            ((step, None), Reply::Change(change)) => Some((step, change.to_string())),
            (_, _) => None,
        }
    }
}

impl Notes {
    /// Collects the effects of the entry just applied.
    pub(crate) fn take(
        &mut self,
        machine: &Machine,
        summary: CommandSummary,
        reply: &Reply,
        event: Option<Arc<millet_core::model::WatchEvent>>,
    ) {
        self.moved.extend_from_slice(machine.moved());
        let (revision, cause) = (machine.revision(), summary.cause);
        let member = summary.member(revision.0, reply);
        if event.is_some() || member.is_some() {
            self.entries.push(Entry { revision, cause, event, member });
        }
    }
}

/// A member's history behind a lock.
pub struct Record {
    history: Mutex<History>,
    told: watch::Sender<u64>,
    clock: Arc<dyn Clock>,
    /// Entries up to here were in the log when this process started.
    replayed: u64,
}

impl Record {
    /// An empty history. Entries up to `replayed` were in the log at start, so their events get no time.
    pub fn new(clock: Arc<dyn Clock>, replayed: u64) -> Self {
        Self { history: Mutex::default(), told: watch::Sender::new(0), clock, replayed }
    }

    /// Records a batch that took the machine to `revision`. Empties `notes`.
    pub(crate) fn note(&self, notes: &mut Notes, revision: Revision) {
        let wall_ms = self.clock.wall_ms();
        let time = |revision: Revision| if revision.0 <= self.replayed { 0 } else { wall_ms };
        let mut history = self.history.lock();
        let mut moved = notes.moved.iter().peekable();
        for entry in notes.entries.drain(..) {
            while let Some(t) = moved.next_if(|t| t.revision <= entry.revision) {
                history.moved(t, time(t.revision));
            }
            history.entry(&entry, time(entry.revision));
        }
        moved.for_each(|t| history.moved(t, time(t.revision)));
        history.reached(revision);
        let last = history.last();
        drop(history);
        notes.moved.clear();
        notes.moved.shrink_to(KEPT_CAPACITY);
        self.notify(last);
    }

    /// Restarts the history after a snapshot was installed.
    pub(crate) fn restored(&self, machine: &Machine) {
        let (sessions, types) =
            (machine.sessions().map(Session::info), machine.types().map(|(_, entry)| entry.row().ty.clone()));
        self.history.lock().restart(machine.revision(), sessions, types);
    }

    /// Records a group's leader. Call it only when the leader has changed.
    pub fn leader(&self, group: &'static str, leader: Option<(u64, String)>, term: u64) {
        let wall_ms = self.clock.wall_ms();
        let last = {
            let mut history = self.history.lock();
            history.leader(group, leader, term, wall_ms);
            history.last()
        };
        self.notify(last);
    }

    fn notify(&self, last: u64) {
        self.told.send_if_modified(|told| std::mem::replace(told, last) != last);
    }

    /// Watches the number of the last event.
    pub fn told(&self) -> watch::Receiver<u64> {
        self.told.subscribe()
    }

    /// The history of a grain's lease.
    pub fn lease(&self, key: LeaseKey) -> LeaseHistory {
        let mut scan = LeaseScan::of(key);
        loop {
            let history = self.history.lock();
            let is_whole = scan.next_chunk(&history);
            // Hands the lock to the apply thread, if that is waiting.
            MutexGuard::unlock_fair(history);
            if is_whole {
                return scan.finish();
            }
        }
    }

    /// Up to `limit` events of these kinds.
    pub fn page(&self, from: Since, kinds: &Kinds, limit: usize) -> Page {
        self.history.lock().page(from, kinds, limit)
    }
}
