//! The call path: sends a call to wherever its grain is. If one try is not enough, a `trip` follows the grain.

use std::{sync::Arc, time::Duration};

use millet_core::{BoxFuture, CallError, Envelope, ErrorKind, Outcome, SessionId};

use crate::{
    directory::Directory,
    locate::{Target, peer_id},
    owners::Carried,
    peer::Sent,
    trip::{FirstAttempt, Trip, fail, sender_has_ended},
    wish::PlacementRequest,
};

/// Carries `envelope` to its grain; ends at the latest shortly after its deadline.
pub(crate) fn call(directory: Arc<Directory>, envelope: Envelope) -> BoxFuture<'static, Outcome> {
    start(directory, envelope, None, |outcome, _| outcome)
}

/// As [`call`], to a host that serves `version`. Says which peer has answered.
pub(crate) fn carry(
    directory: Arc<Directory>,
    envelope: Envelope,
    version: Option<u32>,
) -> BoxFuture<'static, Carried> {
    start(directory, envelope, version, |outcome, by| Carried { outcome, by })
}

#[inline]
fn start<T>(
    directory: Arc<Directory>,
    mut envelope: Envelope,
    version: Option<u32>,
    end: impl FnOnce(Outcome, Option<SessionId>) -> T + Send + 'static,
) -> BoxFuture<'static, T> {
    let seen = directory.change_count();
    let now = directory.deps.clock.boottime();
    if envelope.deadline > now
        && !sender_has_ended(&directory, &envelope)
        && let Target::Peer { peer, grant } = directory.locate(
            &envelope.target,
            PlacementRequest { avoid: &[], version, callers: envelope.chain.frames() },
            now,
        )
    {
        envelope.grant = grant;
        let sent = directory.deps.peers.call(&peer, &envelope);
        return Box::pin(async move {
            let (outcome, by) = match sent.await {
                outcome @ (Ok(_) | Err(CallError::App(_))) => (outcome, Some(peer.session)),
                // Boxed: most calls are answered at the first try, and need no room for others.
                outcome => {
                    Box::pin(travel(directory, envelope, version, Some(FirstAttempt { peer, outcome, seen })))
                        .await
                }
            };
            end(outcome, by)
        });
    }
    Box::pin(async move {
        let (outcome, by) = travel(directory, envelope, version, None).await;
        end(outcome, by)
    })
}

/// As [`call`], but waits at most about `patience` for the grain to have an owner that can be reached.
pub(crate) fn call_within(
    directory: Arc<Directory>,
    envelope: Envelope,
    patience: Duration,
) -> BoxFuture<'static, Outcome> {
    Box::pin(async move {
        let target = envelope.target.clone();
        let mut trip = Trip::new(&directory, envelope, None);
        trip.parks_until = Some(directory.deps.clock.boottime().after(patience));
        trip.run(None).await.map_err(|error| error.at(&target))
    })
}

/// Sends to this peer once, wherever the grain is believed to be. `None` if that is not possible now.
pub(crate) fn send_to(directory: &Directory, holder: SessionId, envelope: &mut Envelope) -> Option<Sent> {
    let now = directory.deps.clock.boottime();
    if envelope.deadline <= now || sender_has_ended(directory, envelope) {
        return None;
    }
    let (peer, grant) = match directory.locate(&envelope.target, PlacementRequest::default(), now) {
        Target::Peer { peer, grant } if peer.session == holder => (peer, grant),
        Target::NoSession => return None,
        Target::Peer { .. }
        | Target::Here { .. }
        | Target::Unfit { .. }
        | Target::Wait(_)
        | Target::Refuse(_) => (peer_id(directory.glance().session(holder)?), None),
    };
    envelope.grant = grant;
    Some(directory.deps.peers.call(&peer, envelope))
}

/// The outcome of every call once the node has stopped.
pub(crate) fn stopped() -> BoxFuture<'static, Outcome> {
    Box::pin(async { fail(ErrorKind::Unavailable { what: "the node has stopped".to_owned() }) })
}

/// Returns the outcome, and the peer that was tried last.
async fn travel(
    directory: Arc<Directory>,
    envelope: Envelope,
    version: Option<u32>,
    tried: Option<FirstAttempt>,
) -> (Outcome, Option<SessionId>) {
    let target = envelope.target.clone();
    let mut trip = Trip::new(&directory, envelope, version);
    let outcome = trip.run(tried).await;
    (outcome.map_err(|error| error.at(&target)), trip.last_peer)
}
