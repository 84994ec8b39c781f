//! The nodes a client may ask, which of them to ask next, and whether a request that failed was sent.

use std::{
    error::Error,
    sync::atomic::{AtomicU32, AtomicUsize, Ordering},
};

pub use millet_core::address::is_loopback;
use tonic::{Status, transport::Channel};

use crate::connect::NotAccepted;

/// After a failed connect an endpoint is passed over this many times while others are there: no clock is
/// needed, and a busy client tries again sooner than an idle one.
const PASSES: u32 = 64;

/// One address with its connection, which is made on first use and again when lost.
pub(crate) struct Endpoint {
    pub(crate) address: String,
    pub(crate) channel: Channel,
    /// In plaintext to another machine: no token goes there.
    pub(crate) is_exposed: bool,
    passes: AtomicU32,
}

impl Endpoint {
    pub(crate) fn new(address: String, channel: Channel) -> Self {
        Self { address, channel, is_exposed: false, passes: AtomicU32::new(0) }
    }
    pub(crate) fn failed(&self) {
        self.passes.store(PASSES, Ordering::Relaxed);
    }
    pub(crate) fn answered(&self) {
        if self.passes.load(Ordering::Relaxed) != 0 {
            self.passes.store(0, Ordering::Relaxed);
        }
    }
    fn is_passed_over(&self) -> bool {
        self.passes.try_update(Ordering::Relaxed, Ordering::Relaxed, |n| n.checked_sub(1)).is_ok()
    }
}

/// All endpoints, asked in turn.
pub(crate) struct Endpoints {
    all: Vec<Endpoint>,
    next: AtomicUsize,
}

impl Endpoints {
    pub(crate) fn new(all: Vec<Endpoint>) -> Self {
        Self { all, next: AtomicUsize::new(0) }
    }

    /// The address of one where a token could be read on the way.
    pub(crate) fn exposed(&self) -> Option<&str> {
        self.all.iter().find(|endpoint| endpoint.is_exposed).map(|endpoint| endpoint.address.as_str())
    }

    /// Where the next call starts.
    pub(crate) fn start(&self) -> usize {
        self.next.fetch_add(1, Ordering::Relaxed)
    }

    /// Every endpoint once: those that connect first, from `start` on, then the others.
    pub(crate) fn order(&self, start: usize) -> impl Iterator<Item = &Endpoint> {
        let turn = move |i| &self.all[(start.wrapping_add(i)) % self.all.len()];
        let first = (0..self.all.len()).position(|i| !turn(i).is_passed_over()).unwrap_or(0);
        (0..self.all.len()).map(move |i| turn((first + i) % self.all.len()))
    }
}

/// Whether the server ended the connection in good order without this request: h2 gives this error to
/// streams above the last id that GOAWAY names, which were not and will not be acted upon (RFC 9113,
/// section 6.8), and to requests it no longer writes; a stream that was cut off later has an error of I/O.
fn is_goodbye(error: &h2::Error) -> bool {
    error.is_go_away() && error.is_remote() && error.reason() == Some(h2::Reason::NO_ERROR)
}

/// Whether the other side has ended a connection in plaintext because its port speaks TLS. Nodes say so with a reason of
/// HTTP/2 that is there for this.
pub fn wants_tls(status: &Status) -> bool {
    let mut source = status.source();
    while let Some(error) = source {
        if let Some(h2) = error.downcast_ref::<h2::Error>() {
            return h2.is_remote() && h2.reason() == Some(h2::Reason::INADEQUATE_SECURITY);
        }
        source = error.source();
    }
    false
}

/// Why a request surely never reached a server.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Unsent {
    /// The connection was closed before it was written, or the server said goodbye without it. Another connection to
    /// the same address may be taken, behind a load balancer by another node.
    Closed,
    /// Nobody takes a connection, or the server refused the stream unread.
    Refused,
}

/// Whether a failed request surely never reached a server, and why.
pub(crate) fn never_sent(status: &Status) -> Option<Unsent> {
    let mut source = status.source();
    while let Some(error) = source {
        if error.is::<tonic::ConnectError>() {
            let was_closed = error.source().is_some_and(|cause| cause.is::<NotAccepted>());
            return Some(if was_closed { Unsent::Closed } else { Unsent::Refused });
        }
        if error.downcast_ref::<hyper::Error>().is_some_and(hyper::Error::is_canceled) {
            return Some(Unsent::Closed);
        }
        if let Some(h2) = error.downcast_ref::<h2::Error>() {
            let is_refused = h2.reason() == Some(h2::Reason::REFUSED_STREAM);
            return if is_goodbye(h2) { Some(Unsent::Closed) } else { is_refused.then_some(Unsent::Refused) };
        }
        source = error.source();
    }
    None
}
