//! Replies that come after their turn. docs/clients/gateway.md quotes this file.

use std::time::Duration;

use millet::{clients::LaterReply, prelude::*};
use serde_json::{Value, json};

use crate::edge::{raw::Raw, town::*};

/// Players wait here for a match.
pub struct Lobby {
    waiting: Persistent<Vec<LaterReply<lobby::Find>>>,
}

impl Grain for Lobby {
    type Service = LobbyService;

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { waiting: c.state("waiting") }
    }

    millet::states!(waiting);
}

#[millet::grain(name = "test.Lobby", key = text)]
impl Lobby {
    #[client(any)]
    async fn find(&mut self, ctx: &Ctx<Self>, wait_ms: u64) -> Result<String, PlatformError> {
        let reply = ctx.client().reply_later::<lobby::Find>(Duration::from_millis(wait_ms)).await?;
        self.waiting.push(reply);
        Ok(String::new()) // The client does not get this.
    }

    async fn begin(&mut self, ctx: &Ctx<Self>, arena: String) -> Result<u32, PlatformError> {
        let mut players = 0;
        while let Some(reply) = self.waiting.pop() {
            players += u32::from(reply.send(&ctx.detached(), Ok(arena.clone())).await?);
        }
        Ok(players)
    }

    #[client(any)]
    async fn count(&self, _: &Ctx<Self>) -> usize {
        self.waiting.len()
    }

    /// Replies twice before its turn ends.
    #[client]
    async fn hasty(&self, ctx: &Ctx<Self>, fails: bool) -> Result<(), String> {
        assert!(ctx.client().reply_later::<lobby::Find>(LIMIT).await.is_err(), "another method");
        let reply = ctx.client().reply_later::<lobby::Hasty>(LIMIT).await.expect("deferred");
        assert_eq!(reply.send(&ctx.detached(), Err("reply".into())).await, Ok(true));
        assert_eq!(reply.send(&ctx.detached(), Ok(())).await, Ok(false));
        if fails { Err("turn".into()) } else { Ok(()) }
    }

    #[client]
    #[once]
    async fn single(&mut self, ctx: &Ctx<Self>) -> Option<String> {
        ctx.client().reply_later::<lobby::Single>(LIMIT).await.err().map(|error| error.to_string())
    }
}

async fn ada(node: &Node) -> Raw {
    let mut raw = Raw::ours(node).await;
    assert_eq!(raw.call("test.Player.sign_in", json!({ "user": "ada", "password": "secret" })).await, "ada");
    raw
}

#[tokio::test]
async fn a_later_reply_is_bounded_and_holds_back_neither_calls_nor_a_takeover() {
    let town = Town::new();
    let worker = town.node_with(config("worker"), |node| node.grain::<Lobby>()).await;
    let gateway = town.node_with(config("gateway"), |node| node.grain::<Lobby>()).await;
    let lobby = worker.get::<LobbyService>(millet::Key::text("ada").unwrap());
    let (mut raw, long) = (ada(&gateway).await, json!({ "wait_ms": 300_000 }));
    let told = |error: Value| json!([error["error"], error["ran"]]);

    assert_eq!(raw.call("test.Lobby.hasty", json!({ "fails": false })).await["details"], "reply");
    assert_eq!(raw.call("test.Lobby.hasty", json!({ "fails": true })).await["details"], "turn");
    assert!(raw.call("test.Lobby.single", json!({})).await.to_string().contains("in a once method"));
    assert!(lobby.find(1).await.is_err(), "no client has called");
    assert_eq!(raw.call("test.Lobby.find", json!({ "wait_ms": 300_001 })).await["code"], 500);
    assert_eq!(told(raw.call("test.Lobby.find", json!({ "wait_ms": 20 })).await), json!(["no_reply", "yes"]));

    for _ in 0..16 {
        raw.send("test.Lobby.find", long.clone()).await;
    }
    assert_eq!(raw.call("test.Lobby.find", long.clone()).await["code"], 500, "one too many");
    assert_eq!(raw.call("test.Lobby.count", json!({})).await, 17);
    assert_eq!(lobby.begin("dune".into()).await.unwrap(), 16);
    for _ in 0..16 {
        assert_eq!(raw.until("Response").await, "dune");
    }

    raw.send("test.Lobby.find", long).await;
    assert_eq!(raw.call("test.Lobby.count", json!({})).await, 1);
    let _newer = ada(&gateway).await;
    assert_eq!(lobby.begin("moor".into()).await.unwrap(), 0);
    assert_eq!(told(raw.until("Response").await), json!(["no_reply", "yes"]));
    assert_eq!(raw.until("Kick").await["error"], "replaced");
}
