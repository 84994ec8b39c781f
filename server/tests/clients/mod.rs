//! The clients that people have, against a node of ours: grpcio (Python), grpcurl (Go) and curl. What only Rust's
//! libraries believe to be gRPC is found here.

mod events;
mod later;
mod post;

use std::{
    path::{Path, PathBuf},
    process::{Command, Output},
    time::Duration,
};

use millet::{Node, config::Config, prelude::*};
use millet_testkit::{skip, until_async};

/// As a user's crate has it.
#[allow(missing_docs, reason = "generated")]
pub mod arena {
    include!("../../../stub-gen/tests/golden/arena.rs");
}

use arena::{Duel, DuelGrain, Report, StrikeRequest, strike_request::Aim};

/// Answers as it is told: by `force` with a result (0), a refusal of that code (1 to 16), or after so many milliseconds;
/// with the text `at`, as often as `seal` has bytes.
struct Ring;

impl Grain for Ring {
    type Service = Duel;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

impl DuelGrain for Ring {
    async fn strike(&mut self, _: &Ctx<Self>, req: StrikeRequest) -> Result<Report, Refusal> {
        let text = if let Some(Aim::At(text)) = req.aim { text } else { String::new() };
        let text = text.repeat(req.seal.len().max(1));
        match req.force {
            code @ 1..=16 => return Err(Refusal::new(i32::try_from(code).unwrap_or(0), text)),
            // tidy: sleep: the turn is slow on purpose
            ms => tokio::time::sleep(Duration::from_millis(ms.unsigned_abs())).await,
        }
        Ok(Report { text, total: u64::MAX })
    }
    async fn watch(&self, _: &Ctx<Self>, (): ()) -> Result<Report, Refusal> {
        Ok(Report::default())
    }
    async fn r#type(&mut self, _: &Ctx<Self>, _: Report) -> Result<(), Refusal> {
        Ok(())
    }
}

/// An error of an application's own.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct Sold {
    /// In its own words.
    pub why: String,
}

/// Rust-first, keyed by text.
struct Shop;

impl Grain for Shop {
    type Service = ShopService;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "clients.Shop", key = text)]
impl Shop {
    /// Says hello.
    #[outside]
    async fn greet(&self, _: &Ctx<Self>, name: String) -> String {
        format!("hello, {name}")
    }
    /// Refuses, at length.
    #[outside]
    async fn buy(&self, _: &Ctx<Self>, why: String, times: u32) -> Result<(), Sold> {
        Err(Sold { why: why.repeat(times as usize) })
    }
    /// Says its key.
    async fn key(&self, ctx: &Ctx<Self>) -> String {
        ctx.key().to_string()
    }
    /// For grains.
    async fn restock(&self, _: &Ctx<Self>) {}
}

fn config(dir: &Path, change: impl FnOnce(&mut Config)) -> Config {
    let mut config = crate::cluster::steady();
    config.node.data_dir = dir.join("data").display().to_string();
    config.node.peer_listen = "127.0.0.1:0".into();
    config.node.api_listen = "127.0.0.1:0".into();
    config.node.admin_listen = "127.0.0.1:0".into();
    change(&mut config);
    config
}

async fn node(dir: &Path, change: impl FnOnce(&mut Config)) -> Node {
    let node = Node::builder().config(config(dir, change)).grain::<Ring>().grain::<Shop>().start().await;
    node.unwrap_or_else(|e| panic!("{e}"))
}

fn api(node: &Node) -> String {
    node.addresses().api.expect("listens").to_string()
}

/// A program that `.ci/install` has installed for these tests, or the system's.
fn program(installed: &str, name: &str) -> PathBuf {
    let installed =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/clients").join(installed).join(name);
    if installed.exists() { installed } else { name.into() }
}

/// What a program says; `None` if it is not there.
async fn run(program: &Path, args: &[&str]) -> Option<Output> {
    let mut command = Command::new(program);
    command.args(args);
    tokio::task::spawn_blocking(move || command.output()).await.expect("no panic").ok()
}

/// Its output and its errors, if it ended as it should.
async fn says(program: &Path, args: &[&str], succeeds: bool) -> String {
    let out = run(program, args).await.expect("it was there a moment ago");
    let said = [out.stdout, out.stderr].map(|text| String::from_utf8_lossy(&text).into_owned()).concat();
    assert_eq!(out.status.success(), succeeds, "{program:?} {args:?}: {said}");
    said
}

const CALLS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/clients/calls.py");
const TOKEN: &str = "a-token-of-a-caller-0001";

/// Nodes with certificates and tokens; what callers need of them.
fn secured(dir: &Path) -> (impl FnOnce(&mut Config), String) {
    let (tokens, ca) = (dir.join("tokens"), dir.join("ca"));
    std::fs::write(&tokens, format!("call {TOKEN} shop\n")).expect("written");
    let authority = ca.join("ca.pem").display().to_string();
    let change = move |config: &mut Config| {
        config.security.dev_ca_dir = ca.display().to_string();
        config.security.tokens_file = tokens.display().to_string();
    };
    (change, authority)
}

