//! Nakama's side of the game: its process on PostgreSQL, and a player's calls as its own SDKs make them.
//!
//! Those use HTTP with a token, and a WebSocket for chat and for the game's own function.

use std::{
    collections::BTreeMap,
    fs,
    net::{SocketAddr, TcpListener},
    process::{Command, Stdio},
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use base64::{
    Engine as _,
    prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD},
};
use http_body_util::BodyExt as _;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use millet_test_postgres::{PASSWORD, Server};
use millet_testkit::process::{Process, said};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{
    node::BOARD,
    player::{Act, Backend, Session, TEXT, device},
};
use crate::edge::{
    crowd,
    socket::{self, Socket},
};

/// The environment variable that has the path of Nakama's program.
pub const PROGRAM: &str = "$NAKAMA";
/// The game's module.
const MODULE: &str = r#"
local nk = require("nakama")
nk.leaderboard_create("weekly", false, "desc", "best")
nk.register_rpc(function(context)
  nk.wallet_update(context.user_id, { gold = 1 }, {}, true)
  return "{}"
end, "earn")
"#;
/// Nakama also listens one port below its port for clients, and three below its console's.
const PORTS: u16 = 6;
const START_TIME: Duration = Duration::from_secs(60);
/// As many HTTP connections stay open as calls are under way.
const KEPT_CONNECTIONS: usize = 64;

/// The open HTTP connections that no call uses. A process has one server at a time.
static IDLE: Mutex<Vec<SendRequest<String>>> = Mutex::new(Vec::new());

/// One node and its database. Both end when it is dropped.
pub struct Nakama {
    process: Option<Process>,
    address: SocketAddr,
    database: Server,
    folder: TempDir,
}

/// A player's token and WebSocket.
pub struct Connection {
    server: SocketAddr,
    number: u64,
    user: String,
    bearer: String,
    socket: Socket,
    /// The chat channel with each other user.
    channels: BTreeMap<Arc<str>, Value>,
}

impl Nakama {
    /// Makes its schema, and starts it.
    pub fn start() -> Result<Self> {
        let (database, folder) = (super::database()?, tempfile::tempdir()?);
        fs::create_dir(folder.path().join("modules"))?;
        fs::write(folder.path().join("modules/game.lua"), MODULE)?;
        let mut started = Self { process: None, address: highest_free_port()?, database, folder };
        said(&mut started.command(&["migrate", "up"])?)?;
        started.restart().map(|()| started)
    }

    fn command(&self, words: &[&str]) -> Result<Command> {
        let program =
            std::env::var_os(&PROGRAM[1..]).context("set NAKAMA to the path of Nakama's program")?;
        let mut command = Command::new(program);
        command.env("NAKAMA_TELEMETRY", "0").current_dir(self.folder.path()).args(words);
        command.arg(format!("--database.address=millet:{PASSWORD}@{}/millet", self.database.address()));
        Ok(command)
    }
}

impl Backend for Nakama {
    type Session = Connection;

    fn address(&self) -> SocketAddr {
        self.address
    }

    fn restart(&mut self) -> Result<()> {
        self.process.iter_mut().for_each(Process::kill);
        IDLE.lock().clear();
        let mut command = self.command(&[
            "--data_dir=.",
            "--logger.level=ERROR",
            "--database.max_open_conns=16",
            "--database.max_idle_conns=16",
            "--session.token_expiry_sec=3600",
            "--socket.address=127.0.0.1",
            "--console.address=127.0.0.1",
            &format!("--socket.port={}", self.address.port()),
            &format!("--console.port={}", self.address.port() - 2),
        ])?;
        let process =
            self.process.insert(Process::start(command.stdin(Stdio::null()).stdout(Stdio::null()))?);
        let began = Instant::now();
        while std::net::TcpStream::connect(self.address).is_err() {
            ensure!(process.wait(Duration::from_millis(20)).is_none(), "Nakama has ended at its start");
            ensure!(began.elapsed() < START_TIME, "Nakama does not listen");
        }
        Ok(())
    }
}

impl Session for Connection {
    async fn log_in(server: SocketAddr, number: u64) -> Result<(Self, String)> {
        let key = format!("Basic {}", BASE64_STANDARD.encode("defaultkey:"));
        let login =
            ("POST", "/v2/account/authenticate/device?create=true".into(), json!({ "id": device(number) }));
        let answer = http(server, number, &key, login).await?;
        let token = answer["token"].as_str().context("a login has a token")?;
        let claims = BASE64_URL_SAFE_NO_PAD.decode(token.split('.').nth(1).context("a token has claims")?)?;
        let claims: Value = serde_json::from_slice(&claims)?;
        let user = claims["uid"].as_str().context("a token names its user")?.to_owned();
        let tcp = Box::new(crowd::connect(server, number).await?);
        let socket = Socket::open(tcp, &format!("/ws?status=true&token={token}")).await?;
        let bearer = format!("Bearer {token}");
        Ok((Self { server, number, user: user.clone(), bearer, socket, channels: BTreeMap::new() }, user))
    }

