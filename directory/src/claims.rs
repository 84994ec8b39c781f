//! Implements [`Owners`] for the runtime: acquires and releases leases, and waits through a freeze. Drives `leases`.

mod releases;

use std::{
    ops::{
        ControlFlow,
        ControlFlow::{Break, Continue},
    },
    sync::Arc,
    time::Duration,
};

use millet_core::{
    BootTime, BoxFuture, Envelope, ErrorKind, GrainId, GrainType, Grant, Key, NodeId, Outcome, SessionId,
    SessionLease, hash,
    lease::{Acquired, Holder, MetaError},
    model::{Ownership, SessionInfo, SessionState},
    wait::Backoff,
};
use tokio::sync::oneshot;

use crate::{
    cache::Route,
    directory::{Directory, HandBack, MoveTarget},
    forward,
    leases::AcquireId,
    locate::{Target, no_session},
    node_call::NodeCall,
    owners::Carried,
    owners::{Claim, HandedTo, Owner, Owners, ShardClaim},
    peer::Sent,
    placement::{BACKOFF_MAX, Filter, Host, Placement},
    shards::{ShardKey, Stage},
    snowflake::NoId,
    view::Liveness,
    wish::PlacementRequest,
};

/// A claim waits this long for the metadata store or for its shard to open: a metadata failover (2.5 s)
/// and then some. After that the callers' retry is better than a longer queue.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(5);
/// A task that waits for a frozen session checks it at least this often.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_millis(2), BACKOFF_MAX);

impl Owners for Directory {
    fn claim<'a>(&'a self, grain: &'a GrainId) -> BoxFuture<'a, Result<Claim, ErrorKind>> {
        Box::pin(async move {
            match self.shard_key(grain) {
                Some((key, generation)) => self.claim_shard(&key, generation).await,
                None if self.is_local(grain) => self.claim_local(grain),
                None => self.claim_lease(grain).await,
            }
        })
    }

    fn claim_now(&self, grain: &GrainId) -> Option<Claim> {
        self.claim_at(grain, self.deps.clock.boottime())
    }

    fn claim_at(&self, grain: &GrainId, now: BootTime) -> Option<Claim> {
        let Some((key, generation)) = self.shard_key(grain) else {
            return self.is_local(grain).then(|| self.claim_local(grain).ok()).flatten();
        };
        let session = self.session().filter(|session| session.valid_at(now))?;
        self.open_claim(&key, generation, session)
    }

    fn own_session(&self) -> Option<Arc<SessionLease>> {
        self.session()
    }

    fn give_up(&self, grain: &GrainId, claim: &Claim) {
        if claim.shard.is_none() && !self.is_local(grain) {
            self.release(grain, claim.session.id(), claim.grant);
        }
    }

