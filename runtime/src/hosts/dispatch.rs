//! Calls in wire form: from an envelope to a mailbox, and the outcome back.

use std::sync::Arc;

use bytes::Bytes;
use millet_codec::json::named::skipped;
use millet_commit::{Active, Retry};
use millet_core::{
    BootTime, BoxFuture, CallError, Envelope, ErrorKind, GrainId, MethodId, MethodInfo, Outcome,
    PlatformError, limits,
};
use millet_directory::{Answers, NodeCall, owners::WHO_WAITS};
use tokio::sync::oneshot;

use super::{commits, data};
use crate::{
    Placement, REPEATED_CALL,
    activation::{Activation, host::Host},
    backlog::{Charge, LIGHT_BYTES, Weight},
    calling::{
        binding::{Activate, Deliver, NotDelivered},
        hangup::Hangup,
        header::{Header, Trail, with_entry},
        message::{FirstPoll, check_chain},
        receipt::Receipt,
        rings::Waits,
        wait::hear,
        wire_reply::{WireReply, unanswered},
    },
    checks::LeaseStatus,
    deps::Deps,
    metrics::meter::Waited,
    tasks::RunGroup,
    unwind::{caught_now, panic_message},
};

/// The requests of `millet-commit` pass the checks of an exclusive method.
const COMMITS: MethodInfo =
    MethodInfo { name: "(commit)", id: millet_commit::wire::METHOD, shared: false, idempotent: false };

/// Runs an envelope on this node. The message is in the mailbox (or refused) when this returns; the
/// future waits for the outcome.
pub(crate) fn dispatch(host: Arc<Host>, mut envelope: Envelope) -> BoxFuture<'static, Outcome> {
    let (grain, deadline) = (envelope.target.clone(), envelope.deadline);
    let pushed = host.deps.clock.boottime();
    let (tx, mut rx) = oneshot::channel();
    if envelope.one_way {
        accept_tell(&host, envelope, pushed, Receipt::new(tx.into(), false), FirstPoll::Spawned);
        let answer =
            async move { rx.await.unwrap_or_else(|_| fail(unanswered(), &grain)).map_err(|e| e.at(&grain)) };
        return Box::pin(answer);
    }
    let poll =
        if host.meter.is_short(envelope.method) { FirstPoll::Spawned } else { FirstPoll::Apart(pushed) };
    let (hangup, presence) = host.options.is_cancellable.then(Hangup::new).unzip();
    match accept(&host, &mut envelope, pushed, tx.into(), None, hangup, poll) {
        Err((kind, _)) => failed(kind, &grain),
        Ok(()) => Box::pin(async move {
            let _presence = presence;
            match hear(&host.deps, &mut rx, (pushed, deadline), || host.blocker(&grain.key)).await {
                Ok(outcome) => outcome.map_err(|e| e.at(&grain)),
                Err(kind) => fail(kind, &grain),
            }
        }),
    }
}

/// As [`dispatch`], but the outcome goes to a connection, which enforces the deadline. A new run joins `runs`.
pub(crate) fn deliver(
    host: &Host,
    mut envelope: Envelope,
    now: BootTime,
    runs: &RunGroup<'_>,
    lane: &Arc<dyn Answers>,
    id: u64,
) {
    let reply = WireReply::lane(lane, id);
    if envelope.one_way {
        return accept_tell(host, envelope, now, Receipt::new(reply, true), FirstPoll::With(runs));
    }
    let watched = host.options.is_cancellable.then(Hangup::new);
    let hangup = watched
        .and_then(|(hangup, presence)| lane.keep_while_waiting(id, Box::new(presence)).then_some(hangup));
    if let Err((kind, reply)) = accept(host, &mut envelope, now, reply, None, hangup, FirstPoll::With(runs)) {
        reply.send(Err(PlatformError::new(kind).into()));
    }
}

