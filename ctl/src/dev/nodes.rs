//! The nodes' processes: starts them, hands their output to `logs`, and stops them.
//! `millet_world::supervisor` is the nodes' side of it.

use std::{
    io,
    net::TcpListener,
    path::Path,
    process::Stdio,
    time::{Duration, Instant},
};

use millet_world::supervisor;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader},
    process::{Child, ChildStdin, Command},
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{
    at,
    build::Build,
    layout::{self, Layout, Port},
    logs::Log,
    player, say,
};

/// A start that takes longer has failed.
const READY_WITHIN: Duration = Duration::from_secs(60);
/// For the last lines of a node that has ended. A child process of its own may keep the pipes open.
const LOG_WITHIN: Duration = Duration::from_secs(1);
/// Longer lines are split.
const LINE_BYTES: u64 = 64 * 1024;
/// Between two tries of a port that is in use.
const PORT_PAUSE: Duration = Duration::from_millis(100);

/// The processes that run. Dropping it kills them.
#[derive(Default)]
pub struct Nodes(Vec<Node>);

impl Nodes {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Names each node's process, so that the developer can kill one.
    pub fn processes(&self) -> String {
        let named = |node: &Node| {
            format!("{} is process {}", layout::name(node.number), node.child.id().unwrap_or_default())
        };
        Vec::from_iter(self.0.iter().map(named)).join(", ")
    }

    /// Returns when all are ready. After an error or a cancellation, call [`Nodes::stop`].
    /// The first start prints each node's process and address.
    pub async fn start(
        &mut self,
        build: &Build,
        layout: Layout,
        root: &Path,
        data: &Path,
        log: &Log,
        is_first: bool,
    ) -> Result<(), String> {
        let program = build.program.file_stem().unwrap_or_default().to_string_lossy();
        let log = log.of(&program, build.sets("MILLET_LOG"));
        for number in layout.numbers() {
            let mut command = build.command(root);
            command.arg("node").envs(layout.settings(number));
            command.env(supervisor::PLAYER_VARIABLE, player::address(layout));
            command.env("MILLET_NODE_DATA_DIR", data.join(layout::name(number)));
            let node = Node::spawn(number, &mut command, &log).map_err(|e| at(&build.program, e))?;
            if is_first {
                let (pid, api) = (node.child.id().unwrap_or_default(), layout.node(number, Port::Api));
                say(format!("{} is process {pid}, with its API at {api}", layout::name(number)));
            }
            self.0.push(node);
            // The others would back off if they did not find the metadata member.
            self.0[0].ready().await?;
        }
        for node in &mut self.0 {
            node.ready().await?;
        }
        Ok(())
    }

    /// Asks all to leave at once. Node 1 keeps the store up until the others have left.
    ///
    /// Cancel safety: safe to repeat.
    pub async fn stop(&mut self) {
        self.0.iter_mut().for_each(|node| node.input = None);
        for node in &mut self.0 {
            if timeout(supervisor::EXIT_WITHIN, node.child.wait()).await.is_err() {
                say(format!("{} does not leave; killing it", layout::name(node.number)));
                break;
            }
        }
        self.kill().await;
    }

    /// Kills those that still run, and waits for their end.
    pub async fn kill(&mut self) {
        for node in &mut self.0 {
            node.finish().await;
        }
        self.0.clear();
    }

    /// Reports a node that has ended by itself. It stays down, so that its last lines stay on the screen.
    pub async fn reap(&mut self) {
        let ended =
            self.0.iter_mut().enumerate().find_map(|(index, it)| Some((index, it.child.try_wait().ok()??)));
        let Some((index, status)) = ended else { return };
        let mut node = self.0.remove(index);
        node.finish().await;
        if node.number == 1 {
            // Without the store, the others can neither serve nor save.
            self.kill().await;
        }
        let (name, left) = (layout::name(node.number), self.0.len());
        say(format!("{name} has ended ({status}); nodes left: {left}; save or press Enter to restart"));
    }
}

/// Waits until the nodes' ports are free: the nodes of a run that was killed may still be leaving.
pub async fn wait_for_ports(layout: Layout) -> Result<(), String> {
    let (began, mut has_said) = (Instant::now(), false);
    let ports = [Port::Peer, Port::Api, Port::Admin, Port::Client];
    for address in layout.numbers().flat_map(|number| ports.map(|port| layout.node(number, port))) {
        while let Err(e) = TcpListener::bind(address) {
            if e.kind() != io::ErrorKind::AddrInUse || began.elapsed() > supervisor::EXIT_WITHIN {
                return Err(format!("cannot listen on {address}: {e}"));
            }
            if !std::mem::replace(&mut has_said, true) {
                say(format!("{address} is in use; waiting for it (--listen moves all ports)"));
            }
            sleep(PORT_PAUSE).await;
        }
    }
    Ok(())
}

struct Node {
    number: u16,
    child: Child,
    /// Closing it makes the node leave. It is not in `child`, whose `wait` would close it.
    input: Option<ChildStdin>,
    is_ready: watch::Receiver<bool>,
    logs: JoinSet<()>,
}

impl Node {
    fn spawn(number: u16, command: &mut Command, log: &Log) -> io::Result<Self> {
        command.env(supervisor::VARIABLE, "1").kill_on_drop(true);
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        let ((ready, is_ready), mut logs) = (watch::channel(false), JoinSet::new());
        logs.spawn(read(number, child.stdout.take().expect("it is piped"), log.clone(), ready.clone()));
        logs.spawn(read(number, child.stderr.take().expect("it is piped"), log.clone(), ready));
        Ok(Self { number, input: child.stdin.take(), child, is_ready, logs })
    }

    async fn ready(&mut self) -> Result<(), String> {
        let why = tokio::select! {
            true = async { self.is_ready.wait_for(|is_ready| *is_ready).await.is_ok() } => return Ok(()),
            status = self.child.wait() => status.map_or_else(|e| e.to_string(), |status| status.to_string()),
            () = sleep(READY_WITHIN) => format!(
                "not ready within {READY_WITHIN:?}; for the argument `node`, the program must call \
                 `NodeBuilder::run` of a Millet as new as this milletctl"
            ),
        };
        self.finish().await;
        Err(format!("{} did not start: {why}", layout::name(self.number)))
    }

    /// Kills the process if it still runs, and prints its last lines.
    async fn finish(&mut self) {
        let _may_have_ended = self.child.kill().await;
        let _in_time = timeout(LOG_WITHIN, async { while self.logs.join_next().await.is_some() {} }).await;
    }
}

async fn read(number: u16, pipe: impl AsyncRead + Unpin, log: Log, ready: watch::Sender<bool>) {
    let (mut pipe, mut bytes) = (BufReader::new(pipe), Vec::new());
    while (&mut pipe).take(LINE_BYTES).read_until(b'\n', &mut bytes).await.is_ok_and(|read| read > 0) {
        let line = String::from_utf8_lossy(&bytes).trim_end().to_owned();
        bytes.clear();
        log.add(&layout::name(number), &line);
        if line.ends_with(supervisor::READY) {
            ready.send_replace(true);
        }
    }
}
