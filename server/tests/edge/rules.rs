//! Versions, rates, storms, where to connect, and files that are read again. docs/clients/gateway.md quotes this file.

use std::collections::BTreeMap;

use millet::edge::{
    Socket,
    bot::{Bot, Dial, Options},
};
use millet::{DataFile, prelude::*};
use millet_testkit::{until_async, until_some};
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::edge::{raw::Raw, town::*};

type Prices = BTreeMap<String, u32>;

/// Reads a data file.
pub struct Shop;

impl Grain for Shop {
    type Service = ShopService;

    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "test.Shop", key = text)]
impl Shop {
    async fn price(&self, ctx: &Ctx<Self>, item: String) -> Result<Option<u32>, PlatformError> {
        let prices = ctx.resource::<DataFile<Prices>>()?.current();
        Ok(prices.get(&item).copied())
    }
}

fn file(text: &str) -> NamedTempFile {
    let file = NamedTempFile::new().expect("a file");
    std::fs::write(&file, text).expect("written");
    file
}

async fn ruled(rules: &NamedTempFile) -> Alone {
    Alone::start(|config| config.node.client_rules_file = rules.path().display().to_string()).await
}

#[tokio::test]
async fn versions_and_rates_change_without_a_restart() {
    let rules = file("");
    let alone = ruled(&rules).await;
    let mut raw = Raw::plain(&alone.node, "ada").await;
    let greet = async |version: Value| {
        Raw::connect(&alone.node).await.greet(json!({ "user": { "version": version } })).await
    };
    let page = include_str!("../../../docs/clients/gateway.md");
    let example = page.split("```").find_map(|block| block.strip_prefix("toml")).unwrap();
    std::fs::write(&rules, format!("{example}'test.Player.log' = {{ calls = 2, per_ms = 7200000 }}"))
        .unwrap();
    until_async("the rules hold", async || greet(Value::Null).await["code"] == 501, LIMIT).await;
    for (version, code) in
        [("1.4", 200), ("1.10.0-rc1", 200), ("1.3.99", 501), ("new", 501), ("2.0.0.0.0", 501)]
    {
        assert_eq!(greet(version.into()).await["code"], code, "{version}");
    }
    let message =
        "this client is too old; update it: it is 1.0.0, and 1.4.0 is needed; see https://game.example/get";
    assert_eq!(greet("1".into()).await["message"], message);

    for key in ["a", "b"] {
        assert_eq!(raw.call(&format!("test.Player/{key}.log"), json!({})).await["value"], json!([]));
    }
    let refusal = raw.call("test.Player/c.log", json!({})).await;
    assert_eq!([&refusal["error"], &refusal["ran"]], ["rate_limit", "no"]);
    assert!((3_000_000..=3_600_001).contains(&refusal["retry_after_ms"].as_u64().unwrap()));
    assert_eq!(raw.call("test.Player.echo", json!({ "text": "free" })).await["text"], "free");
    alone.has_refused("rate_limit", 1).await;
    alone.has_refused("old_client", 5).await;
}

