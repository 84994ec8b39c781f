//! Applies a type's placement to the view: which node gets a leased grain that nobody is known to hold.

use std::sync::atomic::Ordering;

use millet_core::{ErrorKind, GrainId, GrainType, Key, NodeId, SessionId, hash, model::SessionInfo, pool};

use crate::{
    directory::Directory,
    locate::{Target, no_session},
    placement::{Filter, Host, Known, Placement, first_on_ring},
    view::View,
    wish::PlacementRequest,
};

impl Directory {
    /// Makes calls to a pool prefer its workers in this zone. Only the first call has effect.
    #[doc(hidden)]
    pub fn set_zone(&self, zone: &str) {
        self.census.zone.get_or_init(|| millet_core::zone::offer(zone));
    }

    /// A type's placement, and the version that calls need. Without the type's code, the placement is the one that
    /// hosts offer.
    pub(crate) fn placement_and_version(&self, view: &View, ty: &GrainType) -> (Placement, Option<u32>) {
        let Known { placement, version } = self.known.get(ty).copied().unwrap_or_default();
        let offered =
            || view.offers(ty).next_back().map_or(Placement::Hash, |(_, o)| Placement::of(o.spread));
        (placement.unwrap_or_else(offered), version)
    }

    /// Where a grain goes that nobody is known to hold.
    pub(crate) fn place<'v>(
        &self,
        view: &'v View,
        mine: SessionId,
        grain: &GrainId,
        request: PlacementRequest<'_>,
    ) -> Target<&'v SessionInfo> {
        let (placement, own_version) = self.placement_and_version(view, &grain.ty);
        let (version, avoid) = (request.version_in(view, &grain.ty).or(own_version), request.avoid);
        let with_mine;
        let avoid = match self.is_leaving() {
            true => {
                with_mine = [avoid, &[mine]].concat();
                &with_mine
            }
            false => avoid,
        };
        let filter = Filter::new(view, &grain.ty, version, avoid);
        let may_stay =
            || filter.wants(mine) && self.types.get(&grain.ty).is_some_and(|t| self.may_host(view, t));
        let named_host = match placement {
            Placement::Pool(_) if pool::may_name_worker(&grain.key) => {
                host_of_worker(view, grain, version, avoid)
            }
            _ => None,
        };
        let chosen = match placement {
            Placement::PerNode => return self.locate_per_node(view, mine, grain, version),
            Placement::Pool(_) if named_host.is_some() => named_host,
            Placement::Pool(_) if view.is_hash_pool(&grain.ty) => {
                first_on_ring(view, grain, |s| filter.admits(s))
            }
            Placement::PreferLocal | Placement::Pool(_) if may_stay() => return Target::Here { grant: None },
            Placement::PreferLocal | Placement::Hash => first_on_ring(view, grain, |s| filter.admits(s)),
            Placement::Rule(_) if !self.knows_labels(view, &filter) => {
                return Target::Wait(format!("asking the hosts of {} for their labels", grain.ty));
            }
            Placement::RoundRobin => {
                let hosts = self.admitted(view, mine, &filter);
                self.next_in_rotation(grain, &hosts).and_then(|node| view.session_of(node))
            }
            Placement::Random | Placement::LeastLoaded | Placement::Rule(_) | Placement::Pool(_) => {
                let (mut hosts, random) = (self.admitted(view, mine, &filter), self.random(placement, grain));
                let is_near = |host: &Host| {
                    self.census.zone.get().is_some_and(|own| view.zone(host.session) == Some(own))
                };
                if matches!(placement, Placement::Pool(_)) && hosts.iter().any(is_near) {
                    hosts.retain(is_near);
                }
                placement.choose(grain, &hosts, view.ring(), random).and_then(|node| view.session_of(node))
            }
        };
        match chosen {
            Some(s) if s.id == mine => Target::Here { grant: None },
            Some(s) => Target::Peer { peer: s, grant: None },
            None => {
                self.wait_for_another(view, mine, grain, why_none(view, grain, placement, version, avoid))
            }
        }
    }

    /// The session that placement chooses now, or why there is none.
    pub(crate) fn chosen(&self, grain: &GrainId, request: PlacementRequest<'_>) -> Result<SessionId, String> {
        let mine = self.living_session().ok_or_else(no_session)?;
        match self.place(&self.glance(), mine, grain, request) {
            Target::Here { .. } => Ok(mine),
            Target::Peer { peer, .. } => Ok(peer.id),
            Target::Wait(why) => Err(why),
            Target::Refuse(kind) => Err(kind.to_string()),
            Target::Unfit { .. } | Target::NoSession => Err(no_session()),
        }
    }

    /// The random bits for a choice. A call checks twice whether its grain belongs here. Both checks must agree, or
    /// this node would get twice its share. So a grain's bits change only with the salt.
    fn random(&self, placement: Placement, grain: &GrainId) -> u64 {
        match placement {
            Placement::Pool(_) => self.deps.entropy.next_u64(),
            _ => hash::key_hash(self.salt.load(Ordering::Relaxed) ^ grain.ty.id(), &grain.key),
        }
    }

    fn next_in_rotation(&self, grain: &GrainId, hosts: &[Host]) -> Option<NodeId> {
        let weights = Vec::from_iter(hosts.iter().map(|host| (host.node, host.weight)));
        self.rotations.lock().entry(grain.ty.clone()).or_default().choose(hash::grain_hash(grain), &weights)
    }

    fn knows_labels(&self, view: &View, filter: &Filter<'_>) -> bool {
        let asked = self.census.labels.load();
        view.sessions().all(|s| !filter.admits(s) || asked.contains_key(&s.id))
    }

    /// The newest session of each node that the filter admits.
    pub(crate) fn admitted(&self, view: &View, mine: SessionId, filter: &Filter<'_>) -> Vec<Host> {
        let (loads, labels) = (self.census.loads.load(), self.census.labels.load());
        let is_newest = |s: &SessionInfo| view.session_of(s.node.id).is_some_and(|newest| newest.id == s.id);
        let host = |s: &SessionInfo| Host {
            node: s.node.id,
            session: s.id,
            is_local: s.id == mine,
            load: loads.get(&s.id).copied().unwrap_or(0),
            weight: view.ring().weight(s.node.id),
            labels: labels.get(&s.id).cloned().flatten().unwrap_or_default(),
        };
        view.sessions().filter(|s| filter.admits(s) && is_newest(s)).map(host).collect()
    }

    /// Such a grain has one possible place, so a call does not wait for another.
    fn locate_per_node<'v>(
        &self,
        view: &'v View,
        mine: SessionId,
        grain: &GrainId,
        version: Option<u32>,
    ) -> Target<&'v SessionInfo> {
        let Key::Int(node) = grain.key else { return Target::Refuse(ErrorKind::Fenced) };
        let serves = |s: &SessionInfo| version.is_none_or(|v| view.offer(s.id, &grain.ty).serves(v));
        match view.session_of(NodeId(node)).filter(|s| view.is_eligible(s, &grain.ty) && serves(s)) {
            Some(s) if s.id == mine => Target::Here { grant: None },
            Some(peer) => Target::Peer { peer, grant: None },
            None => {
                let what = format!(
                    "node {} is not running, is leaving, or does not serve {}",
                    NodeId(node),
                    grain.ty
                );
                Target::Refuse(ErrorKind::Unavailable { what })
            }
        }
    }
}

