//! The manual's commands that call, describe or drain, run word for word against real nodes. Only the ports differ.

use std::{assert_matches, fs, path::Path, time::Duration};

use guide::account::Account;
use millet::{Node, config::Config};
use millet_testkit::{skip, until_async};
use tokio::process::Command;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// The block of commands in a page that begins with `start`.
fn block(page: &str, start: &str) -> String {
    let text = fs::read_to_string(format!("{ROOT}/docs/{page}")).expect("the page");
    let mut blocks = text.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
    blocks.find(|block| block.starts_with(start)).expect("the page shows such a command").to_owned()
}

/// What the commands print in `dir`, with `node` in place of the node at the default ports.
async fn follow(commands: &str, dir: &Path, node: &Node) -> String {
    let [api, admin] =
        [node.addresses().api, node.addresses().admin].map(|at| at.expect("listens").to_string());
    let programs = Path::new(env!("CARGO_BIN_EXE_milletctl")).parent().expect("a folder");
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").expect("a PATH"));
    let mut shell = Command::new("sh");
    shell.args(["-ec", &commands.replace("127.0.0.1:7401", &api)]).current_dir(dir).env_clear();
    shell
        .env("PATH", path)
        .env("XDG_CONFIG_HOME", dir)
        .env("MILLET_ENDPOINT", api)
        .env("MILLET_ADMIN", admin);
    let out = shell.output().await.expect("a shell");
    assert!(out.status.success(), "{commands}: {out:?}");
    String::from_utf8(out.stdout).expect("text")
}

async fn start(dir: &Path, name: &str, worker_of: Option<&Node>) -> Node {
    let mut config = Config::default();
    config.node.name = name.into();
    config.node.data_dir = dir.join(name).display().to_string();
    for port in [&mut config.node.peer_listen, &mut config.node.api_listen, &mut config.node.admin_listen] {
        *port = "127.0.0.1:0".into();
    }
    if let Some(member) = worker_of {
        config.node.members = vec![member.addresses().peer.expect("listens").to_string()];
        config.node.roles = vec!["worker".into()];
    }
    Node::builder().config(config).grain::<Account>().start().await.expect("it starts")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_grain_is_called_from_a_shell() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = start(dir.path(), "one", None).await;
    assert_eq!(follow(&block("calling.md", "milletctl"), dir.path(), &node).await.trim(), "5");
    if Command::new("curl").arg("--version").output().await.is_ok() {
        assert_eq!(follow(&block("calling.md", "curl"), dir.path(), &node).await.trim(), "10");
    } else {
        skip("a_grain_is_called_from_a_shell", "curl");
    }
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn types_for_a_page_are_written_from_sources_and_contracts() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = start(dir.path(), "one", None).await;
    let project = format!("cp -r '{ROOT}/samples/chat/src' '{ROOT}/samples/realm/proto' . && mkdir web\n");
    follow(&(project + &block("contracts.md", "milletctl sdk")), dir.path(), &node).await;
    let written = fs::read_to_string(dir.path().join("web/api.ts")).expect("written");
    assert!(written.contains("const Channel") && written.contains("const Avatar"), "{written}");
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_nodes_of_a_zone_are_drained() {
    let dir = tempfile::tempdir().expect("a folder");
    let member = start(dir.path(), "one", None).await;
    let worker = start(dir.path(), "two", Some(&member)).await;
    let run = async |commands: &str| follow(commands, dir.path(), &member).await;
    // A new cluster refuses labels until its members have told each other what they know.
    let labels = async || run("milletctl node label one zone=b || echo refused").await.trim() != "refused";
    until_async("labels are taken", labels, Duration::from_secs(60)).await;
    let lists = async |text: &str| run("milletctl node list").await.contains(text);
    until_async("the member sees the worker", async || lists("two").await, Duration::from_secs(60)).await;
    run("milletctl node label two zone=a").await;
    run(&block("operate/labels.md", "for node")).await;
    until_async("the member sees the drain", async || lists("draining").await, Duration::from_secs(60)).await;
    let nodes = run("milletctl node list").await;
    let draining: Vec<_> = nodes.lines().filter(|line| line.contains("draining")).collect();
    assert_matches!(draining[..], [line] if line.starts_with("two"), "{nodes}");
    worker.shutdown().await;
    member.shutdown().await;
}