    fn move_to(&self, grain: &GrainId, claim: &Claim, to: SessionId) -> BoxFuture<'static, HandedTo> {
        let (reply, answer) = oneshot::channel();
        if claim.shard.is_none() {
            self.hand_back(grain, claim.session.id(), claim.grant, Some((to, reply)));
        }
        Box::pin(async move { answer.await.unwrap_or_else(|_| HandedTo::Unknown(ended_before_answer())) })
    }

    fn until_ended(&self, session: SessionId) -> BoxFuture<'static, ()> {
        Box::pin(self.end_of(session))
    }

    fn deaths(&self) -> crate::neighbours::Deaths {
        *self.deaths.lock()
    }

    fn has_old_nodes(&self) -> bool {
        self.has_old_nodes.load(std::sync::atomic::Ordering::Relaxed)
    }

    fn needed_version(&self, ty: &GrainType) -> Option<u32> {
        self.known.get(ty)?.version
    }

    fn has_host(&self, ty: &GrainType, version: u32) -> bool {
        let view = self.view();
        view.eligible(ty).any(|host| view.offer(host.id, ty).serves(version))
    }

    fn until_valid(&self, session: &Arc<SessionLease>, until: BootTime) -> BoxFuture<'static, bool> {
        let (session, clock, mut changes) = (session.clone(), self.deps.clock.clone(), self.changes());
        Box::pin(async move {
            loop {
                changes.mark_unchanged();
                let now = clock.boottime();
                if session.valid_at(now) {
                    return true;
                }
                if session.is_dead() || now >= until {
                    return false;
                }
                tokio::select! {
                    changed = changes.changed() => if changed.is_err() { return false },
                    // Not every renewal sends a notification, so poll as well.
                    () = tokio::time::sleep(until.since(now).min(POLL_INTERVAL)) => {}
                }
            }
        })
    }

    fn call(&self, envelope: Envelope) -> BoxFuture<'static, Outcome> {
        self.me.upgrade().map_or_else(forward::stopped, |me| forward::call(me, envelope))
    }

    fn call_within(&self, envelope: Envelope, patience: Duration) -> BoxFuture<'static, Outcome> {
        self.me.upgrade().map_or_else(forward::stopped, |me| forward::call_within(me, envelope, patience))
    }

    fn dispatch_here(&self, envelope: Envelope) -> Option<BoxFuture<'static, Outcome>> {
        Some(self.residents()?.dispatch(envelope))
    }

    fn carry(&self, envelope: Envelope, version: Option<u32>) -> BoxFuture<'static, Carried> {
        match self.me.upgrade() {
            Some(me) => forward::carry(me, envelope, version),
            None => Box::pin(async { Carried { outcome: forward::stopped().await, by: None } }),
        }
    }

    fn send_to(&self, holder: SessionId, envelope: &mut Envelope) -> Option<Sent> {
        forward::send_to(self, holder, envelope)
    }

    fn shard_count(&self, ty: &GrainType) -> Option<u32> {
        self.glance().shard_count(ty)
    }

    fn is_pool(&self, ty: &GrainType) -> bool {
        matches!(self.placement_and_version(&self.glance(), ty).0, Placement::Pool(_))
    }

    fn is_hash_pool(&self, ty: &GrainType) -> bool {
        self.glance().is_hash_pool(ty)
    }

    fn new_id(&self) -> Result<u64, NoId> {
        self.next_id()
    }

    fn prefers_here(&self, grain: &GrainId) -> bool {
        self.prefers_here_at(grain, self.deps.clock.boottime())
    }

    fn prefers_here_at(&self, grain: &GrainId, now: BootTime) -> bool {
        let Some(mine) = self.session_at(now) else { return false };
        matches!(
            self.locate_in(&self.glance(), mine, grain, PlacementRequest::default()),
            Target::Here { .. }
        )
    }

    fn claim_if_here(&self, grain: &GrainId, now: BootTime) -> ShardClaim {
        // The session first: the view is then as new as what renewed it (R17).
        let session = self.glance_at_session();
        let Some(session) = session.as_ref().filter(|s| s.valid_at(now)) else { return ShardClaim::NotHere };
        let view = self.glance();
        let row = view.type_row(&grain.ty).filter(|row| row.keys == grain.key.kind());
        let Some(Ownership::Sharded { shards }) = row.map(|row| row.ownership) else {
            return ShardClaim::Undecided;
        };
        let shard = hash::shard_of(hash::grain_hash(grain), shards.max(1));
        let Target::Here { grant: Some(grant) } =
            self.locate_shard(&view, session.id(), grain, shard, PlacementRequest::default())
        else {
            return ShardClaim::NotHere;
        };
        ShardClaim::Here(Claim { session: session.clone(), grant, shard: Some(shard), previous: None })
    }

    fn decline<'a>(&'a self, grain: &'a GrainId) -> BoxFuture<'a, ErrorKind> {
        Box::pin(async move {
            if let Some(session) = self.living_session() {
                self.release_if_unused(grain, session).await;
            }
            moved(None)
        })
    }

    fn node(&self) -> NodeId {
        self.node
    }

    fn takes_grains(&self) -> bool {
        self.valid_session().is_some() && !self.is_leaving()
    }

    fn departs(&self) -> bool {
        self.leaving().departs()
    }

    fn work_deadline(&self) -> Option<BootTime> {
        self.leaving().work_deadline()
    }

    fn hosts(&self, ty: &GrainType) -> Vec<Host> {
        let (view, mine) = (self.view(), self.living_session().unwrap_or_default());
        self.admitted(&view, mine, &Filter::new(&view, ty, self.placement_and_version(&view, ty).1, &[]))
    }

    fn declaring(&self, ty: &GrainType) -> Vec<(NodeId, SessionId)> {
        let declares =
            |s: &&SessionInfo| s.state != SessionState::Opened && s.node.types.iter().any(|d| d.ty == *ty);
        self.view().sessions().filter(declares).map(|s| (s.node.id, s.id)).collect()
    }

    fn hosts_of_other_versions(&self, ty: &GrainType, like: SessionId) -> Vec<SessionId> {
        let view = self.view();
        let versions = |session| view.offer(session, ty).versions;
        view.eligible(ty).map(|host| host.id).filter(|host| versions(*host) != versions(like)).collect()
    }

    fn elsewhere(&self, grain: &GrainId, avoid: &[SessionId]) -> Option<SessionId> {
        let mine = self.living_session()?;
        let avoid = &[avoid, &[mine]].concat();
        // In a rollback no host has this build's newest version. One that shares an older version will do.
        let oldest = Some(self.glance().offer(mine, &grain.ty).versions.0);
        [None, oldest]
            .into_iter()
            .find_map(|version| self.chosen(grain, PlacementRequest { avoid, version, callers: &[] }).ok())
    }

    fn ask_node(&self, to: SessionId, call: NodeCall, within: Duration) -> BoxFuture<'static, Outcome> {
        self.call_node(to, call, within)
    }
}

