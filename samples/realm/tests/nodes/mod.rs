//! Real node processes for tests.

use std::{
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use millet::client::Client;
use millet_testkit::process::{Layout, Node};

pub const NODES: usize = 3;
pub const LIMIT: Duration = Duration::from_secs(60);
pub const CALL: Duration = Duration::from_secs(10);

/// Folders below `dir` for so many nodes, and addresses that no other test has.
pub fn layout(dir: &Path, count: usize) -> Layout {
    Layout::with_addresses(dir, &millet_testkit::free_addresses(4 * count))
}

/// Starts all nodes, and waits until each is ready. `is_new`: the first one forms the cluster.
pub fn start(layout: &Layout, is_new: bool) -> Vec<Node> {
    start_with(layout, |i, node| {
        node.args(layout.flags(i, &layout.peers)).args((is_new && i == 0).then_some("--init"));
    })
}

/// The same, each with the flags and variables that `set` gives it.
pub fn start_with(layout: &Layout, set: impl Fn(usize, &mut Command)) -> Vec<Node> {
    let start = |i: usize| {
        let node = Node::new(format!("node {}", i + 1), layout.log(i));
        let mut command = Command::new(env!("CARGO_BIN_EXE_realm"));
        set(i, command.arg("node").stdin(Stdio::null()));
        node.start(&mut command, |_| ()).expect("the program starts");
        node
    };
    let nodes: Vec<_> = (0..layout.peers.len()).map(start).collect();
    nodes.iter().try_for_each(|node| node.wait_ready(LIMIT)).unwrap_or_else(|error| panic!("{error}"));
    nodes
}

/// A hero's deeds, in order; `None` if it does not answer.
pub async fn ledger(client: &Client, player: u64) -> Option<Vec<u64>> {
    let answer = client.call_json("realm.Player", &player.to_string(), "Ledger", "{}", CALL).await.ok()?;
    let answer: serde_json::Value = serde_json::from_str(&answer).expect("JSON");
    let deeds = answer.get("deeds").and_then(|d| d.as_array()).cloned().unwrap_or_default();
    Some(deeds.iter().map(|d| d.as_str().and_then(|s| s.parse().ok()).expect("a number")).collect())
}
