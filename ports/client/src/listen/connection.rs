//! One connection's task. It polls socket, calls, orders and timer together, so a client that does not read delays no order
//! from a grain (C5).

use std::{
    collections::BTreeMap,
    future::poll_fn,
    hint::black_box,
    net::SocketAddr,
    pin::{Pin, pin},
    sync::{Arc, atomic::Ordering},
    task::{Context, Poll, Waker, ready},
    time::Duration,
};

use futures::FutureExt as _;
use millet_core::{BootTime, BoxFuture, Outcome};
use tokio::{
    sync::{OwnedSemaphorePermit, oneshot},
    time::{Sleep, sleep},
};

use super::{
    channels::Channels,
    feeds::{FeedReader, Feeds},
    hub::Hub,
    inbox::{Driver, Inbox, Input},
    port::Port,
    watching::Watching,
};
use crate::{
    Reason,
    bans::Refusal,
    budget::Share,
    connection_id::Stage,
    limits::WRITE_BYTES,
    link::{Link, Now},
    protocol::{Closed, Order, StreamName},
};

/// Rounds before the task lets others run.
const ROUNDS: usize = 8;
/// While the node is frozen, a connection checks the lease this often, in case the hub has missed the freeze.
const FROZEN_POLL: Duration = Duration::from_millis(500);
/// A connection may hold this much even when the gateway's buffers are full.
const ALWAYS_BYTES: usize = 4 * 1024;

pub(super) struct Connection {
    hub: Arc<Hub>,
    inbox: Arc<Inbox>,
    link: Link,
    port: Port,
    requests: Option<Box<Requests>>,
    /// Backpressure from the node: the connection pauses until the grains' threads have caught up.
    backlog: Option<BoxFuture<'static, ()>>,
    /// The user's grain may know the connection, and has yet to be told of its end.
    owes_report: bool,
    ending: Option<Box<Ending>>,
    feed_readers: Box<[FeedReader]>,
    watching: Option<Box<Watching>>,
    channels: Option<Channels>,
    /// The stream that is read first changes, so a busy one does not starve the others.
    first: usize,
    /// What the timer is set for.
    armed: BootTime,
    share: Share,
    /// Since when it has held more than [`ALWAYS_BYTES`].
    holds_since: Option<BootTime>,
    /// Load shedding has chosen it. The socket has one round to take the farewell.
    is_shed: bool,
    /// Its task sleeps with no other work pending, so a fan-out may write to its socket.
    is_idle: bool,
    _permit: OwnedSemaphorePermit,
}

/// Drops the connection with its task. The connection and its inbox refer to each other.
struct TaskGuard(Arc<Inbox>);

/// Which copies a write takes from. Views and the user's own stream wake the task, so a fan-out leaves them out.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Copies {
    All,
    Rooms,
}

/// A connection's calls to grains. An idle connection has none.
#[derive(Default)]
struct Requests {
    calls: Vec<(u64, BoxFuture<'static, Outcome>)>,
    login: Option<BoxFuture<'static, Refusal>>,
    renewal: Option<BoxFuture<'static, ()>>,
}

/// What a connection needs only at its end.
#[derive(Default)]
struct Ending {
    /// The orders to end it, which are answered when it has ended.
    end_waiters: Vec<oneshot::Sender<Stage>>,
    /// The call that reports the end to the user's grain.
    report: Option<BoxFuture<'static, bool>>,
}

impl Connection {
    pub(super) fn new(
        hub: Arc<Hub>,
        link: Link,
        port: Port,
        from: SocketAddr,
        permit: OwnedSemaphorePermit,
    ) -> Self {
        let inbox = Arc::new(Inbox::new(from, hub.now().boot));
        hub.list(link.id, inbox.clone());
        Self {
            share: hub.deps.buffers.share(),
            hub,
            inbox,
            link,
            port,
            requests: None,
            backlog: None,
            owes_report: false,
            ending: None,
            feed_readers: Box::default(),
            watching: None,
            channels: None,
            first: 0,
            armed: BootTime::NEVER,
            holds_since: None,
            is_shed: false,
            is_idle: false,
            _permit: permit,
        }
    }