/// A tell has arrived when it is in the mailbox of an activation that has its lease.
fn accept_tell(host: &Host, mut envelope: Envelope, now: BootTime, receipt: Receipt, poll: FirstPoll<'_>) {
    let has_lease = host.options.placement.is_local()
        || host.catalog.look(&envelope.target.key, |act| act.lease.get().map(drop)).is_some();
    let shared;
    let (receipt, kept) = if has_lease {
        (&receipt, None)
    } else {
        shared = Arc::new(receipt);
        (&*shared, Some(shared.clone()))
    };
    match accept(host, &mut envelope, now, WireReply::nobody(), kept, None, poll) {
        Ok(()) if receipt.is_deferred() => {}
        Ok(()) => receipt.confirm(),
        Err((kind, _)) => _ = receipt.refuse(&host.deps, &envelope.target, &kind.into()),
    }
}

/// Puts a message into its mailbox, and leaves the envelope its target. An error returns the reply handle, unless it has
/// been answered already.
fn accept(
    host: &Host,
    envelope: &mut Envelope,
    sent: BootTime,
    reply: WireReply,
    receipt: Option<Arc<Receipt>>,
    hangup: Option<Arc<Hangup>>,
    poll: FirstPoll<'_>,
) -> Result<(), (ErrorKind, WireReply)> {
    if envelope.method == WHO_WAITS {
        return say_who_waits(host, &envelope.target, sent, reply);
    }
    if envelope.method == data::METHOD_ID {
        data::answer(host, envelope, reply);
        return Ok(());
    }
    let (info, charge) = match admissible(host, envelope).and_then(|info| Ok((info, heavy(host, envelope)?)))
    {
        Ok(admitted) => admitted,
        Err(kind) => return Err((kind, reply)),
    };
    keep_old_ids(&host.deps, envelope);
    if info.id == COMMITS.id {
        commits::answer(host, envelope, reply);
        return Ok(());
    }
    let (args, chain) = (std::mem::take(&mut envelope.args), std::mem::take(&mut envelope.chain));
    let &mut Envelope { ref target, ref context, request, deadline, one_way, grant, .. } = envelope;
    let weight = Weight::of(args.len());
    let report = |fields| host.deps.commits.drops().note_skipped(host.ty.as_str(), info.name, fields);
    let mut message =
        match caught_now(|| skipped::during(|| (host.grain.service.decode)(info.id, args, reply), report)) {
            Ok(message) => message?,
            Err(panic) => {
                let why = format!("reading it panicked: {}", panic_message(&*panic.payload));
                let kind = ErrorKind::BadArgument { why };
                panic.orphans.into_iter().for_each(|answer| answer(kind.clone().into()));
                return Err((kind, WireReply::nobody()));
            }
        };
    let mut trail = Trail::from_wire(chain, context);
    charge.into_iter().for_each(|charge| trail.keep_charge(charge));
    receipt.into_iter().for_each(|receipt| trail.keep_receipt(receipt));
    hangup.into_iter().for_each(|hangup| trail.keep_hangup(hangup));
    let waited = Waited::default();
    message.header = Header { sent, deadline, request, trail, one_way, is_routed: true, waited, weight };
    host.deliver(&target.key, message, poll, Activate::Yes).map_err(|(why, message)| {
        let kind = match why {
            NotDelivered::Elsewhere => ErrorKind::Fenced,
            NotDelivered::Refused(kind) => *kind,
        };
        if grant.is_some() && matches!(kind, ErrorKind::Moved { .. }) {
            // The node is full, and may hold the lease unused. An activation that finds no room gives it back.
            host.begin(&target.key);
        }
        host.grain.service.reject(message, kind.clone().into());
        (kind, WireReply::nobody())
    })
}

