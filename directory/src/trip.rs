//! The retry loop of one call: follows redirects until the grain's owner takes the call.
//!
//! A route can be stale, an owner unreachable, and a shard in the middle of a move. A retry must never run a turn
//! twice, so only errors that promise that the turn has not started lead to one (R13).
//!
//! | the attempt ends with | next step |
//! |---|---|
//! | `Moved` to a higher grant | follow the hint, at most twice; then ask the metadata store, and try once more (R30) |
//! | `Fenced`, or another `Moved` | ask the metadata store |
//! | either, after the store was asked | if the grain has moved meanwhile, begin again after the backoff; else give up |
//! | either, for a sharded type | wait for the shard table to change, or for the backoff |
//! | not sent: the peer is unreachable | retry with backoff, and at once when the peer's session ends (R26) |
//! | the same, on a node that is set aside, over a failing link | return it to the caller |
//! | `Unavailable` from a frozen node | retry for as long as a metadata failover takes (R4) |
//! | anything else, `Unknown` included | return it to the caller |
//!
//! Retries never extend the caller's deadline (G5). `forward` makes the first attempt at a peer itself, so most calls
//! need no `Trip`.

use std::time::Duration;

use millet_core::{
    BootTime, CallError, Envelope, ErrorKind, GrainId, Grant, Outcome, PlatformError, SessionId,
    lease::Holder, limits, model::Ownership, wait::Backoff,
};

use crate::{
    cache::Route,
    directory::Directory,
    locate::{Target, no_session},
    node_call::NodeCall,
    owners::WHO_WAITS,
    peer::PeerId,
    placement::BACKOFF,
    view::Liveness,
    wish::PlacementRequest,
};

/// A frozen node, this one or the callee's, may thaw: calls wait for one metadata failover (G3), then
/// answer `Unavailable` (R4).
const FROZEN_PATIENCE: Duration = Duration::from_millis(2500);
/// The runtime ends a call at its deadline. If it has not done so this much later, the call path does (G5).
const GRACE: Duration = Duration::from_millis(500);

/// The result of a call's first try.
pub(crate) struct FirstAttempt {
    pub(crate) peer: PeerId,
    pub(crate) outcome: Outcome,
    /// The number of changes of the view before the try.
    pub(crate) seen: u64,
}

/// One call under way.
pub(crate) struct Trip<'d> {
    directory: &'d Directory,
    envelope: Envelope,
    /// See [`PlacementRequest::version`].
    version: Option<u32>,
    /// `None` if the last try was on this node.
    pub(crate) last_peer: Option<SessionId>,
    /// The directory's change count before the last attempt.
    seen: u64,
    /// `Moved` and `Fenced` followed since the metadata store was last asked or the holder ended.
    hops: u32,
    /// The metadata store has been asked, and its answer is the last to be tried.
    asked: bool,
    /// The first grant that has refused the call in this round of hops.
    first_grant: Option<Grant>,
    /// Sessions that placement should not choose again while there are others.
    avoid: Vec<SessionId>,
    /// Sessions that have refused the grain because they are leaving or full. A hint that names one is not followed at
    /// once.
    leaving: Vec<SessionId>,
    backoff: Backoff,
    /// Why the call has not been delivered yet.
    waiting_for: Option<String>,
    frozen_until: Option<BootTime>,
    /// After this, it ends as `Unavailable` instead of waiting.
    pub(crate) parks_until: Option<BootTime>,
}

/// What follows from one try.
enum Next {
    Done(Outcome),
    /// Locate again at once.
    Again,
    /// Locate again after a change of the view or the backoff.
    Park(String),
    /// As `Park`, but only the end of this session cuts the backoff short.
    Unreachable(PeerId),
}

impl<'d> Trip<'d> {
    pub(crate) fn new(directory: &'d Directory, envelope: Envelope, version: Option<u32>) -> Self {
        Self {
            directory,
            envelope,
            version,
            last_peer: None,
            seen: 0,
            hops: 0,
            asked: false,
            first_grant: None,
            avoid: Vec::new(),
            leaving: Vec::new(),
            backoff: BACKOFF,
            waiting_for: None,
            frozen_until: None,
            parks_until: None,
        }
    }

