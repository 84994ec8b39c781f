//! Nodes with gateways in this process, and bots that connect to them.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use aws_lc_rs::hmac;
use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use millet::{
    Key, Memory, Node, NodeBuilder,
    config::Config,
    edge::{
        Socket,
        bot::{Bot, Dial, Heard, Options},
    },
    world::World,
};
use millet_testkit::until_async;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use crate::edge::grains::{Note, Player, PlayerRef, PlayerService};

pub const LIMIT: Duration = Duration::from_secs(90);
pub const KEY: &str = "the key that signs the tokens of players";

/// Sessions last, however busy the machine is. Tests that crash a node shorten them.
pub fn config(roles: &str) -> Config {
    let mut config = Config::default();
    config.cluster.session_ttl_ms = 60_000;
    config.node.roles = roles.split(' ').chain(["meta"]).map(String::from).collect();
    (config.node.client_listen, config.node.worker_threads) = ("127.0.0.1:0".into(), 1);
    (config.node.client_heartbeat_ms, config.node.client_grace_ms) = (60_000, 120_000);
    (config.node.client_move_ms, config.node.drain_limit_ms) = (60_000, 120_000);
    config
}

/// For a node that will be dropped.
pub fn mortal(roles: &str) -> Config {
    let mut config = config(roles);
    config.cluster.session_ttl_ms = 6_000;
    config
}

/// Nodes that share their metadata and state in memory. Dropping a node is a crash.
pub struct Town {
    memory: Memory,
    /// Bots dial the newest gateway that listens.
    gateways: Arc<Mutex<Vec<SocketAddr>>>,
}

impl Town {
    pub fn new() -> Self {
        Self { memory: Memory::start(&World::here(), &Config::default()), gateways: Arc::default() }
    }

    pub async fn node(&self, config: Config) -> Node {
        self.node_with(config, |builder| builder).await
    }

    pub async fn node_with(&self, config: Config, more: impl FnOnce(NodeBuilder) -> NodeBuilder) -> Node {
        let node =
            more(Node::builder().config(config).sharing(self.memory.clone()).grain::<Player>()).start();
        let node = node.await.expect("it starts");
        self.gateways.lock().extend(node.client_address());
        node
    }

    /// A bot that has logged in.
    pub async fn visitor(&self, user: &str) -> Visitor {
        self.visitor_by(user, Bot::new).await
    }

    /// The same from another constructor.
    pub async fn visitor_by(
        &self,
        user: &str,
        new: impl FnOnce(Options, Box<dyn FnMut(Heard) + Send>) -> (Bot, millet::core::BoxFuture<'static, ()>),
    ) -> Visitor {
        let gateways = self.gateways.clone();
        let dial: Dial = Box::new(move || {
            let all: Vec<_> = gateways.lock().iter().rev().copied().collect();
            Box::pin(async move { Ok(Box::new(TcpStream::connect(&all[..]).await?) as Box<dyn Socket>) })
        });
        let heard = Arc::<Mutex<Vec<Heard>>>::default();
        let ears = heard.clone();
        let (bot, run) = new(
            Options { dial, token: None, patience: LIMIT, seed: 1 },
            Box::new(move |it| ears.lock().push(it)),
        );
        tokio::spawn(run);
        let visitor = Visitor { bot, heard };
        visitor.call("sign_in", json!({ "user": user, "password": "secret" })).await;
        visitor
    }
}

pub struct Visitor {
    pub bot: Bot,
    pub heard: Arc<Mutex<Vec<Heard>>>,
}

impl Visitor {
    pub async fn call(&self, method: &str, args: Value) -> Value {
        self.bot.call(&format!("test.Player.{method}"), args).await.expect("an answer")
    }

    /// The notes of a stream up to `last`, with `GAP` for each gap.
    pub async fn notes(&self, of: &str, last: &str) -> Vec<String> {
        let text = |heard: &Heard| match heard {
            Heard::Event { stream, body, .. } if stream == of => body["text"].as_str().map(str::to_owned),
            Heard::Gap { stream } if stream == of => Some("GAP".into()),
            _ => None,
        };
        let all = || self.heard.lock().iter().filter_map(text).collect::<Vec<_>>();
        until_async(
            &format!("{last:?} comes in {of:?}"),
            async || all().iter().any(|text| text == last),
            LIMIT,
        )
        .await;
        all()
    }

