//! The seam between finding owners (this crate) and running grains (`runtime`): what each asks of the
//! other. `Directory` implements [`Owners`]; the runtime implements [`Residents`].

use std::{future::ready, sync::Arc, time::Duration};

use millet_core::{
    BootTime, BoxFuture, Envelope, ErrorKind, GrainId, GrainType, Grant, MethodId, NodeId, Outcome,
    PlatformError, SessionId, SessionLease, ShardId, lease::Holder,
};

pub use crate::placement::Placement;
use crate::{node_call::NodeCall, peer::Sent, placement::Host, snowflake::NoId};

/// The method of an envelope that asks a grain's host who waits for the grain. It activates and moves nothing. No method
/// has this name, so a node that does not know it says so.
pub const WHO_WAITS: MethodId = MethodId::of("(who waits)");

/// The right to run one grain, obtained before its activation starts.
#[derive(Clone, Debug)]
pub struct Claim {
    /// The session the grant was made to: the activation's own, for ever (R12).
    pub session: Arc<SessionLease>,
    /// The grant of the grain's lease, or of its shard's.
    pub grant: Grant,
    /// The shard, for sharded types. The directory has opened it in the state store (`open_shard`).
    pub shard: Option<ShardId>,
    /// The grant that a move has replaced with this one (R23).
    pub previous: Option<Grant>,
}

/// The answer of [`Owners::claim_if_here`].
#[derive(Clone, Debug)]
pub enum ShardClaim {
    /// The grain's shard is open on this node.
    Here(Claim),
    /// The call must go through [`Owners::call`].
    NotHere,
    /// Ask [`Owners::prefers_here`], and claim afterwards.
    Undecided,
}

/// Who holds a grain, for people who ask.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Owner {
    /// The holding session.
    pub session: SessionId,
    /// The grant under which that session holds the grain.
    pub grant: Grant,
    /// The grain's shard, for sharded types.
    pub shard: Option<ShardId>,
}

/// What became of a lease that was to go to another session.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum HandedTo {
    /// The store names this holder now: the one that was meant, or another that was quicker.
    Holder(Holder),
    /// Nobody holds the grain: the session that was meant may not receive it. The next call places it.
    Nobody,
    /// Nothing is known, and why.
    Unknown(String),
}

/// The end of [`Owners::carry`].
#[derive(Debug)]
pub struct Carried {
    /// As that of [`Owners::call`].
    pub outcome: Outcome,
    /// The peer that has answered; `None` if it was this node, or is not known.
    pub by: Option<SessionId>,
}

