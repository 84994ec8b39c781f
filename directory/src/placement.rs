//! Where a leased grain that nobody holds should live: the choices of a grain type, and the choice among hosts. Pure.

use std::{collections::BTreeMap, fmt, panic::AssertUnwindSafe, sync::Arc, time::Duration};

use millet_core::{
    GrainId, GrainType, NodeId, SessionId, hash, labels::Labels, model::SessionInfo, offer::Spread,
    wait::Backoff,
};
use millet_placement::{Ask, Candidate, GrainPolicy, Policy as _, Ring};

use crate::view::View;

/// Longest wait between two tries at an unreachable or missing owner, unless something wakes the call.
pub const BACKOFF_MAX: Duration = Duration::from_millis(250);
/// Shortest wait between two tries at an unreachable or missing owner.
pub const BACKOFF_MIN: Duration = Duration::from_millis(10);
pub(crate) const BACKOFF: Backoff = Backoff::new(BACKOFF_MIN, BACKOFF_MAX);

/// Where a grain of a leased type is activated when nobody holds it. (Sharded types follow their table.)
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Default)]
#[non_exhaustive]
pub enum Placement {
    /// On the node that calls it first.
    #[default]
    PreferLocal,
    /// On the node that the hash ring names: calls from anywhere go there directly.
    Hash,
    /// On any host, with a chance in proportion to its weight.
    Random,
    /// On the host with fewer activations for its weight, of two that are drawn at random.
    LeastLoaded,
    /// Where the program's own function says: `GrainOptions::placed_by`.
    Rule(Rule),
    /// On every host, as workers without state: `GrainOptions::pool`.
    Pool(u16),
    /// Once on every host: `GrainOptions::per_node`.
    PerNode,
    /// On each host in turn, in proportion to its weight. Each calling node has its own rotation.
    RoundRobin,
}

impl Placement {
    /// Whether its grains need no lease, because they belong to their node.
    pub fn is_local(self) -> bool {
        matches!(self, Self::Pool(_) | Self::PerNode)
    }

    /// What hosts tell callers that do not have the type's code.
    pub fn spread(self) -> Spread {
        match self {
            Self::PreferLocal | Self::Hash | Self::Rule(_) => Spread::Hash,
            // Callers without the type's code place at random, so older builds read the offer.
            Self::Random | Self::RoundRobin => Spread::Random,
            Self::LeastLoaded => Spread::LeastLoaded,
            Self::Pool(_) => Spread::Pool,
            Self::PerNode => Spread::PerNode,
        }
    }

    pub(crate) fn of(spread: Spread) -> Self {
        match spread {
            Spread::Hash => Self::Hash,
            Spread::Random => Self::Random,
            Spread::LeastLoaded => Self::LeastLoaded,
            Spread::Pool => Self::Pool(1),
            Spread::PerNode => Self::PerNode,
        }
    }

    /// The host for `grain`. `None` if there is none, or if a rule wants none of them. Round robin has a state,
    /// so `place` decides it.
    pub(crate) fn choose(self, grain: &GrainId, hosts: &[Host], ring: &Ring, random: u64) -> Option<NodeId> {
        let policy = match self {
            Self::Rule(_) if hosts.is_empty() => return None,
            Self::Rule(rule) => return rule.choose(grain, hosts),
            Self::Random | Self::Pool(_) | Self::RoundRobin => GrainPolicy::Random,
            Self::LeastLoaded => GrainPolicy::LeastLoaded,
            Self::PreferLocal | Self::Hash | Self::PerNode => GrainPolicy::Hash,
        };
        let candidates = candidates(hosts);
        policy.choose(&Ask {
            hash: hash::grain_hash(grain),
            local: None,
            candidates: &candidates,
            ring,
            random,
        })
    }
}

/// A node that may be chosen for a grain.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Host {
    /// The node's id.
    pub node: NodeId,
    /// Its current session.
    pub session: SessionId,
    /// Whether it is the node that asks.
    pub is_local: bool,
    /// Its activations, about a second ago.
    pub load: u64,
    /// Its setting `node.weight`: 1 to 1,000, and 100 by default.
    pub weight: u32,
    /// Its setting `node.labels`. Empty while it does not answer.
    pub labels: Arc<Labels>,
}

