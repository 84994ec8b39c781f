//! `milletctl dev` with real node processes. Nothing is compiled: a script stands in for cargo, and the "program" that
//! it builds is a script that runs this test program as a node.

use std::{
    env, fs,
    net::{SocketAddr, TcpListener},
    path::Path,
    process::Stdio,
    time::Duration,
};

use millet::{
    Node,
    all::{CallResult, ConfirmedPush as _, CounterCtx as _, TopicCtx as _},
    config::Config,
    confirmed::Confirmed,
    edge::{
        Socket,
        bot::{Bot, Dial, Options},
    },
    prelude::*,
    topics::Topic,
};
use millet_testkit::{free_addresses, test_name, until_async, until_some};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    process::{Child, Command},
};

use crate::support::program;

/// Set in a node's process: the name of its build.
const BUILD: &str = "DEV_TEST_BUILD";
const LIMIT: Duration = Duration::from_secs(120);
const READY: &str = "| ready:";
const OWN_LINE: &str = "printed by the build";
const KEPT: &str = "the previous build runs";

/// With `CARGO=sh`, `cargo build` runs the file `build`. Like cargo, it makes a new file each time.
const CARGO: &str = r#"sh -n src/main.rs || exit 101
rm -f target/game && cp src/main.rs target/game && chmod +x target/game && : > target/game.d
echo "{\"executable\": \"$PWD/target/game\"}"
"#;
const SETTINGS: &str = "[package.metadata.millet.dev]
page = 'web'
sources = ['api.rs']
typescript = 'web/api.ts'
env = { MILLET_NODE_CLIENT_GRACE_MS = '600000', MILLET_NODE_DRAIN_LIMIT_MS = '25000' }
";

#[derive(millet::all::Grain)]
pub struct Gamer {
    #[state("level")]
    level: Persistent<u64>,
}

#[millet::grain(name = "test.Gamer", key = text)]
impl Gamer {
    /// Logs in as Ada.
    #[client(open)]
    async fn sign_in(&self, ctx: &Ctx<Self>) -> Result<(), String> {
        ctx.client().login("ada").await.map_err(|e| e.to_string())?;
        Ok(())
    }

    /// Raises the level, and returns the build's name with it. It may be retried.
    #[client]
    async fn reach(&mut self, _ctx: &Ctx<Self>, level: u64) -> String {
        *self.level = level.max(*self.level);
        format!("{} {}", env::var(BUILD).unwrap_or_default(), *self.level)
    }

    /// This and the next two need a call of the builder, which the node lacks.
    #[client(any)]
    async fn push(&mut self, ctx: &Ctx<Self>) -> CallResult<()> {
        Ok(ctx.user("ada").push_confirmed(ctx, Confirmed::json("gift", "1")?)?)
    }

    #[client(any)]
    async fn count(&mut self, ctx: &Ctx<Self>) -> CallResult<u64> {
        Ok(ctx.id_sequence("items").next().await?)
    }

    #[client(any)]
    async fn publish(&mut self, ctx: &Ctx<Self>) -> CallResult<()> {
        const NEWS: Topic<u64> = Topic::new("news");
        // After a change, the player is told only that the outcome is unknown.
        *self.level += 1;
        Ok(ctx.topic(&NEWS).publish("key", &1)?)
    }
}

/// Runs a node, and records whether it has closed its session.
async fn be_a_node(build: &str) {
    let config = Config { cluster: crate::steady::steady().cluster, ..Config::from_env().expect("settings") };
    let record = format!("{build}-{}", config.node.name);
    let _logging = millet::logs::start(&config);
    eprintln!("{OWN_LINE} {build}");
    let left = Node::builder().config(config).grain::<Gamer>().run().await.expect("it starts");
    fs::write(record, left.closed.to_string()).expect("written");
}

struct Project {
    dir: tempfile::TempDir,
    base: SocketAddr,
    /// How much of the log was awaited.
    seen_bytes: usize,
}