    pub(crate) async fn run(&mut self, mut tried: Option<FirstAttempt>) -> Outcome {
        loop {
            let next = match tried.take() {
                Some(FirstAttempt { peer, outcome, seen }) => {
                    self.seen = seen;
                    self.answered(peer, outcome).await
                }
                None => self.one_try().await,
            };
            match next {
                Next::Done(outcome) => return outcome,
                Next::Again => {}
                Next::Park(_) | Next::Unreachable(_) if self.has_waited_enough() => {
                    return fail(self.deadline_error());
                }
                Next::Park(why) => {
                    self.waiting_for = Some(why);
                    self.park(None).await;
                }
                Next::Unreachable(peer) => {
                    self.waiting_for = Some(format!(
                        "node {} ({}), which holds or should hold it, is unreachable",
                        peer.node, peer.session
                    ));
                    self.park(Some(peer.session)).await;
                    if self.has_ended(peer.session) {
                        (self.hops, self.asked) = (0, false);
                    }
                }
            }
        }
    }

    async fn one_try(&mut self) -> Next {
        self.seen = self.directory.change_count();
        let now = self.directory.deps.clock.boottime();
        if self.envelope.deadline <= now {
            return Next::Done(fail(self.deadline_error()));
        }
        if sender_has_ended(self.directory, &self.envelope) {
            let what = "the session that sends has ended".into();
            return Next::Done(fail(ErrorKind::Unavailable { what }));
        }
        let request = PlacementRequest {
            avoid: &self.avoid,
            version: self.version,
            callers: self.envelope.chain.frames(),
        };
        match self.directory.locate(&self.envelope.target, request, now) {
            Target::Refuse(kind) => Next::Done(fail(kind)),
            Target::Wait(why) => {
                // With nobody else to choose, those that refused are asked again.
                self.avoid.clear();
                Next::Park(why)
            }
            Target::Unfit { .. } if self.envelope.method == WHO_WAITS => {
                Next::Done(fail(ErrorKind::Unavailable { what: "its host serves another version".into() }))
            }
            Target::Unfit { holder, grant } => self.move_first(holder, grant).await,
            Target::NoSession => self.wait_for_thaw(no_session()),
            Target::Here { grant } => self.dispatch_locally(grant).await,
            Target::Peer { peer, grant } => {
                self.envelope.grant = grant;
                // The transport ends it at its deadline: a timer for every call would be one too many.
                let outcome = self.directory.deps.peers.call(&peer, &self.envelope).await;
                self.answered(peer, outcome).await
            }
        }
    }

    async fn dispatch_locally(&mut self, grant: Option<Grant>) -> Next {
        let Some(residents) = self.directory.residents() else {
            return Next::Done(fail(ErrorKind::Unavailable { what: "this node runs no grains".into() }));
        };
        self.last_peer = None;
        let dispatched = residents.dispatch(self.envelope_with(grant));
        let outcome = self.with_deadline(dispatched).await;
        match self.own_error(outcome) {
            Err(outcome) => Next::Done(outcome),
            Ok(ErrorKind::Unavailable { what }) if self.directory.valid_session().is_none() => {
                self.wait_for_thaw(what)
            }
            Ok(kind) => self.follow(kind, grant, None).await,
        }
    }

    /// What follows from the answer of a peer that was called under the envelope's grant.
    async fn answered(&mut self, peer: PeerId, outcome: Outcome) -> Next {
        self.last_peer = Some(peer.session);
        let (grant, answered) = (self.envelope.grant, names_grain(&outcome));
        match self.own_error(outcome) {
            Err(outcome) => Next::Done(outcome),
            Ok(ErrorKind::Unavailable { .. }) if self.has_ended(peer.session) => {
                (self.hops, self.asked) = (0, false);
                Next::Again
            }
            // The callee has answered that it, or its store, is unavailable. The wait for it is limited.
            Ok(ErrorKind::Unavailable { what }) if answered => self.wait_for_thaw(what),
            // A turn that waited for this link would hold up the drain, which has only about a TTL (N4).
            Ok(kind @ ErrorKind::Unavailable { .. })
                if self.directory.is_set_aside() && self.directory.deps.peers.is_failing(&peer.addr) =>
            {
                Next::Done(fail(kind))
            }
            Ok(ErrorKind::Unavailable { .. }) => {
                // Nobody is known to hold it there: placement may choose another node.
                self.exclude(grant.is_none().then_some(peer.session));
                Next::Unreachable(peer)
            }
            Ok(kind) => self.follow(kind, grant, Some(peer.session)).await,
        }
    }

