//! Machines of the cluster: each a real kubelet, containerd and kube-proxy in a network, mounts and processes of its own.
//! `machine.sh` says what is in one.

use std::{
    fs::File,
    os::unix::process::CommandExt as _,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use millet_process::Process;

use crate::{
    apart::{self, tool},
    control_plane::{Cluster, LAN, MACHINES},
    image,
};

/// What a machine runs beside the programs of the control plane.
pub const PROGRAMS: [&str; 4] = ["kubelet", "kube-proxy", "coredns", "nsenter"];
/// Its root begins with these packages of Debian's.
const PACKAGES: &str = "base-files,bash,coreutils,dash,containerd,runc,iptables,conntrack,\
                        containernetworking-plugins,iproute2,mount,util-linux,kmod";
const SUITE: &str = "trixie";
/// Where the root is kept.
const BASE: &str = "target/kubernetes/machine";
/// A machine takes pods by then.
const READY: Duration = Duration::from_secs(120);

/// Unpacks the root that machines begin with, which is kept for the next time.
pub fn prepare(root: &Path) -> Result<()> {
    let base = root.join(BASE);
    if !base.exists() {
        let new = base.with_extension("new");
        let _from_before = std::fs::remove_dir_all(&new);
        image::debian(SUITE, PACKAGES, &new)?;
        std::fs::rename(new, base)?;
    }
    Ok(())
}

/// A machine that runs.
pub struct Machine {
    number: usize,
    process: Process,
}

impl Machine {
    /// Starts it; it takes pods some time later ([`until_ready`]).
    pub fn start(cluster: &Cluster, root: &Path, number: usize) -> Result<Self> {
        ensure!((1..=MACHINES).contains(&number), "there are {MACHINES} machines at most");
        let kubelet = apart::program(root, "kubelet").context("no kubelet")?;
        let programs = kubelet.parent().context("a program lies in a folder")?;
        let name = format!("n{number}");
        tool("ip", &["netns", "add", &name])?;
        tool("ip", &["link", "add", &name, "type", "veth", "peer", "name", "eth0", "netns", &name])?;
        tool("ip", &["link", "set", &name, "master", "lan", "up"])?;
        tool("ip", &["-n", &name, "link", "set", "lo", "up"])?;
        let network = LAN.trim_end_matches('1');
        tool("ip", &["-n", &name, "addr", "add", &format!("{network}1{number}/24"), "dev", "eth0"])?;
        tool("ip", &["-n", &name, "link", "set", "eth0", "up"])?;
        let pods = |n: usize| format!("10.244.{n}.0/24");
        tool("ip", &["route", "add", &pods(number), "via", &format!("{network}1{number}")])?;
        for other in (1..=MACHINES).filter(|other| *other != number) {
            let (pods, via) = (pods(other), format!("{network}1{other}"));
            tool("ip", &["-n", &name, "route", "add", &pods, "via", &via])?;
        }
        tool("ip", &["netns", "exec", &name, "sysctl", "-qw", "net.ipv4.ip_forward=1"])?;
        let group = std::env::var("MILLET_GROUP").context("MILLET_GROUP is set outside")?;
        groups(&group, &name)?;
        let log = File::create(cluster.dir.join(format!("{name}.log")))?;
        // Unlike `ip netns exec` it leaves groups of processes in sight.
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/run/netns/{name}"));
        command.args(["unshare", "--mount", "--pid", "--fork", "--kill-child", "--propagation", "private"]);
        command.args(["bash", "-c", include_str!("machine.sh")]);
        command.env("N", number.to_string()).env("LAN", LAN).env("GROUP", group).env("DIR", &cluster.dir);
        command.env("BASE", root.join(BASE)).env("ARCHIVES", root.join(image::ARCHIVES));
        command.env("PROGRAMS", programs);
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).process_group(0);
        Ok(Self { number, process: Process::start(&mut command)? })
    }

    /// As the cluster calls it.
    pub fn name(&self) -> String {
        format!("n{}", self.number)
    }

    /// As if the power went: nothing on it is told.
    pub fn kill(mut self) -> Result<()> {
        // With `unshare` ends the first process of the machine, and with that all others.
        self.process.kill();
        tool("ip", &["link", "delete", &format!("n{}", self.number)])
    }
}

/// Returns when so many machines take pods.
pub fn until_ready(cluster: &Cluster, count: usize) -> Result<()> {
    cluster.until("machines", READY, || {
        let ready = r#"jsonpath={.items[*].status.conditions[?(@.type=="Ready")].status}"#;
        Ok(cluster.kubectl(&["get", "nodes", "-o", ready])?.matches("True").count() >= count)
    })
}

/// Makes the machine's groups of processes: one in each tree of version 1, or the one of version 2.
fn groups(group: &str, machine: &str) -> Result<()> {
    let script = r#"set -e; cd /sys/fs/cgroup
if [ -e cgroup.controllers ]; then trees=.; else trees=$(ls -d */); fi
for tree in $trees; do
    [ "$tree" = . ] || ! [ -e "$tree/cgroup.controllers" ] || continue
    for path in "$1" "$1/$2"; do
        [ -d "$tree/$path" ] || mkdir "$tree/$path"
        for file in cpuset.cpus cpuset.mems; do
            above=$tree/$(dirname "$path")/$file
            [ "$tree" = . ] || ! [ -e "$above" ] || cat "$above" >"$tree/$path/$file"
        done
        [ "$tree" != . ] || for name in $(cat "$path/cgroup.controllers"); do echo "+$name" >"$path/cgroup.subtree_control"; done
    done
done"#;
    tool("sh", &["-c", script, "groups", group, machine])
}

/// Makes a default storage class whose volumes follow their pod to any machine, as a cloud's do.
pub fn disks(cluster: &Cluster, count: usize) -> Result<()> {
    let mut yaml = r#"apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: disks, annotations: { storageclass.kubernetes.io/is-default-class: "true" } }
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
"#
    .to_owned();
    for n in 0..count {
        std::fs::create_dir_all(cluster.dir.join(format!("disks/v{n}")))?;
        yaml.push_str(&format!(
            "---\napiVersion: v1\nkind: PersistentVolume\nmetadata: {{ name: v{n} }}\nspec:\n  \
             capacity: {{ storage: 10Gi }}\n  accessModes: [ReadWriteOnce]\n  storageClassName: disks\n  \
             local: {{ path: /disks/v{n} }}\n  nodeAffinity:\n    required:\n      nodeSelectorTerms:\n        \
             - matchExpressions: [{{ key: kubernetes.io/os, operator: In, values: [linux] }}]\n"
        ));
    }
    cluster.apply("default", &yaml)
}