#[tokio::test(flavor = "multi_thread")]
async fn grpcio_gets_what_the_specifications_say() {
    let python = program("python/bin", "python3");
    let imports = "import grpc, grpc_health.v1.health_pb2, grpc_reflection.v1alpha.reflection_pb2";
    if !run(&python, &["-c", imports]).await.is_some_and(|out| out.status.success()) {
        let needs = "python3 with grpcio, grpcio-health-checking and grpcio-reflection";
        return skip("grpcio_gets_what_the_specifications_say", needs);
    }
    let dir = tempfile::tempdir().expect("a folder");
    // Its connections end all the time, and nobody may notice.
    let node = node(dir.path(), |config| config.node.api_connection_age_ms = 500).await;
    println!("{}", says(&python, &[CALLS, "plain", &api(&node)], true).await);
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn grpcio_shows_its_token_over_tls() {
    let python = program("python/bin", "python3");
    if !run(&python, &["-c", "import grpc"]).await.is_some_and(|out| out.status.success()) {
        return skip("grpcio_shows_its_token_over_tls", "python3 with grpcio");
    }
    let dir = tempfile::tempdir().expect("a folder");
    let (change, authority) = secured(dir.path());
    let node = node(dir.path(), change).await;
    println!("{}", says(&python, &[CALLS, "secure", &api(&node), &authority, TOKEN], true).await);
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn grpcurl_lists_describes_and_calls() {
    let grpcurl = program("grpcurl/bin", "grpcurl");
    if run(&grpcurl, &["-version"]).await.is_none() {
        return skip("grpcurl_lists_describes_and_calls", "grpcurl");
    }
    let dir = tempfile::tempdir().expect("a folder");
    let (change, authority) = secured(dir.path());
    let (open, closed) = (node(dir.path(), |_| {}).await, node(&dir.path().join("secured"), change).await);
    let at = api(&open);
    let services = says(&grpcurl, &["-plaintext", &at, "list"], true).await;
    assert!(["arena.Duel", "grpc.health.v1.Health"].iter().all(|name| services.contains(name)), "{services}");
    let described = says(&grpcurl, &["-plaintext", &at, "describe", "arena.StrikeRequest"], true).await;
    assert!(described.contains("map<string, int32> runes = 5"), "{described}");
    let missing = says(&grpcurl, &["-plaintext", &at, "describe", "arena.Missing"], false).await;
    assert!(missing.contains("not found"), "{missing}");
    let page = include_str!("../../../docs/calling.md");
    let shown = page.lines().find_map(|line| line.strip_prefix("grpcurl ")).expect("the manual's command");
    let shown = format!("'{}' {}", grpcurl.display(), shown.replace("127.0.0.1:7401", &at));
    let answer = says("sh".as_ref(), &["-c", &shown], true).await;
    assert!(answer.contains("the gate"), "{answer}");
    let strike = async |asks: &str, succeeds| {
        let args = ["-plaintext", "-H", "millet-key: 7", "-d", asks, &at, "arena.Duel/Strike"];
        says(&grpcurl, &args, succeeds).await
    };
    let answer = strike(r#"{"at": "ä"}"#, true).await;
    assert!(
        answer.contains(r#""text": "ä""#) && answer.contains(r#""total": "18446744073709551615""#),
        "{answer}"
    );
    let refused = strike(r#"{"at": "message length too large for this chat", "force": 11}"#, false).await;
    assert!(refused.contains("Code: OutOfRange") && refused.contains("for this chat"), "{refused}");
    let at = api(&closed);
    let with = format!("authorization: Bearer {TOKEN}");
    let listed = says(&grpcurl, &["-cacert", &authority, "-H", &with, &at, "list"], true).await;
    assert!(listed.contains("arena.Duel"), "{listed}");
    let stranger = says(&grpcurl, &["-cacert", &authority, &at, "list"], false).await;
    assert!(stranger.contains("not authenticated"), "{stranger}");
    open.shutdown().await;
    closed.shutdown().await;
}

/// The framing of gRPC by hand: a flag, four bytes of length, the message.
fn framed(message: &str) -> Vec<u8> {
    let length = u32::try_from(message.len()).expect("short").to_be_bytes();
    [&[0], &length[..], message.as_bytes()].concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn curl_calls_with_json_and_reads_pages() {
    let curl = Path::new("curl");
    let version =
        run(curl, &["--version"]).await.map(|out| String::from_utf8_lossy(&out.stdout).into_owned());
    if !version.is_some_and(|version| version.contains("HTTP2")) {
        return skip("curl_calls_with_json_and_reads_pages", "curl with HTTP/2");
    }
    let dir = tempfile::tempdir().expect("a folder");
    let (change, authority) = secured(dir.path());
    let node = node(dir.path(), change).await;
    let body = dir.path().join("body");
    std::fs::write(&body, framed(r#"{"name": "curl"}"#)).expect("written");
    let (url, data) = (format!("https://{}/clients.Shop/greet", api(&node)), format!("@{}", body.display()));
    let token = format!("authorization: Bearer {TOKEN}");
    let headers = ["content-type: application/grpc+json", "te: trailers", "millet-key: a"];
    let call = async |more: &[&str], url: &str| {
        let mut args = vec!["-sS", "-D", "-", "--cacert", &authority, "--data-binary", &data];
        args.extend(headers.iter().chain(more).flat_map(|header| ["-H", header]));
        args.push(url);
        says(curl, &args, true).await
    };
    let answer = call(&[&token], &url).await;
    assert!(answer.contains(r#""hello, curl""#), "{answer}");
    let kept = call(&[&token], &url.replace("greet", "restock")).await;
    assert!(kept.contains("grpc-status: 7"), "for grains only: {kept}");
    assert!(call(&[], &url).await.contains("grpc-status: 16"), "no token");
    let page = format!("https://{}/readyz", node.addresses().admin.expect("listens"));
    let ready = async || says(curl, &["-sS", "--cacert", &authority, &page], true).await == "ready\n";
    until_async("the page says that the node is ready", ready, Duration::from_secs(30)).await;
    node.shutdown().await;
}
