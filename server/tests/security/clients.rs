//! The client port: which certificate it shows, and which tokens log a user in (E30).

use std::{io, sync::Arc};

use aws_lc_rs::hmac;
use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use millet::{
    Node,
    config::{Config, SecuritySettings},
    core::Clock as _,
    edge::Socket,
    security::{Door, Security},
    world::{OsClock, World},
};
use millet_testkit::until_async;
use rustls::pki_types::{CertificateDer, pem::PemObject as _};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use crate::cluster::{LIMIT, settings};
use crate::security::papers::{Authority, Files, page};

const HERE: &str = "127.0.0.1";
const PLAYERS: &str = "the secret of the players' tokens";
const OPERATORS: &str = "the secret of the operators' tokens";

pub(super) fn gateway(files: &Files, security: SecuritySettings) -> Config {
    let mut config = Config { security, ..settings(&files.0.path().join("data"), "127.0.0.1:0", &[]) };
    config.node.roles.push("gateway".into());
    config.node.client_listen = "127.0.0.1:0".into();
    config
}

pub(super) async fn start(config: &Config) -> Result<Node, String> {
    Node::builder().config(config.clone()).start().await.map_err(|e| e.to_string())
}

async fn plain(node: &Node) -> TcpStream {
    TcpStream::connect(node.client_address().expect("a gateway")).await.expect("connects")
}

/// Connects as a browser does that trusts this authority.
async fn tls(node: &Node, authority: &Authority) -> io::Result<impl Socket> {
    tls_on(plain(node).await, authority).await
}

async fn tls_on(socket: TcpStream, authority: &Authority) -> io::Result<impl Socket + use<>> {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(authority.pem.as_bytes()).expect("PEM")).expect("an authority");
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = rustls::ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let mut config = builder.expect("TLS").with_root_certificates(roots).with_no_client_auth();
    config.alpn_protocols = vec![b"h2".into(), b"http/1.1".into()];
    let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
    let socket = connector.connect(HERE.try_into().expect("a host"), socket).await?;
    assert_eq!(socket.get_ref().1.alpn_protocol(), Some(&b"http/1.1"[..]));
    Ok(socket)
}

/// The answer to pomelo's handshake.
async fn greet(mut socket: impl Socket, user: Value) -> Value {
    let body = json!({ "sys": {}, "user": user }).to_string();
    socket.write_u32((1 << 24) | body.len() as u32).await.expect("sent");
    socket.write_all(body.as_bytes()).await.expect("sent");
    let mut answer = vec![0; socket.read_u32().await.expect("answered") as usize & 0xff_ffff];
    socket.read_exact(&mut answer).await.expect("answered");
    serde_json::from_slice(&answer).expect("JSON")
}

fn token(secret: &str, claims: &Value) -> String {
    let signed =
        [r#"{"alg":"HS256"}"#, &claims.to_string()].map(|part| BASE64_URL_SAFE_NO_PAD.encode(part)).join(".");
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()), signed.as_bytes());
    format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature))
}

/// The user that a token logs in, or the name of the refusal.
pub(super) async fn login(node: &Node, token: &str) -> Value {
    let answer = greet(plain(node).await, json!({ "token": token })).await;
    answer.get("error").unwrap_or(&answer["user"]["user"]).clone()
}

fn with_keys() -> (Files, Config) {
    let files = Files(tempfile::tempdir().expect("a folder"));
    files.write("players", &format!("hs256:{PLAYERS}"));
    files.write("operators", &format!("hs256:{OPERATORS}"));
    let security = SecuritySettings {
        jwt_key_file: files.path("operators"),
        jwt_audience: "game".into(),
        client_jwt_key_file: files.path("players"),
        client_jwt_audience: "game".into(),
        ..SecuritySettings::default()
    };
    let config = gateway(&files, security);
    (files, config)
}

fn claims() -> Value {
    json!({ "sub": "ann", "aud": "game", "role": "destroy", "exp": OsClock.wall_ms() / 1000 + 3600 })
}

