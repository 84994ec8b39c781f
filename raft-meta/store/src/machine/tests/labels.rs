//! Labels as apply keeps them, and what may be one.

use std::assert_matches;

use super::*;

fn label(node: &str, changes: &[(&str, Option<&str>)]) -> Command {
    let changes = changes.iter().map(|(key, value)| ((*key).to_owned(), value.map(str::to_owned))).collect();
    Command::Label(Labelling::new(node.into(), changes).expect("valid"))
}

/// A node's labels as `key=value`, and since which entry.
fn labels(machine: &Machine, node: &str) -> Option<(String, u64)> {
    let of = machine.labels().nodes.get(node)?;
    let all: Vec<_> = of.values.iter().map(|(key, value)| format!("{key}={value}")).collect();
    Some((all.join(","), of.since.0))
}

fn rig() -> Rig {
    let mut rig = Rig::new();
    assert_eq!(rig.run(Command::FeatureLevel(PINS_LEVEL)), Reply::Done);
    rig
}

/// Below its level a label changes nothing: a build that does not know labels has the same state.
#[test]
fn r24_a_label_waits_for_its_feature_level() {
    let mut rig = Rig::new();
    rig.run(Command::FeatureLevel(PINS_LEVEL - 1));
    assert_matches!(rig.run(label("n1", &[("a", Some("1"))])), Reply::Refused(why) if why.contains("level 5"));
    assert_eq!(labels(&rig.machine, "n1"), None);
}

/// One entry sets and takes off together; the same again is no change; of nodes without any, the last entry is
/// known.
#[test]
fn labels_say_since_when() {
    let mut rig = rig();
    rig.run(label("n1", &[("zone", Some("a")), ("gpu", Some(""))]));
    let first = rig.index;
    rig.run(label("n1", &[("zone", Some("a")), ("disk", None)]));
    assert_eq!(labels(&rig.machine, "n1"), Some(("gpu=,zone=a".into(), first)));
    rig.run(label("n1", &[("gpu", None), ("zone", Some("b"))]));
    assert_eq!(labels(&rig.machine, "n1"), Some(("zone=b".into(), first + 2)));
    assert_eq!((labels(&rig.machine, "n2"), rig.machine.labels().cleared), (None, Revision(0)));
    rig.run(label("n1", &[("zone", None)]));
    rig.run(label("n1", &[("zone", None)]));
    assert_eq!((labels(&rig.machine, "n1"), rig.machine.labels().cleared), (None, Revision(first + 3)));
}

/// One above a limit is refused, whole; another value for a label that is there is not.
#[test]
fn labels_are_bounded() {
    let mut rig = rig();
    let keys: Vec<_> = (0..LABELS_PER_NODE).map(|n| format!("k{n}")).collect();
    let all: Vec<_> = keys.iter().map(|key| (key.as_str(), Some("v"))).collect();
    (0..LABELS / LABELS_PER_NODE)
        .for_each(|n| assert_eq!(rig.run(label(&format!("n{n}"), &all)), Reply::Done));
    let refused = |reply| matches!(reply, Reply::Refused(why) if why.contains("the limit of a"));
    assert!(refused(rig.run(label("other", &[("a", Some("1"))]))), "the cluster's");
    assert_eq!(rig.run(label("n0", &[("k0", Some("w")), ("k1", None)])), Reply::Done);
    assert!(refused(rig.run(label("n1", &[("a", Some("1")), ("k0", Some("w"))]))), "the node's");
    assert_eq!(rig.machine.labels().nodes["n1"].values["k0"], "v");
    assert_eq!(rig.run(label("other", &[("a", Some("1"))])), Reply::Done);
}

/// Labels outlive a snapshot, and a recovery: names of nodes mean the same in the new cluster.
#[test]
fn labels_are_in_snapshots_and_outlive_a_recovery() {
    let mut rig = rig();
    rig.run(label("n1", &[("zone", Some("a"))]));
    let known = labels(&rig.machine, "n1");
    assert!(known.is_some());
    assert_eq!(labels(&again(&rig.machine), "n1"), known);
    assert_eq!(labels(&rig.machine.recovered(&recovery()), "n1"), known);
}

