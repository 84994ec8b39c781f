//! The gateway's copies of streams, with the subscribers of each. A copy attaches to its stream's grain, and attaches again
//! when that grain's shard moves (E12).

use std::{
    hint::black_box,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::Waker,
};

use millet_core::{BootTime, Grant, hash, map::HashMap, model::Ownership};
use millet_directory::View;
use parking_lot::{Mutex, RwLock};
use tokio::sync::Semaphore;

use super::{hub::Hub, inbox::Inbox, members::Members};
use crate::{
    budget::Share,
    limits,
    protocol::{Attach, StreamName, ToStream},
    stream::{Appended, Blocks, Replica, Tail},
};

/// Attaches that are under way at a time.
const ATTACHES: usize = 4096;
/// An owner has this long to send its first append before it is asked again.
const FIRST_APPEND: std::time::Duration = std::time::Duration::from_millis(500);

/// The copies of one node session. A write to a socket does not touch this table.
pub(super) struct Feeds {
    all: RwLock<HashMap<StreamName, Arc<Feed>>>,
    attaches: Semaphore,
}

/// One stream at the gateway.
struct Feed {
    name: StreamName,
    /// The hash of the owner's name, which gives its shard.
    owner_hash: u64,
    /// Rises with every append, so that members need not lock a copy that has not changed.
    version: AtomicU64,
    state: Mutex<State>,
}

struct State {
    replica: Replica,
    blocks: Blocks,
    share: Share,
    members: Members<Arc<Inbox>>,
    /// How many of the members have left the room, and only read their last messages.
    leaving: usize,
    /// `None` while an attach is under way.
    attached: Option<LastAttach>,
}

struct LastAttach {
    ended: BootTime,
    is_answered: bool,
}

/// A connection's handle on the copy of a stream. Dropping it unsubscribes.
pub(super) struct FeedReader {
    feed: Arc<Feed>,
    connection: u64,
    /// The version that the connection has read to the end.
    seen: u64,
    is_member: bool,
    /// Only rooms have fan-outs. Kept here, because a look at each member's own feed misses the caches.
    pub(super) is_room: bool,
}

impl Default for Feeds {
    fn default() -> Self {
        Self { all: RwLock::default(), attaches: Semaphore::new(ATTACHES) }
    }
}

impl Feeds {
    pub(super) fn subscribe(
        hub: &Arc<Hub>,
        name: &StreamName,
        connection: u64,
        inbox: &Arc<Inbox>,
    ) -> FeedReader {
        let mut is_new = false;
        let new = || {
            is_new = true;
            Arc::new(Feed::new(name.clone(), hub.deps.streams.share()))
        };
        let feed = hub.feeds.all.write().entry(name.clone()).or_insert_with(new).clone();
        feed.state.lock().members.insert(connection, inbox.clone());
        if is_new {
            feed.clone().attach(hub);
        }
        FeedReader { is_room: feed.is_room(), feed, connection, seen: 0, is_member: true }
    }

    /// `fan_out` must serve the members that it gets: they are marked as queued.
    pub(super) fn append(
        &self,
        ToStream { stream, append }: ToStream,
        now: BootTime,
        fan_out: impl FnOnce(Vec<Arc<Inbox>>),
    ) -> Appended {
        let Some(feed) = self.all.read().get(&stream).cloned() else { return Appended::Unwanted };
        let mut state = feed.state.lock();
        let appended = state.replica.append(append, now);
        state.trim(now);
        feed.version.fetch_add(1, Ordering::SeqCst);
        if feed.is_room() && state.members.len() > 1 {
            state.members.values().for_each(Inbox::prefetch);
            let members = state.members.values().filter(|inbox| inbox.enqueue()).cloned().collect();
            drop(state);
            fan_out(members);
        } else {
            // Waking a task or two is cheaper than starting one.
            let mut wakers = state.members.values().filter_map(|inbox| inbox.waker.take());
            let (first, others) = (wakers.next(), Vec::from_iter(wakers));
            drop(state);
            first.into_iter().chain(others).for_each(Waker::wake);
        }
        appended
    }

    pub(super) fn members(&self, name: &StreamName) -> u64 {
        let feed = self.all.read().get(name).cloned();
        feed.map_or(0, |feed| {
            let state = feed.state.lock();
            state.members.len().saturating_sub(state.leaving) as u64
        })
    }

    pub(super) fn hint(&self, name: &StreamName) {
        let Some(feed) = self.all.read().get(name).cloned() else { return };
        let members: Vec<_> = feed.state.lock().members.values().cloned().collect();
        members.iter().for_each(|inbox| inbox.hint());
    }

