//! Which peers to probe, and which links fail (N3). Pure: `probing` sends the probes.
//!
//! A probe is a fresh connection and a ping that is longer than a packet. A peer gets one every second round, and every round
//! while one is unanswered. Its link fails when none was answered for the rounds of a TTL. Time is counted in rounds, so a node
//! that stands still accuses nobody.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use millet_core::{
    BootTime,
    links::{MemberView, PROBED_PEERS, ROUNDS_IN_TTL},
    sabotage,
};

/// Round trips kept for each peer. The shortest shows the network; the others include load.
const SAMPLES: usize = 4;
/// The peers outside the probed ones that calls may point at between two rounds.
const SUSPECTS: usize = PROBED_PEERS;

/// What is known of the link to one peer.
#[derive(Debug, Default)]
struct Link {
    is_member: bool,
    next_round: u64,
    /// The round of the first probe since the last answer.
    unanswered_since: Option<u64>,
    /// When the last answered probe began, and when it ended.
    last_answered: Option<(BootTime, BootTime)>,
    round_trips: VecDeque<Duration>,
    failed_count: u64,
    /// A member's view, and the round in which it came.
    view: Option<(u64, MemberView)>,
}

/// The figures of one link, for metrics.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct LinkFigures {
    /// The peer's advertised address.
    pub addr: String,
    /// No probe was answered for a TTL.
    pub is_failing: bool,
    /// The shortest of the last few.
    pub round_trip: Option<Duration>,
    /// The probes that got no answer.
    pub failed_count: u64,
}

/// One node's probes.
#[derive(Debug, Default)]
pub(super) struct Probes {
    round: u64,
    links: BTreeMap<String, Link>,
    suspects: Vec<String>,
}

impl Probes {
    /// Begins a round, and returns the peers to probe now. Of `others`, suspects come first, and then the list's order.
    pub(super) fn begin_round(&mut self, members: &[String], others: &[String]) -> Vec<String> {
        self.round += 1;
        let suspects = std::mem::take(&mut self.suspects);
        let is_in_doubt = |addr: &String| suspects.contains(addr) || self.silent_rounds(addr) > 0;
        let mut others = Vec::from_iter(others.iter().filter(|addr| !members.contains(addr)));
        others.sort_by_key(|addr| !is_in_doubt(addr));
        let (mut before, mut due) = (std::mem::take(&mut self.links), Vec::new());
        for addr in members.iter().chain(others.into_iter().take(PROBED_PEERS)) {
            let Some(mut link) =
                before.remove(addr).or_else(|| (!self.links.contains_key(addr)).then(Link::default))
            else {
                continue;
            };
            link.is_member = members.contains(addr);
            if link.next_round <= self.round || link.unanswered_since.is_some() || suspects.contains(addr) {
                link.next_round = self.round + 2;
                link.unanswered_since.get_or_insert(self.round);
                due.push(addr.clone());
            }
            self.links.insert(addr.clone(), link);
        }
        due
    }

    /// This node has stood still, so its unanswered probes say nothing about the peers.
    pub(super) fn forget_silences(&mut self) {
        sabotage!(N3, return);
        self.links.values_mut().for_each(|link| link.unanswered_since = None);
    }

    /// Calls to this peer get no answers. It is probed in the next round.
    pub(super) fn suspect(&mut self, addr: &str) {
        if self.suspects.len() < SUSPECTS && !self.suspects.iter().any(|known| known == addr) {
            self.suspects.push(addr.to_owned());
        }
    }

    /// The short ping of a probe is answered. That does not prove the link yet.
    pub(super) fn measured(&mut self, addr: &str, round_trip: Duration, view: Option<MemberView>) {
        let Some(link) = self.links.get_mut(addr) else { return };
        link.round_trips.push_front(round_trip);
        link.round_trips.truncate(SAMPLES);
        link.view = view.map(|view| (self.round, view));
    }

    /// A probe has ended. If it was answered, these are the times of its start and its end.
    pub(super) fn ended(&mut self, addr: &str, answered: Option<(BootTime, BootTime)>) {
        let Some(link) = self.links.get_mut(addr) else { return };
        match answered {
            Some(_) => (link.unanswered_since, link.last_answered) = (None, answered.max(link.last_answered)),
            None => link.failed_count += 1,
        }
    }

