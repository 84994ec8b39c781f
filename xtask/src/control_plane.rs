//! A real control plane: etcd, API server, controllers, scheduler, and DNS with the cache that kubeadm installs. It runs
//! apart from the machine (`apart`). `kubernetes::machine` adds kubelets; without them pods are made and never started.

use std::{
    fs::{self, File},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::{Mutex, MutexGuard, PoisonError},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use millet_process::{Process, fed, said};
use serde_json::Value;

use crate::apart::tool;

/// The programs that make a control plane, and those that use it.
pub const PROGRAMS: [&str; 8] = [
    "etcd",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "kubectl",
    "helm",
    "openssl",
    "ip",
];
/// The address of everything here, in a network that has nothing else but machines.
pub const LAN: &str = "10.99.0.1";
/// The most machines there may be: each needs a name and a token before the API server starts.
pub const MACHINES: usize = 6;
/// Between two looks.
pub const LOOK: Duration = Duration::from_millis(200);
/// A control plane is up by then, on busy cores too.
const UP: Duration = Duration::from_secs(120);

/// The control plane, and how it is asked.
pub struct Cluster {
    /// Logs, settings and data of everything; gone with the place.
    pub dir: PathBuf,
    root: PathBuf,
    processes: Mutex<Vec<(&'static str, Process)>>,
}

impl Cluster {
    /// Starts it, and returns when it makes pods.
    pub fn start(root: &Path, dir: &Path) -> Result<Self> {
        let cluster = Self { dir: dir.to_owned(), root: root.to_owned(), processes: Mutex::default() };
        cluster.configure()?;
        let started = cluster.start_all();
        started.with_context(|| cluster.logs())?;
        Ok(cluster)
    }

    fn file(&self, name: &str) -> String {
        self.dir.join(name).display().to_string()
    }

    fn configure(&self) -> Result<()> {
        tool("ip", &["link", "add", "lan", "type", "bridge"])?;
        tool("ip", &["addr", "add", &format!("{LAN}/24"), "dev", "lan"])?;
        tool("ip", &["link", "set", "lan", "up"])?;
        // Signs the tokens of pods, of which the chart's need none.
        tool("openssl", &["genrsa", "-out", &self.file("accounts.key"), "2048"])?;
        let mut tokens = "token-admin,admin,1,system:masters\n".to_owned();
        self.kubeconfig("admin")?;
        for n in 1..=MACHINES {
            tokens.push_str(&format!("token-n{n},system:node:n{n},n{n},system:nodes\n"));
            self.kubeconfig(&format!("n{n}"))?;
        }
        fs::write(self.dir.join("tokens.csv"), tokens)?;
        Ok(())
    }

    /// Nobody else is in this network, so that the API server's certificate needs no looking at.
    fn kubeconfig(&self, who: &str) -> Result<()> {
        let server = format!("{{ server: \"https://{LAN}:6443\", insecure-skip-tls-verify: true }}");
        let text = format!(
            "apiVersion: v1\nkind: Config\nclusters: [{{ name: real, cluster: {server} }}]\n\
             users: [{{ name: me, user: {{ token: token-{who} }} }}]\n\
             contexts: [{{ name: real, context: {{ cluster: real, user: me }} }}]\ncurrent-context: real\n"
        );
        let path = self.dir.join(format!("{who}.conf"));
        fs::write(&path, text)?;
        // helm warns of what others may read.
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600))?;
        Ok(())
    }

    fn start_all(&self) -> Result<()> {
        let etcd = "http://127.0.0.1:2379";
        let (data, admin) = (self.file("etcd"), self.file("admin.conf"));
        let quiet =
            ["--unsafe-no-fsync", "--log-level", "warn", "--listen-peer-urls", "http://127.0.0.1:2380"];
        let own = ["--data-dir", &data, "--listen-client-urls", etcd, "--advertise-client-urls", etcd];
        self.spawn("etcd", &[&own[..], &quiet].concat())?;
        let (tokens, key, certs) = (self.file("tokens.csv"), self.file("accounts.key"), self.file("certs"));
        let api = [
            &["--etcd-servers", etcd, "--advertise-address", LAN, "--cert-dir", &certs][..],
            &["--token-auth-file", &tokens, "--authorization-mode", "Node,RBAC", "--profiling=false"],
            &["--service-account-key-file", &key, "--service-account-signing-key-file", &key],
            &["--service-account-issuer", "https://kubernetes.default.svc"],
            &["--service-cluster-ip-range", "10.96.0.0/16"],
            &["--kubelet-preferred-address-types", "InternalIP"],
        ];
        self.spawn("kube-apiserver", &api.concat())?;
        self.until("the API server", UP, || Ok(self.kubectl(&["get", "--raw", "/readyz"]).is_ok()))?;
        let common = ["--kubeconfig", &admin, "--leader-elect=false", "--bind-address", "127.0.0.1"];
        let root_ca = format!("{certs}/apiserver.crt");
        self.spawn(
            "kube-controller-manager",
            &[
                &common[..],
                // Nobody is asked for what a cloud knows.
                &["--cloud-provider=", "--use-service-account-credentials", "--allocate-node-cidrs"],
                &["--service-account-private-key-file", &key, "--root-ca-file", &root_ca],
                &["--cluster-cidr", "10.244.0.0/16", "--node-cidr-mask-size", "24"],
                &["--horizontal-pod-autoscaler-sync-period", "2s"],
            ]
            .concat(),
        )?;
        self.spawn("kube-scheduler", &common)?;
        self.until("the controllers", UP, || {
            Ok(self.kubectl(&["-n", "default", "get", "serviceaccount", "default"]).is_ok())
        })
    }

    /// Starts DNS for pods, as kubeadm installs it: answers are kept for 30 s, "there is no such name" too. Nobody else
    /// is asked.
    pub fn start_dns(&self) -> Result<()> {
        let file = self.file("Corefile");
        let zones = "cluster.local in-addr.arpa";
        let api = format!("kubeconfig {} real", self.file("admin.conf"));
        let text = format!(
            ".:53 {{\n errors\n kubernetes {zones} {{\n {api}\n pods insecure\n ttl 30\n }}\n cache 30\n loadbalance\n}}\n"
        );
        fs::write(&file, text)?;
        self.spawn("coredns", &["-conf", &file])
    }

    fn spawn(&self, name: &'static str, arguments: &[&str]) -> Result<()> {
        let log = File::create(self.dir.join(format!("{name}.log")))?;
        let mut command = Command::new(name);
        command.args(arguments).current_dir(&self.dir).stdin(Stdio::null());
        let child = Process::start(command.stdout(log.try_clone()?).stderr(log))?;
        self.running().push((name, child));
        Ok(())
    }

    fn running(&self) -> MutexGuard<'_, Vec<(&'static str, Process)>> {
        self.processes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Looks until something is so. An error once `limit` has passed, or where a process of the control plane has ended.
    pub fn until(&self, what: &str, limit: Duration, mut is_so: impl FnMut() -> Result<bool>) -> Result<()> {
        let start = Instant::now();
        while !is_so()? {
            for (name, process) in self.running().iter_mut() {
                ensure!(process.ended().is_none(), "{name} has ended");
            }
            ensure!(start.elapsed() < limit, "still waiting for {what} after {} s", limit.as_secs());
            thread::sleep(LOOK);
        }
        Ok(())
    }

    /// What every process said last.
    fn logs(&self) -> String {
        let last = |name: &str| {
            let text = fs::read_to_string(self.dir.join(format!("{name}.log"))).unwrap_or_default();
            let lines: Vec<&str> = text.lines().collect();
            format!("== {name}\n{}", lines[lines.len().saturating_sub(8)..].join("\n"))
        };
        self.running().iter().map(|(name, _)| last(name)).collect::<Vec<_>>().join("\n")
    }

    /// A command that finds the cluster, its programs, and the chart as `helm/millet`.
    pub fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.env("KUBECONFIG", self.dir.join("admin.conf")).env("HOME", &self.dir).current_dir(&self.root);
        command
    }

    /// What `kubectl` prints.
    pub fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        Ok(said(self.command("kubectl").args(arguments))?)
    }

    /// An object, or a list of them.
    pub fn get(&self, arguments: &[&str]) -> Result<Value> {
        let text = self.kubectl(&[&["get", "-o", "json"], arguments].concat())?;
        serde_json::from_str(&text).context("what kubectl prints")
    }

    /// Hands objects to the API server as they are written; warnings are errors.
    pub fn apply(&self, namespace: &str, yaml: &str) -> Result<()> {
        let mut command = self.command("kubectl");
        command.args(["-n", namespace, "apply", "--server-side", "--warnings-as-errors", "-f", "-"]);
        Ok(fed(&mut command, yaml).map(drop)?)
    }
}
