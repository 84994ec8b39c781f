//! The graph of failing links, and the fewest nodes without which no link of it is left (N4, N5).
//!
//! The search branches on the node with the most failing links: either it goes, or all its neighbours do. Its first path is
//! the greedy solution, so a search that runs out of steps usually has a good one. Nodes are positions in a list.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use millet_core::{links::Standing, sabotage};

/// The branches of one search. It runs on the leader's thread, between two Ticks.
const STEPS: u32 = 2_000;
/// The same in nodes and links that are looked at, for large clusters.
const WORK: usize = 1_000_000;

type Nodes = BTreeSet<usize>;

/// A node that takes calls.
pub(super) struct Node<'a> {
    /// Empty if it only passes calls on.
    pub(super) types: &'a [u64],
    pub(super) is_gateway: bool,
    pub(super) can_be_picked: bool,
    /// Of two equal choices, the cheaper is picked.
    pub(super) cost: (bool, bool, u64),
}

pub(super) struct Graph<'a> {
    nodes: Vec<Node<'a>>,
    /// For each node, the others with which its link fails in either direction.
    cuts: BTreeMap<usize, Nodes>,
    without_database: Nodes,
    /// For each type, its hosts. `None` stands for the gateways.
    providers: BTreeMap<Option<u64>, Nodes>,
}

impl<'a> Graph<'a> {
    pub(super) fn new(nodes: Vec<Node<'a>>) -> Self {
        let mut providers = BTreeMap::<_, Nodes>::new();
        for (n, node) in nodes.iter().enumerate() {
            let provided = node.types.iter().copied().map(Some).chain(node.is_gateway.then_some(None));
            provided.for_each(|what| _ = providers.entry(what).or_default().insert(n));
        }
        // Most types have the same hosts.
        let mut seen = BTreeSet::new();
        providers.retain(|_, hosts| seen.insert(hosts.clone()));
        Self { nodes, cuts: BTreeMap::new(), without_database: Nodes::new(), providers }
    }

    /// No call passes between two nodes of which neither hosts grains.
    pub(super) fn cut(&mut self, a: usize, b: usize) {
        if a != b && (self.is_host(a) || self.is_host(b)) {
            self.cuts.entry(a).or_default().insert(b);
            self.cuts.entry(b).or_default().insert(a);
        }
    }

    pub(super) fn cut_from_database(&mut self, n: usize) {
        self.without_database.insert(n);
    }

    pub(super) fn host_count(&self) -> usize {
        (0..self.nodes.len()).filter(|n| self.is_host(*n)).count()
    }

    /// Whether the nodes outside `aside` reach each other and the database.
    pub(super) fn is_covered(&self, aside: &Nodes) -> bool {
        self.without_database.is_subset(aside) && self.worst(aside).is_none()
    }

    /// The nodes to set aside. It keeps those in `aside` if it can, so that no grain moves back. Empty if N5 allows no cure.
    pub(super) fn pick(&self, aside: &Nodes) -> Nodes {
        let database = &self.without_database;
        let starts = [aside | database, database.clone(), aside.clone(), Nodes::new()];
        let cure = starts.into_iter().find_map(|start| {
            let size = self.nodes.len() + self.cuts.values().map(Nodes::len).sum::<usize>();
            let steps = u32::try_from(WORK / size.max(1)).map_or(STEPS, |steps| steps.clamp(100, STEPS));
            let mut search = Search { graph: self, best: None, steps };
            search.extend(start);
            search.best
        });
        cure.or_else(|| Some(aside | database).filter(|nodes| self.is_allowed(nodes))).unwrap_or_default()
    }

    /// What each node in `aside` is told.
    pub(super) fn standings(&self, aside: &Nodes) -> BTreeMap<usize, Standing> {
        // If only a link between two of them fails, one may return, and the other must stay.
        let mut required = aside.clone();
        for n in aside {
            if !self.without_database.contains(n) && self.neighbours(*n, &required).next().is_none() {
                required.remove(n);
            }
        }
        let (mut left, mut needed) = (aside.clone(), Nodes::new());
        for n in (aside - &required).into_iter().chain(required.iter().copied()) {
            let is_spare = !required.contains(&n) && self.takes_half(&left);
            if is_spare || self.providers.values().any(|hosts| hosts.contains(&n) && hosts.is_subset(&left)) {
                left.remove(&n);
                needed.insert(n);
            }
        }
        sabotage!(N5, needed.clear());
        let standing = |n: &usize| match (needed.contains(n), required.contains(n)) {
            (true, _) => Standing::Needed,
            (false, true) => Standing::SetAside,
            (false, false) => Standing::Clear,
        };
        aside.iter().map(|n| (*n, standing(n))).collect()
    }

    fn is_host(&self, n: usize) -> bool {
        !self.nodes[n].types.is_empty()
    }

    fn takes_half(&self, aside: &Nodes) -> bool {
        let hosts = aside.iter().filter(|n| self.is_host(**n)).count();
        hosts > 0 && hosts * 2 >= self.host_count()
    }

    /// If a set is not allowed, no larger one is.
    fn is_allowed(&self, aside: &Nodes) -> bool {
        sabotage!(N5, return true);
        aside.iter().all(|n| self.nodes[*n].can_be_picked)
            && !self.takes_half(aside)
            && !self.providers.values().any(|hosts| hosts.is_subset(aside))
    }

    /// The nodes outside `aside` with which a node's link fails.
    fn neighbours(&self, n: usize, aside: &Nodes) -> impl Iterator<Item = usize> {
        self.cuts.get(&n).into_iter().flatten().copied().filter(|other| !aside.contains(other))
    }

    /// The node outside `aside` with the most failing links that are left; the cheapest of several.
    fn worst(&self, aside: &Nodes) -> Option<usize> {
        let left = self.cuts.keys().copied().filter(|n| !aside.contains(n));
        let counted = left.map(|n| (n, self.neighbours(n, aside).count())).filter(|(_, count)| *count > 0);
        counted.max_by_key(|(n, count)| (*count, Reverse(self.nodes[*n].cost))).map(|(n, _)| n)
    }
}

struct Search<'g, 'a> {
    graph: &'g Graph<'a>,
    best: Option<Nodes>,
    steps: u32,
}

impl Search<'_, '_> {
    fn extend(&mut self, aside: Nodes) {
        let is_larger = self.best.as_ref().is_some_and(|best| aside.len() >= best.len());
        if self.steps == 0 || is_larger || !self.graph.is_allowed(&aside) {
            return;
        }
        self.steps -= 1;
        let Some(worst) = self.graph.worst(&aside) else { return self.best = Some(aside) };
        let neighbours = Nodes::from_iter(self.graph.neighbours(worst, &aside));
        self.extend(&aside | &[worst].into());
        self.extend(&aside | &neighbours);
    }
}
