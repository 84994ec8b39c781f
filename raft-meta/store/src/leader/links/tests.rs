//! Clusters with a TTL of 4 s, whose nodes obey the table at once. A node's name is its address.

use proptest::prelude::*;

use super::*;

const TTL: Duration = Duration::from_secs(4);
const KEEPALIVE: Duration = Duration::from_millis(500);
const NOBODY: [u64; 0] = [];

struct Cluster {
    table: LinkTable,
    nodes: Vec<(SessionFacts, Option<LinkReport>)>,
    now: BootTime,
    stopped: BTreeSet<u64>,
}

impl Cluster {
    /// Workers 0 to `count - 1`. One with a higher number has more grains.
    fn of(count: u64) -> Self {
        let facts = |n: u64| SessionFacts {
            id: SessionId(n),
            addr: n.to_string(),
            types: vec![1],
            has_api: true,
            is_draining: false,
            is_fresh: true,
            load: n,
            ttl: TTL,
        };
        let nodes = (0..count).map(|n| (facts(n), Some(LinkReport::default()))).collect();
        Self { table: LinkTable::default(), nodes, now: BootTime(0), stopped: BTreeSet::new() }
    }

    fn report(&mut self, n: usize) -> &mut LinkReport {
        self.nodes[n].1.as_mut().unwrap()
    }

    fn cut(&mut self, links: &[(usize, usize)]) -> &mut Self {
        links.iter().for_each(|(from, to)| self.report(*from).failing.push(to.to_string()));
        self
    }

    fn heal(&mut self) -> &mut Self {
        self.nodes
            .iter_mut()
            .filter_map(|(_, report)| report.as_mut())
            .for_each(|report| report.failing.clear());
        self
    }

    /// Returns the nodes that are set aside after this time.
    fn after(&mut self, time: Duration) -> Vec<u64> {
        let until = self.now.after(time);
        while self.now <= until {
            for (facts, report) in &self.nodes {
                report.iter().for_each(|report| self.table.note(self.now, facts.id, report.clone()));
            }
            let facts = Vec::from_iter(self.nodes.iter().map(|(facts, _)| facts.clone()));
            if !self.table.is_calm(|id| facts.iter().any(|facts| facts.id == id)) {
                self.stopped.extend(self.table.decide(self.now, &facts).iter().map(|id| id.0));
            }
            for (facts, report) in &mut self.nodes {
                let Some(report) = report else { continue };
                match self.table.standing(facts.id) {
                    Standing::SetAside => (report.is_set_aside, facts.is_draining) = (true, true),
                    Standing::Needed => (report.is_set_aside, facts.is_draining) = (false, false),
                    Standing::Clear => {}
                }
            }
            self.now = self.now.after(KEEPALIVE);
        }
        let aside = self.nodes.iter().filter(|(_, report)| report.as_ref().is_some_and(|r| r.is_set_aside));
        aside.map(|(facts, _)| facts.id.0).collect()
    }
}

#[test]
fn n4_of_two_nodes_that_are_apart_the_one_with_fewer_grains_is_set_aside() {
    assert_eq!(Cluster::of(5).cut(&[(3, 4)]).after(TTL), [3]);
    let mut cluster = Cluster::of(5);
    cluster.report(4).was_set_aside = true;
    assert_eq!(cluster.cut(&[(3, 4)]).after(TTL), [4], "unless the other has been there before");
}

#[test]
fn n4_the_first_report_alone_accuses_nobody() {
    let mut cluster = Cluster::of(3);
    assert_eq!(cluster.cut(&[(0, 2)]).after(TTL * 5 / 8), NOBODY);
    assert_eq!(cluster.cut(&[(1, 2)]).after(TTL), [2]);
}

#[test]
fn n4_a_node_that_keeps_its_grains_is_renewed_no_more() {
    let mut cluster = Cluster::of(5);
    cluster.report(0).holds_grains = true;
    assert_eq!(cluster.cut(&[(0, 4), (1, 3)]).after(TTL * 7 / 4), [0, 1]);
    assert!(cluster.stopped.is_empty());
    cluster.after(TTL / 4);
    assert_eq!(cluster.stopped, [0].into());
}

