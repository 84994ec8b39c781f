//! Serves watch streams from any member's applied state. Each watcher reads the machine's ring of events at its own
//! speed, without a buffer of its own. A watcher that falls out of the ring must start again.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use millet_core::{
    Revision,
    model::{WatchEvent, Watched},
};
use millet_proto::wire::{WatchResponse, watch_response};
use parking_lot::RwLock;
use tokio::{sync::watch, time::Instant};
use tonic::Status;

use crate::{AddressBook, machine::Machine, member::Progress, status::MemberRow};

/// An idle watch reports its revision this often. Clients give the member up after three times as long.
const PROGRESS: Duration = Duration::from_secs(1);
/// Most entries are leases, which produce no events, and reporting each would cost a message to every node. Progress
/// without events is therefore sent once per this interval, or after [`UNTOLD`] entries.
const PROGRESS_PAUSE: Duration = Duration::from_millis(20);
/// Well below the 20 revisions by which a view may lag before `milletctl status` reports it.
const UNTOLD: u64 = 8;

/// Adds changed addresses and the member list to watch messages.
pub(super) struct AddressUpdates {
    book: AddressBook,
    members: Box<dyn Fn() -> Vec<MemberRow> + Send>,
    /// The version of the address book that was sent last.
    told: u64,
    told_members: Vec<MemberRow>,
}

impl AddressUpdates {
    pub(super) fn new(book: AddressBook, members: impl Fn() -> Vec<MemberRow> + Send + 'static) -> Self {
        Self { book, members: Box::new(members), told: 0, told_members: Vec::new() }
    }

    /// Adds the updates since the last message.
    fn add_to(&mut self, message: WatchResponse) -> WatchResponse {
        let version = self.book.version();
        let places = if version == self.told { Vec::new() } else { self.book.since(self.told) };
        self.told = version;
        // Members change seldom, and events come by the thousand.
        let is_event = matches!(message.kind, Some(watch_response::Kind::Event(_)));
        let members = if is_event { self.told_members.clone() } else { (self.members)() };
        if members == self.told_members {
            return WatchResponse { places, ..message };
        }
        self.told_members.clone_from(&members);
        WatchResponse { places, members, ..message }
    }
}

struct Watcher {
    machine: Arc<RwLock<Machine>>,
    progress: watch::Receiver<Progress>,
    at: Revision,
    queue: VecDeque<Arc<WatchEvent>>,
    /// Nothing was sent yet: a resync is allowed.
    fresh: bool,
    /// How many snapshots this member had installed when the stream began.
    restores: u64,
    /// How many events this member had applied at the last read.
    events: u64,
    /// The earliest time of the next read, unless there are new events.
    pause_ends: Instant,
}

/// A stream of everything after `from`.
pub(super) fn watch(
    machine: Arc<RwLock<Machine>>,
    progress: watch::Receiver<Progress>,
    from: Revision,
    news: AddressUpdates,
) -> BoxStream<'static, Result<WatchResponse, Status>> {
    let restores = progress.borrow().restores;
    let watcher = Watcher {
        machine,
        progress,
        at: from,
        queue: VecDeque::new(),
        fresh: true,
        restores,
        events: 0,
        pause_ends: now(),
    };
    stream::unfold(Some((watcher, news)), |state| async move {
        let (mut watcher, mut news) = state?;
        match watcher.next().await {
            Ok(watched) => Some((Ok(news.add_to(watched.into())), Some((watcher, news)))),
            Err(status) => Some((Err(status), None)),
        }
    })
    .boxed()
}

#[expect(clippy::disallowed_methods, reason = "tokio's clock, which the simulator drives")]
fn now() -> Instant {
    Instant::now()
}

impl Watcher {
    async fn next(&mut self) -> Result<Watched, Status> {
        loop {
            if let Some(event) = self.queue.pop_front() {
                self.at = event.revision;
                return Ok(Watched::Event((*event).clone()));
            }
            let progress = *self.progress.borrow_and_update();
            // The ring lacks the entries that a snapshot skipped, so the watcher must start again (R17).
            if progress.restores != self.restores && !self.fresh {
                return Err(Status::aborted(
                    "compacted: this member has installed a snapshot; watch again from the revision you hold",
                ));
            }
            self.restores = progress.restores;
            if progress.revision > self.at || (self.fresh && progress.revision == self.at) {
                if progress.events == self.events && now() < self.pause_ends {
                    let news = self.progress.wait_for(|now| {
                        now.events != progress.events || now.revision.0 >= self.at.0 + UNTOLD
                    });
                    // A stopping member is detected after the read.
                    drop(tokio::time::timeout_at(self.pause_ends, news).await);
                    self.pause_ends = now();
                    continue;
                }
                (self.events, self.pause_ends) = (progress.events, now() + PROGRESS_PAUSE);
                if let Some(first) = self.read_changes()? {
                    return Ok(first);
                }
                continue;
            }
            match tokio::time::timeout(PROGRESS, self.progress.changed()).await {
                // A member that lags behind the watcher says nothing: revisions never go back.
                Err(_) if self.fresh => {}
                Err(_) => return Ok(Watched::Progress(self.at)),
                Ok(Ok(())) => {}
                Ok(Err(_)) => return Err(Status::unavailable("this member is stopping; watch another one")),
            }
        }
    }