impl Directory {
    /// The shard of a grain of a sharded type, and the generation in which that holds. Until the cluster's row is known,
    /// it follows this build's declaration, in a generation that nobody is granted.
    fn shard_key(&self, grain: &GrainId) -> Option<(ShardKey, u32)> {
        let declared = || self.types.get(&grain.ty).map(|t| (t.decl.ownership, 0));
        let (ownership, generation) =
            self.glance().type_row(&grain.ty).map(|row| (row.ownership, row.generation)).or_else(declared)?;
        match ownership {
            Ownership::Leased => None,
            Ownership::Sharded { shards } => {
                Some(((grain.ty.clone(), hash::shard_of(hash::grain_hash(grain), shards.max(1))), generation))
            }
        }
    }

    /// Who holds a grain: the holder of its shard as this node has heard, or of its lease as the metadata
    /// store says now. A lease may be held without an activation.
    ///
    /// Cancel safety: may be dropped at any time.
    pub async fn owner(&self, grain: &GrainId) -> Result<Option<Owner>, MetaError> {
        if let Some(((ty, shard), _)) = self.shard_key(grain) {
            let view = self.view();
            let held = view.shard_holder(&ty, shard);
            return Ok(held.map(|(s, grant)| Owner { session: s.id, grant, shard: Some(shard) }));
        }
        let held = self.deps.meta.lookup(grain).await?;
        Ok(held.map(|Holder { session, grant, .. }| Owner { session, grant, shard: None }))
    }

    fn open_claim(&self, key: &ShardKey, generation: u32, session: Arc<SessionLease>) -> Option<Claim> {
        match self.shards.read().stage_in(key, generation)? {
            (Stage::Open, grant) => Some(Claim { session, grant, shard: Some(key.1), previous: None }),
            (Stage::Opening | Stage::Closing, _) => None,
        }
    }

    fn is_local(&self, grain: &GrainId) -> bool {
        self.types.get(&grain.ty).is_some_and(|t| t.placement.is_local())
    }