#[tokio::test]
async fn bad_rules_stop_a_start_and_name_their_line() {
    for bad in ["min_verson = '1'", "min_version = 'one'", "rates.x = { calls = 0, per_ms = 1 }"] {
        let (rules, mut config) = (file(&format!("\n{bad}")), config("worker gateway"));
        config.node.client_rules_file = rules.path().display().to_string();
        let error = Node::builder().config(config).in_memory().start().await.err().unwrap().to_string();
        assert!(error.contains(&format!("{}: line 2: ", rules.path().display())), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_data_file_is_replaced_whole_and_a_bad_one_keeps_the_old() {
    let prices = file(r#"{"axe": 1, "bow": 2}"#);
    let path = prices.path().to_owned();
    let describe = move |node: millet::NodeBuilder| node.grain::<Shop>().data_file::<Prices>(&path);
    let mut cluster = millet::testing::Cluster::start(1, describe).await.unwrap();
    let shop = cluster.node(0).get::<ShopService>(millet::Key::text("a").unwrap());
    let loaded = cluster.node(0).runtime().resource::<DataFile<Prices>>().unwrap();
    let price = async |item: &str| shop.price(item.into()).await.unwrap();

    std::fs::write(&prices, r#"{"axe": 5, "bow": "dear"}"#).unwrap();
    let problem = until_some("it is refused", async || loaded.problem(), LIMIT).await;
    assert!(problem.contains("line 1"), "{problem}");
    assert_eq!([price("axe").await, price("bow").await], [Some(1), Some(2)]);
    assert!(cluster.add().await.is_err(), "a new node has no old value");

    std::fs::write(&prices, r#"{"axe": 7}"#).unwrap();
    until_async("it is taken", async || loaded.problem().is_none(), LIMIT).await;
    assert_eq!([price("axe").await, price("bow").await], [Some(7), None]);
}

#[tokio::test]
async fn a_bot_names_its_version_and_stops_if_that_is_too_old() {
    let rules = file("min_version = '2'");
    let alone = ruled(&rules).await;
    let address = alone.node.client_address().unwrap();
    for (version, error) in [("1", Some("offline")), ("2", None)] {
        let dial: Dial = Box::new(move || {
            Box::pin(async move {
                Ok(Box::new(tokio::net::TcpStream::connect(address).await?) as Box<dyn Socket>)
            })
        });
        let options = Options { dial, token: Some(token("ada")), patience: LIMIT, seed: 1 };
        let (bot, run) = Bot::with_version(options, version, drop);
        tokio::spawn(run);
        let answer = bot.call("test.Player.echo", json!({ "text": "" })).await;
        assert_eq!(answer.err().map(|failure| failure.error).as_deref(), error);
    }
}

#[tokio::test]
async fn in_a_storm_logins_hear_when_to_come_back_and_resumes_pass() {
    let rules = file("logins_per_second = 1");
    let alone = ruled(&rules).await;
    let resume = |secret| json!({ "token": token("ada"), "resume": { "user": "ada", "secrets": [secret] } });
    assert_eq!(Raw::login(&alone.node, resume(json!("forged"))).await.1["code"], 500);
    let (ada, welcome) = Raw::login(&alone.node, json!({ "token": token("ada") })).await;
    assert_eq!(welcome["user"], "ada", "a forged resume uses none of the logins' rate");

    let login = async || Raw::login(&alone.node, json!({ "token": token("bob") })).await.1;
    let refusal =
        until_some("a refusal", async || Some(login().await).filter(|it| it["error"] == "crowded"), LIMIT)
            .await;
    assert_eq!((&refusal["reconnect"], &refusal["retry_after_ms"]), (&json!(true), &json!(2000)));
    assert_eq!(Raw::login(&alone.node, resume(ada.secret.clone())).await.1["session"], 1);
    alone.has_refused("crowded", 1).await;
    until_async("bob is let in", async || login().await["user"] == "bob", LIMIT).await;
}

#[tokio::test]
async fn a_client_is_told_the_emptiest_gateways_that_stay() {
    let town = Town::new();
    let gateway = async |url: &str| {
        let mut config = config("gateway");
        config.node.client_advertise = url.into();
        town.node(config).await
    };
    let (_worker, a, b) =
        (town.node(config("worker")).await, gateway("ws://a").await, gateway("ws://b").await);
    let _load = Raw::ours(&a).await;
    let tells = async |urls: &str| {
        let mut socket = tokio::net::TcpStream::connect(a.client_address().unwrap()).await.unwrap();
        socket.write_all(b"GET /gateways HTTP/1.1\r\nhost: a\r\n\r\n").await.unwrap();
        let mut page = String::new();
        socket.read_to_string(&mut page).await.unwrap();
        page.ends_with(&format!("\r\n\r\n{{\"urls\":{urls}}}"))
    };
    until_async("b is first", async || tells(r#"["ws://b","ws://a"]"#).await, LIMIT).await;
    b.shutdown().await;
    until_async("b is gone", async || tells(r#"["ws://a"]"#).await, LIMIT).await;
}
