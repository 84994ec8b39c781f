//! Calls in wire form: from an envelope to a mailbox, and the outcome back.

use std::sync::Arc;

use bytes::Bytes;
use millet_core::{
    BootTime, BoxFuture, CallError, Envelope, ErrorKind, GrainId, MethodInfo, Outcome, PlatformError, Service,
};
use millet_directory::Answers;
use tokio::sync::oneshot;

use super::AnyHost;
use crate::{
    Grain, Hosted,
    activation::{Activation, host::Host},
    calling::{
        binding::{Activate, Deliver, NotDelivered},
        message::{FirstPoll, Header, Message, Trail, check_chain},
        reply::WireReply,
        wait::{Heard, hear, too_late, unanswered},
    },
    metrics::meter::Waited,
    tasks::RunGroup,
    unwind::{caught_now, panic_message},
};

/// Runs an envelope on this node. The message is in the mailbox (or refused) when this returns; the
/// future waits for the outcome.
pub(crate) fn dispatch<G: Grain>(host: Arc<Host<G>>, envelope: Envelope) -> BoxFuture<'static, Outcome> {
    let grain = envelope.target.clone();
    let (deadline, one_way) = (envelope.deadline, envelope.one_way);
    let pushed = host.deps.clock.boottime();
    let (tx, mut rx) = oneshot::channel();
    match accept(&host, envelope, pushed, tx.into(), FirstPoll::Spawned) {
        Err((kind, _)) => failed(kind, &grain),
        Ok(()) if one_way => Box::pin(std::future::ready(Ok(Bytes::new()))),
        Ok(()) => Box::pin(async move {
            match hear(&host.deps, &mut rx, deadline).await {
                Heard::Answer(outcome) => outcome.map_err(|e| e.at(&grain)),
                Heard::Nothing => fail(unanswered(), &grain),
                Heard::Late => match too_late(&mut rx, || host.blocker(&grain.key), pushed) {
                    Ok(outcome) => outcome.map_err(|e| e.at(&grain)),
                    Err(kind) => fail(kind, &grain),
                },
            }
        }),
    }
}

/// As [`dispatch`], but the outcome goes to a connection, which enforces the deadline. A new run joins `runs`.
pub(crate) fn deliver<G: Grain>(
    host: &Host<G>,
    envelope: Envelope,
    now: BootTime,
    runs: &RunGroup<'_>,
    (lane, id): (&Arc<dyn Answers>, u64),
) {
    let back = WireReply::lane(lane, id);
    // A tell has arrived when it is in the mailbox.
    let (reply, sender) = match envelope.one_way {
        true => (WireReply::nobody(), back),
        false => (back, WireReply::nobody()),
    };
    match accept(host, envelope, now, reply, FirstPoll::With(runs)) {
        Ok(()) => sender.send(Ok(Bytes::new())),
        Err((kind, reply)) => {
            sender.send(Err(PlatformError::new(kind.clone()).into()));
            reply.send(Err(PlatformError::new(kind).into()));
        }
    }
}

/// Puts a message into its mailbox. An error returns the reply handle, unless it has been answered already.
fn accept<G: Grain>(
    host: &Host<G>,
    envelope: Envelope,
    sent: BootTime,
    reply: WireReply,
    poll: FirstPoll<'_>,
) -> Result<(), (ErrorKind, WireReply)> {
    let info = match admissible(host, &envelope) {
        Ok(info) => info,
        Err(kind) => return Err((kind, reply)),
    };
    let Envelope { target, args, request, deadline, chain, one_way, context, grant, .. } = envelope;
    let msg = match caught_now(|| G::Service::decode(info.id, args, reply)) {
        Ok(msg) => msg?,
        Err(panic) => {
            let why = format!("reading it panicked: {}", panic_message(&*panic.payload));
            let kind = ErrorKind::BadArgument { why };
            panic.orphans.into_iter().for_each(|answer| answer(kind.clone().into()));
            return Err((kind, WireReply::nobody()));
        }
    };
    let trail = Trail::new(chain, (!context.is_empty()).then_some(context));
    let header =
        Header { sent, deadline, request, trail, one_way, is_routed: true, waited: Waited::default() };
    host.deliver(&target.key, Message::new(header, msg), poll, Activate::Yes).map_err(|back| {
        let (why, message) = *back;
        let kind = match why {
            NotDelivered::Elsewhere => ErrorKind::Fenced,
            NotDelivered::Refused(kind) => kind,
        };
        if grant.is_some() && matches!(kind, ErrorKind::Moved { .. }) {
            // The node is full, and may hold the lease unused. An activation that finds no room gives it back.
            host.begin(&target.key);
        }
        message.reject(kind.clone().into());
        (kind, WireReply::nobody())
    })
}

/// The called method, if this node may take the call.
fn admissible<G: Grain>(host: &Host<G>, envelope: &Envelope) -> Result<&'static MethodInfo, ErrorKind> {
    let Envelope { target, method, chain, grant, .. } = envelope;
    let keys = <G::Service as Service>::KEYS;
    if target.key.kind() != keys {
        return Err(ErrorKind::BadKey {
            why: format!("{} has keys of kind {keys:?}, not {}", host.ty, target.key),
        });
    }
    let info = host
        .method(*method)
        .ok_or_else(|| ErrorKind::NoSuchMethod { method: format!("{}.#{:08x}", host.ty, method.0) })?;
    check_chain(chain, (&target.ty, &target.key), info.shared)?;
    let held =
        |act: &Activation<G>| act.lease.get().map(|lease| (lease.grant(), lease.shard, lease.session.id()));
    if let Some(shown) = *grant
        && let Some((grant, shard, session)) = host.catalog.look(&target.key, held)
    {
        if shown > grant {
            // R30: the sender has seen a higher grant, so this activation is over.
            host.outranked(&target.key, shown);
            return Err(ErrorKind::Fenced);
        }
        if shard.is_some() && shown.generation < grant.generation {
            // R11: the sender computed the shard under another generation.
            return Err(ErrorKind::Moved { holder: Some(session), node: None, grant: Some(grant) });
        }
    }
    Ok(info)
}

pub(crate) fn failed(kind: ErrorKind, grain: &GrainId) -> BoxFuture<'static, Outcome> {
    Box::pin(std::future::ready(fail(kind, grain)))
}

fn fail(kind: ErrorKind, grain: &GrainId) -> Outcome {
    Err(CallError::Platform(PlatformError::new(kind).at(grain)))
}
