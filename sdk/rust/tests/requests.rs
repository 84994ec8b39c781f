//! Requests from outside on whole nodes: ids, repeats through a crash, and what players hear of commits.

use std::{sync::Arc, time::Duration};

use aws_lc_rs::hmac;
use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use millet::{
    Node,
    config::Config,
    prelude::*,
    testing::{Cluster, StoreFault, Writes, eventually, json},
};
use millet_client::{Client, Options};
use millet_core::{Ran, RequestId, Secret};
use millet_world::{World, in_process};
use parking_lot::Mutex;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::timeout,
};

const LONG: Duration = Duration::from_secs(60);
const SIGNER: &str = "a secret of the tests, 32 bytes or more";
const LISTED: [&str; 2] = ["first-token-without-a-name", "second-token-without-a-name"];

/// The requests whose turns have begun on a node. On a doomed node, turns of the tills from 10 on never end.
#[derive(Clone, Default)]
struct Turns {
    begun: Arc<Mutex<Vec<RequestId>>>,
    is_doomed: bool,
}

struct Till {
    coins: Persistent<u64>,
    turns: Arc<Turns>,
}

impl Grain for Till {
    type Service = TillService;
    fn options() -> GrainOptions {
        GrainOptions::sharded(4).hot()
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { coins: c.state("coins"), turns: c.resource() }
    }
    millet::states!(coins);
}

#[millet::grain(name = "shop.Till", key = int)]
impl Till {
    #[once]
    #[outside]
    #[client]
    async fn pay(&mut self, ctx: &Ctx<Self>, coins: u64) -> u64 {
        *self.coins += coins;
        self.look(ctx).await
    }

    #[idempotent]
    #[outside]
    async fn set(&mut self, ctx: &Ctx<Self>, coins: u64) -> u64 {
        *self.coins = coins;
        self.look(ctx).await
    }

    #[outside]
    async fn look(&self, ctx: &Ctx<Self>) -> u64 {
        self.turns.begun.lock().push(ctx.request_id());
        if self.turns.is_doomed && matches!(ctx.key(), Key::Int(10..)) {
            std::future::pending::<()>().await;
        }
        *self.coins
    }

    #[client(open)]
    async fn enter(&self, ctx: &Ctx<Self>) {
        ctx.client().login(1).await.expect("a client calls");
    }

    /// Ignores errors, which must not save a transaction.
    async fn reach(&mut self, ctx: &Ctx<Self>, by: String) -> bool {
        match &*by {
            "push" => ctx.user(1).push_json("news", "{}").await.is_ok(),
            "publish" => ctx.everybody().publish_json("news", "{}").await.is_ok(),
            _ => ctx.user(1).kick("out").await.is_ok(),
        }
    }

    #[transaction]
    #[client]
    async fn trade(&mut self, ctx: &Ctx<Self>, by: String) -> bool {
        *self.coins += 100;
        self.reach(ctx, by).await
    }
}

/// A node on real sockets. Dropping it is a crash: its tasks end where they stand.
struct Process {
    _life: Box<dyn Send>,
    node: Node,
    _dir: tempfile::TempDir,
}

impl Process {
    /// The first node keeps the metadata and hosts nothing. The others are workers.
    async fn start(first: Option<&Self>, turns: &Turns) -> Self {
        let (dir, mut config) = (tempfile::tempdir().expect("a folder"), Config::default());
        let file = |name, text: String| {
            std::fs::write(dir.path().join(name), text).expect("written");
            dir.path().join(name).display().to_string()
        };
        config.security.tokens_file = file("tokens", format!("call {}\ncall {}", LISTED[0], LISTED[1]));
        config.security.jwt_key_file = file("signer", format!("hs256:{SIGNER}"));
        let node = &mut config.node;
        node.data_dir = dir.path().join("data").display().to_string();
        for port in
            [&mut node.peer_listen, &mut node.api_listen, &mut node.admin_listen, &mut node.client_listen]
        {
            *port = "127.0.0.1:0".into();
        }
        node.roles = vec![if first.is_some() { "worker" } else { "meta" }.into(), "gateway".into()];
        node.members =
            first.iter().filter_map(|first| first.node.addresses().peer).map(|at| at.to_string()).collect();
        let (world, life) = in_process::process(&World::here());
        let builder = Node::builder().config(config).resource(turns.clone()).grain::<Till>();
        let node = builder.launch_in(world).await.expect("the node starts");
        node.ready().await;
        Self { _life: Box::new(life), node, _dir: dir }
    }

    fn api(&self) -> String {
        self.node.addresses().api.expect("it listens").to_string()
    }

    /// Pays into till 1 by POST, and returns the answer's body.
    async fn post(&self, token: &str, key: &str, coins: u8) -> String {
        let (mut socket, mut answer) =
            (TcpStream::connect(self.api()).await.expect("it listens"), String::new());
        let request = format!(
            "POST /shop.Till/1/pay HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\nContent-Length: 11\r\n\
             Authorization: Bearer {token}\r\nIdempotency-Key: {key}\r\n\r\n{{\"coins\":{coins}}}"
        );
        socket.write_all(request.as_bytes()).await.expect("written");
        socket.read_to_string(&mut answer).await.expect("an answer");
        answer.split_once("\r\n\r\n").expect("a body").1.trim().into()
    }
}

fn client(nodes: &[&Process]) -> Client {
    let mut options = Options::default();
    options.token = Some(Secret::new(LISTED[0]));
    Client::with(nodes.iter().map(|node| node.api()), &options).expect("addresses")
}

