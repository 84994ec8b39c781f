//! The listener's side of an accepted lane: delivers calls to the runtime in order, and returns the answers on the same
//! lane. Activations own their turns, so only the answers are lost when a lane ends.

use std::{
    pin::pin,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use millet_core::{
    AppError, BootTime, BoxFuture, CallError, Envelope, ErrorKind, Outcome, PlatformError, SessionId,
    SessionLease, limits, wait::yield_once,
};
use millet_directory::Answers;
use millet_proto::{
    call::{self as received, read_call},
    frame::{Frame, Messages},
    peer::Hello,
    wire,
};
use parking_lot::Mutex;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use super::{
    Transport,
    bound::{Bound, ClockBound},
    framed::Frames,
    link::{PING, SILENCE},
    under_way::Call,
    writer::Lane,
};

/// The most calls in flight on one lane, including those with unwritten answers. [`BYTES`] limits their memory.
pub(super) const CREDIT: u32 = 16_384;
/// The most bytes of calls in flight and unwritten answers on one lane. At the limit the lane is not read, so
/// backpressure stops a peer that reads no answers.
const BYTES: usize = 64 * 1024 * 1024;
/// How often a frozen writer is woken to check its session again.
const TICK: Duration = Duration::from_millis(20);

/// The approximate size of a call, a frame of its chain or an entry of its context, without strings.
const CALL: usize = 128;

/// One peer session that sends to us.
pub(super) struct Inbound {
    /// A random id that tells the successive links of one peer session apart.
    pub(super) link: u64,
    pub(super) lease: Arc<SessionLease>,
    pub(super) bound: Mutex<ClockBound>,
    pub(super) ended: CancellationToken,
    /// Its call lanes, until they end; one of each number.
    pub(super) lanes: Mutex<Vec<AcceptedLane>>,
}

#[derive(Clone)]
pub(super) struct AcceptedLane {
    pub(super) number: u32,
    pub(super) lane: Arc<InboundLane>,
    /// Cancelling this ends the lane.
    pub(super) ended: CancellationToken,
    /// The peer waits for no answer on it any more.
    pub(super) done: CancellationToken,
}

type InboundLane = Lane<()>;

impl Inbound {
    /// The session of ours that the peer addresses.
    pub(super) fn ours(&self) -> SessionId {
        self.lease.id()
    }
    /// Asks the peer for no more calls, and waits until it has every answer or is gone.
    pub(super) async fn farewell(&self) {
        let lanes = self.lanes.lock().clone();
        for taken in &lanes {
            taken.lane.with(super::lane::LaneState::ask_farewell);
        }
        for taken in lanes {
            taken.done.cancelled().await;
        }
    }
    pub(super) fn awaits_answers(&self) -> bool {
        let lanes = self.lanes.lock().clone();
        lanes.iter().any(|taken| taken.lane.look(|state| state.under_way.has_grain_call()))
    }
    pub(super) fn close(&self) {
        self.ended.cancel();
    }
}

/// Serves a lane to its end.
pub(super) fn lane_task(
    transport: Arc<Transport>,
    peer: Arc<Inbound>,
    taken: AcceptedLane,
    hello: Hello,
    incoming: Frames,
) -> BoxFuture<'static, ()> {
    let (number, lane, ended) = (taken.number, taken.lane.clone(), taken.ended.clone());
    let (session, done) = (hello.session, taken.done.clone());
    let end = LaneEnd { transport: transport.clone(), peer: peer.clone(), taken, session };
    Box::pin(async move {
        let reader = Reader { transport, peer, lane, done, session };
        let why = tokio::select! {
            () = ended.cancelled() => "the session has ended, or has opened it anew".to_owned(),
            why = async { if number == 0 { reader.control(incoming).await } else { reader.calls(incoming).await } } => why,
        };
        tracing::debug!(peer = %hello.node, lane = number, why, "an inbound lane ended");
        drop(end);
    })
}

/// Closes a lane however its task ends, which notifies the peer and releases a waiting `farewell`.
struct LaneEnd {
    transport: Arc<Transport>,
    peer: Arc<Inbound>,
    taken: AcceptedLane,
    session: SessionId,
}

impl Drop for LaneEnd {
    fn drop(&mut self) {
        let Self { transport, peer, taken, session } = self;
        drop(taken.lane.with(super::lane::LaneState::close));
        taken.done.cancel();
        taken.ended.cancel();
        peer.lanes.lock().retain(|other| !Arc::ptr_eq(&other.lane, &taken.lane));
        if taken.number == 0 {
            peer.close();
            let mut inbound = transport.inbound.lock();
            if inbound.get(session).is_some_and(|p| Arc::ptr_eq(p, peer)) {
                inbound.remove(session);
            }
        }
    }
}

