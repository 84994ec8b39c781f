//! Chooses the node for a call, from local data only. A wrong guess costs a `Moved` hop.
//!
//! Sharded types use the shard table. Leased types use the route cache, or else placement (`place`).

use millet_core::{
    BootTime, ErrorKind, GrainId, Grant, SessionId, ShardId, hash,
    model::{Ownership, SessionInfo, SessionState, ShardState, TypeRow},
};

use crate::{
    directory::Directory,
    draining,
    peer::PeerId,
    setup::TypeConfig,
    shards::Stage,
    view::{Liveness, View},
    wish::PlacementRequest,
};

/// Where to try a call; `P` says how a peer is named.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Target<P = PeerId> {
    /// On this node.
    Here {
        /// Under which grant the grain is believed to be held, if that is known.
        grant: Option<Grant>,
    },
    /// On another node.
    Peer {
        /// The node to send the call to.
        peer: P,
        /// The grant under which the grain is believed to be held, if that is known.
        grant: Option<Grant>,
    },
    /// On a node that does not serve the version that this node's calls need: the grain must move first.
    Unfit {
        /// The session that is believed to hold the grain.
        holder: SessionId,
        /// Its grant.
        grant: Grant,
    },
    /// Nowhere yet: wait for the view to change.
    Wait(String),
    /// This node's session is not valid: it does not guess (G7).
    NoSession,
    /// The call cannot go anywhere and fails with this error.
    Refuse(ErrorKind),
}

impl Target<&SessionInfo> {
    /// A copy that outlives the borrow of the view.
    fn owned(self) -> Target {
        match self {
            Self::Here { grant } => Target::Here { grant },
            Self::Peer { peer, grant } => Target::Peer { peer: peer_id(peer), grant },
            Self::Unfit { holder, grant } => Target::Unfit { holder, grant },
            Self::Wait(why) => Target::Wait(why),
            Self::NoSession => Target::NoSession,
            Self::Refuse(kind) => Target::Refuse(kind),
        }
    }
}

impl Directory {
    /// Where to try `grain` first. The clock was read just before.
    pub(crate) fn locate(&self, grain: &GrainId, request: PlacementRequest<'_>, now: BootTime) -> Target {
        // The session first: the view is then as new as what renewed it (R17).
        let Some(mine) = self.session_at(now) else { return Target::NoSession };
        self.locate_in(&self.glance(), mine, grain, request).owned()
    }

