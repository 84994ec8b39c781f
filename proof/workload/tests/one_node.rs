//! The whole workload on one node in memory, judged by the oracle; and on one that forgets.

use std::{sync::Arc, time::Duration};

use millet::{
    Node,
    core::MemoryStore,
    world::{OsClock, OsEntropy},
};
use millet_oracle::{Grade, Header, Invariant, Verdict, check_history, history::Workload};
use millet_testkit::until_async;
use millet_workload::{
    Buffer, Host, InProcess, Recorder, Settings, StoreRegisters, Switchable, client, converge, install,
    read_back, store_client,
};
use tokio::{sync::watch, task::JoinSet};

const BOUND: Duration = Duration::from_secs(13);

/// A node in memory, the `nth` of its test, behind the door.
async fn start(nth: u32, door: &Switchable) -> Node {
    let host = Host::new(nth);
    let node = install(Node::builder().in_memory(), &host).start().await.expect("starts");
    host.started(&node);
    let (clock, entropy) = (Arc::new(OsClock), Arc::new(OsEntropy::default()));
    door.open(InProcess { caller: node.caller(), clock, entropy });
    node
}

fn settings() -> Settings {
    let mut settings = Settings { pause: Duration::from_millis(4), keys: 3, ..Settings::default() };
    settings.clients.push((Workload::Store, 3));
    settings
}

fn header() -> Header {
    let mut header = Header::new("one_node", 1, 4_000_000);
    header.limits.requires = vec![
        Invariant::SingleActivation,
        Invariant::NoLostWrite,
        Invariant::ExactlyOnce,
        Invariant::MonotoneEpochs,
        Invariant::Linearizable,
        Invariant::Routing,
        Invariant::Ids,
        Invariant::HonestFailure,
        Invariant::Convergence,
        Invariant::Conservation,
        Invariant::AtMostOne,
        Invariant::IdleReturn,
    ];
    header
}

#[tokio::test(flavor = "multi_thread")]
async fn the_workload_on_one_node_passes_and_every_checker_has_work() {
    let ways: Arc<[Switchable]> = Arc::new([Switchable::default()]);
    let node = start(1, &ways[0]).await;
    let (settings, buffer) = (Arc::new(settings()), Buffer::default());
    let recorder = Recorder::new(Arc::new(OsClock), buffer.clone(), &header()).expect("memory");
    let stores = StoreRegisters::new(Arc::new(MemoryStore::new()));
    let (stop, stopped) = watch::channel(false);
    let mut clients = JoinSet::new();
    for role in settings.roles() {
        let (recorder, settings, stopped) = (recorder.clone(), settings.clone(), stopped.clone());
        if role.workload == Workload::Store {
            clients.spawn(store_client(role, stores.clone(), settings, recorder, stopped));
        } else {
            clients.spawn(client(role, ways.clone(), settings, recorder, stopped));
        }
    }
    // Long enough for grains to be collected and to come back.
    // tidy: sleep: the load's length, nothing waits for it
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(converge(ways.clone(), Some(stores.clone()), recorder.clone(), BOUND).await, 0);
    stop.send_replace(true);
    while let Some(ended) = clients.join_next().await {
        ended.expect("no client panics");
    }
    assert_eq!(read_back(ways, Some(stores), recorder.clone(), BOUND).await, 0);
    recorder.finish().expect("memory");
    node.shutdown().await;

    let verdict = check_history(buffer.bytes().as_slice()).expect("a history");
    println!("{}{}", verdict.screen(), verdict.summary());
    assert_eq!(verdict.grade(), Grade::Pass, "{}", verdict.screen());
    assert!(verdict.ops.ok > 1_000, "{:?}", verdict.ops);
    // Interleaved opens of the store's registers fence one another; nothing else is without an answer.
    assert!(verdict.ops.unknown < verdict.ops.ok / 10, "{:?}", verdict.ops);
}

/// One client that goes on to fresh accounts after every other transfer: many are paid and never asked.
#[tokio::test(flavor = "multi_thread")]
async fn accounts_that_were_only_paid_are_read_back() {
    let ways: Arc<[Switchable]> = Arc::new([Switchable::default()]);
    let node = start(1, &ways[0]).await;
    let pause = Duration::from_millis(1);
    let settings =
        Settings { clients: vec![(Workload::Account, 1)], keys: 2, ops_per_key: 1, pause, ..settings() };
    let (settings, buffer) = (Arc::new(settings), Buffer::default());
    let mut header = header();
    header.limits.requires = vec![Invariant::Conservation];
    let recorder = Recorder::new(Arc::new(OsClock), buffer.clone(), &header).expect("memory");
    let (stop, stopped) = watch::channel(false);
    let role = settings.roles()[0];
    let load = tokio::spawn(client(role, ways.clone(), settings, recorder.clone(), stopped));
    let lines = || buffer.bytes().iter().filter(|byte| **byte == b'\n').count();
    until_async("a history of 100 lines", async || lines() > 100, BOUND).await;
    stop.send_replace(true);
    load.await.expect("no client panics");
    assert_eq!(read_back(ways, None, recorder.clone(), BOUND).await, 0);
    recorder.finish().expect("memory");
    node.shutdown().await;

    let verdict = check_history(buffer.bytes().as_slice()).expect("a history");
    assert_eq!(verdict.grade(), Grade::Pass, "{}", verdict.screen());
}

/// Drops the node in the middle of the load: whatever was under way is unknown or did not run, and
/// memory being all there was, the read-back must show the loss.
#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_forgets_everything_is_caught() {
    let ways: Arc<[Switchable]> = Arc::new([Switchable::default()]);
    let node = start(1, &ways[0]).await;
    let mut settings = settings();
    settings.clients = vec![(Workload::Counter, 2), (Workload::Account, 2)];
    let (settings, buffer) = (Arc::new(settings), Buffer::default());
    let mut plain = header();
    plain.limits.requires.clear();
    let recorder = Recorder::new(Arc::new(OsClock), buffer.clone(), &plain).expect("memory");
    let (stop, stopped) = watch::channel(false);
    let mut clients = JoinSet::new();
    for role in settings.roles() {
        clients.spawn(client(role, ways.clone(), settings.clone(), recorder.clone(), stopped.clone()));
    }
    // tidy: sleep: the load's length, nothing waits for it
    tokio::time::sleep(Duration::from_secs(1)).await;
    stop.send_replace(true);
    while let Some(ended) = clients.join_next().await {
        ended.expect("no client panics");
    }
    ways[0].close();
    drop(node);
    let node = start(2, &ways[0]).await;
    assert_eq!(read_back(ways, None, recorder.clone(), BOUND).await, 0);
    recorder.finish().expect("memory");
    node.shutdown().await;

    let verdict: Verdict = check_history(buffer.bytes().as_slice()).expect("a history");
    assert_eq!(verdict.grade(), Grade::Fail);
    assert!(verdict.invariants[&Invariant::NoLostWrite].violations > 100, "{}", verdict.screen());
    assert_eq!(verdict.violations[0].invariant, Invariant::NoLostWrite);
    assert!(!verdict.violations[0].timeline.is_empty());
}
