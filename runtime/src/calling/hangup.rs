//! Tells the owner of a grain that a call's caller has gone (W14). Only calls of cancellable types have this.

use std::{
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicU8, Ordering},
    },
};

use tokio::sync::Notify;

const WAITS: u8 = 0;
const GONE: u8 = 1;
/// The caller waits by other means, of which this knows nothing.
const RELAYED: u8 = 2;

/// Travels with the call.
#[derive(Default)]
pub(crate) struct Hangup {
    state: AtomicU8,
    changed: Notify,
}

/// Held by whatever waits for the answer on this node: a future, or a connection.
pub(crate) struct Presence(Arc<Hangup>);

impl Hangup {
    pub(crate) fn new() -> (Arc<Self>, Presence) {
        let hangup = Arc::<Self>::default();
        (hangup.clone(), Presence(hangup))
    }

    pub(crate) fn is_gone(&self) -> bool {
        self.state.load(Ordering::Acquire) == GONE
    }

    /// From now on, the end of the [`Presence`] means nothing.
    pub(crate) fn note_relayed(&self) {
        self.leave_waiting(RELAYED);
    }

    pub(crate) async fn gone(&self) {
        let mut changed = pin!(self.changed.notified());
        changed.as_mut().enable();
        if !self.is_gone() {
            changed.await;
        }
    }

    fn leave_waiting(&self, state: u8) -> bool {
        self.state.compare_exchange(WAITS, state, Ordering::AcqRel, Ordering::Acquire).is_ok()
    }
}

impl Drop for Presence {
    fn drop(&mut self) {
        if self.0.leave_waiting(GONE) {
            self.0.changed.notify_waiters();
        }
    }
}