/// The node that a worker's own key names, if it can take the call. It need not be a preferred one.
fn host_of_worker<'v>(
    view: &'v View,
    worker: &GrainId,
    version: Option<u32>,
    avoid: &[SessionId],
) -> Option<&'v SessionInfo> {
    let node =
        view.sessions().map(|s| s.node.id).find(|node| pool::worker_number(*node, &worker.key).is_some())?;
    let serves = |s: &SessionInfo| version.is_none_or(|v| view.offer(s.id, &worker.ty).serves(v));
    view.session_of(node).filter(|s| !avoid.contains(&s.id) && view.is_eligible(s, &worker.ty) && serves(s))
}

fn why_none(
    view: &View,
    grain: &GrainId,
    placement: Placement,
    version: Option<u32>,
    avoid: &[SessionId],
) -> String {
    let ty = &grain.ty;
    let any = |version, avoid| {
        let filter = Filter::new(view, ty, version, avoid);
        view.sessions().any(|s| filter.admits(s))
    };
    match version {
        _ if matches!(placement, Placement::Rule(_)) && any(version, avoid) => {
            format!("the placement rule of {ty} chose none of the hosts for {grain}, or panicked")
        }
        _ if any(version, &[]) => format!("every node that hosts {ty} is full, leaving or unreachable"),
        Some(version) if any(None, &[]) => format!("no node serves version {version} of {ty}"),
        Some(_) | None => format!("no node that may be chosen hosts {ty}"),
    }
}
