//! What the directory asks of the transport between nodes.

use std::{
    future::Future,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use millet_core::{Envelope, ErrorKind, NodeId, Outcome, PlatformError, SessionId};
use tokio::sync::oneshot;

/// A node that can be sent to: one session of one node, at an address.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct PeerId {
    /// The id of the node.
    pub node: NodeId,
    /// The session that must be behind the connection: checked in the hello, so that a message never
    /// reaches another incarnation (R12).
    pub session: SessionId,
    /// Where the node listens for other nodes, `host:port`.
    pub addr: String,
}

/// Sends envelopes to other nodes.
pub trait Peers: Send + Sync + 'static {
    /// Sends the envelope, which is read before this returns; the future waits for its outcome, at the latest
    /// until its deadline.
    ///
    /// Errors of the transport name no grain, those of the callee do. `Unavailable` that names none and
    /// `Overloaded` mean that it was not sent; a lost link after sending is `Unknown`; the end of the peer's
    /// session ends the call at once (R26).
    ///
    /// Cancel safety: dropping the future abandons the reply.
    fn call(&self, to: &PeerId, envelope: &Envelope) -> Sent;
    /// Tells the transport that a session has ended: its connections close, whatever is parked on them
    /// ends, nothing from it is accepted any more (G1c).
    fn session_ended(&self, session: SessionId);
    /// Whether the peer at this address has answered no probe for a TTL (N3).
    fn is_failing(&self, _addr: &str) -> bool {
        false
    }
}

/// A call on its way to a peer: waits for its outcome. Every call between nodes has one, so it is no boxed future.
pub struct Sent {
    answer: Result<oneshot::Receiver<Outcome>, Option<PlatformError>>,
    /// The table of pending calls that has this call, and its id there.
    place: Option<(Arc<dyn Places>, u64)>,
}

/// A table of pending calls.
pub trait Places: Send + Sync {
    /// Removes a call whose caller has stopped waiting.
    fn give_back(&self, id: u64);
}

impl Sent {
    /// A call whose outcome comes through `answer`; if it is dropped before that, its place is given back.
    pub fn new(answer: oneshot::Receiver<Outcome>, place: Option<(Arc<dyn Places>, u64)>) -> Self {
        Self { answer: Ok(answer), place }
    }

    /// A call that did not leave.
    pub fn refused(error: PlatformError) -> Self {
        Self { answer: Err(Some(error)), place: None }
    }
}

impl Future for Sent {
    type Output = Outcome;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Outcome> {
        let dropped = || PlatformError::new(ErrorKind::Unknown { why: "the link was dropped".into() });
        let outcome = match &mut self.answer {
            Ok(answer) => ready!(Pin::new(answer).poll(cx)),
            Err(refused) => return Poll::Ready(Err(refused.take().unwrap_or_else(dropped).into())),
        };
        if outcome.is_ok() {
            self.place = None;
        }
        Poll::Ready(outcome.unwrap_or_else(|_| Err(dropped().into())))
    }
}

impl Drop for Sent {
    fn drop(&mut self) {
        if let Some((places, id)) = self.place.take() {
            places.give_back(id);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use bytes::Bytes;
    use futures::FutureExt as _;
    use parking_lot::Mutex;

    use super::*;

    #[derive(Default)]
    struct Given(Mutex<Vec<u64>>);

    impl Places for Given {
        fn give_back(&self, id: u64) {
            self.0.lock().push(id);
        }
    }

    /// An answered call has no place any more; one that is dropped or lost gives its place back once.
    #[test]
    fn r26_a_call_gives_its_place_back_unless_it_was_answered() {
        let given = Arc::new(Given::default());
        let sent = |id| {
            let (tx, rx) = oneshot::channel();
            (tx, Sent::new(rx, Some((given.clone(), id))))
        };
        let (answer, call) = sent(1);
        answer.send(Ok(Bytes::new())).expect("it waits");
        assert_eq!(call.now_or_never(), Some(Ok(Bytes::new())));
        let (_answer, mut call) = sent(2);
        assert_eq!((&mut call).now_or_never(), None);
        drop(call);
        let (answer, call) = sent(3);
        drop(answer);
        assert_matches!(call.now_or_never(), Some(Err(_)));
        assert_eq!(*given.0.lock(), [2, 3]);
    }
}