    pub(super) async fn run(self: Box<Self>) {
        let guard = TaskGuard(self.inbox.clone());
        *guard.0.connection.lock() = Some(self);
        let mut timer = pin!(sleep(Duration::MAX));
        poll_fn(|cx| {
            guard.0.connection.lock().as_mut().map_or(Poll::Ready(()), |it| it.poll(cx, timer.as_mut()))
        })
        .await;
    }
}

impl Driver for Connection {
    fn prefetch(&self, now: Now) {
        black_box((self.is_idle, self.armed, self.first));
        self.feed_readers.iter().for_each(FeedReader::prefetch);
        self.link.prefetch(now);
        self.port.prefetch();
    }

    fn prepare(&mut self, now: Now) -> bool {
        let is_free = self.is_idle && !self.port.is_writing() && self.inbox.has_no_orders();
        if !is_free || now.boot >= self.armed {
            return false;
        }
        let has_all = self.read_copies(Copies::Rooms, now);
        self.port.fill(&mut self.link, now);
        let only_listens = self.link.output_while_listening() == Some(0) && !self.link.has_finished_rooms();
        self.stay_idle_if(has_all && only_listens, now)
    }

    fn send(&mut self, now: Now) -> bool {
        if !self.is_idle || self.hub.is_over() {
            return false;
        }
        // If the socket is full, the task tries again with its own waker.
        self.port.send(&mut Context::from_waker(Waker::noop()), &mut self.link, &self.hub, now);
        self.stay_idle_if(!self.port.is_writing() && !self.port.is_closed(), now)
    }