impl Project {
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        ["src", "target"].iter().for_each(|name| fs::create_dir(dir.path().join(name)).expect("a folder"));
        for (file, text) in [("Cargo.toml", SETTINGS), ("build", CARGO), ("api.rs", include_str!("dev.rs"))] {
            fs::write(dir.path().join(file), text).expect("written");
        }
        // The host is this test's own. The ports lie below those that the system hands out.
        let mut base: SocketAddr = free_addresses(1)[0].parse().expect("an address");
        base.set_port(10_000 + base.port() % 5_000);
        Self { dir, base, seen_bytes: 0 }
    }

    fn root(&self) -> &Path {
        self.dir.path()
    }

    fn read(&self, file: &str) -> String {
        String::from_utf8_lossy(&fs::read(self.root().join(file)).unwrap_or_default()).into_owned()
    }

    /// Saves a program whose manifest names this `state`, and which runs `node` as a node.
    fn save(&self, state: &str, node: &str) {
        let manifest = Node::builder().grain::<Gamer>().manifest().expect("a manifest").to_json();
        let manifest = manifest.replacen("\"level\"", &format!("{state:?}"), 1);
        let script =
            format!("#!/bin/sh\nif [ $1 = manifest ]; then cat <<'END'\n{manifest}\nEND\nexit; fi\n{node}\n");
        let part = self.root().join("part");
        fs::write(&part, script)
            .and_then(|()| fs::rename(&part, self.root().join("src/main.rs")))
            .expect("saved");
    }

    fn command(&self) -> Command {
        let mut command = program(self.root());
        command.arg("dev").arg(self.root()).args(["--listen", &self.base.to_string()]).env("CARGO", "sh");
        command
    }

    async fn refusal(&self, code: i32) -> String {
        let output = self.command().output().await.expect("it runs");
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        String::from_utf8(output.stderr).expect("text")
    }

    fn start(&self, nodes: &str) -> Child {
        let log = fs::File::options().create(true).append(true).open(self.root().join("log")).expect("a log");
        self.command().args(["--nodes", nodes]).stdin(Stdio::piped()).stderr(log).spawn().expect("it runs")
    }

    async fn logs(&mut self, text: &str) {
        let at = until_some(text, async || self.read("log")[self.seen_bytes..].find(text), LIMIT).await;
        self.seen_bytes += at + text.len();
    }

    /// The whole response of the page's port.
    async fn request(&self, line: &str, host: &str) -> String {
        let mut stream = TcpStream::connect(self.base).await.expect("it listens");
        let request = format!("{line} HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.expect("sent");
        let mut response = String::new();
        stream.read_to_string(&mut response).await.expect("a response");
        response
    }

    /// It has no token, so it cannot log in again by itself.
    async fn player(&self) -> Bot {
        let address = SocketAddr::new(self.base.ip(), self.base.port() + 3);
        let dial: Dial = Box::new(move || {
            Box::pin(
                async move { TcpStream::connect(address).await.map(|it| Box::new(it) as Box<dyn Socket>) },
            )
        });
        let (bot, driver) = Bot::new(Options { dial, token: None, patience: LIMIT / 4, seed: 1 }, |_| {});
        tokio::spawn(driver);
        call(&bot, "test.Gamer.sign_in", json!({})).await;
        bot
    }
}

impl Drop for Project {
    /// The harness shows it if the test fails.
    fn drop(&mut self) {
        eprintln!("{}", self.read("log"));
    }
}

fn node(build: &str) -> String {
    let program = env::current_exe().expect("this program");
    format!("export {BUILD}={build}; exec '{}' --exact {} --nocapture", program.display(), test_name())
}

async fn call(bot: &Bot, route: &str, args: Value) -> Value {
    let answer = async || {
        let answer = bot.call(route, args.clone()).await;
        answer.inspect_err(|failure| assert_ne!(failure.error, "offline", "the session has ended")).ok()
    };
    until_some(route, answer, LIMIT).await
}

