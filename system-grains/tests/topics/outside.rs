//! A real node on each store, with callers at its `api` port.

use std::{assert_matches, time::Duration};

use millet::{
    CallError, ErrorKind, Key, Node,
    client::Client,
    config::Config,
    topics::{
        Topics,
        outside::{Acknowledge, AcknowledgeArgs, Entry, Publish, PublishArgs, Read, ReadArgs},
    },
};
use millet_test_postgres::Server;
use millet_testkit::{SLOWDOWN, free_addresses, until_ok, until_some};

use crate::topics::trader::{RECENT, TRADES, Trade, TraderService, axes, node, seen};

const LIMIT: Duration = Duration::from_secs(60);

#[tokio::test(flavor = "multi_thread")]
async fn outside_callers_publish_and_read_in_groups_on_postgres() {
    let Some(server) = Server::start() else { return };
    publish_and_read(|config| config.node.state_store = server.url().into()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn outside_callers_publish_and_read_in_groups_on_the_built_in_store() {
    publish_and_read(|_| {}).await;
}

async fn publish_and_read(choose_store: impl FnOnce(&mut Config)) {
    let (dir, api, mut config) = (tempfile::tempdir().unwrap(), free_addresses(1), Config::default());
    config.cluster.session_ttl_ms *= u64::from(SLOWDOWN);
    config.node.data_dir = dir.path().display().to_string();
    config.node.peer_listen = "127.0.0.1:0".into();
    config.node.admin_listen = "127.0.0.1:0".into();
    config.node.api_listen = api[0].clone();
    choose_store(&mut config);
    let node = node(Node::builder().config(config)).start().await.unwrap();
    let watcher = node.get::<TraderService>(1);
    until_ok("the store serves", async || watcher.watch().await, LIMIT).await;

    let client = Client::connect(api).unwrap();
    groups_go_on_from_their_cursors(&client).await;
    bad_calls_are_refused(&client).await;
    watcher.sell("axe".into(), 4).await.unwrap();
    assert_eq!(seen(&watcher, 4).await.prices, [1, 2, 3, 4]);

    let recent = node.topic(&RECENT);
    recent.publish_all(axes(100..600)).await.unwrap();
    let trimmed = async || recent.read(0, 0).await.ok().filter(|batch| batch.missed > 0);
    let batch = until_some("old messages are removed", trimmed, LIMIT).await;
    assert_eq!(batch.missed + batch.messages.len() as u64, 500);
}

fn publish(topic: &str, values: &[&str]) -> PublishArgs {
    let messages = values.iter().map(|&json| Entry { key: "axe".into(), json: json.into() }).collect();
    PublishArgs { topic: topic.into(), messages }
}

async fn groups_go_on_from_their_cursors(client: &Client) {
    let partition = Key::text(&format!("trades:{}", TRADES.partition_of("axe"))).unwrap();
    let read =
        || client.stream::<Read>(partition.clone(), ReadArgs { from: None, group: Some("audit".into()) });
    let (mut first, two) = (read(), publish("trades", &[r#"{"price": 1}"#, r#"{"price": 2}"#]));
    let (batch, stored) = tokio::join!(first.next(), client.call::<Publish>(0, two, LIMIT));
    let batch = batch.unwrap().unwrap();
    assert_eq!((stored.unwrap()[1].offset, batch.next, &*batch.messages[1].json), (1, 2, r#"{"price":2}"#));
    assert_eq!(read().next().await.unwrap().unwrap(), batch);

    let done = AcknowledgeArgs { group: "audit".into(), next: batch.next };
    client.call::<Acknowledge>(partition.clone(), done, LIMIT).await.unwrap();
    let third = r#"{"topic": "trades", "id": "7", "messages": [{"key": "axe", "json": "{\"price\": 3}"}]}"#;
    for _ in 0..2 {
        client.call_json("millet.Topics", "0", "publish_once", third, LIMIT).await.unwrap();
    }
    for mut reader in [first, read()] {
        let batch = reader.next().await.unwrap().unwrap().typed::<Trade>().unwrap();
        assert_eq!((batch.messages[0].value.price, batch.next), (3, 3));
    }
    let page = client
        .call_json(
            "millet.Topic",
            &format!("trades:{}", batch.partition),
            "read",
            r#"{"group": "audit"}"#,
            LIMIT,
        )
        .await;
    assert!(page.as_ref().is_ok_and(|page| page.contains(r#""offset":2"#)), "{page:?}");
}

async fn bad_calls_are_refused(client: &Client) {
    let unfit =
        client.call::<Publish>(0, publish("trades", &[r#"{"price": 9}"#, r#"{"price": true}"#]), LIMIT).await;
    assert!(unfit.unwrap_err().to_string().contains("message 1 does not fit"));
    let closed = || Key::text("recent:0").unwrap();
    for error in [
        client.call::<Publish>(0, publish("recent", &[r#"{"price": 9}"#]), LIMIT).await.err(),
        client.stream::<Read>(closed(), ReadArgs { from: None, group: None }).next().await.unwrap().err(),
        client
            .call::<Acknowledge>(closed(), AcknowledgeArgs { group: "audit".into(), next: 0 }, LIMIT)
            .await
            .err(),
    ] {
        let Some(CallError::Platform(error)) = error else { panic!("a closed topic has answered") };
        assert_matches!(error.kind(), ErrorKind::PermissionDenied { .. }, "{error}");
    }
}