/// What the runtime asks of the directory.
pub trait Owners: Send + Sync + 'static {
    /// Obtains the right to activate `grain` here. `Moved` if another session holds it, `Unavailable`
    /// without a valid session or metadata quorum, or when the shard has no owner.
    fn claim<'a>(&'a self, grain: &'a GrainId) -> BoxFuture<'a, Result<Claim, ErrorKind>>;

    /// As `claim`, where it needs no waiting: sharded grains whose shard is held here, and grains that belong to their
    /// node. `None`: use `claim`.
    fn claim_now(&self, grain: &GrainId) -> Option<Claim>;

    /// As `claim_now`, for a caller that has just read the clock.
    fn claim_at(&self, grain: &GrainId, _now: BootTime) -> Option<Claim> {
        self.claim_now(grain)
    }

    /// The node's session of this moment, whatever an activation was born under. No right is decided by it (R12),
    /// and a control shows why. A tell that goes on from a grain that has no claim yet is an output of it.
    fn own_session(&self) -> Option<Arc<SessionLease>> {
        None
    }

    /// Ends the use of a leased grain's claim: from this call on its grant is dead on this node for
    /// ever (R1); the release is queued and repeated until the metadata store has answered. Does nothing
    /// for sharded grains. The activation's turns have ended and its writes have a definite outcome.
    fn give_up(&self, grain: &GrainId, claim: &Claim);

    /// As `give_up`, but in the same step of the store the lease goes to session `to` (R23). The grant is
    /// dead on this node when this returns, whatever the future says and whether it is waited for or not.
    /// Whoever cannot move leases gives up.
    fn move_to(&self, grain: &GrainId, claim: &Claim, to: SessionId) -> BoxFuture<'static, HandedTo> {
        self.give_up(grain, claim);
        Box::pin(ready(HandedTo::Unknown(format!("given up, not moved to {to}"))))
    }

    /// Waits while a session is frozen: true as soon as it is valid, false at once when it is dead, or
    /// at `until` (R4).
    fn until_valid(&self, session: &Arc<SessionLease>, until: BootTime) -> BoxFuture<'static, bool>;

    /// Resolves when a node session has ended in the log. Owners that know no other sessions never say so.
    fn until_ended(&self, _session: SessionId) -> BoxFuture<'static, ()> {
        Box::pin(std::future::pending())
    }

    /// The nodes that have died, as far as this one has seen.
    #[doc(hidden)]
    fn deaths(&self) -> crate::neighbours::Deaths {
        Default::default()
    }

    /// Whether a host of grains runs Millet 0.1.1 or older.
    #[doc(hidden)]
    fn has_old_nodes(&self) -> bool {
        false
    }

    /// The version of a type's interface that this node's calls need, if it has named one.
    #[doc(hidden)]
    fn needed_version(&self, _ty: &GrainType) -> Option<u32> {
        None
    }

    /// Whether a host that takes grains serves this version of a type.
    #[doc(hidden)]
    fn has_host(&self, _ty: &GrainType, _version: u32) -> bool {
        false
    }

    /// Carries a call to wherever the grain is, this node included, and follows `Moved` and `Fenced`
    /// (R13, R30). Calls from the gateway and from grains both take this path. Ends by itself, at the
    /// latest shortly after the envelope's deadline (G5): callers set no timer of their own. It may leave before
    /// the future is polled.
    fn call(&self, envelope: Envelope) -> BoxFuture<'static, Outcome>;

    /// As `call`, for a caller that holds others up. It ends as `Unavailable` once it has waited for about `patience`
    /// because the grain has no owner that can be reached.
    fn call_within(&self, envelope: Envelope, _patience: Duration) -> BoxFuture<'static, Outcome> {
        self.call(envelope)
    }

    /// Hands an envelope to this node's runtime at once, also if the grain is leaving. `None`: not handed over.
    #[deprecated(note = "Millet no longer calls it")]
    fn dispatch_here(&self, _envelope: Envelope) -> Option<BoxFuture<'static, Outcome>> {
        None
    }

    /// As `call`, and says who has answered. With a `version` the call goes to a host that serves that version of the
    /// interface, or a later one once no host does.
    fn carry(&self, envelope: Envelope, _version: Option<u32>) -> BoxFuture<'static, Carried> {
        let outcome = self.call(envelope);
        Box::pin(async { Carried { outcome: outcome.await, by: None } })
    }

    /// Sends to the peer that took the grain's last message, and follows nothing. `None`: not sent; use `carry`.
    fn send_to(&self, _holder: SessionId, _envelope: &mut Envelope) -> Option<Sent> {
        None
    }

    /// The number of shards that the cluster has for a type, if it is known. The type's code may name a former one.
    fn shard_count(&self, _ty: &GrainType) -> Option<u32> {
        None
    }

    /// Whether each call to this type may go to another worker.
    fn is_pool(&self, _ty: &GrainType) -> bool {
        false
    }

    /// Whether it is a pool whose keys choose the worker.
    fn is_hash_pool(&self, _ty: &GrainType) -> bool {
        false
    }

    /// A number that is unique in the cluster (R33).
    ///
    /// # Errors
    /// Why none can be issued now.
    fn new_id(&self) -> Result<u64, NoId> {
        Err(NoId::NoWorker)
    }

    /// Whether a call to the grain should be given to this node's runtime right away: it is held here,
    /// or prefer-local placement would put it here and no other owner is known.
    fn prefers_here(&self, grain: &GrainId) -> bool;

    /// As `prefers_here`, for a caller that has just read the clock.
    fn prefers_here_at(&self, grain: &GrainId, _now: BootTime) -> bool {
        self.prefers_here(grain)
    }

    /// `prefers_here_at` and `claim_at` in one step, for a sharded grain. The runtime holds a lock meanwhile, so this must
    /// neither call [`Residents`] nor wait for code that does.
    fn claim_if_here(&self, _grain: &GrainId, _now: BootTime) -> ShardClaim {
        ShardClaim::Undecided
    }

    /// Instead of `claim`, for a leased grain that this node has no room for: gives its lease back if the node holds it
    /// unused. Returns the error that sends callers elsewhere.
    fn decline<'a>(&'a self, _grain: &'a GrainId) -> BoxFuture<'a, ErrorKind> {
        Box::pin(ready(ErrorKind::Fenced))
    }

    /// This node's id.
    fn node(&self) -> NodeId {
        NodeId(0)
    }

    /// Whether this node has a valid session and is not leaving.
    fn takes_grains(&self) -> bool {
        true
    }

    /// Whether this node is about to stop. An operator's drain is not that: it can be continued, or taken back.
    fn departs(&self) -> bool {
        true
    }

    /// While this node drains: until when its grains' spawned work may go on (W3).
    #[doc(hidden)]
    fn work_deadline(&self) -> Option<BootTime> {
        None
    }

    /// The nodes that placement may choose for a type now, this one included.
    fn hosts(&self, _ty: &GrainType) -> Vec<Host> {
        Vec::new()
    }

    /// Every session that may have activations of a type, leaving ones included.
    fn declaring(&self, _ty: &GrainType) -> Vec<(NodeId, SessionId)> {
        Vec::new()
    }

    /// The hosts of a type that do not serve the same versions of it as `like`.
    fn hosts_of_other_versions(&self, _ty: &GrainType, _like: SessionId) -> Vec<SessionId> {
        Vec::new()
    }

    /// The session that placement chooses for a grain that leaves this node, other than those in `avoid`.
    fn elsewhere(&self, _grain: &GrainId, _avoid: &[SessionId]) -> Option<SessionId> {
        None
    }

    /// Calls a node itself. It ends `within` this time.
    fn ask_node(&self, to: SessionId, _call: NodeCall, _within: Duration) -> BoxFuture<'static, Outcome> {
        let what = format!("{to} is not known here");
        Box::pin(ready(Err(PlatformError::new(ErrorKind::Unavailable { what }).into())))
    }
}

