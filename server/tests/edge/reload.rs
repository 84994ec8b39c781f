//! A gateway's limits follow its settings file.

use millet::Node;
use serde_json::{Value, json};

use super::raw::Raw;
use crate::reload::SettingsFile;

#[tokio::test(flavor = "multi_thread")]
async fn the_limits_of_connections_reload() {
    let file = SettingsFile::new("roles = ['meta', 'worker', 'gateway']\nclient_listen = '127.0.0.1:0'\n");
    let node = Node::builder().config(file.load()).in_memory().start().await.expect("starts");
    let refusal = async || Raw::connect(&node).await.greet(json!({})).await["error"].take();

    file.reload(&node, "client_connections = 1").await;
    let _first = Raw::ours(&node).await;
    assert_eq!(refusal().await, "full");
    file.reload(&node, "client_pending_per_address = 1").await;
    let _second = Raw::ours(&node).await;
    assert_eq!(refusal().await, "address_limit");
    file.reload(&node, "").await;
    let _third = Raw::ours(&node).await;
    assert_eq!(refusal().await, Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_rate_of_packets_holds_for_connections_that_are_open() {
    let file = SettingsFile::new("roles = ['meta', 'worker', 'gateway']\nclient_listen = '127.0.0.1:0'\n");
    let node = Node::builder().config(file.load()).in_memory().start().await.expect("starts");
    let mut raw = Raw::ours(&node).await;
    file.reload(&node, "client_packets_per_second = 5").await;
    // The default rate would allow so many heartbeats at once.
    raw.write(&[3, 0, 0, 0].repeat(100)).await;
    assert_eq!(raw.until("millet.limit").await["error"], "flood");
}