async fn metrics(node: &Node, secret: &str) -> String {
    let admin = node.addresses().admin.expect("listens");
    page(&World::here(), admin, "/metrics", Some(&token(secret, &claims()))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_client_port_shows_the_nodes_certificate_unless_it_is_told_plaintext() {
    let nodes = Authority::new("nodes");
    for client_plaintext in [false, true] {
        let files = Files::new(&[&nodes], &nodes.issue(HERE, 2099));
        let config = gateway(&files, SecuritySettings { client_plaintext, ..files.settings() });
        let node = start(&config).await.expect("starts");
        let answer = match client_plaintext {
            true => greet(plain(&node).await, json!({})).await,
            false => greet(tls(&node, &nodes).await.expect("trusted"), json!({})).await,
        };
        assert_eq!(answer["code"], 200, "{answer}");
        let shown = page(&files.world(), node.addresses().admin.expect("listens"), "/metrics", None).await;
        assert!(shown.contains("millet_connections_open{port=\"client\"}"), "{shown}");
        assert_eq!(shown.contains("millet_certificate_ending{port=\"client\"} 0"), !client_plaintext);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxys_header_comes_before_tls() {
    let nodes = Authority::new("nodes");
    let files = Files::new(&[&nodes], &nodes.issue(HERE, 2099));
    let mut config = gateway(&files, files.settings());
    (config.node.client_proxies, config.node.client_proxy_protocol) = (vec![HERE.into()], true);
    let node = start(&config).await.expect("starts");
    let mut socket = plain(&node).await;
    socket.write_all(b"PROXY TCP4 192.0.2.1 127.0.0.1 50000 443\r\n").await.expect("sent");
    assert_eq!(greet(tls_on(socket, &nodes).await.expect("trusted"), json!({})).await["code"], 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_client_ports_own_certificate_is_checked_and_follows_its_files() {
    let [nodes, old, new] = ["nodes", "old", "new"].map(Authority::new);
    let files = Files::new(&[&nodes], &nodes.issue(HERE, 2099));
    let put = |(cert, key): (String, String)| {
        files.write("public.pem", &cert);
        files.write("public.key", &key);
    };
    let (client_cert_file, client_key_file) = (files.path("public.pem"), files.path("public.key"));
    let config = gateway(&files, SecuritySettings { client_cert_file, client_key_file, ..files.settings() });
    for (pair, why) in [
        (old.issue(HERE, 2020), "(security.client_cert_file) has expired"),
        ((old.issue(HERE, 2099).0, old.issue(HERE, 2099).1), "(security.client_key_file) does not go with"),
    ] {
        put(pair);
        let said = start(&config).await.err().expect("refused");
        assert!(said.contains(why), "{said}");
    }
    put(old.issue_for_now(HERE, 100 * LIMIT));
    let node = start(&config).await.expect("starts");
    assert!(tls(&node, &nodes).await.is_err());
    assert_eq!(greet(tls(&node, &old).await.expect("trusted"), json!({})).await["code"], 200);
    let shown = page(&files.world(), node.addresses().admin.expect("listens"), "/metrics", None).await;
    assert!(
        shown.contains("ending{port=\"client\"} 1") && shown.contains("ending{port=\"peer\"} 0"),
        "{shown}"
    );
    put(new.issue(HERE, 2099));
    until_async("the new certificate", async || tls(&node, &new).await.is_ok(), LIMIT).await;
}

#[tokio::test]
async fn plaintext_for_clients_beyond_this_machine_must_be_asked_for_and_opens_no_other_port() {
    let (_files, mut config) = with_keys();
    config.node.client_listen = "0.0.0.0:0".into();
    let refusal = start(&config).await.err().expect("it does not start").to_string();
    assert!(refusal.contains("security.client_cert_file"), "{refusal}");
    config.security.client_plaintext = true;
    let security = Security::open(&World::here(), &config).expect("read");
    assert!(security.check(Door::Callers, "the key", ([0, 0, 0, 0], 7401).into()).is_err());
    assert!(start(&config).await.is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn e30_a_clients_token_has_its_own_key_an_audience_and_a_whole_name() {
    let (_files, config) = with_keys();
    let node = start(&config).await.expect("starts");
    let (long, now) = ("n".repeat(255), OsClock.wall_ms() / 1000);
    for (claim, value, wanted) in [
        ("role", json!(["the game's own"]), "ann"),
        ("exp", json!(1e300), "ann"),
        ("sub", json!(long), &long),
        ("sub", json!(format!("{long}n")), "bad_user"),
        ("sub", json!("ann\n"), "bad_user"),
        ("sub", json!(7), "bad_user"),
        ("aud", json!("shop"), "token_audience"),
        ("aud", Value::Null, "token_audience"),
        ("exp", json!(now - 31), "token_expired"),
        ("exp", Value::Null, "bad_token"),
        ("nbf", json!(now + 3000), "bad_token"),
    ] {
        let mut claims = claims();
        claims[claim] = value;
        assert_eq!(login(&node, &token(PLAYERS, &claims)).await, wanted, "{claims}");
    }
    assert_eq!(login(&node, &token(OPERATORS, &claims())).await, "bad_token");
    assert!(metrics(&node, PLAYERS).await.starts_with("HTTP/1.1 401"));
    let shown = metrics(&node, OPERATORS).await;
    for line in ["logins_total{kind=\"login\"} 3\n", "refusals_total{reason=\"token_audience\"} 2\n"] {
        assert!(shown.contains(line), "{line} {shown}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn e30_no_key_signs_for_both_clients_and_operators_also_after_a_change() {
    const NEXT: &str = "the next secret of the players' tokens";
    let (files, config) = with_keys();
    let both = format!("hs256: {OPERATORS}\nhs256:{PLAYERS}\n");
    files.write("players", &both);
    let said = start(&config).await.err().expect("refused");
    assert!(said.contains("a key of their own") && !said.contains(OPERATORS), "{said}");
    files.write("players", &format!("hs256:{PLAYERS}"));
    let node = start(&config).await.expect("starts");
    // The operators' file changes first and is looked at first: it has been judged when the other one counts.
    files.write("operators", &both);
    files.write("players", &format!("hs256:{PLAYERS}\nhs256:{NEXT}"));
    until_async("the next key", async || login(&node, &token(NEXT, &claims())).await == "ann", LIMIT).await;
    assert!(metrics(&node, PLAYERS).await.starts_with("HTTP/1.1 401"));
}
