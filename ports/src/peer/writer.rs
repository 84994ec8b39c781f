//! A lane's sending side: a stream of frames that the connection pulls when it can write. Unless a caller is alone, the
//! writer yields once so that more messages gather. It then packs the queue into a frame.

use std::{
    pin::Pin,
    sync::{Arc, atomic::Ordering},
    task::{Context, Poll},
};

use futures::{Stream, task::AtomicWaker};
use millet_core::{
    SessionLease,
    clock::Clock,
    control::{Point, reached},
};
use millet_proto::{addresses::PeerTraffic, frame::Frame, peer::boot_ms, wire};
use parking_lot::Mutex;

use super::{lane::LaneState, traffic::Counters};

/// A lane's state, shared by its callers, reader and writer.
pub(super) struct Lane<T> {
    state: Mutex<LaneState<T>>,
    writer: AtomicWaker,
    /// Our session. Calls and replies are written only while it is valid (R12).
    lease: Arc<SessionLease>,
    clock: Arc<dyn Clock>,
    number: u32,
    counters: Arc<Counters>,
    /// Of a call lane that this node has dialled. Its gRPC connections count their own bytes.
    peer: Option<Arc<PeerTraffic>>,
}

impl<T> Lane<T> {
    pub(super) fn new(
        hello: wire::Hello,
        lease: Arc<SessionLease>,
        clock: Arc<dyn Clock>,
        counters: Arc<Counters>,
        peer: Option<Arc<PeerTraffic>>,
    ) -> Arc<Self> {
        let (number, state) = (hello.lane, Mutex::new(LaneState::new(hello)));
        Arc::new(Self { state, writer: AtomicWaker::new(), lease, clock, number, counters, peer })
    }

    pub(super) fn count_received(&self, frame: &Frame) {
        let bytes = frame.encoded_len();
        self.counters.received(self.number).add(bytes);
        self.peer.iter().for_each(|peer| _ = peer.received_bytes.fetch_add(bytes as u64, Ordering::Relaxed));
    }

    pub(super) fn look<R>(&self, f: impl FnOnce(&LaneState<T>) -> R) -> R {
        f(&self.state.lock())
    }

    /// Changes the lane's state and wakes the writer if that left something to write.
    pub(super) fn with<R>(&self, f: impl FnOnce(&mut LaneState<T>) -> R) -> R {
        let mut state = self.state.lock();
        let result = f(&mut state);
        let wake = state.has_work() || state.is_closed();
        drop(state);
        if wake {
            self.writer.wake();
        }
        result
    }

    /// As [`Lane::with`], for an `f` that only adds work: wakes only an idle writer. Also returns whether it did.
    pub(super) fn add<R>(&self, f: impl FnOnce(&mut LaneState<T>) -> R) -> (R, bool) {
        let mut state = self.state.lock();
        let knows = state.has_work();
        let result = f(&mut state);
        let wake = !knows && state.has_work();
        drop(state);
        if wake {
            self.writer.wake();
        }
        (result, wake)
    }
}

/// The frames of a lane, in order.
pub(super) struct Writer<T> {
    lane: Arc<Lane<T>>,
    yielded: bool,
}

impl<T> Writer<T> {
    pub(super) fn new(lane: Arc<Lane<T>>) -> Self {
        Self { lane, yielded: false }
    }
}

impl<T> Stream for Writer<T> {
    type Item = Frame;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.lane.writer.register(cx.waker());
        let yielded = std::mem::take(&mut self.yielded);
        let mut state = self.lane.state.lock();
        if state.is_closed() {
            return Poll::Ready(None);
        }
        if !state.has_work() {
            return Poll::Pending;
        }
        if !yielded && state.is_shared() {
            drop(state);
            self.yielded = true;
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        // The exit check of the connection writer: our session, and a clock read made now (R12).
        let now = self.lane.clock.boottime();
        match state.pack(boot_ms(now), self.lane.lease.valid_at(now)) {
            Some(frame) => {
                reached(Point::FrameChecked);
                let bytes = frame.encoded_len();
                self.lane.counters.sent(self.lane.number).add(bytes);
                self.lane
                    .peer
                    .iter()
                    .for_each(|peer| _ = peer.sent_bytes.fetch_add(bytes as u64, Ordering::Relaxed));
                self.lane.counters.calls_sent.fetch_add(frame.calls.len() as u64, Ordering::Relaxed);
                Poll::Ready(Some(frame))
            }
            // Frozen: the lane's driver wakes us every tick until the session is valid or dead (R4).
            None => Poll::Pending,
        }
    }
}
