//! Messages in wire form: from an envelope to a mailbox, and the outcome back; and how a caller waits.

use std::sync::Arc;

use bytes::Bytes;
use millet_core::{
    BootTime, BoxFuture, CallError, Envelope, ErrorKind, GrainId, MethodInfo, Outcome, PlatformError, Service,
};
use millet_directory::Answers;
use tokio::sync::oneshot;

use crate::{
    Grain, Hosted,
    activation::{
        Activation,
        host::{Activate, AnyHost, Deliver, Host, NotDelivered},
        panics::said,
    },
    calling::{
        WireReply, caught_now,
        parcel::{Blocker, FirstPoll, Head, Parcel, check_chain},
    },
    deps::Deps,
    metrics::measure::Waited,
    together::Together,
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

/// As [`dispatch`], with the outcome for a lane, which looks after the deadline. A turn that can start does so with
/// those of `runs`.
pub(crate) fn deliver<G: Grain>(
    host: &Host<G>,
    envelope: Envelope,
    now: BootTime,
    runs: &Together<'_>,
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

/// Puts a message into its mailbox. With the reason why it is not there comes the reply, unless that was said to it.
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
    let Envelope { target, args, request, deadline, chain, one_way, context, .. } = envelope;
    let msg = match caught_now(|| G::Service::decode(info.id, args, reply)) {
        Ok(msg) => msg?,
        Err(panic) => {
            let why = format!("reading it panicked: {}", said(&*panic.payload));
            let kind = ErrorKind::BadArgument { why };
            panic.orphans.into_iter().for_each(|answer| answer(kind.clone().into()));
            return Err((kind, WireReply::nobody()));
        }
    };
    let context = (!context.is_empty()).then_some(context);
    let head =
        Head { sent, deadline, request, chain, context, one_way, by_road: true, waited: Waited::default() };
    let parcel = Parcel { head, msg, bounce: <G::Service as Hosted>::reject };
    host.deliver(&target.key, parcel, poll, Activate::Yes).map_err(|back| {
        let (why, parcel) = *back;
        let kind = match why {
            NotDelivered::Elsewhere => ErrorKind::Fenced,
            NotDelivered::Refused(kind) => kind,
        };
        parcel.reject(kind.clone().into());
        (kind, WireReply::nobody())
    })
}

/// What is called, if this node may take the call.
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
    let held = |act: &Activation<G>| act.born.get().map(|b| (b.grant, b.shard, b.session.id()));
    if let Some(shown) = *grant
        && let Some((grant, shard, session)) = host.catalog.look(&target.key, held)
    {
        if shown > grant {
            // R30: someone has seen a higher grant; this activation is over.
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

/// What a waiting caller hears.
pub(crate) enum Heard<T> {
    Answer(T),
    /// The other side was dropped.
    Nothing,
    /// The deadline came first.
    Late,
}

/// Waits for an answer until `deadline` of the boot clock.
pub(crate) async fn hear<T>(deps: &Deps, rx: &mut oneshot::Receiver<T>, deadline: BootTime) -> Heard<T> {
    match rx.try_recv() {
        Ok(answer) => return Heard::Answer(answer),
        Err(oneshot::error::TryRecvError::Closed) => return Heard::Nothing,
        Err(oneshot::error::TryRecvError::Empty) => {}
    }
    loop {
        let now = deps.clock.boottime();
        if now >= deadline {
            return Heard::Late;
        }
        match tokio::time::timeout(deadline.since(now), &mut *rx).await {
            Ok(Ok(answer)) => return Heard::Answer(answer),
            Ok(Err(_)) => return Heard::Nothing,
            // The boot clock decides.
            Err(_) => {}
        }
    }
}

pub(crate) fn unanswered() -> ErrorKind {
    ErrorKind::Unknown { why: "the activation ended without an answer".into() }
}

/// What a caller hears whose deadline has passed. The answer is looked for after what keeps the grain
/// busy: a turn that had ended by then has answered, so it is never said not to have started (R13).
pub(crate) fn too_late<T>(
    rx: &mut oneshot::Receiver<T>,
    blocker: impl FnOnce() -> Option<Blocker>,
    pushed: BootTime,
) -> Result<T, ErrorKind> {
    let blocker = blocker();
    match rx.try_recv() {
        Ok(answer) => Ok(answer),
        Err(oneshot::error::TryRecvError::Closed) => Err(unanswered()),
        Err(oneshot::error::TryRecvError::Empty) => Err(late(blocker, pushed)),
    }
}

/// What a call hears that was delivered at `since` and has no answer at its deadline.
pub(crate) fn overdue<G: Grain>(host: &Host<G>, grain: &GrainId, since: BootTime) -> ErrorKind {
    late(host.blocker(&grain.key), since)
}

/// No answer by the deadline. If an exclusive turn that began before the call still runs, the call has
/// not started, and will not.
fn late(blocker: Option<Blocker>, pushed: BootTime) -> ErrorKind {
    match blocker {
        Some(b) if b.alone_since.is_some_and(|since| since <= pushed) => {
            ErrorKind::DeadlineExceeded { blocker: Some(b.to_string()) }
        }
        Some(b) => ErrorKind::Unknown { why: format!("no reply by the deadline; busy: {b}") },
        None => ErrorKind::Unknown { why: "no reply by the deadline".into() },
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use millet_core::GrainType;

    use super::*;

    /// R13: a turn ends just after its caller's deadline and its activation with it; the next one is being
    /// activated when the caller looks. The call has run: it is not said to have waited.
    #[test]
    fn r13_an_answer_at_the_deadline_is_not_taken_for_a_call_that_waited() {
        let (tx, mut rx) = oneshot::channel();
        let next = Blocker {
            grain: GrainId::new(GrainType::new("t.G").expect("a good name"), 1),
            what: "(being activated)",
            busy_for: Duration::ZERO,
            alone_since: Some(BootTime(0)),
        };
        let look = || {
            tx.send(7).expect("heard");
            Some(next.clone())
        };
        assert_eq!(too_late(&mut rx, look, BootTime(9)), Ok(7));
        let (_waits, mut rx) = oneshot::channel::<i32>();
        let waited = too_late(&mut rx, || Some(next), BootTime(9));
        assert!(matches!(waited, Err(ErrorKind::DeadlineExceeded { .. })), "{waited:?}");
    }
}