/// Reads one inbound lane; returns why it ended.
struct Reader {
    transport: Arc<Transport>,
    peer: Arc<Inbound>,
    lane: Arc<InboundLane>,
    /// The peer waits for no answer on this lane any more.
    done: CancellationToken,
    session: SessionId,
}

/// Converts a call's deadline to our clock. Fails if the call is invalid or overdue, or the bound is missing.
fn checked(call: received::Call, bound: Option<Bound>, now: BootTime) -> Result<Envelope, ErrorKind> {
    let Some(bound) = bound else {
        let what = "the clocks of two nodes are not bounded by a fresh ping".into();
        return Err(ErrorKind::Unavailable { what });
    };
    let deadline = bound.local_deadline(call.deadline_ms);
    let envelope = Envelope { deadline, ..call.envelope? };
    if deadline <= now {
        return Err(ErrorKind::DeadlineExceeded { blocker: Some("the link".into()) });
    }
    Ok(envelope)
}

/// Estimates a call's memory until it is answered: its encoded bytes and its decoded parts.
fn held(bytes: usize, call: &received::Call) -> usize {
    let parts = call.envelope.as_ref().map_or(0, |e| e.chain.frames().len() + e.context.len());
    bytes + CALL * (1 + parts)
}

impl Reader {
    async fn control(&self, mut incoming: Frames) -> String {
        let mut pings = tokio::time::interval(PING);
        let opened = self.transport.world.clock.boottime();
        loop {
            tokio::select! {
                frame = incoming.message() => match frame {
                    Ok(Some(frame)) => {
                        self.lane.count_received(&frame);
                        let mut bound = self.peer.bound.lock();
                        for pong in &frame.head.pongs {
                            bound.pong(pong.nonce, pong.now_ms);
                        }
                        drop(bound);
                        self.lane.with(|state| frame.head.pings.iter().for_each(|p| state.pong(p.nonce)));
                    }
                    Ok(None) => return "closed by the peer".into(),
                    Err(status) => return format!("lost: {}", status.message()),
                },
                _ = pings.tick() => {
                    let now = self.transport.world.clock.boottime();
                    let (nonce, heard) = {
                        let mut bound = self.peer.bound.lock();
                        (bound.ping(now), bound.heard())
                    };
                    if now.since(heard.unwrap_or(opened)) > SILENCE {
                        return format!("no answer to pings for {SILENCE:?}");
                    }
                    if let Some(nonce) = nonce {
                        self.lane.with(|state| state.ping(nonce));
                    }
                }
            }
        }
    }

    async fn calls(&self, mut incoming: Frames) -> String {
        let (mut ticks, mut keepalives) = (tokio::time::interval(TICK), tokio::time::interval(PING));
        // These timers may go unpolled for hours. They must not catch up in a burst.
        keepalives.set_missed_tick_behavior(MissedTickBehavior::Delay);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let now = || self.transport.world.clock.boottime();
        let (mut deadline, left) = self.next_deadline(now());
        let (mut look, mut before) = (pin!(tokio::time::sleep(left)), BootTime::default());
        loop {
            let kept = self.lane.look(super::lane::LaneState::kept_bytes);
            let is_full = kept >= BYTES;
            tokio::select! {
                frame = incoming.message(), if !is_full => match frame {
                    Ok(Some(frame)) => {
                        let waiting = || self.lane.look(|state| state.under_way.len());
                        let was_idle = waiting() == 0;
                        if let Err(why) = self.frame(frame) {
                            return why;
                        }
                        let now = now();
                        let (next, left) = self.next_deadline(now);
                        if next < deadline {
                            deadline = next;
                            look.set(tokio::time::sleep(left));
                        }
                        // A tell is never alone: its sender does not wait, so another may be ready to read.
                        let is_alone = was_idle && waiting() == 1;
                        // Yield, so that turns run before further frames. That also wakes another worker: this one may
                        // be the only one that polls the sockets, and the turn may be long.
                        if !is_alone || !self.transport.wakeup.covers(now, before) {
                            yield_once().await;
                        }
                        before = now;
                    }
                    Ok(None) => return "closed by the peer".into(),
                    Err(status) => return format!("lost: {}", status.message()),
                },
                () = &mut look => {
                    self.end_overdue();
                    let (next, left) = self.next_deadline(now());
                    deadline = next;
                    look.set(tokio::time::sleep(left));
                }
                // Checks a full or frozen lane again.
                _ = ticks.tick(), if kept > 0 => self.lane.with(|_| ()),
                // The peer's pings are queued behind unread calls, so send pongs unasked.
                _ = keepalives.tick(), if is_full => self.lane.with(|state| state.pong(0)),
            }
        }
    }

