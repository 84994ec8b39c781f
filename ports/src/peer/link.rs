//! The dialler's side of the lanes to one peer session: connects, sends calls and receives their answers. Fails all
//! pending calls when the link or a session ends (R26).

mod control;

use std::{
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use millet_core::{
    BootTime, Envelope, ErrorKind, Outcome, PlatformError, SessionLease, clock::Clock, hash, limits,
    world::Spawner,
};
use millet_directory::{PeerId, Places, Sent};
use millet_proto::{
    call::read_reply,
    frame::{Frame, peer_client::PeerClient},
    peer::{Hello, PROTOCOL},
    status::cut,
    wire,
};
use millet_world::Dial;
use tokio::{
    io::AsyncWriteExt as _,
    sync::{Notify, oneshot},
};
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;

use super::{
    Transport,
    bound::ClockBound,
    framed::{self, Frames},
    lane::{FRAME_LIMIT, Written},
    writer::{Lane, Writer},
};

/// How often deadlines are checked and a frozen writer is woken, while calls are pending.
const TICK: Duration = Duration::from_millis(10);
/// The interval of pings on the control lane.
pub(super) const PING: Duration = Duration::from_secs(1);
/// A link ends when the peer answers no ping for this long.
pub(super) const SILENCE: Duration = Duration::from_secs(5);
/// The time limit for connecting, the hello and the first ping.
const HANDSHAKE: Duration = Duration::from_secs(5);

/// The error for calls to a leaving node. It holds no grains any more; the metadata store knows the new holder.
const PEER_LEAVING: ErrorKind = ErrorKind::Moved { holder: None, node: None, grant: None };

type Waiter = oneshot::Sender<Outcome>;

/// A lane whose hello the listener has accepted.
struct Opened {
    stream: Frames,
    first: Frame,
    hello: wire::Hello,
}

/// The lanes from one session of ours to one of a peer's.
pub(super) struct Link {
    to: PeerId,
    lanes: Vec<Arc<Lane<Waiter>>>,
    clock: Arc<dyn Clock>,
    /// The most calls under way on each lane.
    pending_limit: usize,
    queued_limit: usize,
    patience: Duration,
    /// No call waits, so nothing ticks until `called` is notified.
    idle: AtomicBool,
    called: Notify,
    ended: CancellationToken,
    failed: OnceLock<(BootTime, String)>,
    transport: Weak<Transport>,
}

impl Link {
    /// Starts to connect. Calls may be given to it at once; they wait for the handshake.
    pub(super) fn dial(transport: &Arc<Transport>, to: PeerId, lease: Arc<SessionLease>) -> Arc<Self> {
        let (config, clock) = (&transport.config, transport.world.clock.clone());
        let hello = |lane| {
            wire::Hello::from(Hello {
                cluster: transport.cluster().to_owned(),
                protocol: PROTOCOL,
                node: config.node,
                session: lease.id(),
                target_node: to.node,
                target_session: to.session,
                lane,
                features: Vec::new(),
                credit: 0,
                link: 0,
            })
        };
        let (counters, traffic) = (&transport.counters, |n| (n > 0).then(|| transport.traffic(&to.addr)));
        let lane = |n| Lane::new(hello(n), lease.clone(), clock.clone(), counters.clone(), traffic(n));
        let lanes = (0..=config.lanes).map(lane).collect();
        let link = Arc::new(Self {
            to,
            lanes,
            clock,
            pending_limit: config.pending_per_peer.div_ceil(config.lanes.max(1) as usize),
            queued_limit: config.queued_bytes_per_peer / config.lanes.max(1) as usize,
            patience: config.patience,
            idle: AtomicBool::new(false),
            called: Notify::new(),
            ended: CancellationToken::new(),
            failed: OnceLock::new(),
            transport: Arc::downgrade(transport),
        });
        let dial = Dial::new(transport.world.net.clone());
        transport.world.io.spawn("peer link", Box::pin(Self::run(CloseOnDrop(link.clone()), dial)));
        link
    }

    /// When and why it ended, if it has.
    pub(super) fn failed(&self) -> Option<&(BootTime, String)> {
        self.failed.get()
    }

    /// Sends a call on its target's lane.
    pub(super) fn call(&self, envelope: &Envelope) -> Sent {
        self.submit(envelope).unwrap_or_else(|kind| {
            if let (ErrorKind::Overloaded { .. }, Some(t)) = (&kind, self.transport.upgrade()) {
                t.counters.overloaded.fetch_add(1, Ordering::Relaxed);
            }
            Sent::refused(PlatformError::new(kind))
        })
    }

    fn submit(&self, envelope: &Envelope) -> Result<Sent, ErrorKind> {
        let grain = &envelope.target;
        let overloaded = |what| ErrorKind::Overloaded { retry_after: Duration::from_millis(50), what };
        if envelope.args.len() > limits::MESSAGE_BYTES {
            let what = format!("arguments of {} bytes for {grain}", envelope.args.len());
            return Err(ErrorKind::TooLarge { what, limit: limits::MESSAGE_BYTES });
        }
        if envelope.deadline <= self.clock.boottime() {
            return Err(ErrorKind::DeadlineExceeded { blocker: None });
        }
        let lane_number = 1 + hash::shard_of(hash::grain_hash(grain), self.call_lanes()).0;
        let lane = &self.lanes[lane_number as usize];
        let (waiter, answer) = oneshot::channel();
        let (queued, _) = lane.add(|state| {
            if state.waiting() >= self.pending_limit {
                return Err(overloaded(format!("{} calls under way to {}", state.waiting(), self.to.node)));
            }
            if state.queued_bytes() >= self.queued_limit {
                let bytes = state.queued_bytes();
                return Err(overloaded(format!("{bytes} bytes wait to be written to {}", self.to.node)));
            }
            state.submit(envelope, waiter).map_err(|_| match self.failed() {
                Some((_, what)) => ErrorKind::Unavailable { what: what.clone() },
                None => PEER_LEAVING,
            })
        });
        let id = queued?;
        if self.idle.load(Ordering::Relaxed) {
            self.called.notify_one();
        }
        Ok(Sent::new(answer, Some((lane.clone(), id))))
    }

    fn call_lanes(&self) -> u32 {
        u32::try_from(self.lanes.len() - 1).unwrap_or(1)
    }

    /// Ends the link. Pending calls fail with `Unknown` if they were written, otherwise with `Unavailable`.
    pub(super) fn close(&self, why: &str) {
        let what = format!("link to {} at {}: {why}", self.to.node, self.to.addr);
        if self.failed.set((self.clock.boottime(), what)).is_err() {
            return;
        }
        self.ended.cancel();
        for lane in &self.lanes {
            for (waiter, written) in lane.with(super::lane::LaneState::close) {
                let why = format!("link to {}: {why}", self.to.node);
                let kind = match written {
                    Written::No => ErrorKind::Unavailable { what: why },
                    Written::Maybe => ErrorKind::Unknown { why },
                };
                drop(waiter.send(Err(PlatformError::new(kind).into())));
            }
        }
        if let Some(t) = self.transport.upgrade() {
            t.counters.links_closed.fetch_add(1, Ordering::Relaxed);
            t.prober.suspect(&self.to.addr);
            tracing::debug!(node = %self.to.node, addr = self.to.addr, why, "a link has ended");
        }
    }

    /// The link's task: handshake, then pings, deadlines and answers until it ends.
    async fn run(guard: CloseOnDrop, dial: Dial) {
        let link = &guard.0;
        let why = tokio::select! {
            () = link.ended.cancelled() => return,
            why = link.connection(dial) => why,
            () = link.ticking() => return,
        };
        link.close(&why);
    }

    /// Connects and keeps the control lane; returns why it ended.
    async fn connection(self: &Arc<Self>, dial: Dial) -> String {
        let open = async {
            let control = dial.connect(&self.to.addr).await.map_err(|e| e.to_string())?;
            self.open(control, dial).await
        };
        // Calls wait for the handshake, which hardly has a chance while the probes fail.
        let failing = self.transport.upgrade().filter(|t| t.prober.is_failing(&self.to.addr));
        let limit = failing.and_then(|t| t.prober.period()).map_or(HANDSHAKE, |round| round.min(HANDSHAKE));
        match tokio::time::timeout(limit, open).await {
            Ok(Ok((stream, bound))) => self.control(stream, bound).await,
            Ok(Err(why)) => why,
            Err(_) => format!("no handshake within {limit:?}"),
        }
    }

    async fn ticking(&self) {
        loop {
            self.tick();
            if !self.is_waited_on() {
                self.idle.store(true, Ordering::Relaxed);
                // Check again. The lane's lock ensures that we see an earlier call, and a later call sees `idle`.
                if !self.is_waited_on() {
                    self.called.notified().await;
                }
                self.idle.store(false, Ordering::Relaxed);
            }
            tokio::time::sleep(TICK).await;
        }
    }

    fn is_waited_on(&self) -> bool {
        self.lanes.iter().any(|lane| lane.look(super::lane::LaneState::waiting) > 0)
    }

    /// Opens the control lane, lets both sides bound each other's clock, then opens the call lanes.
    async fn open(self: &Arc<Self>, channel: Channel, dial: Dial) -> Result<(Frames, ClockBound), String> {
        let Opened { stream: mut control, first: mut frame, hello } = self.open_control_lane(channel).await?;
        let mut bound = ClockBound::default();
        // Our ping follows our pong, so the listener's pong proves that both clocks are bounded (R15).
        loop {
            let asked = !frame.head.pings.is_empty();
            self.heard_control(frame, &mut bound);
            if bound.heard().is_some() {
                break;
            }
            if asked {
                self.ping(&mut bound);
            }
            frame = self.next_frame(0, &mut control).await?;
        }
        let transport = self.transport.upgrade().ok_or("this node is shutting down")?;
        let mut opening = std::pin::pin!(self.open_call_lanes(&transport, dial, &hello));
        let lanes = loop {
            tokio::select! {
                lanes = &mut opening => break lanes?,
                // The listener bounds our clock meanwhile, too.
                frame = self.next_frame(0, &mut control) => self.heard_control(frame?, &mut bound),
            }
        };
        // Grant credit only once all lanes are open: calls written by a half-open link would be lost with it. A first
        // frame may carry more than the hello.
        self.lanes[0].with(|state| state.add_credit(hello.credit));
        for (n, Opened { stream, first, hello }) in (1..).zip(lanes) {
            self.lanes[n].with(|state| state.add_credit(hello.credit));
            self.answered(n, first)?;
            transport
                .world
                .spawner
                .spawn("peer lane", Box::pin(Self::answers(CloseOnDrop(self.clone()), n, stream)));
        }
        Ok((control, bound))
    }

    /// Opens the call lanes on the grains' threads, so a caller wakes no other thread and concurrent calls share a
    /// frame. The control lane stays on the I/O threads, where no turn can block it.
    async fn open_call_lanes(
        self: &Arc<Self>,
        transport: &Arc<Transport>,
        dial: Dial,
        control: &wire::Hello,
    ) -> Result<Vec<Opened>, String> {
        self.lanes[1..].iter().for_each(|lane| lane.with(|state| state.set_link(control.link)));
        let (opened, heard) = oneshot::channel();
        let (link, spawner) = (self.clone(), transport.world.spawner.clone());
        let open = async move {
            let lanes = (1..link.lanes.len()).map(|lane| link.dial_lane(&dial, &*spawner, lane));
            let open = futures::future::try_join_all(lanes);
            // If the receiver is gone, dropping the result closes the lanes.
            let _ = opened.send(tokio::time::timeout(HANDSHAKE, open).await);
        };
        transport.world.spawner.spawn("peer lanes", Box::pin(open));
        match heard.await {
            Ok(Ok(lanes)) => lanes,
            Ok(Err(_)) => Err(format!("no call lanes within {HANDSHAKE:?}")),
            Err(_) => Err("the task that opens call lanes has ended".into()),
        }
    }

    /// Opens one lane on a connection of its own.
    async fn dial_lane(&self, dial: &Dial, spawner: &dyn Spawner, lane: usize) -> Result<Opened, String> {
        let (from, mut to) = dial.halves(&self.to.addr).await.map_err(|e| e.to_string())?;
        to.write_all(framed::PREFACE).await.map_err(|e| e.to_string())?;
        let frames = Writer::new(self.lanes[lane].clone());
        spawner
            .spawn("peer lane writer", Box::pin(framed::write_until_ended(frames, to, self.ended.clone())));
        self.read_hello(lane, Frames::Framed(framed::Reader::new(from))).await
    }

    /// Opens the control lane, a gRPC stream.
    async fn open_control_lane(&self, channel: Channel) -> Result<Opened, String> {
        let mut client = PeerClient::new(channel)
            .max_decoding_message_size(FRAME_LIMIT)
            .max_encoding_message_size(FRAME_LIMIT);
        let answer = client.lane(Writer::new(self.lanes[0].clone())).await;
        let stream = answer.map_err(|s| format!("refused: {}", cut(s.message())))?.into_inner();
        self.read_hello(0, Frames::Grpc(stream)).await
    }

    /// Reads the first frame of a lane, with the listener's hello in it.
    async fn read_hello(&self, lane: usize, mut stream: Frames) -> Result<Opened, String> {
        let mut first = self.next_frame(lane, &mut stream).await?;
        let hello = first.head.hello.take().ok_or("the listener did not say hello")?;
        if let Some(refused) = hello.refused {
            let why = format!("refused: {}", cut(&refused.text));
            if let Some(t) = self.transport.upgrade() {
                t.log_refusal(&format!("{} at {}", self.to.node, self.to.addr), &why);
                if hello.node != self.to.node.0 {
                    t.world.net.book().wrong(&self.to.addr);
                }
            }
            return Err(why);
        }
        Ok(Opened { stream, first, hello })
    }

    /// Reads one call lane's answers until it ends.
    async fn answers(guard: CloseOnDrop, lane: usize, mut stream: Frames) {
        let link = &guard.0;
        let mut heard = link.clock.boottime();
        let mut pings = tokio::time::interval(link.patience / 3);
        let why = loop {
            tokio::select! {
                // Read before checking for silence: this node itself may have been paused.
                biased;
                () = link.ended.cancelled() => return,
                frame = link.next_frame(lane, &mut stream) => match frame {
                    Ok(frame) => {
                        heard = link.clock.boottime();
                        if let Err(why) = link.answered(lane, frame) {
                            break why;
                        }
                    }
                    Err(why) => break why,
                },
                _ = pings.tick() => {
                    let Some(left) = link.patience.checked_sub(link.clock.boottime().since(heard)) else {
                        break link.stalled(lane);
                    };
                    pings.reset_after(pings.period().min(left + TICK));
                    link.lanes[lane].with(|state| state.ping(0));
                }
            }
        };
        link.close(&why);
    }

    /// Hands a frame's answers to their waiters. Fails if the frame is malformed.
    fn answered(&self, lane: usize, frame: Frame) -> Result<(), String> {
        if frame.head.farewell() == wire::Farewell::Asked {
            for waiter in self.lanes[lane].with(super::lane::LaneState::receive_farewell) {
                drop(waiter.send(Err(PlatformError::new(PEER_LEAVING).into())));
            }
        }
        let answers: Result<Vec<_>, _> = frame.replies.map(read_reply).collect();
        let answers = answers.map_err(|e| format!("sent an answer that is none: {e}"))?;
        let waiters: Vec<_> = self.lanes[lane].with(|state| {
            state.add_credit(frame.head.credit);
            answers.iter().map(|(id, _)| state.answered(*id)).collect()
        });
        for (waiter, (_, outcome)) in waiters.into_iter().zip(answers) {
            let Some(waiter) = waiter else {
                if let Some(t) = self.transport.upgrade() {
                    t.counters.late_replies.fetch_add(1, Ordering::Relaxed);
                }
                continue;
            };
            drop(waiter.send(outcome.unwrap_or_else(|e| {
                let why = format!("{} sent an answer that cannot be read: {e}", self.to.node);
                Err(PlatformError::new(ErrorKind::Unknown { why }).into())
            })));
        }
        Ok(())
    }

    /// The next frame of a lane, or why there is none.
    async fn next_frame(&self, lane: usize, stream: &mut Frames) -> Result<Frame, String> {
        match stream.message().await {
            Ok(Some(frame)) => {
                self.lanes[lane].count_received(&frame);
                Ok(frame)
            }
            Ok(None) => Err("closed by the peer".into()),
            Err(status) => Err(format!("lost: {}", status.message())),
        }
    }

    /// Fails overdue calls, and wakes a frozen writer to check its session again.
    fn tick(&self) {
        let now = self.clock.boottime();
        for lane in &self.lanes[1..] {
            for (waiter, written) in lane.with(|state| state.expire(now)) {
                let kind = match written {
                    Written::No => {
                        ErrorKind::DeadlineExceeded { blocker: Some(format!("the link to {}", self.to.node)) }
                    }
                    Written::Maybe => {
                        ErrorKind::Unknown { why: format!("no answer from {} in time", self.to.node) }
                    }
                };
                drop(waiter.send(Err(PlatformError::new(kind).into())));
            }
        }
    }
}

/// Closes the link when one of its tasks is dropped, even unstarted. Otherwise its callers would wait for ever.
struct CloseOnDrop(Arc<Link>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close("the task of a lane has ended");
    }
}

impl Places for Lane<Waiter> {
    fn give_back(&self, id: u64) {
        drop(self.with(|state| state.hang_up(id)));
    }
}