/// A signed token. All names begin with the same 64 characters, which is as much as logs show.
fn signed(name: &str, serial: u64) -> String {
    let claims = json!({ "sub": format!("{name:_>80}"), "role": "call", "exp": 9_000_000_000 + serial });
    let text = [r#"{"alg":"HS256"}"#.into(), claims.to_string()]
        .map(|part| BASE64_URL_SAFE_NO_PAD.encode(part))
        .join(".");
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, SIGNER.as_bytes()), text.as_bytes());
    format!("{text}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature))
}

#[tokio::test(flavor = "multi_thread")]
async fn g11_ids_belong_to_their_callers_and_a_crash_is_only_a_delay() {
    let (stuck, repeated) = (Turns { is_doomed: true, ..Turns::default() }, Turns::default());
    let front = Process::start(None, &Turns::default()).await;
    let doomed = Process::start(Some(&front), &stuck).await;
    let (near, far, alone) = (client(&[&doomed, &front]), client(&[&front]), client(&[&doomed]));
    let (single, five, id) = (far.without_repeats(), || till::PayArgs { coins: 5 }, far.new_request());
    assert_eq!(far.call_as::<till::Pay>(id, 1, five(), LONG).await, Ok(5));
    let callers = |serial| [LISTED[0].into(), LISTED[1].into(), signed("ann", serial), signed("bob", serial)];
    for (token, sum) in callers(1).iter().zip(["6", "7", "8", "9"]) {
        assert_eq!(doomed.post(token, "order 1", 1).await, sum);
    }
    assert!(front.post(LISTED[0], "order 1", 2).await.contains("other arguments"));
    assert!(front.post(LISTED[0], "\"order", 1).await.contains("begins with a quote"));

    stuck.begun.lock().clear();
    let crash = async {
        eventually(async || (stuck.begun.lock().len() == 6).then_some(())).await;
        drop(doomed);
        Process::start(Some(&front), &repeated).await
    };
    let (heir, lost_gateway, lost_worker, set, read, switched_off, lost_all) = tokio::join!(
        Box::pin(crash),
        near.call::<till::Pay>(10, five(), LONG),
        far.call::<till::Pay>(11, five(), LONG),
        far.call::<till::Set>(12, till::SetArgs { coins: 5 }, LONG),
        far.call::<till::Look>(13, till::LookArgs {}, LONG),
        single.call::<till::Pay>(14, five(), LONG),
        alone.call::<till::Pay>(15, five(), Duration::from_secs(6)),
    );
    assert_eq!([lost_gateway, lost_worker, set], [Ok(5), Ok(5), Ok(5)]);
    assert_eq!([read, switched_off, lost_all].map(|end| end.map_err(|e| e.ran())), [Err(Ran::Unknown); 3]);
    assert!(repeated.begun.lock().iter().all(|id| stuck.begun.lock().contains(id)), "a repeat keeps its id");

    assert_eq!(far.call_as::<till::Pay>(id, 1, five(), LONG).await, Ok(5));
    for (token, sum) in callers(2).iter().zip(["6", "7", "8", "9"]) {
        assert_eq!(heir.post(token, "\"order 1\"", 1).await, sum);
    }
}

#[tokio::test(start_paused = true)]
async fn players_hear_nothing_from_a_transaction_and_nothing_before_a_hot_grains_commit() {
    let cluster = Cluster::start(2, |node| node.resource(Turns::default()).grain::<Till>()).await.unwrap();
    let (mut player, till, second) =
        (cluster.player(0), cluster.get::<TillService>(1), Duration::from_secs(1));
    let early = player.call_as("a", "shop.Till.enter", json!({})).await;
    assert_eq!(early.unwrap_err().error, "not_logged_in");
    player.call("shop.Till.enter", json!({})).await.unwrap();
    let _online = player.heard().await;
    for (id, sum) in [("a", 1), ("b", 2), ("a", 1)] {
        assert_eq!(player.call_as(id, "shop.Till.pay", json!({ "coins": 1 })).await, Ok(json!(sum)));
    }
    for (id, route, args) in
        [("", "shop.Till.pay", json!({ "coins": 1 })), ("a", "shop.Till.enter", json!({}))]
    {
        assert!(player.call_as(id, route, args).await.unwrap_err().message.contains("a request id has"));
    }

    for (by, coins) in [("push", 2), ("publish", 3), ("kick", 4)] {
        let told = player.call("shop.Till.trade", json!({ "by": by })).await.unwrap_err();
        assert_eq!((&*told.error, told.ran), ("Aborted", Ran::No));
        let error = till.trade(by.into()).await.unwrap_err().to_string();
        assert!(error.contains("use `ctx.send`"), "{error}");
        assert_eq!(till.look().await, Ok(coins));

        let commit = cluster.inject(Writes::of::<TillService>(1), StoreFault::Hold);
        let reach = async {
            commit.hit().await;
            let silence = async {
                let early = timeout(second, player.heard()).await;
                assert!(early.is_err(), "{early:?} before the commit");
                commit.release().await;
            };
            tokio::join!(async { till.reach(by.into()).await }, silence).0
        };
        let (set, reached) = tokio::join!(async { till.set(coins + 1).await }, reach);
        assert_eq!((set, reached), (Ok(coins + 1), Ok(true)));
        let heard = format!("{:?}", player.heard().await);
        assert!(heard.contains(if by == "kick" { "kicked" } else { "news" }), "{heard}");
    }
}