    pub async fn hears(&self, wanted: Heard) {
        until_async(&format!("{wanted:?}"), async || self.heard.lock().contains(&wanted), LIMIT).await;
    }
}

/// One node with a data directory, tokens for clients, and metrics.
pub struct Alone {
    pub node: Node,
    pub dir: tempfile::TempDir,
}

impl Alone {
    pub async fn start(change: impl FnOnce(&mut Config)) -> Self {
        Self::start_with(Node::builder(), change).await
    }

    pub async fn start_with(builder: NodeBuilder, change: impl FnOnce(&mut Config)) -> Self {
        let (dir, mut config) = (tempfile::tempdir().expect("a folder"), config("worker gateway"));
        let path = |name| dir.path().join(name).display().to_string();
        std::fs::write(path("key"), format!("hs256:{KEY}")).expect("written");
        (config.security.client_jwt_key_file, config.security.client_jwt_audience) =
            (path("key"), "game".into());
        (config.node.data_dir, config.node.log_segment_bytes) = (path("data"), 1 << 20);
        (config.node.peer_listen, config.node.admin_listen) = ("127.0.0.1:0".into(), "127.0.0.1:0".into());
        config.node.api_listen.clear();
        change(&mut config);
        Self { node: builder.config(config).grain::<Player>().start().await.expect("it starts"), dir }
    }

    pub async fn metric(&self, name: &str) -> u64 {
        let mut socket =
            TcpStream::connect(self.node.addresses().admin.expect("bound")).await.expect("it listens");
        socket.write_all(b"GET /metrics HTTP/1.1\r\nhost: node\r\n\r\n").await.expect("sent");
        let mut page = String::new();
        socket.read_to_string(&mut page).await.expect("a page");
        page.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).unwrap_or_default()
    }

    /// Waits until the metric has so many. A node makes its page once a second.
    pub async fn has_refused(&self, reason: &str, count: u64) {
        until_async(&format!("{count} times {reason}"), async || self.refusals(reason).await == count, LIMIT)
            .await;
    }

    pub async fn refusals(&self, reason: &str) -> u64 {
        self.metric(&format!("millet_client_refusals_total{{reason=\"{reason}\"}}")).await
    }
}

/// The seconds since 1970.
pub fn seconds() -> f64 {
    std::time::UNIX_EPOCH.elapsed().expect("after 1970").as_secs_f64()
}

pub fn token(user: &str) -> String {
    signed(KEY, user, json!({}))
}

/// A token whose claims differ from a good one's in `changes`.
pub fn signed(key: &str, user: &str, changes: Value) -> String {
    let mut claims = json!({ "sub": user, "aud": "game", "iat": seconds(), "exp": seconds() + 3600.0 });
    changes.as_object().into_iter().flatten().for_each(|(name, value)| claims[name] = value.clone());
    let text = [json!({ "alg": "HS256" }), claims]
        .map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".");
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes()), text.as_bytes());
    format!("{text}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature))
}

pub fn note(text: impl ToString) -> Note {
    Note { text: text.to_string() }
}

pub fn numbers(count: usize) -> Vec<String> {
    (0..count).map(|n| n.to_string()).collect()
}

pub fn player(node: &Node, user: &str) -> PlayerRef {
    node.get::<PlayerService>(Key::text(user).expect("a key"))
}

/// A player's log once it has `last`, without the repeats that JOINED and LEFT may have.
pub async fn log_until(node: &Node, user: &str, last: &str) -> Vec<String> {
    let read = async || player(node, user).log().await.ok().filter(|log| log.iter().any(|line| line == last));
    let mut log = millet_testkit::until_some(&format!("{user} logs {last:?}"), read, LIMIT).await;
    log.dedup_by(|a, b| a == b && a.contains(' '));
    log
}