    /// Follows `Moved` and `Fenced`; every other error is the caller's.
    async fn follow(&mut self, kind: ErrorKind, tried: Option<Grant>, at: Option<SessionId>) -> Next {
        // `Moved` without a holder comes from a node that is leaving or full.
        let is_declined = matches!(kind, ErrorKind::Moved { holder: None, .. });
        let hint = match kind {
            ErrorKind::Moved { holder: Some(session), node, grant: Some(grant) } => {
                Some((session, node, grant))
            }
            ErrorKind::Moved { .. } | ErrorKind::Fenced => None,
            kind => return Next::Done(fail(kind)),
        };
        let grain = self.envelope.target.clone();
        if grain.addressed().is_some() {
            // An address has no lease to ask for.
            return Next::Park(format!("{grain} takes no calls at the moment"));
        }
        if self.is_sharded() {
            // Only the shard table routes these calls. A change of it wakes the call, and each attempt backs off.
            return Next::Park(format!("the owner of the shard of {grain} is changing"));
        }
        let refused_by = at.or_else(|| self.directory.session().map(|mine| mine.id()));
        if is_declined {
            // A leave ends by itself, and a full node makes room, so this does not count as a resend.
            (self.hops, self.asked) = (0, false);
            self.leaving.extend(refused_by.filter(|by| !self.leaving.contains(by)));
            let next = self.look_up_holder(&grain, tried, refused_by).await;
            self.asked = false;
            return next;
        }
        if let Some((session, ..)) = hint.filter(|(session, ..)| self.leaving.contains(session)) {
            return self.handing_back(session);
        }
        self.hops += 1;
        let higher =
            hint.filter(|(session, _, grant)| tried.is_none_or(|t| *grant > t) && !self.has_ended(*session));
        self.first_grant = self.first_grant.or(tried);
        if self.asked {
            let why = format!("{grain} keeps moving");
            // Without a higher grant the nodes disagree, and another round would end as this one has.
            if higher.is_none() && tried <= self.first_grant {
                return Next::Done(fail(ErrorKind::Unavailable { what: why }));
            }
            (self.hops, self.asked, self.first_grant) = (0, false, tried);
            return Next::Park(why);
        }
        if let Some((session, _, grant)) = higher.filter(|_| self.hops <= limits::RESENDS) {
            self.directory.routes.learn(&grain, Route { session, grant });
            return Next::Again;
        }
        // This node's own refusal needs the look-up too: an old turn may still run while another node takes the grain.
        self.look_up_holder(&grain, tried, refused_by).await
    }

    /// Asks the metadata store who holds the grain.
    async fn look_up_holder(&mut self, grain: &GrainId, tried: Option<Grant>, at: Option<SessionId>) -> Next {
        let lookup = self.directory.deps.meta.lookup(grain);
        let found = tokio::time::timeout(self.remaining(), lookup).await;
        if let Some(grant) = tried {
            self.directory.routes.forget(grain, grant);
        }
        match found {
            Ok(Ok(Some(holder))) if self.leaving.contains(&holder.session) => {
                self.handing_back(holder.session)
            }
            Ok(Ok(Some(Holder { session, grant, .. }))) => {
                self.asked = true;
                self.outrank(grain, session, grant);
                self.directory.routes.learn(grain, Route { session, grant });
                Next::Again
            }
            // Nobody holds it, and whoever was tried did not want it: placement chooses another.
            Ok(Ok(None)) => {
                self.hops = 0;
                if self.exclude(at) {
                    Next::Again
                } else {
                    Next::Park(format!("no node accepts {grain} at the moment"))
                }
            }
            Ok(Err(error)) => Next::Park(error.to_string()),
            Err(_) => Next::Again, // the deadline has passed
        }
    }

    /// Excludes a session from placement for this call. False if there is none, or it was excluded already.
    fn exclude(&mut self, session: Option<SessionId>) -> bool {
        let new = session.filter(|session| !self.avoid.contains(session));
        self.avoid.extend(new);
        new.is_some()
    }

    /// Waits for a node that has refused the grain to give its lease back. Then that node is tried again if it still has
    /// it: it may have room by now, or its drain may have been taken back.
    fn handing_back(&mut self, by: SessionId) -> Next {
        self.leaving.retain(|session| *session != by);
        Next::Park(format!("{} is being handed back by {by}", self.envelope.target))
    }

    /// Asks a holder that does not serve the call's version to move the grain to a host that does.
    async fn move_first(&mut self, holder: SessionId, grant: Grant) -> Next {
        let (directory, grain) = (self.directory, self.envelope.target.clone());
        let avoid = &[&self.avoid[..], &[holder]].concat();
        let moved =
            match directory.chosen(&grain, PlacementRequest { avoid, version: self.version, callers: &[] }) {
                Err(why) => {
                    self.avoid.clear();
                    Err(why)
                }
                Ok(to) => {
                    // It may be full: the next try chooses another.
                    self.exclude(Some(to));
                    let call = NodeCall::Move { grain: grain.clone(), to };
                    let moved = directory.call_node(holder, call, self.remaining()).await;
                    moved.map_err(|e| {
                        format!("{holder} serves another version of {grain}, and has not moved it: {e}")
                    })
                }
            };
        directory.routes.forget(&grain, grant);
        (self.hops, self.asked) = (0, false);
        Next::Park(moved.err().unwrap_or_else(|| format!("{grain} moves to a node that serves this version")))
    }

