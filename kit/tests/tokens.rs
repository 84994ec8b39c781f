//! A node with real ports: what callers' tokens may do, and a user with an issuer's token.

use std::time::{Duration, UNIX_EPOCH};

use aws_lc_rs::{
    hmac,
    signature::{Ed25519KeyPair, KeyPair as _},
};
use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD as BASE64};
use millet::{
    client::{Client, Options},
    config::Config,
    core::Secret,
    edge::{
        Socket,
        bot::{self, Bot, Dial},
    },
    prelude::*,
};
use millet_kit::gm::{GM, GmService};
use millet_testkit::{SLOWDOWN, until_ok, until_some};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use crate::game::*;

const LIMIT: Duration = Duration::from_secs(120);
const SECRET: &str = "0123456789abcdef0123456789abcdef";
const CALLERS: [(&str, &str); 5] = [
    ("call", "game-server"),
    ("call", "shop"),
    ("call", "back-office"),
    ("destroy", "ann"),
    ("operate", "otto"),
];

#[tokio::test(flavor = "multi_thread")]
async fn tokens_decide_who_acts_and_who_logs_in() {
    let (dir, issuer) = (tempfile::tempdir().unwrap(), Ed25519KeyPair::generate().unwrap());
    let file = |name, text: String| {
        std::fs::write(dir.path().join(name), text).unwrap();
        dir.path().join(name).display().to_string()
    };
    let tokens = CALLERS.map(|(role, name)| format!("{role} {} {name}\n", listed(name)));
    let key = json!({ "kty": "OKP", "crv": "Ed25519", "x": BASE64.encode(issuer.public_key()) });
    let mut config = Config::default();
    config.security.tokens_file = file("tokens", tokens.concat());
    config.security.jwt_key_file = file("secret", format!("hs256:{SECRET}"));
    config.security.client_jwt_key_file = file("issuer", json!({ "keys": [key] }).to_string());
    config.security.client_jwt_audience = "game".into();
    config.cluster.session_ttl_ms *= u64::from(SLOWDOWN);
    let own = &mut config.node;
    own.data_dir = dir.path().join("data").display().to_string();
    own.roles.push("gateway".into());
    for port in [&mut own.peer_listen, &mut own.api_listen, &mut own.admin_listen, &mut own.client_listen] {
        *port = "127.0.0.1:0".into();
    }
    let node = describe(Node::builder().config(config)).identify_callers::<HeroService>();
    let node = node.open_to::<hero::Give>(&[]).start().await.unwrap();

    only_named_tokens_and_the_role_destroy_act(&node).await;
    let further = call(&node, &listed("ann"), "game.Hero/bob/caller_of", &json!({ "hero": "cy" })).await;
    assert_eq!(further, Some(Value::Null), "a grain's call has no token");
    only_the_kits_refusals_are_4xx(&node).await;
    a_signed_token_has_the_rights_of_its_whole_name(&node).await;
    an_issuers_user_has_a_profile_until_the_erasure(&node, &issuer).await;
}

async fn only_named_tokens_and_the_role_destroy_act(node: &Node) {
    let (by, gms) = (json!({ "operator": "eve", "reason": "7" }), "back-office ann");
    let grants = json!({ "cause": "grant", "change": gold(1), "from_ms": 0, "until_ms": 1_u64 << 50 });
    for (path, args, wanted) in [
        ("kit.Gm/0/grant", json!({ "by": by, "user": "bob", "goods": gold(1) }), gms),
        ("kit.Gm/0/audit", json!({ "user": null, "before": null }), gms),
        ("kit.Gm/0/carry_out", json!({ "id": 1, "after_board": null }), ""),
        ("kit.Wallet/bob/redeem", json!({ "receipt": "r", "goods": gold(1) }), "shop ann"),
        ("kit.Wallet/bob/ledger", json!({}), gms),
        ("kit.Wallet/bob/debt", json!({}), gms),
        ("kit.Wallet/bob/correct", json!({ "wrong": grants, "instead": {}, "reason": "7" }), gms),
        ("kit.Wallet/bob/credit_for", json!({ "goods": gold(1), "memo": { "cause": "quest" } }), ""),
        ("kit.Rank/rating/submit_once", json!({ "id": "1", "user": "bob", "score": 1 }), "game-server ann"),
        ("kit.Rank/rating/import", json!({ "scores": [["bob", 1]] }), gms),
        ("kit.Rank/rating/remove", json!({ "user": "bob" }), gms),
        ("kit.Rank/rating/reset", json!({ "season": 1 }), gms),
        ("kit.Rank/rating/top", json!({ "limit": 1 }), "game-server shop back-office ann otto"),
    ] {
        let mut admitted = Vec::new();
        for (_, name) in CALLERS {
            admitted.extend(call(node, &listed(name), path, &args).await.map(|_| name));
        }
        assert_eq!(admitted.join(" "), wanted, "{path}");
    }
    let (path, args) = ("kit.Wallet/bob/reverse", json!({ "id": 1, "reason": "7" }));
    assert_eq!(call(node, &listed("shop"), path, &args).await, None);
    let ledger = call(node, &listed("ann"), "kit.Wallet/bob/ledger", &json!({})).await.unwrap();
    assert_eq!([&ledger[0]["memo"]["party"], &ledger[1]["memo"]["party"]], ["back-office", "shop"]);
    let log = until_ok("the log", async || node.get::<GmService>(GM).audit(None, None).await, LIMIT).await;
    let names = Vec::from_iter(log.iter().map(|record| (&*record.by.operator, record.token.as_deref())));
    assert_eq!(names, [("eve", Some("ann")), ("eve", Some("back-office"))]);
}