    /// A worker of a pool, or this node's own grain of a type: no other node runs it, so the session is its grant.
    fn claim_local(&self, grain: &GrainId) -> Result<Claim, ErrorKind> {
        let session = self.require_session()?;
        let is_of_another = self.types.get(&grain.ty).is_some_and(|t| t.placement == Placement::PerNode)
            && grain.key != Key::Int(self.node.0);
        if self.is_leaving() || is_of_another {
            return Err(moved(None));
        }
        let generation = self.glance().type_row(&grain.ty).map(|row| row.generation);
        let unknown =
            || ErrorKind::Unavailable { what: format!("the cluster does not know {} yet", grain.ty) };
        let grant = Grant { generation: generation.ok_or_else(unknown)?, index: session.id().0 };
        Ok(Claim { session, grant, shard: None, previous: None })
    }

    async fn claim_shard(&self, key: &ShardKey, generation: u32) -> Result<Claim, ErrorKind> {
        let limit = self.deps.clock.boottime().after(CLAIM_TIMEOUT);
        let mut changes = self.changes();
        loop {
            changes.mark_unchanged();
            let session = self.require_session()?;
            if let Some(claim) = self.open_claim(key, generation, session.clone()) {
                return Ok(claim);
            }
            let stage = self.shards.read().stage_in(key, generation).map(|(stage, _)| stage);
            let now = self.deps.clock.boottime();
            match stage {
                Some(Stage::Opening) if now < limit => tokio::select! {
                    _ = changes.changed() => {}
                    () = tokio::time::sleep(limit.since(now)) => {}
                },
                Some(Stage::Opening) => {
                    let what = format!("shard {} of {} could not be opened in the state store", key.1, key.0);
                    return Err(ErrorKind::Unavailable { what });
                }
                Some(Stage::Closing | Stage::Open) | None => {
                    return Err(self.shard_elsewhere(key, session.id()));
                }
            }
        }
    }

    fn shard_elsewhere(&self, key: &ShardKey, mine: SessionId) -> ErrorKind {
        let view = self.view();
        match view.shard_holder(&key.0, key.1).filter(|(s, _)| s.id != mine) {
            Some((s, grant)) => moved(Some(Holder { session: s.id, node: s.node.id, grant })),
            None => moved(None),
        }
    }

    async fn claim_lease(&self, grain: &GrainId) -> Result<Claim, ErrorKind> {
        let limit = self.deps.clock.boottime().after(CLAIM_TIMEOUT);
        let mut backoff = RETRY_BACKOFF;
        loop {
            let session = self.require_session()?;
            if self.is_leaving() {
                self.release_if_unused(grain, session.id()).await;
                return Err(moved(None));
            }
            let why = if self.leases.lock().is_handing_back(grain) {
                "its lease is being handed back".to_owned()
            } else {
                match self.try_acquire(grain, &session).await {
                    Break(claimed) => return claimed,
                    Continue(why) => why,
                }
            };
            if self.deps.clock.boottime() >= limit {
                return Err(ErrorKind::Unavailable { what: format!("no lease for {grain}: {why}") });
            }
            tokio::time::sleep(self.jittered(backoff.pause())).await;
        }
    }

    /// Releases the grain's lease if this node holds it unused: the answer to its acquire was lost, or it was moved
    /// here and not called since. Otherwise callers would wait for this node throughout a drain (R30). If another node
    /// holds the lease, caches that route, for tells that this node forwards.
    async fn release_if_unused(&self, grain: &GrainId, session: SessionId) {
        if !self.leases.lock().is_handing_back(grain)
            && let Ok(Some(holder)) = self.deps.meta.lookup(grain).await
        {
            match holder.session == session {
                true => self.release(grain, session, holder.grant),
                false => self.routes.learn(grain, Route { session: holder.session, grant: holder.grant }),
            }
        }
    }

