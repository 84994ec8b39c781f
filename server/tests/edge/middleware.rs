//! The application's code on a gateway. docs/clients/gateway.md quotes this file.

use millet::clients::{Body, ClientCall, Middleware};
use serde_json::{Value, json};

use crate::edge::{raw::Raw, town::*};

struct Manners;

impl Middleware for Manners {
    fn call(&self, call: &ClientCall<'_>, args: &mut Body) -> Result<(), String> {
        if call.route == "test.Player.write" {
            let mut value: Value = args.read()?;
            let text = value["text"].as_str().filter(|text| !text.contains("http")).ok_or("no links")?;
            value["text"] = text.replace("darn", "****").into();
            args.set(&value);
        }
        Ok(())
    }

    fn answer(&self, _: &ClientCall<'_>, answer: Result<&mut Body, &mut Value>) {
        if let Err(error) = answer {
            error["message"] = "sorry".into();
        }
    }
}

/// Adds its letter before each `$`, and panics on demand.
struct Stamp(&'static str);

impl Stamp {
    fn stamp(&self, body: &mut Body, fatal: &str) {
        assert!(!body.json().contains(fatal), "as the test wants");
        body.set(&body.json().replace('$', &format!("{}$", self.0)).parse().expect("JSON"));
    }
}

impl Middleware for Stamp {
    fn call(&self, call: &ClientCall<'_>, args: &mut Body) -> Result<(), String> {
        self.stamp(args, "panic in");
        match call.route {
            "test.Player.context" => Err(format!("{:?} {} {}", call.user, call.key, call.address)),
            _ => Ok(()),
        }
    }

    fn answer(&self, _: &ClientCall<'_>, answer: Result<&mut Body, &mut Value>) {
        answer.into_iter().for_each(|body| self.stamp(body, "panic out"));
    }
}

#[tokio::test]
async fn middleware_changes_and_refuses_in_order_and_its_panic_costs_one_call() {
    let town = Town::new();
    let layers = |node: millet::NodeBuilder| {
        node.client_middleware(Manners).client_middleware(Stamp("a")).client_middleware(Stamp("b"))
    };
    let node = town.node_with(config("worker gateway"), layers).await;
    let mut raw = Raw::ours(&node).await;
    let mut call = async |method: &str, args| raw.call(&format!("test.Player{method}"), args).await;
    let told = |error: Value| json!([error["error"], error["ran"]]);
    let write = |text| json!({ "text": text, "after_ms": 0 });
    assert_eq!(call(".sign_in", json!({ "user": "ada", "password": "" })).await["message"], "sorry");
    assert_eq!(call(".sign_in", json!({ "user": "ada", "password": "secret" })).await, "ada");
    assert_eq!(call("/bob.context", json!({})).await["message"], "Some(\"ada\") bob 127.0.0.1");
    assert_eq!(told(call(".write", write("http")).await), json!(["rejected", "no"]));
    assert_eq!(told(call(".write", write("panic in")).await), json!(["middleware_failed", "no"]));
    assert_eq!(
        told(call(".echo", json!({ "text": "panic out" })).await),
        json!(["middleware_failed", "yes"])
    );
    assert_eq!(call(".echo", json!({ "text": "$" })).await["text"], "abba$");
    call(".write", write("darn it")).await;
    assert_eq!(log_until(&node, "ada", "**** it").await, ["joined 1", "**** it"]);
}