/// What Kubernetes takes is taken, and nothing else.
#[test]
fn keys_and_values_are_those_of_kubernetes() {
    let is_valid =
        |key: &str, value: &str| Labelling::new("n1".into(), vec![(key.into(), Some(value.into()))]).is_ok();
    let long = |n| "a".repeat(n);
    for (key, value) in [
        ("zone", ""),
        ("Zone_1.b", "eu-1a"),
        ("topology.kubernetes.io/zone", "A"),
        (&long(63), &long(63)),
        (&format!("{}/a", long(253)), "a"),
    ] {
        assert!(is_valid(key, value), "{key}={value}");
    }
    let bad = ["", "-a", "a-", "a b", "ä", "/a", "a/", "A/a", "a..b/c", "a-/b", "a/b/c", "a=b"];
    for key in bad.map(str::to_owned).into_iter().chain([long(64), format!("{}/a", long(254))]) {
        assert!(!is_valid(&key, "a"), "{key}");
    }
    for value in ["-a", "a-", "a b", "a/b", "a=b", &long(64)] {
        assert!(!is_valid("a", value), "{value}");
    }
    let twice = vec![("a".to_owned(), None), ("a".to_owned(), Some("1".to_owned()))];
    assert!(Labelling::new("n1".into(), twice).is_err_and(|why| why.contains("twice")));
}

#[test]
fn a_node_may_have_all_its_labels_replaced_and_the_clusters_last_one_added() {
    let mut rig = rig();
    let keys = |word: &'static str, n| (0..n).map(move |n| (format!("my-game.io/{word}{n}"), String::new()));
    let set = |word, n| keys(word, n).map(|(key, value)| (key, Some(value)));
    let of_n1 = |changes| Labelling::new("n1".into(), changes).expect("valid");
    let others = NodeLabels { values: keys("a", LABELS - LABELS_PER_NODE).collect(), since: Revision(1) };
    rig.machine.state.pins.labels.nodes.insert("others".into(), others);
    for n in [LABELS_PER_NODE - 1, LABELS_PER_NODE] {
        assert_eq!(rig.run(Command::Label(of_n1(set("a", n).collect()))), Reply::Done);
    }
    assert!(rig.machine.may_label(&of_n1(set("b", 1).collect())).is_err());
    let off = keys("a", LABELS_PER_NODE).map(|(key, _)| (key, None));
    assert_eq!(rig.machine.may_label(&of_n1(off.chain(set("b", LABELS_PER_NODE)).collect())), Ok(()));
}

/// Watchers and the planner see a session's new weight, but its row stays what an older member has.
#[test]
fn amended_offers_count_until_their_session_ends_and_are_then_swept() {
    use millet_core::{model::Change, offer::Offer, weight};
    let mut rig = rig();
    let session = rig.open(1, realm().into_iter().chain(weight::declaration(300)).collect());
    let row = rig.machine.session(session).cloned().expect("it lives");
    let amend = |offer| Command::Label(Labelling::of_offers(session, &[(weight::marker(), offer)]).unwrap());
    let light = Offer { is_preferred: true, versions: (1, 7), ..Offer::default() };
    for (offer, expected) in [(Some(light), 7), (None, 300), (Some(light), 7)] {
        let event = rig.run_for_event(amend(offer)).1.expect("watchers are told");
        let [Change::Session(told)] = &event.changes[..] else { panic!("{event:?}") };
        let resynced = weight::of(&again(&rig.machine).view().sessions[0].node);
        let planned = weight::from_offer(rig.machine.offer(&row, weight::marker()));
        assert_eq!([weight::of(&told.node), resynced, planned], [expected; 3]);
        assert_eq!(rig.machine.session(session), Some(&row));
    }
    assert_eq!(crate::leader::sweep(&rig.machine), None);
    rig.outlive(&[]);
    rig.run(crate::leader::sweep(&rig.machine).expect("its amendments are left"));
    assert!(rig.machine.labels().nodes.is_empty());
}