#[test]
fn n4_a_session_that_had_grains_ends_if_an_older_build_is_cut_from_it() {
    let mut cluster = Cluster::of(7);
    cluster.nodes[6].1 = None;
    (0..2).for_each(|n| cluster.report(n).holds_grains = true);
    assert_eq!(cluster.cut(&[(0, 6), (1, 5), (2, 6)]).after(TTL), [0, 1, 2]);
    (0..2).for_each(|n| cluster.report(n).holds_grains = false);
    cluster.after(2 * TTL);
    assert_eq!(cluster.stopped, [0].into());
}

#[test]
fn n4_a_worker_is_set_aside_for_the_database_only_while_most_others_reach_it() {
    let mut cluster = Cluster::of(3);
    cluster.report(2).database = DatabaseLink::Fails;
    assert_eq!(cluster.after(2 * TTL), NOBODY);
    (0..2).for_each(|n| cluster.report(n).database = DatabaseLink::Works);
    assert_eq!(cluster.after(TTL), [2]);
}

#[test]
fn n4_nodes_that_expire_or_leave_need_no_cure_and_older_builds_are_never_picked() {
    let mut cluster = Cluster::of(7);
    (cluster.nodes[5].0.is_fresh, cluster.nodes[6].0.is_draining, cluster.nodes[0].1) = (false, true, None);
    assert_eq!(cluster.cut(&[(1, 5), (2, 6), (3, 0)]).after(TTL), [3]);
}

#[test]
fn n5_half_of_the_workers_and_the_last_host_or_gateway_are_never_picked() {
    assert_eq!(Cluster::of(2).cut(&[(0, 1)]).after(5 * TTL), NOBODY);
    assert_eq!(Cluster::of(4).cut(&[(0, 2), (0, 3), (1, 2), (1, 3)]).after(5 * TTL), NOBODY);
    let mut cluster = Cluster::of(5);
    cluster.nodes[0].0.types.push(2);
    assert_eq!(cluster.cut(&[(1, 0), (2, 0)]).after(TTL), [1, 2]);
    let mut cluster = Cluster::of(4);
    (cluster.nodes[0].0.types, cluster.report(0).is_gateway) = (Vec::new(), true);
    assert_eq!(cluster.cut(&[(0, 1), (0, 2)]).after(5 * TTL), NOBODY);
}

#[test]
fn n5_a_node_returns_at_once_when_it_is_needed() {
    let mut cluster = Cluster::of(3);
    assert_eq!(cluster.cut(&[(0, 1)]).after(TTL), [0]);
    assert_eq!(cluster.heal().after(TTL), [0], "its own timer decides when it returns");
    assert_eq!(cluster.cut(&[(0, 2), (1, 2)]).after(TTL), [2]);
    cluster.nodes.drain(..2);
    assert_eq!(cluster.after(KEEPALIVE), NOBODY);
}

#[test]
fn n5_of_two_nodes_aside_that_are_still_apart_one_stays() {
    let mut cluster = Cluster::of(5);
    assert_eq!(cluster.cut(&[(0, 3), (1, 4)]).after(TTL), [0, 1]);
    cluster.heal().cut(&[(0, 1)]).after(TTL);
    assert_eq!([0, 1].map(|n| cluster.table.standing(SessionId(n))), [Standing::Clear, Standing::SetAside]);
}

#[test]
fn n4_a_zone_of_a_hundred_workers_is_found() {
    let mut cluster = Cluster::of(301);
    let links = (0..100).flat_map(|a| (0..32).map(move |b| (a, 100 + (a + b) % 101)));
    assert_eq!(cluster.cut(&Vec::from_iter(links)).after(TTL * 3 / 4).len(), 100);
}

proptest! {
    /// Compares with all subsets of the nodes.
    #[test]
    fn n4_no_smaller_set_would_do(links in prop::collection::vec((0..9_usize, 0..9_usize), 0..14)) {
        let covers = |set: u32| links.iter().all(|(a, b)| a == b || set & (1 << a | 1 << b) != 0);
        let fewest = (0..1 << 9).filter(|set| covers(*set)).map(u32::count_ones).min().unwrap();
        let picked = Cluster::of(9).cut(&links).after(TTL).iter().fold(0_u32, |set, n| set | 1 << n);
        prop_assert_eq!((covers(picked), picked.count_ones()), if fewest < 5 { (true, fewest) } else { (false, 0) });
    }
}