    /// Ends a local activation whose grant is below one that the store has given to another session (R30).
    fn outrank(&self, grain: &GrainId, holder: SessionId, grant: Grant) {
        if self.directory.session().is_none_or(|mine| mine.id() != holder)
            && let Some(residents) = self.directory.residents()
        {
            residents.outranked(grain, grant);
        }
    }

    /// Waits for a thaw, within limits.
    fn wait_for_thaw(&mut self, what: String) -> Next {
        let now = self.directory.deps.clock.boottime();
        let until = *self.frozen_until.get_or_insert(now.after(FROZEN_PATIENCE));
        if now < until { Next::Park(what) } else { Next::Done(fail(ErrorKind::Unavailable { what })) }
    }

    /// Waits for the backoff, or for the view to change (for `unreachable`: for the end of its session).
    async fn park(&mut self, unreachable: Option<SessionId>) {
        let wait = self.directory.jittered(self.backoff.pause()).min(self.remaining());
        let (directory, mut changes) = (self.directory, self.directory.changes());
        // A new subscriber misses earlier changes, so compare the count.
        let mut more = directory.change_count() != self.seen;
        let woken = async {
            while std::mem::take(&mut more) || changes.changed().await.is_ok() {
                if unreachable.is_none_or(|session| ended(directory, session)) {
                    return;
                }
            }
            std::future::pending().await
        };
        let _ = tokio::time::timeout(wait, woken).await;
    }

    /// Ends a call that the runtime has not ended at its deadline (G5).
    async fn with_deadline(&self, call: impl Future<Output = Outcome>) -> Outcome {
        match tokio::time::timeout(self.remaining() + GRACE, call).await {
            Ok(outcome) => outcome,
            Err(_) => fail(ErrorKind::Unknown { why: "no answer at the deadline".into() }),
        }
    }

    /// Splits off the errors of this very call, whose turn did not start. An error that names another
    /// grain comes from inside a turn that ran: it is the caller's, and nothing is resent (R13).
    fn own_error(&self, outcome: Outcome) -> Result<ErrorKind, Outcome> {
        match outcome {
            Err(CallError::Platform(error)) if error.grain().is_none_or(|g| *g == self.envelope.target) => {
                match error.kind() {
                    ErrorKind::Moved { .. } | ErrorKind::Fenced | ErrorKind::Unavailable { .. } => {
                        Ok(error.into_parts().0)
                    }
                    _ => Err(Err(CallError::Platform(error))), // ErrorKind is non-exhaustive
                }
            }
            outcome => Err(outcome),
        }
    }

    fn envelope_with(&self, grant: Option<Grant>) -> Envelope {
        Envelope { grant, ..self.envelope.clone() }
    }

    fn remaining(&self) -> Duration {
        self.envelope.deadline.since(self.directory.deps.clock.boottime())
    }

    fn has_waited_enough(&self) -> bool {
        self.waiting_for.is_some()
            && self.parks_until.is_some_and(|until| self.directory.deps.clock.boottime() >= until)
    }

    fn deadline_error(&mut self) -> ErrorKind {
        match self.waiting_for.take() {
            Some(what) => ErrorKind::Unavailable { what },
            None => ErrorKind::DeadlineExceeded { blocker: None },
        }
    }

    fn is_sharded(&self) -> bool {
        let view = self.directory.glance();
        view.type_row(&self.envelope.target.ty).is_some_and(|row| match row.ownership {
            Ownership::Sharded { .. } => true,
            Ownership::Leased => false,
        })
    }

    fn has_ended(&self, session: SessionId) -> bool {
        ended(self.directory, session)
    }
}

/// Whether the local session that made the call has ended. An unsent call is an output of that session, and must not
/// leave after it (R12, G1c).
pub(crate) fn sender_has_ended(directory: &Directory, envelope: &Envelope) -> bool {
    envelope.sender.is_some_and(|sender| directory.living_session() != Some(sender.session))
}

fn ended(directory: &Directory, session: SessionId) -> bool {
    directory.glance().session_state(session) == Liveness::Ended
}

/// Whether the error names a grain. The callee's errors do, and the transport's do not.
fn names_grain(outcome: &Outcome) -> bool {
    matches!(outcome, Err(CallError::Platform(error)) if error.grain().is_some())
}

pub(crate) fn fail(kind: ErrorKind) -> Outcome {
    Err(CallError::Platform(PlatformError::new(kind)))
}