    async fn act(&mut self, act: Act) -> Result<u64> {
        let number: fn(Value) -> Option<u64> = match act {
            Act::Top(_) => |top| {
                Some(top["records"].as_array()?.iter().filter(|it| it["username"].is_string()).count() as u64)
            },
            Act::Balance => |account| number_in(&account["wallet"], "gold"),
            Act::Load => |found| number_in(&found["objects"][0]["value"], "n"),
            Act::Friends => |list| Some(list["friends"].as_array()?.len() as u64),
            _ => |_| Some(0),
        };
        let (user, board) = (&self.user, format!("/v2/leaderboard/{BOARD}"));
        let request = match act {
            Act::Rename(name) => ("PUT", "/v2/account".into(), json!({ "display_name": name })),
            Act::Score(points) => ("POST", board, json!({ "score": points.to_string() })),
            Act::Top(limit) => ("GET", format!("{board}?limit={limit}&owner_ids={user}"), Value::Null),
            Act::Earn => return self.ask(json!({ "rpc": { "id": "earn" } })).await.map(|_| 0),
            Act::Balance => ("GET", "/v2/account".into(), Value::Null),
            Act::Save(value) => {
                let object = json!({ "collection": "hero", "key": "save", "value": value.to_string() });
                ("PUT", "/v2/storage".into(), json!({ "objects": [object] }))
            }
            Act::Load => {
                let id = json!({ "collection": "hero", "key": "save", "user_id": user });
                ("POST", "/v2/storage".into(), json!({ "object_ids": [id] }))
            }
            Act::Befriend(other) => ("POST", format!("/v2/friend?ids={other}"), Value::Null),
            Act::Friends => ("GET", "/v2/friend?state=0&limit=100".into(), Value::Null),
            Act::Say(other) => return self.say(other).await.map(|()| 0),
            Act::LogOut => return self.socket.send(socket::CLOSE, &[]).await.map(|()| 0),
        };
        number(http(self.server, self.number, &self.bearer, request).await?)
            .context("the answer has another form")
    }

    async fn listen(&mut self) -> Result<()> {
        self.socket.next().await.map(drop)
    }
}

impl Connection {
    /// Joins the direct channel with that user, if it has not yet, and writes.
    async fn say(&mut self, other: Arc<str>) -> Result<()> {
        if !self.channels.contains_key(&other) {
            let join = json!({ "channel_join": { "target": *other, "type": 2, "persistence": true } });
            let channel = self.ask(join).await?["channel"]["id"].take();
            self.channels.insert(other.clone(), channel);
        }
        let message =
            json!({ "channel_id": self.channels[&other], "content": json!({ "text": TEXT }).to_string() });
        self.ask(json!({ "channel_message_send": message })).await.map(drop)
    }

    /// One call over the WebSocket. Pushes have no `cid`.
    async fn ask(&mut self, mut request: Value) -> Result<Value> {
        request["cid"] = "1".into();
        self.socket.send(socket::TEXT, request.to_string().as_bytes()).await?;
        loop {
            let answer: Value = serde_json::from_slice(&self.socket.next().await?)?;
            ensure!(answer["error"].is_null(), "refused: {answer}");
            if !answer["cid"].is_null() {
                return Ok(answer);
            }
        }
    }
}

/// One request, given by its method, path and body.
async fn http(
    server: SocketAddr,
    number: u64,
    authorization: &str,
    request: (&str, String, Value),
) -> Result<Value> {
    let kept = IDLE.lock().pop().filter(|kept| !kept.is_closed());
    let mut sender = match kept {
        Some(kept) => kept,
        None => {
            let (sender, connection) =
                http1::handshake(TokioIo::new(crowd::connect(server, number).await?)).await?;
            // It ends with its sender.
            tokio::spawn(connection);
            sender
        }
    };
    let (method, path, body) = request;
    let request = hyper::Request::builder().method(method).uri(path).header("host", "localhost");
    let body = if body.is_null() { String::new() } else { body.to_string() };
    sender.ready().await?;
    let answer = sender.send_request(request.header("authorization", authorization).body(body)?).await?;
    let (status, body) = (answer.status(), answer.into_body().collect().await?.to_bytes());
    ensure!(status.is_success(), "refused with {status}: {body:?}");
    let mut idle = IDLE.lock();
    if idle.len() < KEPT_CONNECTIONS {
        idle.push(sender);
    }
    Ok(serde_json::from_slice(&body)?)
}

/// A field of JSON that is held in a string.
fn number_in(text: &Value, field: &str) -> Option<u64> {
    serde_json::from_str::<Value>(text.as_str()?).ok()?[field].as_u64()
}

/// The highest of [`PORTS`] free ports in a row.
fn highest_free_port() -> Result<SocketAddr> {
    let attempt = |_| {
        let highest = TcpListener::bind("127.0.0.1:0").ok()?.local_addr().ok()?;
        (1..PORTS)
            .all(|below| TcpListener::bind((highest.ip(), highest.port() - below)).is_ok())
            .then_some(highest)
    };
    (0..100).find_map(attempt).context("no six ports in a row are free")
}
