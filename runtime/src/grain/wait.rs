//! The wait between the two turns of a later answer. It is spawned work that carries its caller's reply.
//!
//! The first turn ends like any other, but its "answer" is the start of the wait. So the wait begins where an answer would
//! leave: after the commit and the exit check (W1). The second turn is a continuation with the call's header, and ends
//! like a method. If the activation ends in between, the reply is dropped with the work, and the caller hears `Unknown` (W2).

use std::{
    future::poll_fn,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use futures::future::{AbortHandle, AbortRegistration};
use millet_core::{BoxFuture, ErrorKind, GrainId, Outcome, PlatformError, RequestId, sabotage};
use tokio::sync::oneshot;

use super::{
    ending::{Ending, Replying, Returned},
    spawn::{Kind, Then, Ticket, erased, nothing},
};
use crate::{
    Detached,
    activation::{any_ctx::AnyCtx, any_grain::AnyGrain, cold::OFF_TURN, source::find_resource},
    calling::{
        erased::{AnyValue, take},
        hangup::Hangup,
        header::Header,
        origin::{Origin, kept::Code},
        reply::AnyReply,
        wire_reply::unanswered,
    },
    deps::Deps,
};

/// The waits of one node. Each keeps a task and its caller's place on a connection. More calls are `Overloaded` (W5).
const WAITS: usize = 65_536;
/// These make the request ids of the wait and of the second turn from the call's, so that a retry has the same ones.
const WAIT_ID: u128 = 0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835;
const SECOND_TURN_ID: u128 = 0xc2b2_ae3d_27d4_eb4f_1656_67b1_9e37_79f9;

/// The turn that gets the wait's result, and answers.
pub(super) type SecondTurn = Box<
    dyn for<'a> FnOnce(&'a mut dyn AnyGrain, &'a AnyCtx, Box<AnyValue>, AnyReply) -> BoxFuture<'a, ()> + Send,
>;

/// Brings an answer to a caller whose call has ended already.
pub type Forward = Box<dyn FnOnce(Outcome) -> BoxFuture<'static, ()> + Send>;

/// The resource by which a gateway keeps a player's call open, so that the player's next calls need not wait for it.
pub struct Relay(pub Defer);

/// Gets the call's context, `Interface.method`, and the longest wait. `None` unless the caller is a player.
type Defer =
    fn(Detached, &[(String, String)], String, Duration) -> Option<BoxFuture<'static, Option<Forward>>>;

/// What the wait leaves to the second turn. `None` after its time.
type Waited = Option<(Box<AnyValue>, AnyReply)>;

/// A wait that has not begun.
struct Wait {
    ticket: Ticket,
    registration: AbortRegistration,
    wait: BoxFuture<'static, Box<AnyValue>>,
    second: SecondTurn,
    call: Box<Header>,
    origin: Arc<Origin>,
    limit: Duration,
    deferral: Option<BoxFuture<'static, Option<Forward>>>,
    deps: Arc<Deps>,
}

impl AnyCtx {
    pub(super) fn refusal_of_wait(&self) -> Option<PlatformError> {
        let overloaded = |what| ErrorKind::Overloaded { retry_after: Duration::from_secs(1), what };
        let kind = if self.is_lent() || self.is_repeated() {
            let why = "a method that answers later cannot run in a transaction, a message or a reminder; start a stored \
                       task there: see docs/tasks.md";
            ErrorKind::BadArgument { why: why.into() }
        } else if self.act.is_full_of_work() {
            overloaded(format!("{} has {OFF_TURN} waits and pieces of spawned work", self.act.id()))
        } else if self.act.host.deps.waits.load(Ordering::Relaxed) >= WAITS {
            overloaded(format!("{WAITS} calls wait for later answers on this node"))
        } else {
            return None;
        };
        Some(kind.into())
    }

    /// Ends the first turn.
    pub(super) fn end_before_wait<'a>(
        &'a self,
        g: &'a mut dyn AnyGrain,
        reply: Replying,
        wait: BoxFuture<'static, Box<AnyValue>>,
        second: SecondTurn,
    ) -> Ending<'a> {
        let (host, is_dirty) = (&self.act.host, g.is_dirty());
        let (handle, registration) = AbortHandle::new_pair();
        sabotage!(W2, let handle = AbortHandle::new_pair().0);
        let Some(ticket) = self.ticket(handle, Kind::Wait) else {
            let why =
                "the turn has run, and its wait was refused: too much is under way, or the activation ends"
                    .into();
            return self.end_exclusive(
                g,
                is_dirty,
                reply,
                Err(PlatformError::new(ErrorKind::Unknown { why }).into()),
            );
        };
        let (limit, request) = (host.options.max_deadline, self.header.request.0);
        let origin =
            self.origin_for_wait(host.deps.clock.boottime().after(limit), RequestId(request ^ WAIT_ID));
        // The wait may begin on another thread before this turn has returned. Its references must not be this turn's then.
        self.release_references(true);
        let wait = Box::new(Wait {
            ticket,
            registration,
            wait,
            second,
            call: Box::new(self.header.for_second_turn(RequestId(request ^ SECOND_TURN_ID))),
            origin,
            limit,
            deferral: self.deferral(reply.facts.info.name),
            deps: host.deps.clone(),
        });
        sabotage!(W1, {
            wait.send(reply.to);
            let (reply, nothing) =
                (Replying { to: AnyReply::NOBODY, ..reply }, PlatformError::new(unanswered()));
            return self.end_exclusive(g, is_dirty, reply, Err(nothing.into()));
        });
        self.end_exclusive(g, is_dirty, reply, Ok(wait))
    }

    /// Asks the gateway to keep the call open, if a player has made it. Calls of grains inherit a player's context.
    fn deferral(&self, method: &str) -> Option<BoxFuture<'static, Option<Forward>>> {
        let (host, header) = (&self.act.host, &self.header);
        if !header.wakes_a_lane() || self.context().is_empty() || !header.trail.chain().frames().is_empty() {
            return None;
        }
        // Not under the lease: the caller must also hear that the activation has ended.
        let out = Detached { deps: host.deps.clone(), from: None };
        let relay = find_resource::<Relay>(&**host).ok()?;
        (relay.0)(out, self.context(), format!("{}.{method}", host.ty), host.options.max_deadline)
    }
}