    fn frame(&self, frame: Frame) -> Result<(), String> {
        self.lane.count_received(&frame);
        if self.transport.identity().is_none_or(|i| i.has_ended(self.session)) {
            self.transport.counters.frames_from_ended.fetch_add(1, Ordering::Relaxed);
            return Err(format!("session {} has ended", self.session));
        }
        if frame.head.farewell() == wire::Farewell::Done {
            self.done.cancel();
        }
        if !frame.head.pings.is_empty() {
            self.lane.with(|state| frame.head.pings.iter().for_each(|p| state.pong(p.nonce)));
        }
        if !frame.head.abandoned.is_empty() {
            self.lane.with(|state| frame.head.abandoned.iter().for_each(|id| state.under_way.hang_up(*id)));
        }
        if frame.calls.is_empty() { Ok(()) } else { self.take(frame.calls) }
    }

    /// Gives the calls of a frame to the runtime, in the order they were sent.
    fn take(&self, calls: Messages) -> Result<(), String> {
        self.transport.counters.calls_taken.fetch_add(calls.len() as u64, Ordering::Relaxed);
        let now = self.transport.world.clock.boottime();
        let bound = self.peer.bound.lock().at(now);
        let mut read = Vec::with_capacity(calls.len());
        for bytes in calls {
            let len = bytes.len();
            let call =
                read_call(bytes, self.session).map_err(|e| format!("sent a call that is none: {e}"))?;
            let (id, held) = (call.id, held(len, &call));
            read.push((id, held, checked(call, bound, now)));
        }
        let residents = self.transport.residents();
        let mut taken = Vec::with_capacity(read.len());
        self.lane.with(|state| {
            if state.under_way.len() + state.unwritten_replies() + read.len() > CREDIT as usize {
                return Err(format!("more than {CREDIT} calls in flight"));
            }
            for (id, held, call) in read {
                match call {
                    Ok(envelope) => {
                        let (grain, deadline) = (envelope.target.clone(), envelope.deadline);
                        if !state.under_way.begin(id, Call { grain, deadline, since: now, held }) {
                            return Err(format!("sent two calls with the id {id}"));
                        }
                        taken.push((id, envelope));
                    }
                    Err(kind) => state.reply(id, Err(PlatformError::new(kind).into())),
                }
            }
            Ok(())
        })?;
        let Some(residents) = residents else {
            let kind = || ErrorKind::Unavailable { what: "this node is starting or stopping".into() };
            taken.iter().for_each(|(id, _)| self.lane.refuse(*id, kind()));
            return Ok(());
        };
        residents.deliver(taken, &(self.lane.clone() as Arc<dyn Answers>));
        Ok(())
    }

    /// When to check for overdue calls next, and the time until then.
    fn next_deadline(&self, now: BootTime) -> (BootTime, Duration) {
        let next = self.lane.look(|state| state.under_way.earliest()).min(now.after(PING));
        (next, next.since(now))
    }

    /// Answers overdue calls. The blocker is looked up before checking that the call is still unanswered, so a turn
    /// that ends meanwhile is reported as having run (R13).
    fn end_overdue(&self) {
        let now = self.transport.world.clock.boottime();
        let Some(residents) = self.transport.residents() else { return };
        let late = self.lane.with(|state| state.under_way.overdue(now));
        for (id, grain, since) in late {
            self.lane.refuse(id, residents.overdue(&grain, since));
        }
    }
}

impl Answers for InboundLane {
    fn answer(&self, id: u64, outcome: Outcome) -> bool {
        self.add(|state| state.answer(id, within_limit(outcome))).1
    }

    fn keep_while_waiting(&self, id: u64, presence: Box<dyn Send>) -> bool {
        self.add(|state| state.under_way.keep(id, presence));
        true
    }
}

impl InboundLane {
    fn refuse(&self, id: u64, kind: ErrorKind) {
        self.answer(id, Err(PlatformError::new(kind).into()));
    }
}

/// Replaces an oversized outcome by an error.
fn within_limit(outcome: Outcome) -> Outcome {
    let size = match &outcome {
        Ok(b) | Err(CallError::App(AppError::Encoded(b))) => b.len(),
        Err(CallError::App(AppError::Refusal(r))) => r.details.len() + r.message.len(),
        Err(CallError::Platform(_)) => 0,
    };
    if size <= limits::MESSAGE_BYTES {
        return outcome;
    }
    // `Unknown`, because the turn ran.
    let why = format!("a result of {size} bytes is over the limit of {} bytes", limits::MESSAGE_BYTES);
    Err(PlatformError::new(ErrorKind::Unknown { why }).into())
}
