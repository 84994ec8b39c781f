//! Evicts the longest idle TLS handshake at the handshake limit, so that idle connections cannot lock others out.

use std::{
    collections::BTreeMap,
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll, Waker},
};

use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, ReadBuf},
    sync::Notify,
};

/// The handshakes that wait for bytes from their client, longest idle first.
#[derive(Default)]
pub struct IdleHandshakes(Mutex<Inner>);

#[derive(Default)]
struct Inner {
    last: u64,
    waiting: BTreeMap<u64, Arc<Handshake>>,
    /// The number of evictions that are requested but not yet settled.
    evicting: usize,
    /// Woken when an eviction is settled or a handshake becomes idle.
    waker: Option<Waker>,
}

impl Inner {
    fn request_eviction(&mut self) -> bool {
        let Some((idle_period, handshake)) = self.waiting.pop_first() else { return false };
        self.evicting += 1;
        handshake.evicted_period.store(idle_period, Ordering::Release);
        handshake.eviction.notify_one();
        true
    }

    fn changed(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

#[derive(Default)]
pub struct Handshake {
    /// The number of the current idle period; 0: not idle.
    idle_period: AtomicU64,
    /// The idle period for which eviction was requested; 0: none.
    evicted_period: AtomicU64,
    eviction: Notify,
}

impl IdleHandshakes {
    /// Asks the longest idle handshake to end. If none is idle, returns false and wakes `waker` when one is.
    pub fn evict_idlest(&self, waker: &Waker) -> bool {
        let mut inner = self.0.lock();
        let is_requested = inner.request_eviction();
        if !is_requested {
            inner.waker = Some(waker.clone());
        }
        is_requested
    }

    /// Requests an eviction unless one is pending. Wakes `waker` at the next change.
    pub fn ensure_eviction(&self, waker: &Waker) {
        let mut inner = self.0.lock();
        if inner.evicting == 0 {
            inner.request_eviction();
        }
        inner.waker = Some(waker.clone());
    }

    fn begin_idle(&self, handshake: &Arc<Handshake>) {
        let mut inner = self.0.lock();
        inner.last += 1;
        let idle_period = inner.last;
        handshake.idle_period.store(idle_period, Ordering::Release);
        inner.waiting.insert(idle_period, handshake.clone());
        inner.changed();
    }

    fn end_idle(&self, handshake: &Handshake) {
        let idle_period = handshake.idle_period.swap(0, Ordering::AcqRel);
        self.0.lock().waiting.remove(&idle_period);
    }

    /// Clears a pending eviction request. Returns the idle period that it was for, or 0.
    fn settle_eviction(&self, handshake: &Handshake) -> u64 {
        let evicted_period = handshake.evicted_period.swap(0, Ordering::AcqRel);
        if evicted_period != 0 {
            let mut inner = self.0.lock();
            inner.evicting -= 1;
            inner.changed();
        }
        evicted_period
    }

    /// Returns when this handshake is evicted. A handshake that has read bytes since it was chosen stays, so that a
    /// client is not evicted because this node was too busy to read.
    pub async fn evicted(&self, handshake: &Handshake) {
        loop {
            handshake.eviction.notified().await;
            let idle_period = handshake.idle_period.load(Ordering::Acquire);
            if self.settle_eviction(handshake) == idle_period && idle_period != 0 {
                return;
            }
        }
    }
}

/// A stream that counts as idle whenever a read is pending, until its handshake is done.
pub struct Tracked<S> {
    pub(super) stream: S,
    within: Option<(Arc<IdleHandshakes>, Arc<Handshake>)>,
}

impl<S> Tracked<S> {
    /// The stream starts as idle.
    pub fn new(stream: S, all: Arc<IdleHandshakes>) -> (Self, Arc<Handshake>) {
        let handshake = Arc::<Handshake>::default();
        all.begin_idle(&handshake);
        (Self { stream, within: Some((all, handshake.clone())) }, handshake)
    }

    /// Ends the tracking once the handshake is done.
    pub fn stop_tracking(&mut self) {
        if let Some((all, handshake)) = self.within.take() {
            all.end_idle(&handshake);
            all.settle_eviction(&handshake);
        }
    }
}

impl<S> Drop for Tracked<S> {
    fn drop(&mut self) {
        self.stop_tracking();
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Tracked<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.stream).poll_read(cx, buf);
        if let Some((all, handshake)) = &self.within {
            match (read.is_pending(), handshake.idle_period.load(Ordering::Acquire)) {
                (true, 0) => all.begin_idle(handshake),
                (false, 1..) => all.end_idle(handshake),
                _ => {}
            }
        }
        read
    }
}