/// The activation for a joined call of this node, if the directory would bring it there and [`accept`] would take it.
pub(super) fn admit_joined(host: &Host, request: &mut Envelope) -> Option<Active> {
    if host.grain.service.marks.is_empty() || matches!(host.options.placement, Placement::Pool(_)) {
        return None;
    }
    let (act, now) = (host.catalog.find(&request.target.key)?, host.deps.clock.boottime());
    let is_taken = now < request.deadline
        && act.lease.get().is_some()
        && act.lease_status_at(now) == LeaseStatus::Valid
        && host.deps.owners.prefers_here_at(&request.target, now)
        && host.may_activate(&request.target.key).is_ok()
        && admissible(host, request).is_ok();
    is_taken.then(|| {
        keep_old_ids(&host.deps, request);
        act.active()
    })
}

#[cold]
pub(super) fn check_arguments(host: &Host, method: MethodId, args: Bytes) -> Result<(), ErrorKind> {
    let decode = || host.grain.service.decode_tell(method, args).map(drop);
    caught_now(decode).unwrap_or_else(|_| Err(ErrorKind::BadArgument { why: "reading it panicked".into() }))
}

/// Marks a call that may belong to a message or a reminder of 0.1.1, which does not say so itself. All that the call leads
/// to then has the ids of the work's other tries, also if the last old node leaves meanwhile (T14).
fn keep_old_ids(deps: &Deps, Envelope { sender, context, .. }: &mut Envelope) {
    let has = |entry| context.iter().any(|(name, _)| name == entry);
    let is_of_grain = sender.is_some_and(|sender| sender.epoch.is_some());
    let may_be_old = has(REPEATED_CALL) || is_of_grain && deps.owners.has_old_nodes();
    if may_be_old && !has(limits::RETRY_ENTRY) {
        let marked = with_entry(context, &Retry::default().by_position(true));
        let bytes: usize = marked.iter().map(|(name, value)| name.len() + value.len()).sum();
        // An old node counts the mark against the limits.
        let fits = marked.len() <= limits::CONTEXT_ENTRIES && bytes <= limits::CONTEXT_BYTES;
        if fits || !deps.owners.has_old_nodes() {
            *context = marked;
        }
    }
}

/// A heavy message is charged before it is decoded, and also if its grain is idle: its turn may be long.
#[inline]
fn heavy(host: &Host, envelope: &Envelope) -> Result<Option<Charge>, ErrorKind> {
    let bytes = envelope.args.len();
    let charge = (bytes > LIGHT_BYTES).then(|| host.deps.backlog.charge(1, bytes));
    charge.transpose().inspect_err(|_| host.meter.overloaded.add(1))
}

#[cold]
fn say_who_waits(
    host: &Host,
    grain: &GrainId,
    now: BootTime,
    reply: WireReply,
) -> Result<(), (ErrorKind, WireReply)> {
    let waits = match host.catalog.find(&grain.key).filter(|act| act.lease.get().is_some()) {
        Some(act) => act.waits(now),
        // The question follows the grain.
        None if host.options.has_leases() => return Err((ErrorKind::Fenced, reply)),
        None => Waits::default(),
    };
    reply.send(Ok(NodeCall::encode(&waits)));
    Ok(())
}

/// The called method, if this node may take the call.
fn admissible(host: &Host, envelope: &Envelope) -> Result<&'static MethodInfo, ErrorKind> {
    let Envelope { target, method, chain, grant, .. } = envelope;
    let keys = host.grain.service.keys;
    if target.key.kind() != keys {
        return Err(ErrorKind::BadKey {
            why: format!("{} has keys of kind {keys:?}, not {}", host.ty, target.key),
        });
    }
    let info = host
        .method(*method)
        .or_else(|| (*method == COMMITS.id).then_some(&COMMITS))
        .ok_or_else(|| ErrorKind::NoSuchMethod { method: format!("{}.#{:08x}", host.ty, method.0) })?;
    check_chain(chain, &target.ty, &target.key, info.shared)?;
    let held =
        |act: &Activation| act.lease.get().map(|lease| (lease.grant(), lease.shard, lease.session.id()));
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
