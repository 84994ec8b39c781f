//! Millet's side of the game: its process, and a player's calls over one WebSocket.

use std::net::SocketAddr;

use anyhow::{Context as _, Result};
use millet_test_postgres::Server;
use millet_testkit::process::free_ports;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{
    node::{BOARD, Setup, Store},
    player::{Act, Backend, Session, TEXT, device},
};
use crate::{
    child::Child,
    edge::{client::Client, crowd, socket::Socket},
};

/// One node, and perhaps its database. Both end when it is dropped.
pub struct Millet {
    /// The node's process.
    pub node: Child,
    address: SocketAddr,
    setup: String,
    _database: Option<Server>,
    _folder: TempDir,
}

impl Millet {
    /// Starts a node with this store.
    pub fn start(store: Store) -> Result<Self> {
        let (folder, ports) = (tempfile::tempdir()?, free_ports(2)?);
        let dir = folder.path().join("node").display().to_string();
        let setup = Setup { dir, peer: ports[0].clone(), clients: ports[1].clone(), store };
        let (address, setup) = (setup.clients.parse()?, serde_json::to_string(&setup)?);
        Ok(Self {
            node: Child::start(&["child", "game", &setup])?,
            address,
            setup,
            _database: None,
            _folder: folder,
        })
    }

    /// Starts a PostgreSQL server, and a node that stores there.
    pub fn on_postgres() -> Result<Self> {
        let database = super::database()?;
        let started = Self::start(Store::Postgres(database.url()))?;
        Ok(Self { _database: Some(database), ..started })
    }
}

impl Backend for Millet {
    type Session = Client;

    fn address(&self) -> SocketAddr {
        self.address
    }

    fn restart(&mut self) -> Result<()> {
        self.node.kill();
        self.node = Child::start(&["child", "game", &self.setup])?;
        Ok(())
    }
}

impl Session for Client {
    async fn log_in(server: SocketAddr, number: u64) -> Result<(Self, String)> {
        let socket = Socket::open(Box::new(crowd::connect(server, number).await?), "/").await?;
        let mut client = Self::greet(socket).await?;
        let login = json!({ "secret": device(number), "create": true });
        let answer = call(&mut client, "kit.Login.by_device", login).await?;
        Ok((client, answer["user"].as_str().context("a login names its user")?.into()))
    }

    async fn act(&mut self, act: Act) -> Result<u64> {
        let number: fn(Value) -> Option<u64> = match act {
            Act::Top(_) => {
                |top| Some(top["rows"].as_array()?.iter().filter(|row| row["name"].is_string()).count() as u64)
            }
            Act::Balance => |goods| goods["gold"].as_u64(),
            Act::Load => |save| save["n"].as_u64(),
            Act::Friends => |names| Some(names.as_object()?.len() as u64),
            _ => |_| Some(0),
        };
        let (route, arguments) = match act {
            Act::Rename(name) => ("kit.Account.rename", json!({ "name": name })),
            Act::Score(points) => ("game.Hero.score", json!({ "points": points })),
            Act::Top(limit) => ("kit.Leaderboard/0.top", json!({ "board": BOARD, "limit": limit })),
            Act::Earn => ("game.Hero.earn", json!({})),
            Act::Balance => ("kit.Wallet.balance", json!({})),
            Act::Save(value) => ("game.Hero.save", json!({ "value": value })),
            Act::Load => ("game.Hero.load", json!({})),
            Act::Befriend(user) => ("kit.Friends.request", json!({ "user": *user })),
            Act::Friends => ("kit.Friends.names", json!({ "relation": "friend", "skip": 0 })),
            Act::Say(user) => ("kit.Chat.say", json!({ "user": *user, "text": TEXT })),
            Act::LogOut => ("millet.logout", json!({})),
        };
        number(call(self, route, arguments).await?).context("the answer has another form")
    }

    async fn listen(&mut self) -> Result<()> {
        self.next().await.map(drop)
    }
}

async fn call(client: &mut Client, route: &str, arguments: Value) -> Result<Value> {
    Ok(serde_json::from_slice(&client.call(route, &arguments.to_string()).await?)?)
}
