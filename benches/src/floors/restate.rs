//! Three nodes of Restate, and the Node.js process that runs their virtual objects. Both are in `benches/peers/restate`.
//!
//! They share a network namespace that has only loopback, because each node would ask GitHub for the newest release.

use std::{
    fs,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::{Context, Result};
use millet_testkit::process::{Process, free_ports};
use tempfile::TempDir;

/// Exists after `npm ci` in `benches/peers/restate`.
pub const PROGRAM: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/peers/restate/node_modules/.bin/restate-server");
const HOME: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/peers/restate");
const NODES: usize = 3;
/// For the start, and for each task.
const PATIENCE: Duration = Duration::from_secs(180);

/// The processes; ended when dropped.
pub struct Restate {
    nodes: Vec<Process>,
    objects: Process,
    folder: TempDir,
}

impl Restate {
    /// Starts them, and waits until the objects `0..keys` have answered.
    pub fn start(keys: u64) -> Result<Self> {
        let (folder, ports) = (tempfile::tempdir()?, free_ports(3 * NODES)?);
        let (ports, _) = ports.as_chunks();
        let [_, admin, ingress] = &ports[0];
        let script =
            format!("ip link set lo up && echo ready && exec node relay.js {admin} {ingress} {keys}");
        let mut command = Command::new("unshare");
        command.current_dir(HOME).args(["--user", "--map-root-user", "--net", "sh", "-c", &script]);
        command.env("NODE_ENV", "production").env("RESTATE_LOGGING", "ERROR");
        let objects = Process::start(command.stdin(Stdio::piped()).stdout(Stdio::piped()))?;
        let mut started = Self { nodes: Vec::new(), objects, folder };
        started.answer().context("making a network namespace, which needs `ip` and user namespaces")?;
        let start = |n| start_node(&started.objects, started.folder.path(), ports, n);
        started.nodes = (0..NODES).map(start).collect::<Result<_>>()?;
        started.answer()?;
        Ok(started)
    }

    /// Gives `relay.js` a task, and returns the numbers of its answer.
    pub fn ask(&mut self, task: &str) -> Result<Vec<u64>> {
        self.objects.write(&format!("{task}\n"))?;
        self.answer()
    }

    /// The ids of all processes.
    pub fn pids(&self) -> Vec<u32> {
        self.nodes.iter().chain([&self.objects]).map(Process::pid).collect()
    }

    fn answer(&mut self) -> Result<Vec<u64>> {
        let line = self.objects.line_within(PATIENCE).context("relay.js does not answer")?;
        let numbers = line.strip_prefix("ready").with_context(|| format!("relay.js says {line:?}"))?;
        numbers.split_whitespace().map(|number| Ok(number.parse()?)).collect()
    }
}

/// Starts node `n` in the namespace of `objects`.
fn start_node(objects: &Process, folder: &Path, ports: &[[String; 3]], n: usize) -> Result<Process> {
    let [peer, admin, ingress] = &ports[n];
    let all: Vec<_> = ports.iter().map(|[peer, ..]| format!("http://{peer}")).collect();
    let own = format!(
        "node-name = 'n{n}'\nauto-provision = {}\nbind-address = '{peer}'\nadvertised-address = 'http://{peer}'\n\
         admin.bind-address = '{admin}'\ningress.bind-address = '{ingress}'\nmetadata-client.addresses = {all:?}\n",
        n == 0
    );
    let file = folder.join(format!("n{n}.toml"));
    fs::write(&file, own + &fs::read_to_string(format!("{HOME}/server.toml"))?)?;
    // `PROGRAM` is a script, whose child would outlive it.
    let arch = if cfg!(target_arch = "aarch64") { "arm64" } else { "x64" };
    let mut command = Command::new("nsenter");
    command.args(["--user", "--preserve-credentials", "--net", "--target", &objects.pid().to_string()]);
    command.arg(format!("{HOME}/node_modules/@restatedev/restate-server-linux-{arch}/bin/restate-server"));
    // Its client for AWS Lambda must not look for an account.
    command.env_clear().env("AWS_EC2_METADATA_DISABLED", "true");
    command.current_dir(folder).args(["--no-logo", "--config-file"]).arg(file);
    Process::start(command.stdin(Stdio::null()).stdout(Stdio::null())).context("starting Restate")
}
