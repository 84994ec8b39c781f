//! The answer to a tell in wire form. It is confirmed only under its grain's lease. A node that forwarded tells without
//! one would race the sender's later tells (see `outbox`).

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use bytes::Bytes;
use millet_core::{GrainId, PlatformError};
use parking_lot::Mutex;

use super::wire_reply::WireReply;
use crate::deps::Deps;

pub(crate) struct Receipt {
    /// `None` once it is answered.
    reply: Mutex<Option<WireReply>>,
    /// It comes from a peer, which may have earlier tells here, which this node forwards.
    may_overtake: bool,
    /// An activation answers it, when its claim is decided.
    is_deferred: AtomicBool,
}

impl Receipt {
    pub(crate) fn new(reply: WireReply, may_overtake: bool) -> Self {
        Self { reply: Mutex::new(Some(reply)), may_overtake, is_deferred: AtomicBool::new(false) }
    }

    pub(crate) fn defer(&self) {
        self.is_deferred.store(true, Ordering::Release);
    }

    pub(crate) fn is_deferred(&self) -> bool {
        self.is_deferred.load(Ordering::Acquire)
    }

    pub(crate) fn confirm(&self) {
        let reply = self.reply.lock().take();
        reply.into_iter().for_each(|reply| reply.send(Ok(Bytes::new())));
    }

    /// Gives the tell back to its sender. False if it was confirmed.
    pub(crate) fn refuse(&self, deps: &Arc<Deps>, grain: &GrainId, error: &PlatformError) -> bool {
        let Some(reply) = self.reply.lock().take() else { return false };
        let (is_resent, error) = (error.kind().is_followed(), error.clone());
        let answer = move || reply.send(Err(error.into()));
        if self.may_overtake && is_resent {
            deps.after_forwarded(grain, Box::new(answer));
        } else {
            answer();
        }
        true
    }
}