    /// Asks the metadata store for the grain's lease, once. `Continue` says why it must be asked again.
    async fn try_acquire(
        &self,
        grain: &GrainId,
        session: &Arc<SessionLease>,
    ) -> ControlFlow<Result<Claim, ErrorKind>, String> {
        let in_flight = AcquireGuard::new(self, grain);
        let answer = self.deps.meta.acquire_moved(grain, session.id()).await;
        let previous = answer.as_ref().ok().and_then(|(_, previous)| *previous);
        let checked =
            |(answer, _)| self.leases.lock().acquire_answered(grain, in_flight.id, session.id(), answer);
        match answer.and_then(checked) {
            Ok(Acquired::Granted(grant)) if self.is_leaving() => {
                self.release(grain, session.id(), grant); // R30: adopt or release
                Break(Err(moved(None)))
            }
            Ok(Acquired::Granted(grant)) => {
                self.remember_own(grain, session.id(), grant);
                Break(Ok(Claim { session: session.clone(), grant, shard: None, previous }))
            }
            Ok(Acquired::Held(holder)) => match self.view().session_state(holder.session) {
                Liveness::Ended => Continue(format!("{} holds it and has just ended", holder.session)),
                Liveness::Alive(_) | Liveness::Newer => {
                    self.routes.learn(grain, Route { session: holder.session, grant: holder.grant });
                    Break(Err(moved(Some(holder))))
                }
            },
            Ok(Acquired::Retry) => Continue("the lease was just given up or granted; asked again".into()),
            Err(MetaError::Unavailable(why)) => Continue(why),
            Err(error @ (MetaError::SessionNotAlive(_) | MetaError::Refused(_))) => {
                Break(Err(ErrorKind::Unavailable { what: error.to_string() }))
            }
        }
    }

    /// Caches a route to this node, if placement alone would not lead local callers here.
    fn remember_own(&self, grain: &GrainId, session: SessionId, grant: Grant) {
        let is_elsewhere = self.glance().offers(&grain.ty).any(|(_, offer)| offer.is_preferred);
        if is_elsewhere || self.types.get(&grain.ty).is_some_and(|t| t.placement != Placement::PreferLocal) {
            self.routes.learn(grain, Route { session, grant });
        }
    }

    fn require_session(&self) -> Result<Arc<SessionLease>, ErrorKind> {
        self.valid_session().ok_or_else(|| ErrorKind::Unavailable { what: no_session() })
    }

    fn release(&self, grain: &GrainId, session: SessionId, grant: Grant) {
        self.hand_back(grain, session, grant, None);
    }

    /// Marks the grant dead, then queues its release or its move (R1).
    fn hand_back(&self, grain: &GrainId, session: SessionId, grant: Grant, to: Option<MoveTarget>) {
        let queue = self.leases.lock().give_up(grain, session, grant);
        self.routes.forget(grain, grant);
        if queue {
            self.releases.lock().push_back(HandBack { grain: grain.clone(), session, grant, to });
            self.release_queued.notify_one();
        }
    }
}

/// Registers an acquire for as long as its answer may still come, dropped futures included (R1).
struct AcquireGuard<'a> {
    directory: &'a Directory,
    grain: &'a GrainId,
    id: AcquireId,
}

impl<'a> AcquireGuard<'a> {
    fn new(directory: &'a Directory, grain: &'a GrainId) -> Self {
        let id = directory.leases.lock().acquire_sent(grain);
        Self { directory, grain, id }
    }
}

impl Drop for AcquireGuard<'_> {
    fn drop(&mut self) {
        self.directory.leases.lock().acquire_ended(self.grain, self.id);
    }
}

pub(crate) fn moved(holder: Option<Holder>) -> ErrorKind {
    ErrorKind::Moved {
        holder: holder.map(|h| h.session),
        node: holder.map(|h| h.node),
        grant: holder.map(|h| h.grant),
    }
}

fn ended_before_answer() -> String {
    "this node's session ended before the metadata store had answered".to_owned()
}
