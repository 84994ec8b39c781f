//! Three servers of NATS JetStream with their default settings, and one stream in files on all three.

mod connection;

use std::{
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use millet_testkit::process::{Process, free_ports};
use serde_json::json;
use tempfile::TempDir;

use self::connection::Connection;

/// The name of the server's executable.
pub const PROGRAM: &str = "nats-server";
const SERVERS: usize = 3;
/// For an election, and for any message.
const PATIENCE: Duration = Duration::from_secs(40);
/// The messages that the consumer asks for and acknowledges at once.
const BATCH: u64 = 1000;
/// The batches that it has asked for ahead.
const BATCHES: u64 = 4;

/// The servers; ended when dropped.
pub struct Nats {
    servers: Vec<Process>,
    clients: Vec<String>,
    _folder: TempDir,
}

impl Nats {
    /// Starts the servers.
    pub fn start() -> Result<Self> {
        let (folder, ports) = (tempfile::tempdir()?, free_ports(2 * SERVERS)?);
        let (peers, clients) = ports.split_at(SERVERS);
        let routes: Vec<_> = peers.iter().map(|peer| format!("nats://{peer}")).collect();
        let start = |n: usize| {
            let (host, port) = clients[n].split_once(':').context("an address has a port")?;
            let mut command = Command::new(PROGRAM);
            command.args(["--name", &n.to_string(), "--addr", host, "--port", port]);
            command.args(["--cluster_name", "bench", "--cluster", &routes[n], "--routes", &routes.join(",")]);
            command.args(["--jetstream", "--store_dir"]).arg(folder.path().join(n.to_string()));
            Process::start(command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()))
                .context("starting NATS (Debian: nats-server)")
        };
        let servers = (0..SERVERS).map(start).collect::<Result<_>>()?;
        Ok(Self { servers, clients: clients.to_vec(), _folder: folder })
    }

    /// Their process ids.
    pub fn pids(&self) -> Vec<u32> {
        self.servers.iter().map(Process::pid).collect()
    }

    /// Creates the stream.
    pub fn publisher(&self) -> Result<Publisher> {
        let config = json!({ "name": "s", "storage": "file", "num_replicas": SERVERS });
        self.create("STREAM.CREATE.s", &config.to_string()).map(Publisher)
    }

    /// Creates a durable pull consumer that begins with the first message.
    pub fn consumer(&self) -> Result<Consumer> {
        let config = json!({ "durable_name": "c", "ack_policy": "all", "max_ack_pending": -1 });
        let request = json!({ "stream_name": "s", "config": config });
        self.create("CONSUMER.DURABLE.CREATE.s.c", &request.to_string()).map(Consumer)
    }

    /// Creates something with three replicas, and connects to its leader.
    fn create(&self, path: &str, request: &str) -> Result<Connection> {
        let attempt = || {
            // A cluster without a leader does not answer.
            let made = Connection::open(&self.clients[0], Duration::from_secs(1))?.request(path, request)?;
            let followers = made["cluster"]["replicas"].as_array().map_or(0, Vec::len);
            ensure!(followers == SERVERS - 1, "{path} gave {followers} followers");
            let leader: usize = made["cluster"]["leader"].as_str().context("no leader")?.parse()?;
            Connection::open(&self.clients[leader], PATIENCE)
        };
        let until = Instant::now() + PATIENCE;
        loop {
            match attempt() {
                // tidy: sleep: between two looks at another process, bounded
                Err(_) if Instant::now() < until => std::thread::sleep(Duration::from_millis(100)),
                made => return made,
            }
        }
    }
}

/// A connection to the stream's leader.
pub struct Publisher(Connection);

impl Publisher {
    /// Publishes all messages, with at most `window` unacknowledged, and waits for the last acknowledgement.
    pub fn publish(&mut self, window: u64, mut messages: impl Iterator<Item = String>) -> Result<()> {
        let mut waiting = 0;
        loop {
            for message in messages.by_ref().take(usize::try_from(window)? - waiting) {
                self.0.publish("s", &message)?;
                waiting += 1;
            }
            if waiting == 0 {
                return Ok(());
            }
            let answer = self.0.receive()?.body;
            ensure!(answer.starts_with(r#"{"stream""#), "a message was refused: {answer}");
            waiting -= 1;
        }
    }
}

/// A connection to the consumer's leader.
pub struct Consumer(Connection);

impl Consumer {
    /// Takes and acknowledges so many messages. It is an error if the stream has more.
    pub fn consume(&mut self, count: u64, mut each: impl FnMut(&str)) -> Result<()> {
        let mut asked = 0;
        for taken in 1..=count {
            while asked < count.min(taken + (BATCHES - 1) * BATCH) {
                self.0.publish("$JS.API.CONSUMER.MSG.NEXT.s.c", &BATCH.min(count - asked).to_string())?;
                asked += BATCH;
            }
            let message = self.0.receive()?;
            each(message.body);
            if taken % BATCH == 0 || taken == count {
                let reply = message.reply.to_owned();
                self.0.acknowledge(&reply)?;
            }
        }
        let stored = &self.0.request("STREAM.INFO.s", "")?["state"]["messages"];
        ensure!(*stored == count, "the stream has {stored} messages, and {count} were published");
        Ok(())
    }
}