    /// Reads the changes after `at`. `None`: the events are in `queue`.
    fn read_changes(&mut self) -> Result<Option<Watched>, Status> {
        let machine = self.machine.read();
        let Some(events) = machine.events_since(self.at) else {
            if !self.fresh {
                return Err(Status::aborted(
                    "compacted: the watch was too slow; watch again from the revision you hold",
                ));
            }
            let view = machine.view();
            (self.at, self.fresh) = (view.revision, false);
            return Ok(Some(Watched::Resync(view)));
        };
        self.fresh = false;
        self.queue.extend(events);
        if self.queue.is_empty() {
            self.at = machine.revision();
            return Ok(Some(Watched::Progress(self.at)));
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use bytes::Bytes;
    use futures::FutureExt;
    use millet_core::{
        NodeId,
        model::{Change, NodeInfo},
    };

    use super::*;
    use crate::{
        group::{ApplyEntry, GroupMachine},
        machine::{Command, Init, Open, Secret},
        member::meta_group,
        meta_group::MetaGroup,
    };

    fn apply(meta: &mut MetaGroup, index: u64, command: &Command) {
        let command = Some(command.encode().into());
        meta.apply(vec![ApplyEntry { index, log_id: Bytes::new(), membership: None, command, wanted: true }])
            .unwrap();
    }

    fn open(node: u64) -> Command {
        let (name, peer_addr, api_addr) = (format!("n{node}"), "h:1".into(), String::new());
        let node_info = NodeInfo { id: NodeId(node), name, peer_addr, api_addr, types: vec![] };
        Command::OpenSession(Open { incarnation: node.into(), attempt: 1, node: node_info, ttl_ms: 4_000 })
    }

    fn made() -> (MetaGroup, watch::Receiver<Progress>) {
        let (mut meta, progress) = meta_group();
        let init = Init { cluster: "c".into(), secret: Secret([1; 16]), generation: 1 };
        apply(&mut meta, 1, &Command::Init(init));
        (meta, progress)
    }

    fn news() -> AddressUpdates {
        AddressUpdates::new(AddressBook::default(), Vec::new)
    }

    async fn next(stream: &mut BoxStream<'static, Result<WatchResponse, Status>>) -> Result<Watched, Status> {
        let item = tokio::time::timeout(Duration::from_secs(10), stream.next()).await.unwrap().unwrap();
        item.map(|w| Watched::try_from(w).unwrap())
    }

    /// R17: a member that installs a snapshot does not know which events its watchers missed, so it ends their streams.
    /// A watcher that reconnects gets the whole view, without the ended sessions.
    #[tokio::test]
    async fn r17_an_installed_snapshot_ends_older_streams_and_a_new_one_starts_with_the_view() {
        let (mut behind, progress) = made();
        apply(&mut behind, 2, &open(7));
        let mut stream = watch(behind.machine(), progress.clone(), Revision(1), news());
        let Ok(Watched::Event(e)) = next(&mut stream).await else { panic!("the session that opened") };
        assert_matches!(&e.changes[..], [Change::Session(s)] if s.id.0 == 2, "{e:?}");
        let (mut ahead, _) = made();
        apply(&mut ahead, 5, &open(8));
        let (mut source, mut content) = (ahead.snapshot().unwrap(), Vec::new());
        source.write_to(&mut content).unwrap();
        behind.restore(source.applied(), Box::new(std::io::Cursor::new(content))).unwrap();
        let ended = next(&mut stream).await.unwrap_err();
        assert!(ended.message().starts_with("compacted"), "{ended}");
        let mut again = watch(behind.machine(), progress, Revision(2), news());
        let Ok(Watched::Resync(view)) = next(&mut again).await else { panic!("the whole view") };
        assert_eq!((view.revision, view.sessions.len(), view.sessions[0].id.0), (Revision(5), 1, 5));
    }

    /// Entries that tell watchers nothing cost one message in a while; an event is told at once.
    #[tokio::test(start_paused = true)]
    async fn progress_alone_is_told_seldom_and_holds_up_no_event() {
        let (mut meta, progress) = made();
        let mut stream = watch(meta.machine(), progress, Revision(1), news());
        assert_eq!(next(&mut stream).await.unwrap(), Watched::Progress(Revision(1)));
        for index in 2..=3 {
            apply(&mut meta, index, &Command::Batch(Vec::new()));
            assert!(stream.next().now_or_never().is_none());
        }
        assert_eq!(next(&mut stream).await.unwrap(), Watched::Progress(Revision(3)));
        apply(&mut meta, 4, &Command::Batch(Vec::new()));
        assert!(stream.next().now_or_never().is_none());
        apply(&mut meta, 5, &open(7));
        let began = Instant::now();
        assert_matches!(next(&mut stream).await, Ok(Watched::Event(e)) if e.revision == Revision(5));
        assert_eq!(began.elapsed(), Duration::ZERO);
    }

    /// Or a healthy cluster under load would be reported as degraded.
    #[tokio::test(start_paused = true)]
    async fn a_watcher_is_never_left_many_entries_behind() {
        let (mut meta, progress) = made();
        let mut stream = watch(meta.machine(), progress, Revision(1), news());
        next(&mut stream).await.unwrap();
        for untold in 1..=UNTOLD {
            apply(&mut meta, 1 + untold, &Command::Batch(Vec::new()));
            assert_eq!(stream.next().now_or_never().is_some(), untold == UNTOLD);
        }
    }

    /// R8: a member that lags behind the watcher says nothing until it has caught up.
    #[tokio::test]
    async fn r8_a_lagging_member_never_takes_a_watcher_back() {
        let (mut meta, progress) = made();
        let mut stream = watch(meta.machine(), progress, Revision(3), news());
        apply(&mut meta, 2, &open(7));
        assert!(stream.next().now_or_never().is_none(), "revision 2 is behind the watcher");
        apply(&mut meta, 4, &open(8));
        let Ok(Watched::Event(e)) = next(&mut stream).await else { panic!("the second session") };
        assert_eq!(e.revision, Revision(4));
    }
}
