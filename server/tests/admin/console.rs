//! The guards of the console on a real port. sdk/typescript/test/console.test.js tests its page, tokens and TLS.

use millet::{Node, config::Config};
use tempfile::TempDir;

use crate::{
    cluster::{CounterService, builder, settings},
    observe::say,
};

const OWN: &str = "host: localhost:1\r\norigin: http://localhost:1";
const ADD: &str = r#"{"name":{"type":"test.Counter","key":"1"},"method":"add","argumentsJson":"{\"n\":5}"}"#;

async fn start(change: impl FnOnce(&mut Config)) -> (Node, TempDir) {
    let dir = tempfile::tempdir().expect("a folder");
    let mut config = settings(dir.path(), "127.0.0.1:0", &[]);
    config.node.admin_listen = "127.0.0.1:0".into();
    config.node.api_listen = "127.0.0.1:0".into();
    change(&mut config);
    (builder(config).start().await.expect("starts"), dir)
}

async fn ask(node: &Node, line: &str, headers: &str, body: &str, status: u16) -> String {
    let content =
        format!("millet-console: 1\r\ncontent-type: application/json\r\ncontent-length: {}", body.len());
    let request = format!("{line} HTTP/1.1\r\n{headers}\r\n{content}\r\n\r\n{body}");
    let heard = say(node.addresses().admin.expect("listens"), &request).await;
    assert!(heard.starts_with(&format!("HTTP/1.1 {status}")), "{request:.300}\n{heard}");
    heard
}

#[tokio::test(flavor = "multi_thread")]
async fn without_tokens_only_the_consoles_own_page_acts() {
    let (node, _dir) = start(|_| {}).await;
    // The first activation may take longer than the console waits.
    assert_eq!(node.get::<CounterService>(1).add(0).await, Ok(0));
    let page = ask(&node, "GET /console/", OWN, "", 200).await;
    assert!(page.contains("frame-ancestors 'none'") && page.contains("trusted-types 'none'"), "{page}");
    let call = "POST /console/api/CallGrain";
    for (line, headers, body, status) in [
        (call, "host: localhost:1\r\norigin: http://localhost:2", ADD, 403),
        (call, "host: other.example\r\norigin: http://other.example", ADD, 403),
        (call, OWN, &(" ".repeat(65_536) + ADD), 400),
        (call, OWN, &ADD.replace("add", "x/add"), 400),
        (call, "host: 127.0.0.1\r\nx-forwarded-for: 127.0.0.2", ADD, 403),
        (call, OWN, "{} {}", 400),
        ("GET /console/api/GetStatus", OWN, "", 404),
        ("GET /console/../Cargo.toml", OWN, "", 404),
        ("POST /console/api/EvictNode", OWN, "{}", 404),
        (call, OWN, ADD, 200),
    ] {
        assert!(!ask(&node, line, headers, body, status).await.contains("access-control"));
    }
    assert_eq!(node.get::<CounterService>(1).add(0).await, Ok(5));
    ask(&node, call, OWN, &ADD.replace('1', &"9".repeat(900)).replace("add", "hidden"), 400).await;
    assert!(ask(&node, "POST /console/api/ListOperations", OWN, "{}", 200).await.contains("hidden"));
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_console_gives_no_more_than_the_settings_do() {
    let changes: [fn(&mut Config); 2] =
        [|config| config.node.admin_permission = "view".into(), |config| config.node.api_listen.clear()];
    for change in changes {
        let (node, _dir) = start(change).await;
        ask(&node, "POST /console/api/GetCaller", OWN, "{}", 200).await;
        ask(&node, "POST /console/api/CallGrain", OWN, ADD, 403).await;
        node.shutdown().await;
    }
    let (node, _dir) = start(|config| config.node.console = false).await;
    ask(&node, "GET /console/", OWN, "", 404).await;
    ask(&node, "POST /console/api/GetCaller", OWN, "", 405).await;
    node.shutdown().await;
}