async fn reach(bot: &Bot, level: u64) -> Value {
    call(bot, "test.Gamer.reach", json!({ "level": level })).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_player_keeps_session_and_state_through_good_and_bad_saves() {
    if let Ok(build) = env::var(BUILD) {
        return be_a_node(&build).await;
    }
    let mut project = Project::new();
    project.save("level", &node("one"));
    let mut dev = project.start("2");
    let page = format!("| page     http://{}", project.base);
    project.logs(&page).await;
    project.logs(READY).await;
    assert!(project.read("web/api.ts").contains("reach"));
    let ada = project.player().await;
    assert_eq!(reach(&ada, 7).await, "one 7");

    assert!(project.refusal(6).await.contains("another milletctl dev"));

    for (state, program, why) in [
        ("level", "(".to_owned(), "cargo build failed"),
        ("level", "exit 3".to_owned(), "node-1 did not start"),
        ("rank", node("two"), "test.Gamer state level"),
    ] {
        project.save(state, &program);
        project.logs(why).await;
        project.logs(KEPT).await;
        assert_eq!(reach(&ada, 0).await, "one 7", "{why}");
    }
    dev.stdin.as_mut().unwrap().write_all(b"accept\n").await.unwrap();
    project.logs(READY).await;
    assert_eq!(reach(&ada, 0).await, "two 7");

    dev.kill().await.unwrap();
    for record in ["two-node-1", "two-node-2"] {
        until_async("the node leaves", async || !project.read(record).is_empty(), LIMIT).await;
        assert_eq!(project.read(record), "true", "{record} has not closed its session");
    }

    let mut dev = project.start("1");
    project.logs(READY).await;
    let before_save = project.seen_bytes;
    project.save("rank", &node("three"));
    project.logs(READY).await;
    // With cargo's two lines, `ready` makes three.
    let printed = project.read("log")[before_save..project.seen_bytes].to_owned();
    assert_eq!(printed.matches("dev    |").count(), 1, "{printed}");
    assert!(
        printed.contains(&format!("node-1 | {OWN_LINE} three")) && !printed.contains("INFO"),
        "{printed}"
    );
    assert!(project.read(".millet/nodes.log").contains("INFO millet"));
    assert_eq!(reach(&ada, 0).await, "three 7");
    drop(ada);

    dev.stdin.as_mut().unwrap().write_all(b"reset\n").await.unwrap();
    project.logs(READY).await;
    assert_eq!(reach(&project.player().await, 0).await, "three 0");

    fs::remove_file(project.root().join("three-node-1")).unwrap();
    let interrupt = format!("kill -INT {}", dev.id().unwrap());
    assert!(Command::new("sh").args(["-c", &interrupt]).status().await.unwrap().success());
    assert!(dev.wait().await.unwrap().success());
    assert_eq!(project.read("three-node-1"), "true", "the node leaves before the command ends");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_names_the_call_that_the_builder_lacks() {
    if let Ok(build) = env::var(BUILD) {
        return be_a_node(&build).await;
    }
    let mut project = Project::new();
    project.save("level", &node("one"));
    let mut dev = project.start("1");
    project.logs(READY).await;
    let ada = project.player().await;
    for (method, missing) in
        [("push", ".confirmed_pushes()"), ("count", ".counters()"), ("publish", ".topics(")]
    {
        // Each has a grain of its own, because the gateway holds a grain's next call after an unknown outcome.
        ada.call(&format!("test.Gamer/{method}.{method}"), json!({})).await.expect_err(method);
        project.logs(&format!("a client's call has failed route=test.Gamer.{method}")).await;
        project.logs(missing).await;
    }
    dev.kill().await.unwrap();
    until_async("the node leaves", async || !project.read("one-node-1").is_empty(), LIMIT).await;
}

#[tokio::test]
async fn the_page_is_served_uncached_and_nothing_outside_its_folder() {
    let mut project = Project::new();
    let (web, host) = (project.root().join("web"), project.base.to_string());
    fs::create_dir_all(web.join("maps")).unwrap();
    project.save("level", "(");
    let mut dev = project.start("1");
    project.logs("no node runs").await;

    for (path, file, content_type) in [
        ("/?race=friends", "index.html", "text/html"),
        ("/index.html", "index.html", "text/html"),
        ("/maps/", "maps/index.html", "text/html"),
        ("/my%20game.js", "my game.js", "text/javascript"),
        ("/game.WASM", "game.WASM", "application/wasm"),
    ] {
        fs::write(web.join(file), path).unwrap();
        let response = project.request(&format!("GET {path}"), &host).await;
        assert!(response.starts_with("HTTP/1.1 200") && response.ends_with(path), "{response}");
        assert!(response.contains(&format!("content-type: {content_type}")), "{response}");
        assert!(response.contains("cache-control: no-store"), "{response}");
    }

    let outside = project.root().join("Cargo.toml");
    std::os::unix::fs::symlink(&outside, web.join("link")).unwrap();
    fs::write(web.join(".env"), "hidden").unwrap();
    for path in
        ["missing", "maps", ".env", "link", "../Cargo.toml", "%2e%2e%2fCargo.toml", outside.to_str().unwrap()]
    {
        let response = project.request(&format!("GET /{path}"), &host).await;
        assert!(response.starts_with("HTTP/1.1 404"), "{path}: {response}");
    }
    assert!(project.request("POST /", &host).await.starts_with("HTTP/1.1 405"));
    assert!(project.request("GET /", "other.invalid").await.starts_with("HTTP/1.1 403"));

    let game = "GET /.millet/player/game.json";
    assert!(project.request(game, &host).await.contains(r#""manifest":null"#), "no build has run");
    assert!(project.request(game, "other.invalid").await.starts_with("HTTP/1.1 403"));
    assert!(project.request("GET /.millet/player/../lock", &host).await.starts_with("HTTP/1.1 404"));

    fs::write(outside, "").unwrap();
    let is_off = async || project.request("GET /", &host).await.contains("no page");
    until_async("the page is off", is_off, LIMIT).await;
    dev.kill().await.unwrap();
}

#[tokio::test]
async fn a_port_in_use_is_named_before_anything_is_built() {
    let project = Project::new();
    let api = SocketAddr::new(project.base.ip(), project.base.port() + 1);
    let _taken = TcpListener::bind(api).unwrap();
    let error = project.refusal(1).await;
    assert!(
        error.starts_with(&format!("error: cannot listen on {api}")) && error.contains("--listen"),
        "{error}"
    );
}