async fn only_the_kits_refusals_are_4xx(node: &Node) {
    for (path, args, status, code) in [
        ("kit.Wallet/bob/redeem", json!({ "receipt": "", "goods": {} }), "400", "invalid"),
        ("kit.Rank/nowhere/top", json!({ "limit": 1 }), "404", "not_found"),
        ("game.Hero/bob/give", json!({ "to": "bob", "goods": {} }), "500", "invalid"),
    ] {
        let (token, args) = (listed("ann"), args.to_string());
        let request = format!(
            "POST /{path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\nauthorization: Bearer {token}\r\n\
             content-type: application/json\r\ncontent-length: {}\r\n\r\n{args}",
            args.len()
        );
        let post = async || {
            let (mut socket, mut answer) =
                (TcpStream::connect(node.addresses().api?).await.ok()?, String::new());
            socket.write_all(request.as_bytes()).await.ok()?;
            socket.read_to_string(&mut answer).await.ok()?;
            answer.contains(r#""kind":"App""#).then_some(answer)
        };
        let answer = until_some(path, post, LIMIT).await;
        let body: Value = answer.lines().last().unwrap().parse().unwrap();
        assert_eq!((answer.split(' ').nth(1), body["error"]["code"].as_str()), (Some(status), Some(code)));
    }
}

async fn a_signed_token_has_the_rights_of_its_whole_name(node: &Node) {
    let key = hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes());
    let purchase = json!({ "receipt": "r", "goods": gold(1) });
    for (sub, seen) in [("shop", "shop as Call"), ("sh\nop", "shop… as Call"), ("", " as Call")] {
        let token = signed("HS256", json!({ "sub": sub, "role": "call" }), |text| hmac::sign(&key, text));
        assert_eq!(call(node, &token, "game.Hero/bob/caller", &json!({})).await.unwrap(), seen);
        assert_eq!(call(node, &token, "kit.Wallet/bob/redeem", &purchase).await.is_some(), sub == "shop");
    }
}

async fn an_issuers_user_has_a_profile_until_the_erasure(node: &Node, issuer: &Ed25519KeyPair) {
    let claims = json!({ "sub": "auth0|ada", "aud": "game", "role": "operate" });
    let token = signed("EdDSA", claims, |text| issuer.sign(text));
    let ada = connect(node, &token);
    let ask = async |route: &str| until_ok(route, async || ada.call(route, json!({})).await, LIMIT).await;
    assert!(ask("kit.Account.profile").await["first_login_ms"].is_u64());
    assert_eq!(ask("game.Hero.caller").await, Value::Null);
    let link = async || ada.call("kit.Login/0.link_device", crate::accounts::device("a")).await.unwrap_err();
    let refusal =
        until_some("a refusal", async || Some(link().await).filter(|it| it.error == "refused"), LIMIT);
    assert!(refusal.await.message.contains("does not log in by device"));

    let erasure = json!({ "by": { "operator": "eve", "reason": "8" }, "user": "auth0|ada" });
    call(node, &listed("back-office"), "kit.Gm/0/erase", &erasure).await.unwrap();
    let gm = node.get::<GmService>(GM);
    until_some("the erasure", async || gm.audit(None, None).await.ok().filter(|log| log[0].is_done), LIMIT)
        .await;
    connect(node, &token).call("kit.Account.profile", json!({})).await.expect_err("the token is revoked");
}

/// Repeats one request until it is answered. `None` if the token may not make it.
async fn call(node: &Node, token: &str, path: &str, args: &Value) -> Option<Value> {
    let mut options = Options::default();
    options.token = Some(Secret::new(token));
    let client = Client::with([node.addresses().api.unwrap().to_string()], &options).unwrap();
    let (request, path, args) = (client.new_request(), Vec::from_iter(path.split('/')), args.to_string());
    let answer =
        async || match client.call_json_as(request, path[0], path[1], path[2], &args, LIMIT / 4).await {
            Err(CallError::Platform(error)) if matches!(error.kind(), ErrorKind::PermissionDenied { .. }) => {
                Ok(None)
            }
            other => other.map(|json| Some(json.parse().unwrap())),
        };
    until_ok(path[2], answer, LIMIT).await
}

fn connect(node: &Node, token: &str) -> Bot {
    let gateway = node.client_address().unwrap();
    let dial: Dial = Box::new(move || {
        Box::pin(async move { Ok(Box::new(TcpStream::connect(gateway).await?) as Box<dyn Socket>) })
    });
    let (bot, running) =
        Bot::new(bot::Options { dial, token: Some(token.into()), patience: LIMIT, seed: 0 }, drop);
    tokio::spawn(running);
    bot
}

fn listed(name: &str) -> String {
    format!("the-listed-token-of-{name}")
}

fn signed<S: AsRef<[u8]>>(alg: &str, mut claims: Value, sign: impl Fn(&[u8]) -> S) -> String {
    let now = UNIX_EPOCH.elapsed().unwrap().as_secs();
    (claims["iat"], claims["exp"]) = (json!(now - 60), json!(now + 3_600));
    let text = [json!({ "alg": alg }), claims].map(|part| BASE64.encode(part.to_string())).join(".");
    format!("{text}.{}", BASE64.encode(sign(text.as_bytes())))
}
