//! One Redis server with an append-only file. It has a sorted set for each size, whose key is that size.

use std::{
    io::ErrorKind,
    process::{Command, Stdio},
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use millet_testkit::{free_addresses, process::Process, until};
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpStream,
};

use super::scores::{SCORES, Users, first_score, user_id};
use crate::{
    drive::draw,
    row::Figures,
    sweep::Missing,
    sweeps::data::{
        rig::wait,
        usage::{disk_bytes, peak_bytes},
    },
};

const PROGRAM: &str = "redis-server";
/// Entries in one `ZADD`. An inline command has at most 64 KB.
const LOAD_ENTRIES: usize = 1_000;
/// For a rewrite of the log, and for its load.
const PATIENCE: Duration = Duration::from_secs(600);

/// The server; ended when dropped.
pub struct Redis {
    pub process: Process,
    address: String,
    folder: TempDir,
}

/// One caller's connection.
pub struct Connection(BufReader<TcpStream>);

impl Redis {
    /// `None` if Redis is not installed.
    pub fn start() -> Result<Option<Arc<Self>>> {
        Self::start_in(tempfile::tempdir()?)
    }

    /// Compacts the log, which is Redis' fastest case, and kills the server. Returns the time until a new one gives a rank.
    pub fn restart(mut self, entries: u64) -> Result<Figures> {
        let mut connection = wait(self.connect("always"))?;
        wait(connection.ask("BGREWRITEAOF\r\n", &["+"]))?;
        let is_compact =
            || wait(connection.persistence()).is_ok_and(|info| info.contains("aof_rewrite_in_progress:0"));
        until("Redis has rewritten its log", is_compact, PATIENCE);
        let start = Instant::now();
        self.process.kill();
        let next = Self::start_in(self.folder)?.context("Redis is installed")?;
        let mut connection = Connection(BufReader::new(wait(TcpStream::connect(&next.address))?));
        let rank = format!("ZREVRANK {entries} {}\r\n", user_id(0));
        until("Redis has loaded its log", || wait(connection.ask(&rank, &[":"])).is_ok(), PATIENCE);
        Ok(vec![("restart_s", start.elapsed().as_secs_f64())])
    }

    fn start_in(folder: TempDir) -> Result<Option<Arc<Self>>> {
        let address = free_addresses(1).remove(0);
        let (host, port) = address.split_once(':').context("an address has a port")?;
        let mut command = Command::new(PROGRAM);
        command.args(["--bind", host, "--port", port, "--appendonly", "yes", "--dir"]).arg(folder.path());
        // A snapshot or a rewrite would run while another side is measured.
        command.args(["--save", "", "--auto-aof-rewrite-percentage", "0"]);
        let process = match Process::start(command.stdin(Stdio::null()).stdout(Stdio::null())) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                eprintln!("SKIPPED Redis: {}", Missing(PROGRAM));
                return Ok(None);
            }
            started => started?,
        };
        until("Redis listens", || std::net::TcpStream::connect(&address).is_ok(), Duration::from_secs(60));
        Ok(Some(Arc::new(Self { process, address, folder })))
    }

    /// Fills a set as a board is filled. Returns the time, and the server's memory and disk.
    pub async fn load(&self, entries: u64) -> Result<Figures> {
        let (mut connection, start) = (self.connect("everysec").await?, Instant::now());
        for first in (0..entries).step_by(LOAD_ENTRIES) {
            let pair = |user| format!(" {} {}", first_score(user, entries), user_id(user));
            let pairs: String = (first..entries).take(LOAD_ENTRIES).map(pair).collect();
            connection.ask(&format!("ZADD {entries}{pairs}\r\n"), &[":"]).await?;
        }
        connection.ask(&format!("ZCARD {entries}\r\n"), &[&format!(":{entries}\r")]).await?;
        Ok(vec![
            ("entries", entries as f64),
            ("load_s", start.elapsed().as_secs_f64()),
            ("memory_mb", peak_bytes(&[self.process.pid()])? as f64 / 1e6),
            ("disk_mb", disk_bytes(self.folder.path())? as f64 / 1e6),
        ])
    }

    /// Connects, and sets `appendfsync` for the whole server.
    pub async fn connect(&self, fsync: &str) -> Result<Connection> {
        let stream = TcpStream::connect(&self.address).await?;
        stream.set_nodelay(true)?;
        let mut connection = Connection(BufReader::new(stream));
        connection.ask(&format!("CONFIG SET appendfsync {fsync}\r\n"), &["+OK"]).await?;
        Ok(connection)
    }
}

impl Connection {
    /// Gives a random user a random score, and reads the new rank, as `submit` does.
    pub async fn update(&mut self, entries: u64, users: &mut Users) -> Result<()> {
        let (user, score) = (user_id(users.draw(entries)), draw(&mut users.seed, SCORES));
        self.ask(&format!("ZADD {entries} {score} {user}\r\nZREVRANK {entries} {user}\r\n"), &[":0", ":"])
            .await
    }

    /// Reads a random user's rank and score, as `place` does.
    pub async fn place(&mut self, entries: u64, users: &mut Users) -> Result<()> {
        let user = user_id(users.draw(entries));
        self.ask(&format!("ZREVRANK {entries} {user}\r\nZSCORE {entries} {user}\r\n"), &[":", "$", ""]).await
    }

    /// The answer to `INFO persistence`.
    async fn persistence(&mut self) -> Result<String> {
        let mut length = String::new();
        self.ask("INFO persistence\r\n", &[]).await?;
        self.0.read_line(&mut length).await?;
        let mut text = vec![0; length.trim().trim_start_matches('$').parse::<usize>()? + "\r\n".len()];
        self.0.read_exact(&mut text).await?;
        Ok(String::from_utf8(text)?)
    }

    /// Sends commands in one write, and checks how each line of the answers begins.
    async fn ask(&mut self, commands: &str, beginnings: &[&str]) -> Result<()> {
        self.0.write_all(commands.as_bytes()).await?;
        for beginning in beginnings {
            let mut line = String::new();
            self.0.read_line(&mut line).await?;
            ensure!(line.starts_with(beginning), "Redis answers {line:?} to {commands:.80}");
        }
        Ok(())
    }
}