    /// As `locate`, under the valid session `mine` and in a view taken after that was looked at.
    pub(crate) fn locate_in<'v>(
        &self,
        view: &'v View,
        mine: SessionId,
        grain: &GrainId,
        request: PlacementRequest<'_>,
    ) -> Target<&'v SessionInfo> {
        let row = match self.known_type(view, mine, grain) {
            Ok(row) => row,
            Err(target) => return target,
        };
        match row.ownership {
            Ownership::Sharded { shards } => {
                let shard = hash::shard_of(hash::grain_hash(grain), shards.max(1));
                self.locate_shard(view, mine, grain, shard, request)
            }
            Ownership::Leased => self.locate_leased(view, mine, grain, request),
        }
    }

    /// The row of the grain's type, or where a call goes that has none.
    fn known_type<'v>(
        &self,
        view: &'v View,
        mine: SessionId,
        grain: &GrainId,
    ) -> Result<&'v TypeRow, Target<&'v SessionInfo>> {
        let Some(row) = view.type_row(&grain.ty) else {
            if let Some(session) = grain.addressed() {
                return Err(locate_address(view, mine, session, grain));
            }
            if self.types.contains_key(&grain.ty) || view.revision().0 == 0 {
                return Err(Target::Wait(format!("the cluster does not know the type {} yet", grain.ty)));
            }
            let known = view.type_names().into_iter().take(16).collect::<Vec<_>>().join(", ");
            return Err(Target::Refuse(ErrorKind::NoSuchGrain { ty: grain.ty.to_string(), known }));
        };
        if row.keys != grain.key.kind() {
            let why = format!("{} has keys of kind {:?}, {:?} is not one", grain.ty, row.keys, grain.key);
            return Err(Target::Refuse(ErrorKind::BadKey { why }));
        }
        Ok(row)
    }

    #[inline]
    pub(crate) fn locate_shard<'v>(
        &self,
        view: &'v View,
        mine: SessionId,
        grain: &GrainId,
        shard: ShardId,
        request: PlacementRequest<'_>,
    ) -> Target<&'v SessionInfo> {
        let row = view.shard(&grain.ty, shard);
        let Some((holder, grant)) = view.living_holder(row) else {
            let why = format!("shard {shard} of {} has no owner", grain.ty);
            return self.wait_for_another(view, mine, grain, why);
        };
        if let Some(version) = self.lacks(view, holder.id, grain, request) {
            return Target::Wait(format!(
                "the owner of shard {shard} does not serve version {version} of {}",
                grain.ty
            ));
        }
        if self.pauses.has_any()
            && self.pauses.holds(&grain.ty, grant.generation, request.callers, &*self.deps.clock)
        {
            return Target::Wait(format!("the number of shards of {} is changing", grain.ty));
        }
        let handed_over = || {
            let why = format!("shard {shard} of {} is being handed over", grain.ty);
            self.wait_for_another(view, mine, grain, why)
        };
        if matches!(row, ShardState::Revoking { .. }) && draining::holds(view, request.callers) {
            return handed_over();
        }
        if holder.id != mine {
            return Target::Peer { peer: holder, grant: Some(grant) };
        }
        match self.shards.read().stage_in(&(grain.ty.clone(), shard), grant.generation) {
            Some((Stage::Open, grant)) => Target::Here { grant: Some(grant) },
            Some((Stage::Opening, _)) => {
                Target::Wait(format!("shard {shard} of {} is opening here", grain.ty))
            }
            Some((Stage::Closing, _)) | None => handed_over(),
        }
    }

    fn locate_leased<'v>(
        &self,
        view: &'v View,
        mine: SessionId,
        grain: &GrainId,
        request: PlacementRequest<'_>,
    ) -> Target<&'v SessionInfo> {
        if let Some(route) = self.routes.find(grain) {
            match view.session_state(route.session) {
                Liveness::Alive(s) if s.id == mine && request.version.is_none() => {
                    return Target::Here { grant: Some(route.grant) };
                }
                Liveness::Alive(s) if self.lacks(view, s.id, grain, request).is_some() => {
                    return Target::Unfit { holder: s.id, grant: route.grant };
                }
                Liveness::Alive(s) if s.id == mine => return Target::Here { grant: Some(route.grant) },
                // A node that is set aside keeps its session, and cannot tell this one where the grain has gone (N4).
                Liveness::Alive(s)
                    if s.state == SessionState::Draining && self.deps.peers.is_failing(&s.node.peer_addr) =>
                {
                    self.routes.forget(grain, route.grant);
                    return Target::Wait(format!("{}, which gives {grain} up, is unreachable", s.node.name));
                }
                Liveness::Alive(s) => return Target::Peer { peer: s, grant: Some(route.grant) },
                Liveness::Newer => {
                    return Target::Wait(format!(
                        "waiting for news of {}, which holds {grain}",
                        route.session
                    ));
                }
                Liveness::Ended => self.routes.forget(grain, route.grant),
            }
        }
        self.place(view, mine, grain, request)
    }

    /// The version that a call needs, if the holder does not serve it.
    fn lacks(
        &self,
        view: &View,
        holder: SessionId,
        grain: &GrainId,
        request: PlacementRequest<'_>,
    ) -> Option<u32> {
        let needed = request.version_in(view, &grain.ty).or_else(|| self.known.get(&grain.ty)?.version);
        needed.filter(|version| !view.offer(holder, &grain.ty).serves(*version))
    }

    /// Waits for a node that may host the grain. A stopping node refuses instead if no other host exists: a grain that
    /// calls another while it ends would hold up the stop until the call's deadline.
    pub(crate) fn wait_for_another<'v>(
        &self,
        view: &View,
        mine: SessionId,
        grain: &GrainId,
        why: String,
    ) -> Target<&'v SessionInfo> {
        let is_other = |s: &SessionInfo| s.id != mine && view.is_eligible(s, &grain.ty);
        if self.leaving().departs() && !view.sessions().any(is_other) {
            let what = format!("this node is stopping, and no other hosts {}", grain.ty);
            return Target::Refuse(ErrorKind::Unavailable { what });
        }
        Target::Wait(why)
    }

    /// Whether new activations may be placed here: not while leaving, not in the last third of the
    /// session's validity (R4), and only if the declared mode is the cluster's (R11).
    pub(crate) fn may_host(&self, view: &View, ty: &TypeConfig) -> bool {
        let now = self.deps.clock.boottime();
        let fresh = self.session().is_some_and(|s| s.is_fresh_at(now));
        let same = view
            .type_row(&ty.decl.ty)
            .is_some_and(|row| row.ownership == ty.decl.ownership && row.keys == ty.decl.keys);
        fresh && same && !self.is_leaving()
    }
}

/// The address of a gateway or a node names its session, and ends with it (E26).
fn locate_address<'v>(
    view: &'v View,
    mine: SessionId,
    session: SessionId,
    address: &GrainId,
) -> Target<&'v SessionInfo> {
    match view.session_state(session) {
        _ if session == mine => Target::Here { grant: None },
        Liveness::Alive(peer) => Target::Peer { peer, grant: None },
        Liveness::Newer => Target::Wait(format!("waiting for news of {session}")),
        Liveness::Ended => {
            let what = if address.gateway().is_some() { "gateway" } else { "node" };
            Target::Refuse(ErrorKind::Unavailable { what: format!("the {what} of {session} has ended") })
        }
    }
}

pub(crate) fn peer_id(session: &SessionInfo) -> PeerId {
    PeerId { node: session.node.id, session: session.id, addr: session.node.peer_addr.clone() }
}

pub(crate) fn no_session() -> String {
    "this node has no valid session with the metadata store: most members are not reached, or the cluster was never \
     made (millet init, or --init at one member); its /readyz says which"
        .to_owned()
}