impl Returned for Wait {
    fn send(self: Box<Self>, to: AnyReply) {
        let Self { ticket, registration, mut wait, second, call, origin, limit, deferral, deps } = *self;
        let (hangup, grain) = (call.trail.hangup().cloned(), origin.grain.clone());
        let wait = poll_fn(move |cx| {
            let _entered = Code::Turn(origin.clone()).enter();
            wait.as_mut().poll(cx)
        });
        let work = async move {
            let to = match deferral {
                Some(deferral) => relayed(to, deferral.await, hangup, &deps),
                None => to,
            };
            erased::<Waited>(match tokio::time::timeout(limit, wait).await {
                Ok(result) => Some((result, to)),
                Err(_) => {
                    give_up(to, &grain, limit, &deps);
                    None
                }
            })
        };
        let then: Then = Box::new(move |g, ctx, mut waited| match take::<Waited>(&mut *waited) {
            Some((result, to)) => second(g, ctx, result, to),
            None => nothing(),
        });
        ticket.start(registration, work, then, Some(call));
    }

    fn error_text(&self) -> Option<String> {
        None
    }
}

/// The reply that is to get the answer. If a gateway keeps the call open, the call itself ends here.
fn relayed(
    to: AnyReply,
    forward: Option<Forward>,
    hangup: Option<Arc<Hangup>>,
    deps: &Arc<Deps>,
) -> AnyReply {
    let Some(forward) = forward else { return to };
    hangup.inspect(|hangup| hangup.note_relayed());
    to.send_encoded(Ok(Bytes::new()));
    let ((reply, answer), tells) = (oneshot::channel(), deps.tells.clone());
    let relay = async move {
        let outcome = answer.await.unwrap_or_else(|_| Err(PlatformError::new(unanswered()).into()));
        // A leaving node waits for what holds such a permit.
        let _on_its_way = tells.try_acquire_owned();
        forward(outcome).await;
    };
    deps.spawner.spawn("relay-answer", Box::pin(relay));
    AnyReply::wire(reply.into())
}

/// Ends a wait that has outlasted every caller.
fn give_up(to: AnyReply, grain: &GrainId, limit: Duration, deps: &Deps) {
    deps.counters.work_dropped.add(1);
    let why = format!("its wait was dropped after {limit:?}, the `max_deadline` of its type");
    tracing::warn!(%grain, why, "a later answer is not given");
    to.fail(PlatformError::new(ErrorKind::Unknown { why }).at(grain));
}
