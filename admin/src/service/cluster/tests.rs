//! The verdict and the warnings of the status.

use super::*;

fn member(id: u64, answers: bool) -> MemberState {
    MemberState { id, addr: format!("127.0.0.1:{id}"), voter: true, answers, lag: vec![0, 0] }
}
fn node(name: &str) -> NodeState {
    NodeState {
        name: name.into(),
        answers: true,
        valid_for_ms: 3000,
        state: "alive".into(),
        ready: true,
        ..NodeState::default()
    }
}
fn led() -> GroupState {
    GroupState { name: "meta".into(), leader: 1, term: 3, ..GroupState::default() }
}

#[test]
fn a_whole_cluster_is_ok_and_says_nothing() {
    let members = [member(1, true), member(2, true), member(3, true)];
    assert_eq!(
        judge(&[led()], &members, &Unreachable::new(), &[node("a")], true, &Links::default()),
        (Health::Ok, vec![])
    );
}

#[test]
fn a_lost_member_degrades_and_a_lost_majority_is_down_with_the_arithmetic() {
    let one = [member(1, true), member(2, true), member(3, false)];
    let (health, said) = judge(&[led()], &one, &Unreachable::new(), &[node("a")], true, &Links::default());
    assert_eq!(health, Health::Degraded);
    assert!(said[0].contains("member 3") && said[0].contains("0 more may be lost"), "{said:?}");
    let two = [member(1, true), member(2, false), member(3, false)];
    let (health, said) = judge(
        &[GroupState { leader: 0, ..led() }],
        &two,
        &Unreachable::new(),
        &[node("a")],
        true,
        &Links::default(),
    );
    assert_eq!(health, Health::Down);
    assert!(said[0].contains("1 of 3 members answer, 2 are needed"), "{said:?}");
}

/// While no name was known, a cluster that answered every call was said to be down, and its members to be replaced.
#[test]
fn a_member_that_the_leader_hears_is_never_to_be_replaced() {
    let rows = [1, 2, 3].map(|id| millet_proto::wire::MemberRow { id, addr: format!("m{id}"), voter: true });
    let own = MetaStatusResponse { member: 1, members: rows.to_vec(), ..Default::default() };
    let silent = [("m2".to_owned(), Err(NoAnswer::Unknown)), ("m3".to_owned(), Err(NoAnswer::Silent))];
    let all: BTreeMap<_, _> = silent.into_iter().chain([("m1".to_owned(), Ok(own))]).collect();
    let (_, members, apart) = table(&MemberReports { all, heard: [1, 2, 3].into() });
    let (health, said) = judge(&[led()], &members, &apart, &[node("a")], true, &Links::default());
    assert_eq!((health, said.len()), (Health::Degraded, 2), "{said:?}");
    assert!(said[0].contains("member 2 at m2 is well") && said[0].contains("name is not known"), "{said:?}");
    assert!(said.iter().all(|said| !said.contains("replace")), "{said:?}");
}

#[test]
fn nodes_that_are_silent_frozen_behind_draining_or_about_to_be_refused_are_named() {
    let silent = NodeState { answers: false, ..node("s") };
    let frozen = NodeState { valid_for_ms: 0, ..node("f") };
    let behind = NodeState { lag: MAX_VIEW_LAG + 1, ..node("b") };
    let waits = NodeState { ready: false, waits_for: "group meta has no leader".into(), ..node("w") };
    let draining = NodeState { state: "draining".into(), ..node("d") };
    let old = NodeState { certificate_ends_in_ms: Some(3 * 86_400_000), ..node("o") };
    let (health, said) = judge(
        &[led()],
        &[],
        &Unreachable::new(),
        &[silent, frozen, behind, draining, old, waits],
        false,
        &Links::default(),
    );
    assert_eq!((health, said.len()), (Health::Degraded, 6), "{said:?}");
    assert!(said[5].contains("w is not ready: group meta has no leader"), "{said:?}");
    assert!(said[4].contains("o: its certificate expires in 3 days"), "{said:?}");
}

#[test]
fn the_group_is_as_the_highest_term_has_it_and_lag_is_counted_from_the_furthest() {
    let group = |leader, term, committed, applied| millet_proto::wire::GroupStatus {
        group: 0,
        leader,
        term,
        committed,
        applied,
        last_log: committed,
    };
    let rows = [1, 2].map(|id| millet_proto::wire::MemberRow { id, addr: format!("m{id}"), voter: true });
    let status = |member, g| MetaStatusResponse {
        cluster: "c".into(),
        member,
        groups: vec![g],
        members: rows.to_vec(),
        places: vec![],
    };
    let all = BTreeMap::from([
        ("m1".to_owned(), Ok(status(1, group(1, 3, 50, 50)))),
        ("m2".to_owned(), Ok(status(2, group(2, 4, 70, 60)))),
        ("m3".to_owned(), Err(NoAnswer::Silent)),
    ]);
    let (groups, members, _) = table(&MemberReports { all, heard: BTreeSet::new() });
    assert_eq!((groups[0].leader, groups[0].term, groups[0].committed), (2, 4, 70));
    assert_eq!(members.iter().map(|m| m.lag.clone()).collect::<Vec<_>>(), [[20], [10]]);
}

#[test]
fn nobody_is_to_be_restarted_while_the_leader_hears_them() {
    let heard = |name: &str, failing: &[&str]| millet_proto::wire::SessionLinks {
        name: name.into(),
        addr: format!("{name}:1"),
        report: Some(millet_proto::wire::LinkReport {
            failing: failing.iter().map(|to| format!("{to}:1")).collect(),
            ..Default::default()
        }),
        session: 0,
    };
    let links = Links(vec![heard("a", &["b", "gone"]), heard("b", &["a"])]);
    let b = NodeState { answers: false, peer_addr: "b:1".into(), ..node("b") };
    let (health, said) = judge(&[led()], &[], &Unreachable::new(), &[node("a"), b], false, &links);
    assert_eq!((health, said.len()), (Health::Degraded, 3), "{said:?}");
    assert!(said[0].starts_with("a cannot reach b: look at the network"), "{said:?}");
    assert!(said[2].starts_with("b is running, but does not answer this node"), "{said:?}");
}