    fn poll(&mut self, cx: &mut Context<'_>, mut timer: Pin<&mut Sleep>) -> Poll<()> {
        self.inbox.waker.register(cx.waker());
        self.is_idle = false;
        for _ in 0..ROUNDS {
            if self.hub.is_over() {
                return Poll::Ready(());
            }
            let now = self.hub.now();
            ready!(self.await_backlog(cx, now));
            let was_quiet = self.is_quiet();
            self.take_orders(now);
            let mut is_busy = !self.hub.awaits_bans.load(Ordering::SeqCst)
                && self.port.read(cx, &mut self.link, &self.hub, now);
            is_busy |= self.link.poll_checks(cx, now);
            self.carry();
            is_busy |= self.make_calls(cx, now);
            self.log_in(cx);
            self.renew(cx);
            self.requests.take_if(|it| it.calls.is_empty() && it.login.is_none() && it.renewal.is_none());
            self.pull(now);
            is_busy |= self.link.has_finished_rooms();
            let due = self.link.tick(now).min(self.link.snapshots_due(now));
            is_busy |= self.write(cx, was_quiet, now);
            self.count_memory(now);
            if self.link.stage() == Stage::Ended {
                is_busy |= self.finish(cx);
                if self.ending.is_none() && self.port.is_closed() {
                    return Poll::Ready(());
                }
            }
            let thaw = if now.is_valid { BootTime::NEVER } else { now.boot.after(FROZEN_POLL) };
            if !is_busy && self.wait(cx, timer.as_mut(), due.min(self.port.deadline).min(thaw), now) {
                self.is_idle = now.is_valid && self.is_quiet() && !self.port.is_closed();
                return Poll::Pending;
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}

impl Connection {
    /// Whether it only listens, and has no output.
    fn is_quiet(&self) -> bool {
        !self.port.is_writing() && self.link.output_while_listening() == Some(0)
    }

    /// What a fan-out leaves to the task counts against the gateway's buffers at once.
    fn stay_idle_if(&mut self, is_idle: bool, now: Now) -> bool {
        self.is_idle = is_idle;
        if !is_idle {
            self.count_memory(now);
        }
        is_idle
    }

    fn await_backlog(&mut self, cx: &mut Context<'_>, now: Now) -> Poll<()> {
        loop {
            if let Some(backlog) = &mut self.backlog {
                ready!(backlog.poll_unpin(cx));
            }
            // All that waited are woken at once, and those before this one may have used the time up.
            self.backlog = self.hub.vitals.backlog(now.boot);
            if self.backlog.is_none() {
                return Poll::Ready(());
            }
        }
    }

    /// True if something may have waited for this write. Nothing has if a listening connection began the round without
    /// output and did not fill the write. So a room's message costs each member one round.
    fn write(&mut self, cx: &mut Context<'_>, was_quiet: bool, now: Now) -> bool {
        let has_room = self.link.output_while_listening().is_some_and(|bytes| bytes < WRITE_BYTES);
        let is_all = was_quiet && has_room && self.channels.is_none();
        let has_written = self.port.write(cx, &mut self.link, &self.hub, now);
        if self.channels.is_some() && has_written && !self.port.is_writing() && !self.port.is_closed() {
            // A busy carrier always holds some channel's bytes. Resetting its age sheds it only if it stalls.
            self.forget_age();
        }
        has_written && (!is_all || self.port.is_writing() || self.port.is_closed())
    }

    /// Sets the timer. False if it has fired. A timer that is too early is left as it is: that is cheaper than moving it.
    fn wait(&mut self, cx: &mut Context<'_>, mut timer: Pin<&mut Sleep>, due: BootTime, now: Now) -> bool {
        if due < self.armed || timer.is_elapsed() {
            self.armed = due;
            timer.set(sleep(due.since(now.boot)));
        }
        timer.poll(cx).is_pending()
    }

    fn take_orders(&mut self, now: Now) {
        for input in self.inbox.take() {
            match input {
                Input::Order(end, reply) if matches!(end.order, Order::End(_)) => {
                    self.link.order(*end, now);
                    let end_waiters = &mut self.ending.get_or_insert_default().end_waiters;
                    end_waiters.retain(|waiter| !waiter.is_closed());
                    end_waiters.push(reply);
                }
                Input::Order(order, reply) => {
                    self.link.order(*order, now);
                    self.subscribe();
                    let _gave_up = reply.send(self.link.stage());
                }
                Input::Later(later, reply) => {
                    let _gave_up = reply.send(self.link.later(*later, now));
                }
                Input::Move { is_leaving } => self.link.ask_to_move(is_leaving),
                Input::CheckBan => _ = self.link.close_if_banned(now),
                Input::Close(reason) => self.link.close(reason.into()),
            }
        }
        if !self.is_shed && self.inbox.is_shed() {
            self.is_shed = true;
            self.link.close(Reason::Memory.into());
        }
    }

    /// Moves the bytes of channels. They wait in their channels until the socket has taken the last write.
    fn carry(&mut self) {
        let Some(limit) = self.link.channel_limit() else { return self.channels = None };
        let channels = self.channels.get_or_insert_default();
        channels.receive(&mut self.link, limit, &self.hub, &self.inbox);
        if !self.port.is_writing() {
            channels.send(&mut self.link);
        }
        self.link.drain_channels(|| channels.drain());
    }

    /// True if a call has ended.
    fn make_calls(&mut self, cx: &mut Context<'_>, now: Now) -> bool {
        while let Some(call) = self.link.next_call(now) {
            self.requests.get_or_insert_default().calls.push((call.number, self.hub.call(call)));
        }
        let Some(Requests { calls, .. }) = self.requests.as_deref_mut() else { return false };
        let before = calls.len();
        calls.retain_mut(|(number, call)| {
            call.poll_unpin(cx).map(|end| self.link.answered(*number, end, now)).is_pending()
        });
        calls.len() < before
    }

    fn log_in(&mut self, cx: &mut Context<'_>) {
        if let (Some(login), Some(user)) = (self.link.take_login(), self.link.user()) {
            self.requests.get_or_insert_default().login = Some(Box::pin(self.hub.clone().log_in(
                StreamName::User(user.clone()).grain(),
                login,
                self.link.device().cloned(),
            )));
            self.owes_report = true;
        }
        let Some(requests) = &mut self.requests else { return };
        match (&mut requests.login, self.link.stage(), self.link.user()) {
            (None, ..) => {}
            (Some(login), Stage::Waiting, _) => {
                if let Poll::Ready(farewell) = login.poll_unpin(cx) {
                    self.link.refused(farewell);
                    (requests.login, self.owes_report) = (None, false);
                }
            }
            (Some(_), Stage::Open, Some(user)) => {
                if self.link.address != self.inbox.from.ip() {
                    self.inbox.forwarded_for.get_or_init(|| self.link.address);
                }
                self.inbox.user.get_or_init(|| user.clone());
                requests.login = None;
            }
            (Some(_), ..) => requests.login = None,
        }
    }

    fn renew(&mut self, cx: &mut Context<'_>) {
        if let (Some(login), Some(user)) = (self.link.take_renewal(), self.link.user()) {
            self.requests.get_or_insert_default().renewal =
                Some(Box::pin(self.hub.clone().renew(StreamName::User(user.clone()).grain(), login)));
        }
        let Some(requests) = &mut self.requests else { return };
        if requests.renewal.take_if(|renewal| renewal.poll_unpin(cx).is_ready()).is_some() {
            self.link.renewed();
        }
    }

    fn subscribe(&mut self) {
        let number = self.link.id.number;
        let Some(names) = self.link.changed_streams() else { return };
        let mut before: BTreeMap<_, _> =
            std::mem::take(&mut self.feed_readers).into_iter().map(FeedReader::unread).collect();
        let subscribe = |name| Feeds::subscribe(&self.hub, name, number, &self.inbox);
        self.feed_readers = names
            .map(|(name, is_member)| {
                before.remove(name).unwrap_or_else(|| subscribe(name)).counted(is_member)
            })
            .collect();
        self.link.share_names(self.feed_readers.iter().map(FeedReader::name));
    }

    /// Takes messages only when the socket has taken the last ones: they wait in the copies (E16).
    fn pull(&mut self, now: Now) {
        self.subscribe();
        Watching::update(&mut self.watching, &mut self.link, &self.hub, &self.inbox);
        if self.port.is_writing() || self.port.is_closed() {
            return;
        }
        self.link.tell_rooms(now);
        if self.inbox.take_hint() {
            self.link.hint();
        }
        self.read_copies(Copies::All, now);
        self.link.answer_login(now);
    }

    /// True if the streams have no more for it.
    fn read_copies(&mut self, copies: Copies, now: Now) -> bool {
        let (count, mut has_all) = (self.feed_readers.len(), true);
        self.first = (self.first + 1) % count.max(1);
        for index in (self.first..count).chain(0..self.first) {
            // Views take turns with the streams at being first.
            if let (0, Copies::All, Some(watching)) = (index, copies, &mut self.watching) {
                watching.pull(&mut self.link, now);
            }
            let reader = &mut self.feed_readers[index];
            if reader.is_room || copies == Copies::All {
                has_all &= reader.read(|copy, blocks| self.link.pull(index, copy, blocks, now));
            }
        }
        has_all
    }

    fn count_memory(&mut self, now: Now) {
        if self.is_shed {
            self.port.discard();
        }
        let (bytes, number) = (self.link.bytes() + self.port.bytes(), self.link.id.number);
        let bytes = bytes + self.channels.as_ref().map_or(0, Channels::bytes);
        self.share.hold(bytes);
        if bytes > ALWAYS_BYTES && !self.is_shed {
            let since = *self.holds_since.get_or_insert(now.boot);
            for inbox in self.hub.shedder.hold((since, number), bytes, self.inbox.clone()) {
                inbox.shed();
            }
        } else {
            self.forget_age();
        }
    }

    fn forget_age(&mut self) {
        if let Some(since) = self.holds_since.take() {
            self.hub.shedder.forget((since, self.link.id.number));
        }
    }

    /// Confirms and reports the end. True if the client has more to be told now.
    fn finish(&mut self, cx: &mut Context<'_>) -> bool {
        self.inbox.end();
        let ending = self.ending.get_or_insert_default();
        if let (true, Some(user)) = (std::mem::take(&mut self.owes_report), self.link.user()) {
            let closed = Closed { connection: self.link.id, is_final: self.link.is_logging_out() };
            ending.report =
                Some(Box::pin(self.hub.clone().report(StreamName::User(user.clone()).grain(), closed)));
        }
        for waiter in ending.end_waiters.drain(..) {
            let _gave_up = waiter.send(Stage::Ended);
        }
        let is_stored = ending.report.as_mut().map_or(Poll::Ready(true), |report| report.poll_unpin(cx));
        let Poll::Ready(is_stored) = is_stored else { return false };
        self.ending = None;
        let has_waited = self.link.is_logging_out();
        self.link.reported(is_stored);
        has_waited
    }
}

impl Drop for TaskGuard {
    fn drop(&mut self) {
        let connection = self.0.connection.lock().take();
        drop(connection);
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.forget_age();
        self.hub.unlist(self.link.id);
    }
}

#[cfg(test)]
mod tests {
    /// The allocator's next size would cost each session 128 bytes more.
    #[test]
    fn a_connection_fits_into_768_bytes() {
        let bytes = size_of::<super::Connection>();
        assert!(bytes <= 768, "{bytes}");
    }
}
