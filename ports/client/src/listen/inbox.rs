//! How other tasks reach a connection: they wake it, leave it an order, or borrow it while its task waits.

use std::{
    hint::black_box,
    net::{IpAddr, SocketAddr},
    pin::Pin,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
};

use futures::task::AtomicWaker;
use millet_core::BootTime;
use parking_lot::Mutex;
use tokio::{sync::oneshot, time::Sleep};

use crate::{
    Reason,
    connection_id::Stage,
    link::Now,
    protocol::{Later, NotTaken, Ordered},
};

/// The most orders that wait for one connection. Further ones are dropped, and their senders retry.
const ORDERS: usize = 1024;

pub(super) enum Input {
    Order(Box<Ordered>, oneshot::Sender<Stage>),
    Later(Box<Later>, oneshot::Sender<Result<(), NotTaken>>),
    Move { is_leaving: bool },
    Close(Reason),
    CheckBan,
}

/// A connection as its inbox holds it. The connection's parts use the inbox, so this module does not name its type.
pub(super) trait Driver: Send {
    /// Does all that is due. Only its own task calls this.
    fn poll(&mut self, cx: &mut Context<'_>, timer: Pin<&mut Sleep>) -> Poll<()>;

    /// Reads the memory that `prepare` and `send` will need, and changes nothing. See [`Inbox::prefetch`].
    fn prefetch(&self, now: Now);

    /// Makes a write of the rooms' new messages while the task waits. False if the task must do the rest.
    fn prepare(&mut self, now: Now) -> bool;

    /// Sends that write, unless the task has done so meanwhile. False if the task must do the rest.
    fn send(&mut self, now: Now) -> bool;
}

pub(super) struct Inbox {
    pub(super) waker: AtomicWaker,
    /// The connection, while its task lives. Only that task waits for this lock, and it holds no other lock then.
    pub(super) connection: Mutex<Option<Box<dyn Driver>>>,
    /// It is in the batch of a fan-out.
    is_queued: AtomicBool,
    /// `None` once the connection has ended.
    inputs: Mutex<Option<Vec<Input>>>,
    /// Load shedding has chosen it. This is a flag, since a connection that takes no more inputs may still hold bytes.
    is_shed: AtomicBool,
    /// Confirmed pushes wait. This is a flag, since inputs can be dropped.
    is_hinted: AtomicBool,
    /// For operators: who is logged in, from where, since when.
    pub(super) user: OnceLock<Arc<str>>,
    pub(super) from: SocketAddr,
    /// The client's own address, if `from` is a proxy that has named it.
    pub(super) forwarded_for: OnceLock<IpAddr>,
    pub(super) since: BootTime,
}

impl Inbox {
    pub(super) fn new(from: SocketAddr, since: BootTime) -> Self {
        Self {
            waker: AtomicWaker::new(),
            connection: Mutex::new(None),
            is_queued: AtomicBool::new(false),
            inputs: Mutex::new(Some(Vec::new())),
            is_shed: AtomicBool::new(false),
            is_hinted: AtomicBool::new(false),
            user: OnceLock::new(),
            from,
            forwarded_for: OnceLock::new(),
            since,
        }
    }

    pub(super) fn tell(&self, input: Input) {
        match &mut *self.inputs.lock() {
            Some(inputs) if inputs.len() < ORDERS => inputs.push(input),
            Some(_) => {}
            None => input.too_late(),
        }
        self.waker.wake();
    }

    /// Brings it into the processor's cache. The misses of a loop overlap only if it has no atomic write.
    pub(super) fn prefetch(self: &Arc<Self>) {
        let is_locked = self.connection.is_locked() | self.inputs.is_locked();
        black_box((Arc::strong_count(self), self.is_queued.load(Ordering::Relaxed), is_locked));
    }

    /// True if no fan-out has it yet. The caller must then give it to one.
    pub(super) fn enqueue(&self) -> bool {
        !self.is_queued.swap(true, Ordering::SeqCst)
    }

    pub(super) fn dequeue(&self) {
        self.is_queued.store(false, Ordering::SeqCst);
    }

    /// Runs `step` on the connection. Wakes its task if the connection is in use, or if `step` returns false.
    pub(super) fn step_or_wake(&self, step: impl FnOnce(&mut dyn Driver) -> bool) {
        let is_done = self.connection.try_lock().is_some_and(|mut slot| {
            // A panic here drops the connection, as one in its own task does.
            let Some(mut connection) = slot.take() else { return false };
            let is_done = step(&mut *connection);
            *slot = Some(connection);
            is_done
        });
        if !is_done {
            self.waker.wake();
        }
    }

    pub(super) fn has_no_orders(&self) -> bool {
        self.inputs.lock().as_ref().is_some_and(Vec::is_empty)
    }

    pub(super) fn shed(&self) {
        self.is_shed.store(true, Ordering::SeqCst);
        self.waker.wake();
    }

    pub(super) fn is_shed(&self) -> bool {
        self.is_shed.load(Ordering::SeqCst)
    }

    pub(super) fn hint(&self) {
        self.is_hinted.store(true, Ordering::SeqCst);
        self.waker.wake();
    }

    pub(super) fn take_hint(&self) -> bool {
        self.is_hinted.load(Ordering::SeqCst) && self.is_hinted.swap(false, Ordering::SeqCst)
    }

    pub(super) fn take(&self) -> Vec<Input> {
        self.inputs.lock().as_mut().map(std::mem::take).unwrap_or_default()
    }

    pub(super) fn has_ended(&self) -> bool {
        self.inputs.lock().is_none()
    }

    /// None of the connection's calls can start any more.
    pub(super) fn end(&self) {
        let inputs = self.inputs.lock().take();
        inputs.into_iter().flatten().for_each(Input::too_late);
    }
}

impl Input {
    fn too_late(self) {
        let _gave_up = match self {
            Self::Order(_, reply) => reply.send(Stage::Ended).is_err(),
            Self::Later(_, reply) => reply.send(Err(NotTaken::Gone)).is_err(),
            Self::Move { .. } | Self::Close(_) | Self::CheckBan => false,
        };
    }
}
