//! Real node processes for tests.

use std::{
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use millet::client::Client;
use millet_testkit::process::Process;

pub const NODES: usize = 3;
pub const LIMIT: Duration = Duration::from_secs(60);
pub const CALL: Duration = Duration::from_secs(10);

/// Node processes; killed when dropped.
pub struct Nodes(pub Vec<Process>);

impl Nodes {
    /// Starts all of them and waits until each is ready.
    pub fn start(dir: &Path, ports: &[String], first: bool) -> Self {
        let (peers, apis) = ports.split_at(NODES);
        Self::of(|i, node| {
            node.args(["--name", &format!("n{i}"), "--peer", &peers[i], "--api", &apis[i]])
                .args(["--members", &peers.join(",")])
                .arg("--dir")
                .arg(dir.join(i.to_string()))
                .args((first && i == 0).then_some("--init"));
        })
    }

    /// The same, each with the flags and variables that `set` gives it.
    pub fn of(set: impl Fn(usize, &mut Command)) -> Self {
        let start = |i: usize| {
            let mut node = Command::new(env!("CARGO_BIN_EXE_realm"));
            set(i, node.arg("node").stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()));
            Process::start(&mut node).expect("the program starts")
        };
        let mut nodes = Self((0..NODES).map(start).collect());
        for child in &mut nodes.0 {
            assert!(child.lines().any(|l| l.contains("\"ready\"")), "a node ended before it was ready");
        }
        nodes
    }
}

/// A hero's deeds, in order; `None` if it does not answer.
pub async fn ledger(client: &Client, player: u64) -> Option<Vec<u64>> {
    let answer = client.call_json("realm.Player", &player.to_string(), "Ledger", "{}", CALL).await.ok()?;
    let answer: serde_json::Value = serde_json::from_str(&answer).expect("JSON");
    let deeds = answer.get("deeds").and_then(|d| d.as_array()).cloned().unwrap_or_default();
    Some(deeds.iter().map(|d| d.as_str().and_then(|s| s.parse().ok()).expect("a number")).collect())
}