/// What the directory asks of the runtime.
pub trait Residents: Send + Sync + 'static {
    /// The session is dead: every activation under it is dropped without saving, its queued calls are
    /// answered, its late outputs are dropped (R4, R28).
    fn session_ended(&self, session: SessionId);

    /// The session is past its local deadline. What runs under it goes on, and its outputs wait; calls that wait for
    /// their turn behind it are refused (R4).
    fn session_frozen(&self, session: SessionId);

    /// Whether a revoked shard is to stay for now, because its calls would wait for a long turn or for spawned work (W3).
    /// It takes a second at most.
    #[doc(hidden)]
    fn keeps_shard<'a>(&'a self, _ty: &'a GrainType, _shard: ShardId, _grant: Grant) -> BoxFuture<'a, bool> {
        Box::pin(ready(false))
    }

    /// Whether any grain has spawned work that a drain waits for.
    #[doc(hidden)]
    fn has_work(&self) -> bool {
        false
    }

    /// Ends the present activations of a shard that is still open. True if it has found some, and they have ended in time:
    /// their turns may have started others.
    fn drain_shard<'a>(
        &'a self,
        _ty: &'a GrainType,
        _shard: ShardId,
        _grant: Grant,
        _until: BootTime,
    ) -> BoxFuture<'a, bool> {
        Box::pin(ready(false))
    }

    /// Ends every activation of a shard: no new turn, turns and spawned work and timers end, dirty state
    /// is flushed and has a definite outcome. True when done; false if `until` came first, and then the
    /// shard goes on here (R8).
    fn close_shard<'a>(
        &'a self,
        ty: &'a GrainType,
        shard: ShardId,
        grant: Grant,
        until: BootTime,
    ) -> BoxFuture<'a, bool>;

    /// Someone has seen a higher grant for this grain: an activation below it ends at once (R30).
    fn outranked(&self, grain: &GrainId, grant: Grant);

    /// Ends every activation of leased grains and gives their leases up, flushing first; for a graceful
    /// leave. Returns how many are left at `until`.
    fn drain<'a>(&'a self, until: BootTime) -> BoxFuture<'a, usize>;

    /// Activations alive: load for placement.
    fn activations(&self) -> u64;

    /// Runs an envelope here (the directory has decided that this node is the one to try).
    fn dispatch(&self, envelope: Envelope) -> BoxFuture<'static, Outcome>;

    /// As `dispatch`, for calls that came together on a lane: each has an id, under which its outcome goes to `to`. The
    /// messages are in their mailboxes when this returns, in this order, or refused. Deadlines of answers are the
    /// lane's: see `overdue`.
    fn deliver(&self, calls: Vec<(u64, Envelope)>, to: &Arc<dyn Answers>);

    /// The error for a call to `grain` that was delivered at `since` and has no answer at its deadline.
    fn overdue(&self, grain: &GrainId, since: BootTime) -> ErrorKind;
}

/// Receives the outcomes of [delivered](Residents::deliver) calls.
pub trait Answers: Send + Sync + 'static {
    /// Reports the outcome of call `id`, once, on the thread that ran its turn. It must not block. An error that names
    /// no grain is the called grain's. True if it has woken a task, which this thread may now keep from running.
    fn answer(&self, id: u64, outcome: Outcome) -> bool;

    /// Keeps `presence` for as long as the caller of call `id` waits (W14). False if it cannot know that.
    #[doc(hidden)]
    fn keep_while_waiting(&self, _id: u64, _presence: Box<dyn Send>) -> bool {
        false
    }
}