fn candidates(hosts: &[Host]) -> Vec<Candidate> {
    hosts.iter().map(|host| Candidate { node: host.node, load: host.load }).collect()
}

/// One round of rebalancing: how many grains the local host moves to each other host, at most `most` in all.
pub fn even_out(hosts: &[Host], most: u64) -> Vec<(Host, u64)> {
    let Some(local) = hosts.iter().find(|host| host.is_local) else { return Vec::new() };
    let host = |(node, count)| Some((hosts.iter().find(|host| host.node == node)?.clone(), count));
    let weights: BTreeMap<NodeId, u32> = hosts.iter().map(|host| (host.node, host.weight)).collect();
    millet_placement::even::even_out_weighted(&candidates(hosts), &|node| weights[&node], local.node, most)
        .into_iter()
        .filter_map(host)
        .collect()
}

/// A program's own placement: chooses one of the hosts for a grain.
#[derive(Clone, Copy)]
pub struct Rule(pub fn(&GrainId, &[Host]) -> Option<NodeId>);

impl Rule {
    /// A panic counts as no choice: it must not end the task of whoever calls.
    fn choose(self, grain: &GrainId, hosts: &[Host]) -> Option<NodeId> {
        let chosen = std::panic::catch_unwind(AssertUnwindSafe(|| (self.0)(grain, hosts))).ok()??;
        hosts.iter().any(|host| host.node == chosen).then_some(chosen)
    }
}

impl PartialEq for Rule {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::fn_addr_eq(self.0, other.0)
    }
}
impl Eq for Rule {}
impl std::hash::Hash for Rule {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        state.write_usize(self.0 as usize);
    }
}
impl fmt::Debug for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a function")
    }
}

/// What this node's build knows of a type that it calls, whether or not it hosts it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Known {
    /// `None`: as the hosts say.
    pub placement: Option<Placement>,
    /// The version of the interface that its calls need. `None`: any.
    pub version: Option<u32>,
}

/// The node for a grain: the first on the ring that may be chosen for its type, `avoid` left out. Every
/// node that knows the same members names the same one.
pub fn choose<'v>(view: &'v View, grain: &GrainId, avoid: Option<SessionId>) -> Option<&'v SessionInfo> {
    first_on_ring(view, grain, |s| Some(s.id) != avoid && view.is_eligible(s, &grain.ty))
}

pub(crate) fn first_on_ring<'v>(
    view: &'v View,
    grain: &GrainId,
    fits: impl Fn(&SessionInfo) -> bool,
) -> Option<&'v SessionInfo> {
    view.ring().candidates(hash::grain_hash(grain)).filter_map(|node| view.session_of(node)).find(|s| fits(s))
}

/// Which sessions may be chosen for a type.
pub(crate) struct Filter<'a> {
    view: &'a View,
    ty: &'a GrainType,
    version: Option<u32>,
    avoid: &'a [SessionId],
    /// A preferred host is left, so no other is chosen.
    only_preferred: bool,
}

impl<'a> Filter<'a> {
    pub(crate) fn new(
        view: &'a View,
        ty: &'a GrainType,
        version: Option<u32>,
        avoid: &'a [SessionId],
    ) -> Self {
        let preferred = Self { view, ty, version, avoid, only_preferred: true };
        let is_left = view.offers(ty).any(|(session, offer)| {
            offer.is_preferred && view.session(session).is_some_and(|session| preferred.admits(session))
        });
        Self { only_preferred: is_left, ..preferred }
    }

    pub(crate) fn admits(&self, session: &SessionInfo) -> bool {
        self.wants(session.id) && self.view.is_eligible(session, self.ty)
    }

    /// As `admits`, for a session that is known to be eligible.
    pub(crate) fn wants(&self, session: SessionId) -> bool {
        let offer = self.view.offer(session, self.ty);
        !self.avoid.contains(&session)
            && self.version.is_none_or(|version| offer.serves(version))
            && (offer.is_preferred || !self.only_preferred)
    }
}
