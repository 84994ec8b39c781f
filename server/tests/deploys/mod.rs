//! A new build is checked against a manifest, against a running cluster, and at a node's start.

mod builds;
mod indexes;
mod losses;

use std::{assert_matches, process::ExitCode};

use builds::{CHANGES, breaking, first, holding};
use millet::{
    Node, NodeBuilder, StartError,
    manifest::{CheckError, CheckOptions, Manifest, ManifestError, Report, Stage, compare},
    testing::Cluster,
    topics::Topics as _,
};
use millet_proto::admin::{ReshardRequest, placement_service_client::PlacementServiceClient};
use millet_testkit::{ran_in_own_process, until, until_ok};

use crate::{
    cluster::{Bumper, CounterService, LIMIT, free_ports, settings},
    security::log::Log,
};

fn against_first(new: NodeBuilder) -> Report {
    let deployed =
        Manifest::from_json(&first::build().manifest().expect("a manifest").to_json()).expect("a manifest");
    compare(&deployed, &new.manifest().expect("a manifest")).expect("a manifest")
}

fn heads(report: &Report) -> Vec<String> {
    report.findings().map(|finding| finding.to_string().lines().take(1).collect()).collect()
}

/// Shows G12.
#[test]
fn g12_the_manifest_names_each_change_that_breaks_and_passes_those_that_hold() {
    let broken = against_first(breaking::refused());
    let expected = [
        "refused (forward): test.Board key",
        "refused (forward): test.Board shards",
        "refused (forward): topic changes partitions",
        "breaking (forward): game.Hero method buy result",
        "breaking (clients): game.Hero method buy result",
        "breaking (back): game.Hero method put(_item).enchant",
        "breaking (forward): game.Hero method reward(coins)",
        "breaking (forward): game.Hero state gold",
        "breaking (forward): game.Hero state pin",
        "breaking (back): game.Hero state profile.class::Druid",
        "breaking (back): game.Hero state profile.gold",
        "breaking (back): test.Board version 2",
        "breaking (forward): test.Counter",
        "breaking (forward): topic changes",
        "note (back): game.Hero table bag.enchant",
    ];
    assert_eq!(heads(&broken), expected, "{broken}");
    for fix in [r#"c.formerly("gold").state("treasury")"#, "#[formerly(coins)] _gold", r#"rename = "coins""#]
    {
        assert!(broken.to_string().contains(fix), "{fix}: {broken}");
    }

    let held = against_first(holding::build());
    let expected = [
        "note (forward): game.Hero method rank_up(_to)",
        "note (back): game.Hero state pin version 2",
        "note (back): game.Hero table bag.enchant",
        "unjudged (forward): game.Hero state pin version 2",
    ];
    assert!(held.is_safe() && heads(&held) == expected, "{held}");
}

/// Shows G12.
#[tokio::test(flavor = "multi_thread")]
async fn d2_d3_a_new_build_is_checked_against_the_built_in_store() {
    if !ran_in_own_process() {
        deploy("").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn d2_d3_a_new_build_is_checked_against_postgresql() {
    if !ran_in_own_process()
        && let Some(server) = millet_test_postgres::Server::start()
    {
        deploy(&server.url()).await;
    }
}

async fn deploy(store: &str) {
    let (log, dir, members) = (Log::start(), tempfile::tempdir().expect("a folder"), free_ports::<1>());
    let start = async |build: NodeBuilder, name: &str| {
        let mut config = settings(&dir.path().join(name), &members[0], &members);
        config.node.state_store = store.into();
        if name != "member" {
            (config.node.peer_listen, config.node.roles) = ("127.0.0.1:0".into(), vec!["worker".into()]);
        }
        let started = build.config(config).init(name == "member").start();
        tokio::time::timeout(LIMIT, started).await.expect("it starts or refuses")
    };
    let node = start(first::build().strict_deploys(true), "member").await.expect("nothing to contradict");
    until_ok("the store serves", async || node.get::<CounterService>(1).add(1).await, LIMIT).await;
    until_ok("a hero is stored", async || node.get::<first::HeroService>(7).reward(500).await, LIMIT).await;
    until_ok("the topic is stored", async || node.topic(&CHANGES).publish("7", &(7, 1)).await, LIMIT).await;
    commands(&node).await;

    let refusal = |started| match started {
        Err(StartError::Incompatible(why)) => why,
        other => panic!("{:?}", other.map(|_: Node| "started")),
    };
    let why = refusal(start(breaking::build().strict_deploys(true), "strict").await);
    assert!(why.contains("reward(coins)") && why.contains("table bag values"), "{why}");
    assert!(!node.directory().view().type_names().contains(&"test.Bumper"), "it has opened a session");
    let why = refusal(start(breaking::refused(), "refused").await);
    for words in ["8 shards, and this build declares 16", "keys are text"] {
        assert!(why.contains(words), "{words}: {why}");
    }
    let why = refusal(start(first::build().topics(&[&CHANGES.partitions(4)]), "partitions").await);
    assert!(why.contains("1 partitions, not 4"), "{why}");
    let _warned = start(breaking::build(), "lenient").await.expect("it only warns");
    until("it warns", || log.text().contains(r#"subject="game.Hero table bag values""#), LIMIT);
    log.has(&["WARN", "breaking change", "reward(coins)"]);
    assert!(!log.text().contains("hunter2"));
    both_numbers_pass_after_a_reshard(&node).await;
}

async fn both_numbers_pass_after_a_reshard(node: &Node) {
    let options = CheckOptions::new(node.addresses().admin.expect("an admin port").to_string());
    let endpoint = tonic::transport::Endpoint::from_shared(format!("http://{}", options.admin));
    let client = PlacementServiceClient::new(endpoint.expect("an address").connect_lazy());
    let request = ReshardRequest { r#type: "test.Board".into(), shards: 16, options: None };
    until_ok("it is resharded", async || client.clone().reshard(request.clone()).await, LIMIT).await;
    for build in [first::build(), breaking::refused()] {
        let report = build.check_cluster(&options).await.expect("checked");
        assert!(report.findings().all(|found| found.subject != "test.Board shards"), "{report}");
    }
}

async fn commands(node: &Node) {
    let mut options = CheckOptions::new(node.addresses().admin.expect("an admin port").to_string());
    let hero = millet::testing::grain_id::<first::HeroService>(7);
    let before = node.runtime().stored_states(&hero).await.expect("stored");
    let held = holding::build().check_cluster(&options).await.expect("checked");
    assert!(held.is_safe() && held.to_string().contains("stored states 4, rows 1, messages "), "{held}");

    let broken = breaking::refused().check_cluster(&options).await.expect("checked");
    let in_data = broken.findings().filter(|found| found.stage == Stage::Data).map(|found| &found.subject);
    let expected = [
        "game.Hero messages for reward",
        "game.Hero reminders for reward",
        "game.Hero state gold",
        "game.Hero state pin values",
        "game.Hero table bag values",
        "topic changes messages",
    ];
    assert_eq!(Vec::from_iter(in_data), expected, "{broken}");
    let others = broken.findings().filter(|found| found.stage != Stage::Data);
    assert!(others.eq(against_first(breaking::refused()).findings()), "{broken}");
    assert!(!broken.to_string().contains("hunter2"), "{broken}");
    assert_eq!(node.runtime().stored_states(&hero).await, Ok(before));

    options.limit = Some(0);
    let unread = first::build().check_cluster(&options).await.expect("checked");
    assert!(heads(&unread).contains(&"unjudged (data): game.Hero data".into()), "{unread}");
    let other = || Node::builder().grain::<Bumper>();
    let error = other().check_cluster(&options).await;
    assert_matches!(error, Err(CheckError::Manifest(ManifestError::OtherGame { .. })));
    for (build, code) in [(first::build(), 0), (breaking::build(), 1), (other(), 2)] {
        assert_eq!(
            build.check_command(vec!["--admin".into(), options.admin.clone()]).await,
            ExitCode::from(code)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_strict_node_starts_if_its_changes_are_accepted_or_its_build_runs_already() {
    let mut cluster = Cluster::start(1, |_| first::build().strict_deploys(true)).await.unwrap();
    let strict = || breaking::build().strict_deploys(true);
    assert_matches!(cluster.add_with(|_| strict()).await, Err(StartError::Incompatible(_)));
    let accepting =
        against_first(strict()).failures().fold(strict(), |node, found| node.accept_change(&found.subject));
    cluster.add_with(|_| accepting).await.unwrap();
    cluster.add().await.expect("an old node restarts in the middle of the rollout");
}
