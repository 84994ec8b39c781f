//! One node with the kit and a chest, and the operator's commands.

use std::{
    fs,
    path::PathBuf,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use millet::{Node, PagedTable, all::*};
use millet_kit::Kit;
use millet_testkit::{free_addresses, until_async, until_ok};
use serde_json::Value;
use tokio::process::{Child, Command};

use crate::support::program;

pub const LIMIT: Duration = Duration::from_secs(120);

#[derive(Grain)]
pub struct Chest {
    #[state("note")]
    note: Persistent<String>,
    #[state("receipts", never_restored)]
    receipts: PagedTable<String, ()>,
}

#[millet::grain(name = "game.Chest", key = int)]
impl Chest {
    async fn write(&mut self, note: String) {
        *self.note = note;
    }

    async fn read(&self) -> String {
        self.note.clone()
    }

    async fn pay(&mut self, receipt: String) -> Result<(), PlatformError> {
        self.receipts.insert(receipt, ()).await.map(drop)
    }

    async fn expire(&mut self, ctx: &Ctx<Self>, after: Option<Duration>) -> Result<(), PlatformError> {
        match after {
            Some(after) => ctx.expire_after(after).await,
            None => ctx.cancel_expiry().await,
        }
    }

    async fn burn(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.erase().await
    }
}

/// The archive is the folder `archive`, and its private key the file `key`.
pub struct Game {
    node: Option<Node>,
    dir: tempfile::TempDir,
    pub peer: String,
    admin: String,
    pub recipient: String,
}

impl Game {
    pub async fn new() -> Self {
        let [peer, admin] = free_addresses(2).try_into().unwrap();
        let mut game =
            Self { node: None, dir: tempfile::tempdir().unwrap(), peer, admin, recipient: String::new() };
        fs::create_dir(game.path("archive")).unwrap();
        game.recipient = game.run("archive keygen --to key", 0, "age1").await.trim().into();
        game.start("data").await;
        game
    }

    /// Starts the node on a data directory. Its log is cut often.
    pub async fn start(&mut self, data: &str) {
        let mut config = crate::steady::steady();
        let node = &mut config.node;
        (node.data_dir, node.snapshot_every) = (self.path(data).display().to_string(), 64);
        (node.peer_listen, node.admin_listen) = (self.peer.clone(), self.admin.clone());
        node.api_listen = String::new();
        let builder =
            Kit::new().gm().install(Node::builder().config(config).grain::<Chest>().counters().reminders());
        self.node = Some(builder.start().await.unwrap());
        until_ok("the store has tables", async || self.node().stored::<ChestService>().erase(0).await, LIMIT)
            .await;
    }

    pub async fn stop(&mut self) {
        self.node.take().unwrap().shutdown().await;
    }

    pub fn node(&self) -> &Node {
        self.node.as_ref().unwrap()
    }

    pub fn chest(&self, key: u64) -> ChestRef {
        self.node().get::<ChestService>(key)
    }

    pub async fn write(&self, key: u64, note: &str) {
        self.chest(key).write(note.into()).await.unwrap();
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// The objects below this folder of the first cluster, in the order of their names.
    pub fn objects(&self, folder: &str) -> Vec<PathBuf> {
        let cluster = fs::read_dir(self.path("archive")).unwrap().next().unwrap().unwrap().path();
        let (mut left, mut files) = (vec![cluster.join(folder)], Vec::new());
        while let Some(path) = left.pop() {
            match fs::read_dir(&path) {
                Ok(entries) => left.extend(entries.flatten().map(|entry| entry.path())),
                Err(_) => files.extend(path.is_file().then_some(path)),
            }
        }
        files.sort();
        files
    }

    fn command(&self, typed: &str) -> Command {
        let mut command = program(self.dir.path());
        command.current_dir(self.dir.path()).env("MILLET_ADMIN", &self.admin).args(typed.split_whitespace());
        command
    }

    /// It is killed when it is dropped.
    pub fn archiver(&self, options: &str) -> Child {
        self.command(&format!("archive run archive --recipient {} {options}", self.recipient))
            .spawn()
            .unwrap()
    }

    /// Returns standard output, and then standard error if the exit code is not 0.
    pub async fn run(&self, typed: &str, exit: i32, says: &str) -> String {
        let output = self.command(typed).output().await.unwrap();
        let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        let all = format!("{out}{err}");
        assert!(
            output.status.code() == Some(exit) && all.contains(says),
            "{typed}: {}: {all}",
            output.status
        );
        if exit == 0 { out } else { all }
    }

    pub async fn ask(&self, typed: &str) -> Value {
        serde_json::from_str(&self.run(&format!("-o json {typed}"), 0, "").await).unwrap()
    }

    /// The lines of `archive status`.
    pub async fn spans(&self) -> Vec<Value> {
        let output = self.command("-o json archive status archive").output().await.unwrap();
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    /// Returns a time after all changes so far, once it can be restored. No chest has changed since.
    pub async fn archived(&self) -> u64 {
        let is_in = |span: &Value, at_ms: u64| {
            span["is_restorable"] == true
                && span["from_ms"].as_u64() <= Some(at_ms)
                && span["until_ms"].as_u64() >= Some(at_ms)
        };
        let asked_ms = mark().await;
        let find = async || {
            // An idle cluster's log is stored seldom. This commit changes nothing.
            self.node().stored::<ChestService>().erase(0).await.unwrap();
            let spans = self.spans().await;
            let time = |span: &Value| span["from_ms"].as_u64().map(|from_ms| from_ms.max(asked_ms));
            spans.iter().find_map(|span| time(span).filter(|at_ms| is_in(span, *at_ms))).ok_or(spans)
        };
        until_ok("the archive has all changes", find, LIMIT).await
    }

    /// How many states and rows a check finds.
    pub async fn values(&self, options: &str) -> u64 {
        self.ask(&format!("archive check archive --identity key --scratch . {options}")).await["values"]
            .as_u64()
            .unwrap()
    }
}

/// A time after all changes so far, and before all later ones.
pub async fn mark() -> u64 {
    let now = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64;
    let at_ms = now() + 1;
    until_async("the clock goes on", async || now() > at_ms, LIMIT).await;
    at_ms
}
