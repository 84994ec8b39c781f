//! `milletctl` against the admin listener of a real node: what the canned answers of the other tests stand for.

#[path = "../../server/tests/cluster/player.rs"]
mod player;

use crate::support;
use crate::support::{purse::Purse, refused};
use millet::{
    Node,
    config::{Config, SecuritySettings},
};
use serde_json::Value;

async fn node(dir: &std::path::Path) -> (Node, String, String) {
    secured(dir, SecuritySettings::default()).await
}

fn settings(dir: &std::path::Path) -> Config {
    let mut config = crate::steady::steady();
    config.cluster.id = "realm".into();
    config.node.name = "n1".into();
    config.node.data_dir = dir.display().to_string();
    config.node.peer_listen = "127.0.0.1:0".into();
    config.node.api_listen = "127.0.0.1:0".into();
    config.node.admin_listen = "127.0.0.1:0".into();
    config
}

async fn secured(dir: &std::path::Path, security: SecuritySettings) -> (Node, String, String) {
    let config = Config { security, ..settings(dir) };
    let node = Node::builder().config(config).grain::<Purse>().start().await.expect("starts");
    let at = node.addresses();
    let (api, admin) = (at.api.expect("listens").to_string(), at.admin.expect("listens").to_string());
    (node, api, admin)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_tells_how_it_is_and_is_not_drained_where_it_is_the_last() {
    let dir = tempfile::tempdir().expect("a folder");
    let (node, api, admin) = node(dir.path()).await;
    let run =
        async |args: &[&str]| support::ctl(&[&["--admin", &admin, "--endpoint", &api], args].concat()).await;
    let json = async |args: &[&str]| -> Value {
        let output = run(&[args, &["-o", "json"]].concat()).await;
        assert_eq!(output.status.code(), Some(0), "{args:?}: {output:?}");
        serde_json::from_slice(&output.stdout).expect("JSON")
    };

    let put = run(&["grain", "call", "test.Purse/7", "put", r#"{"gold":5}"#]).await;
    assert_eq!(put.status.code(), Some(0), "{put:?}");

    let status = json(&["status"]).await;
    assert_eq!(status["health"], "HEALTH_OK", "{status}");
    assert!(status["cluster"].as_str().is_some_and(|c| c.starts_with("realm")), "{status}");
    assert!(status["nodes"][0]["name"] == "n1" && status["nodes"][0]["answers"] == true, "{status}");
    assert!(status["types"][1]["type"] == "test.Purse" && status["types"][1]["active"] == "1", "{status}");

    let list = run(&["node", "list", "--no-headers", "-c", "node,state,active"]).await;
    let text = String::from_utf8_lossy(&list.stdout);
    assert_eq!(text.split_whitespace().collect::<Vec<_>>(), ["n1", "alive", "1"], "{list:?}");
    assert!(json(&["node", "show", "n1"]).await["figures"].is_object());
    assert_eq!(run(&["check", "cluster"]).await.status.code(), Some(0));
    let members = json(&["meta", "status"]).await;
    assert_eq!(members["groups"][0]["nodes"][0]["voter"], true, "{members}");

    let owner = json(&["ring", "owner", "test.Purse/7"]).await;
    assert!(owner["owner"]["nodeName"] == "n1" && owner["ownership"] == "leased", "{owner}");
    let history = json(&["lease", "history", "test.Purse/7"]).await;
    assert!(history["events"][0]["what"] == "granted", "{history}");
    let leases = json(&["lease", "list"]).await;
    assert!(leases["counts"][0]["leases"] == "1", "{leases}");
    let checked = json(&["lease", "check"]).await;
    assert_eq!(checked["strangers"], serde_json::json!([]), "{checked}");
    assert_eq!(json(&["meta", "hash"]).await["agree"], true);
    let alone = run(&["meta", "hash"]).await;
    assert!(String::from_utf8_lossy(&alone.stderr).contains("no other member"), "{alone:?}");
    assert!(json(&["ring", "plan", "--add", "1"]).await["plans"].is_array());
    let events = run(&["events", "--kind", "lease", "-o", "jsonl", "--backlog", "5"]).await;
    let text = String::from_utf8_lossy(&events.stdout);
    assert!(events.status.success() && text.contains("test.Purse"), "{events:?}");
    assert!(json(&["stub", "list"]).await["shards"].is_array());

    let (code, [what, at, _]) = refused(&run(&["node", "show", "n9"]).await);
    assert!(code == Some(3) && what.contains("n9") && at.contains(&admin), "{what} {at}");
    let (code, [what, ..]) = refused(&run(&["node", "drain", "n1"]).await);
    assert!(code == Some(1) && what.contains("the last node that hosts test.Purse"), "{code:?} {what}");
    drop(node);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_is_listed_hears_an_operators_events_and_is_kicked() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut config = settings(dir.path());
    config.node.roles.push("gateway".into());
    config.node.client_listen = "127.0.0.1:0".into();
    let node = Node::builder().config(config).grain::<player::Gate>().start().await.expect("starts");
    let admin = node.addresses().admin.expect("listens").to_string();
    let run = async |typed: &str| {
        support::ctl(&typed.split(' ').chain(["--admin", &admin]).collect::<Vec<_>>()).await
    };
    let said = async |typed: &str| {
        let output = run(typed).await;
        assert!(output.status.success(), "{typed}: {output:?}");
        String::from_utf8_lossy(&output.stdout).split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let mut ann = player::Player::named(&node, "ann").await;
    assert!(node.room("lobby").join("ann").await.expect("joins"));

    assert_eq!(said("client list -c user,node").await, "USER NODE ann n1");
    let shown = said("client show ann").await;
    assert!(
        shown.contains("state connected") && shown.contains("node n1") && shown.contains("lobby"),
        "{shown}"
    );
    said(r#"client push ann mail {"unread":2}"#).await;
    assert_eq!(ann.hears().await, r#"/mail {"unread":2}"#);
    said("client push --room lobby restart").await;
    assert_eq!(ann.hears().await, "lobby/restart {}");
    assert_eq!(said("room list --no-headers").await, "everybody 1 n1 lobby 1 n1");
    let shown = said("room show lobby").await;
    assert!(shown.contains("members 1") && shown.contains("published 1"), "{shown}");

    said("client kick ann --reason spam").await;
    assert_eq!(ann.hears().await, "kicked");
    assert!(said("client show ann").await.contains("last kick \"spam\""));
    for (typed, exit) in [("client show bob", 3), ("client push bob mail", 3), ("client push ann mail {", 2)]
    {
        assert_eq!(refused(&run(typed).await).0, Some(exit), "{typed}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secured_node_wants_an_authority_and_a_token_from_files_or_the_environment() {
    let (dir, home) = (tempfile::tempdir().expect("a folder"), tempfile::tempdir().expect("a folder"));
    let file = |name: &str| home.path().join(name).display().to_string();
    let (ca, token, tokens) = (file("ca/ca.pem"), file("token"), file("tokens"));
    std::fs::write(&token, "0123456789abcdeñ\n").expect("written");
    std::fs::write(&tokens, "operate 0123456789abcdeñ\n").expect("written");
    let security =
        SecuritySettings { dev_ca_dir: file("ca"), tokens_file: tokens, ..SecuritySettings::default() };
    let (_node, api, admin) = secured(dir.path(), security).await;
    let at = ["--admin", &admin, "--endpoint", &api];
    let run = async |args: &[&str], env: &[(&str, &str)]| {
        let mut program = support::program(home.path());
        program.args(args).envs(env.iter().copied()).output().await.expect("it runs")
    };

    let (code, said) = refused(&run(&[&at[..], &["status"]].concat(), &[]).await);
    assert!(code == Some(4) && said[0].contains("this port speaks TLS"), "{said:?}");
    let (code, said) = refused(&run(&[&at[..], &["status", "--ca", &ca]].concat(), &[]).await);
    assert!(code == Some(5) && said[0].contains("no token"), "{said:?}");
    let call = ["grain", "call", "test.Purse/7", "put", r#"{"gold":5}"#];
    let (code, said) = refused(&run(&[&at[..], &call[..], &["--ca", &ca]].concat(), &[]).await);
    assert!(code == Some(5) && said[0].contains("not authenticated"), "{said:?}");

    let flags = ["--ca", &ca, "--token-file", &token];
    let env = [("MILLET_CA_FILE", ca.as_str()), ("MILLET_TOKEN", "0123456789abcdeñ")];
    for command in [&["status"][..], &call[..]] {
        let done = run(&[&at[..], &flags[..], command].concat(), &[]).await;
        assert_eq!(done.status.code(), Some(0), "{done:?}");
        let done = run(&[&at[..], command].concat(), &env).await;
        assert_eq!(done.status.code(), Some(0), "{done:?}");
    }
    let added = run(&[&["context", "add", "ours"][..], &at[..], &flags[..]].concat(), &[]).await;
    assert_eq!(added.status.code(), Some(0), "{added:?}");
    let done = run(&call, &[]).await;
    assert_eq!(done.status.code(), Some(0), "by context: {done:?}");
    let written = std::fs::read_to_string(home.path().join("millet/config.toml")).expect("there");
    assert!(written.contains("token_file") && !written.contains("0123456789abcdeñ"), "{written}");
}
