//! A member's history between those who feed it, on the applying thread and where leaders are watched, and
//! those who read it.

use std::sync::Arc;

use millet_core::{Clock, Revision};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use super::{Cause, Entry, History, Kinds, LeaseHistory, Life, Page, Since};
use crate::machine::{Command, LeaseKey, Machine, MemberStep, Reply, Session, Transition};

/// Changes of leases whose room is kept from one batch of entries to the next: 2 MB, a batch at full load.
const ROOM: usize = 16_384;

/// What a batch of entries did, gathered while the machine is locked and noted after.
#[derive(Debug, Default)]
pub(crate) struct Notes {
    entries: Vec<Entry>,
    moved: Vec<Transition>,
}

/// What is to be said of an entry once it has been applied.
#[derive(Debug)]
pub(crate) struct Said {
    cause: Option<Cause>,
    member: Option<(&'static str, Option<String>)>,
}

impl Said {
    /// Before it is applied.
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
            | Command::Label(_) => None,
        };
        Self { cause: Cause::of(command), member }
    }

    /// The step of a change of members that was made, if one was: a request may have come twice.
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
    /// Takes down what the entry just applied has done.
    pub(crate) fn take(
        &mut self,
        machine: &Machine,
        said: Said,
        reply: &Reply,
        event: Option<Arc<millet_core::model::WatchEvent>>,
    ) {
        self.moved.extend_from_slice(machine.moved());
        let (revision, cause) = (machine.revision(), said.cause);
        let member = said.member(revision.0, reply);
        if event.is_some() || member.is_some() {
            self.entries.push(Entry { revision, cause, event, member });
        }
    }
}

/// A member's history behind a lock, shared by those who feed it and those who read it.
pub struct Record {
    history: Mutex<History>,
    told: watch::Sender<u64>,
    clock: Arc<dyn Clock>,
    /// Entries up to here were in the log when this process started.
    replayed: u64,
}

impl Record {
    /// An empty one. `replayed`: as of which revision this process takes over what its log says again.
    pub fn new(clock: Arc<dyn Clock>, replayed: u64) -> Self {
        Self { history: Mutex::default(), told: watch::Sender::new(0), clock, replayed }
    }

    /// Notes a batch; `revision`: how far the machine is. Empties `notes`.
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
        notes.moved.shrink_to(ROOM);
        self.tell(last);
    }

    /// A snapshot has replaced everything.
    pub(crate) fn restored(&self, machine: &Machine) {
        let (sessions, types) =
            (machine.sessions().map(Session::info), machine.types().map(|(_, entry)| entry.row().ty.clone()));
        self.history.lock().restart(machine.revision(), sessions, types);
    }

    /// Notes a group's leader, where that is another than before.
    pub fn leader(&self, group: &'static str, leader: Option<(u64, String)>, term: u64) {
        let wall_ms = self.clock.wall_ms();
        let last = {
            let mut history = self.history.lock();
            history.leader(group, leader, term, wall_ms);
            history.last()
        };
        self.tell(last);
    }

    fn tell(&self, last: u64) {
        self.told.send_if_modified(|told| std::mem::replace(told, last) != last);
    }

    /// The last event's number, as it rises.
    pub fn told(&self) -> watch::Receiver<u64> {
        self.told.subscribe()
    }

    /// What happened to a grain's lease.
    pub fn lease(&self, key: LeaseKey) -> LeaseHistory {
        let mut life = Life::of(key);
        loop {
            let history = self.history.lock();
            let is_whole = life.gather(&history);
            // The thread that applies entries gets it now, if it waits.
            MutexGuard::unlock_fair(history);
            if is_whole {
                return life.told();
            }
        }
    }

    /// Up to `limit` events of these kinds.
    pub fn page(&self, from: Since, kinds: &Kinds, limit: usize) -> Page {
        self.history.lock().page(from, kinds, limit)
    }
}