    /// When the last answered probe of a peer began, and when it ended.
    pub(super) fn last_answered(&self, addr: &str) -> Option<(BootTime, BootTime)> {
        self.links.get(addr)?.last_answered
    }

    pub(super) fn failing(&self) -> Vec<String> {
        self.links.keys().filter(|addr| self.is_failing(addr)).cloned().collect()
    }

    /// This node's own view.
    pub(super) fn view(&self, is_preferred: bool) -> MemberView {
        let members = self.links.iter().filter(|(addr, link)| link.is_member && !self.is_failing(addr));
        let round_trips =
            members.filter_map(|(addr, link)| Some((addr.clone(), *link.round_trips.iter().min()?)));
        let doubtful = self.links.keys().filter(|addr| self.silent_rounds(addr) > 0);
        let doubtful_count = doubtful.count().try_into().unwrap_or(u32::MAX);
        MemberView {
            failing: self.failing(),
            doubtful_count,
            round_trips: round_trips.collect(),
            is_preferred,
        }
    }

    /// The views that other members have told within a TTL.
    pub(super) fn other_views(&self) -> BTreeMap<String, MemberView> {
        let views = self.links.iter().filter_map(|(addr, link)| Some((addr, link.view.as_ref()?)));
        let fresh = views.filter(|(_, (round, _))| self.round - round < ROUNDS_IN_TTL.into());
        fresh.map(|(addr, (_, view))| (addr.clone(), view.clone())).collect()
    }

    pub(super) fn figures(&self) -> Vec<LinkFigures> {
        let figures = |(addr, link): (&String, &Link)| LinkFigures {
            addr: addr.clone(),
            is_failing: self.is_failing(addr),
            round_trip: link.round_trips.iter().min().copied(),
            failed_count: link.failed_count,
        };
        self.links.iter().map(figures).collect()
    }

    pub(super) fn is_failing(&self, addr: &str) -> bool {
        self.silent_rounds(addr) >= ROUNDS_IN_TTL.into()
    }

    fn silent_rounds(&self, addr: &str) -> u64 {
        self.links.get(addr).and_then(|link| link.unanswered_since).map_or(0, |since| self.round - since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(count: usize) -> Vec<String> {
        (0..count).map(|n| format!("w{n}")).collect()
    }

    /// Runs a round in which all peers but `silent` answer. Returns those that were probed.
    fn round(probes: &mut Probes, others: &[String], silent: &str) -> Vec<String> {
        let due = probes.begin_round(&["m".into()], others);
        due.iter()
            .filter(|addr| *addr != silent)
            .for_each(|addr| probes.ended(addr, Some(Default::default())));
        due
    }

    #[test]
    fn n3_a_link_fails_after_a_ttl_without_an_answer_and_one_answer_mends_it() {
        let (mut probes, others) = (Probes::default(), names(1));
        let counts = [0; 4].map(|_| round(&mut probes, &others, "w0").len());
        assert_eq!((counts, probes.failing()), ([2, 1, 2, 1], vec![]));
        assert_eq!(probes.view(false).doubtful_count, 1);
        round(&mut probes, &others, "w0");
        assert_eq!(probes.failing(), ["w0"]);
        round(&mut probes, &others, "");
        assert!(probes.failing().is_empty());
    }

    #[test]
    fn n3_a_node_that_stalls_again_and_again_reports_nothing() {
        let mut probes = Probes::default();
        for _ in 0..20 {
            probes.forget_silences();
            round(&mut probes, &[], "m");
            assert!(probes.failing().is_empty());
        }
    }

    #[test]
    fn n3_in_a_large_cluster_a_suspect_is_probed_for_as_long_as_it_is_silent() {
        let (mut probes, others) = (Probes::default(), names(1000));
        assert_eq!(round(&mut probes, &others, "w999").len(), 1 + PROBED_PEERS);
        probes.suspect("w999");
        (0..5).for_each(|_| drop(round(&mut probes, &others, "w999")));
        assert_eq!((probes.failing(), probes.figures().len()), (vec!["w999".into()], 1 + PROBED_PEERS));
        (0..2).for_each(|_| drop(round(&mut probes, &others, "")));
        assert!(probes.figures().iter().all(|link| link.addr != "w999"));
    }
}
