//! Whether the metadata store would survive the loss of any one zone (N7).

use std::collections::{BTreeMap, BTreeSet};

use millet_core::zone::LABEL;
use millet_proto::admin::{GetStatusResponse, NodeState};

/// A finding if one zone holds a majority of the voters. A cluster in a single zone, or with fewer than three voters, does not
/// try to survive a zone's loss.
pub fn majority_in_one(status: &GetStatusResponse) -> Option<String> {
    let zone_of = |node: &NodeState| node.labels.get(LABEL).filter(|zone| !zone.is_empty()).cloned();
    let zone_count = BTreeSet::from_iter(status.nodes.iter().filter_map(zone_of)).len();
    let voters = Vec::from_iter(status.members.iter().filter(|member| member.voter));
    let mut by_zone = BTreeMap::<_, Vec<String>>::new();
    for voter in &voters {
        let zone = status.nodes.iter().find(|node| node.member == voter.id).and_then(zone_of);
        zone.into_iter().for_each(|zone| by_zone.entry(zone).or_default().push(voter.id.to_string()));
    }
    let (zone, ids) = by_zone.into_iter().find(|(_, ids)| ids.len() * 2 > voters.len())?;
    (zone_count > 1 && voters.len() >= 3).then(|| {
        format!(
            "zone {zone} holds {} of {} voters (members {}), so its loss stops the cluster; start a member in a zone without one, and run milletctl meta replace",
            ids.len(),
            voters.len(),
            ids.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use millet_proto::admin::MemberState;

    use super::*;

    /// Each letter is the zone of a node.
    fn finding(voters: &str, workers: &str) -> Option<String> {
        let node = |member, zone: char| NodeState {
            member,
            labels: [(LABEL.into(), zone.into())].into(),
            ..NodeState::default()
        };
        let members = (1..).zip(voters.chars());
        majority_in_one(&GetStatusResponse {
            members: members
                .clone()
                .map(|(id, _)| MemberState { id, voter: true, ..Default::default() })
                .collect(),
            nodes: members
                .chain(workers.chars().map(|zone| (0, zone)))
                .map(|(id, zone)| node(id, zone))
                .collect(),
            ..GetStatusResponse::default()
        })
    }

    #[test]
    fn n7_a_majority_of_voters_in_one_of_several_zones_is_a_finding() {
        assert!(
            finding("aba", "c")
                .is_some_and(|said| said.starts_with("zone a holds 2 of 3 voters (members 1, 3)"))
        );
        assert!(finding("aaa", "bc").is_some());
        assert_eq!(
            [finding("abc", "a"), finding("aabbc", ""), finding("aaa", "a"), finding("a", "bc")],
            [const { None }; 4]
        );
    }
}
