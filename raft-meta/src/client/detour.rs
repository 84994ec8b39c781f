//! A member that has left a request unanswered, and the probe that finds out when it answers again (N6).
//!
//! If only the link to the leader is cut, a follower forwards, and its answers name the leader. Following that hint would cost
//! a timeout for every request. So the client stays with the follower, and probes the leader beside its traffic.

use std::{
    task::{Context, Poll, Waker},
    time::Duration,
};

use millet_core::{BoxFuture, links::PROBE_PADDING};
use millet_proto::wire::{PingRequest, probe_client::ProbeClient};
use tokio::time::Instant;
use tonic::{Code, transport::Channel};

use crate::raft::connection::now;

/// A probe that has no answer after this time is given up, and the next one begins.
const PROBE_TIME: Duration = Duration::from_secs(2);
/// The pause after a probe that was refused.
const PROBE_PAUSE: Duration = Duration::from_millis(250);

/// The probe of one member. It has no task: the channel carries it, and each forwarded answer looks at it.
#[derive(Default)]
pub(super) struct Detour {
    probe: Option<BoxFuture<'static, bool>>,
    next_at: Option<Instant>,
}

impl Detour {
    /// Whether the member has answered a probe. Begins one over a `fresh` connection if that is due.
    pub(super) fn is_over(&mut self, cluster: &str, fresh: impl FnOnce() -> Channel) -> bool {
        if self.poll() {
            return true;
        }
        if self.next_at.is_none_or(|at| now() >= at) {
            let mut client = ProbeClient::new(fresh());
            let ping =
                PingRequest { cluster: cluster.into(), padding: PROBE_PADDING[..].into(), wants_view: false };
            // A member of an older build, or one without a node, has no such service.
            let probe =
                async move { client.ping(ping).await.err().is_none_or(|e| e.code() == Code::Unimplemented) };
            self.probe = Some(Box::pin(probe));
            self.next_at = Some(now() + PROBE_TIME);
            return self.poll();
        }
        false
    }

    fn poll(&mut self) -> bool {
        let Some(probe) = &mut self.probe else { return false };
        let Poll::Ready(is_answered) = probe.as_mut().poll(&mut Context::from_waker(Waker::noop())) else {
            return false;
        };
        (self.probe, self.next_at) = (None, Some(now() + PROBE_PAUSE));
        is_answered
    }
}