    pub(super) fn rooms(&self) -> Vec<Arc<str>> {
        let room =
            |name: &StreamName| if let StreamName::Room(room) = name { Some(room.clone()) } else { None };
        self.all.read().keys().filter_map(room).collect()
    }

    /// Drops copies without members, trims the others, and attaches where that is due.
    pub(super) fn sweep(hub: &Arc<Hub>, now: BootTime) {
        hub.feeds.all.write().retain(|_, feed| Arc::strong_count(feed) > 1);
        let (view, feeds) =
            (hub.deps.directory.view(), Vec::from_iter(hub.feeds.all.read().values().cloned()));
        for feed in feeds {
            let mut state = feed.state.lock();
            state.trim(now);
            let is_stale = state.replica.needs_attach(feed.grant(&view));
            let is_due = |last: &mut LastAttach| {
                !last.is_answered
                    || now.since(last.ended) >= if is_stale { FIRST_APPEND } else { limits::REFRESH }
            };
            let attaches = state.attached.take_if(is_due).is_some();
            drop(state);
            if attaches {
                feed.attach(hub);
            }
        }
    }
}

impl Feed {
    fn new(name: StreamName, share: Share) -> Self {
        let state = State {
            replica: Replica::default(),
            blocks: Blocks::default(),
            share,
            members: Members::new(),
            leaving: 0,
            attached: None,
        };
        let owner_hash = hash::grain_hash(&name.grain());
        Self { name, owner_hash, version: AtomicU64::new(0), state: Mutex::new(state) }
    }

    fn is_room(&self) -> bool {
        matches!(self.name, StreamName::Room(_))
    }

    fn grant(&self, view: &View) -> Option<Grant> {
        let ty = self.name.grain_type();
        let Ownership::Sharded { shards } = view.type_row(ty)?.ownership else { return None };
        Some(view.shard_holder(ty, hash::shard_of(self.owner_hash, shards.max(1)))?.1)
    }

    fn attach(self: Arc<Self>, hub: &Arc<Hub>) {
        let mine = hub.clone();
        let task = async move {
            let _place = mine.feeds.attaches.acquire().await;
            let answer = mine.ask(self.name.grain(), &Attach { gateway: mine.session() }).await;
            let mut state = self.state.lock();
            state.attached = Some(LastAttach { ended: mine.now().boot, is_answered: answer.is_ok() });
            if answer.is_ok() {
                state.replica.attached();
            }
        };
        hub.deps.spawner.spawn("attach to a stream", Box::pin(task));
    }
}

impl State {
    fn trim(&mut self, now: BootTime) {
        if let Some(tail) = &mut self.replica.tail {
            tail.trim(now, self.share.hold(tail.bytes() + self.blocks.bytes()));
            self.blocks.trim(tail);
            self.share.hold(tail.bytes() + self.blocks.bytes());
        }
    }
}

impl FeedReader {
    pub(super) fn name(&self) -> &StreamName {
        &self.feed.name
    }

    /// Forces the next read, because the link's position may have changed with its subscriptions.
    pub(super) fn unread(mut self) -> (StreamName, Self) {
        self.seen = 0;
        (self.feed.name.clone(), self)
    }

    /// Whether it counts among the stream's members.
    pub(super) fn counted(mut self, is_member: bool) -> Self {
        if std::mem::replace(&mut self.is_member, is_member) != is_member {
            let leaving = &mut self.feed.state.lock().leaving;
            *leaving = if is_member { *leaving - 1 } else { *leaving + 1 };
        }
        self
    }

    pub(super) fn prefetch(&self) {
        black_box((self.seen, self.is_room));
    }

    /// Calls `pull` with the copy, unless that is unchanged since the last full read. Both return whether all is read.
    pub(super) fn read(&mut self, pull: impl FnOnce(&Tail, &mut Blocks) -> bool) -> bool {
        let version = self.feed.version.load(Ordering::SeqCst);
        if version == self.seen {
            return true;
        }
        let State { replica, blocks, .. } = &mut *self.feed.state.lock();
        if replica.tail.as_ref().is_none_or(|copy| pull(copy, blocks)) {
            self.seen = version;
        }
        self.seen == version
    }
}

impl Drop for FeedReader {
    fn drop(&mut self) {
        let mut state = self.feed.state.lock();
        state.members.remove(self.connection);
        state.leaving -= usize::from(!self.is_member);
    }
}
