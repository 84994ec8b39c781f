//! A place apart from the machine: processes, mounts and a network of its own, which end with the command that made them,
//! however it ends. Its network has no way out. This program starts itself again inside.

use std::{
    os::unix::process::CommandExt as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, Result, ensure};
use millet_process::{Process, said};

/// The first word of what runs inside.
pub const INSIDE: &str = "inside";
/// Where conda-forge's programs are put (.ci/install does it); PATH is asked afterwards.
const PROGRAMS: &str = "target/kubernetes/programs/bin";
/// Groups of processes (cgroups) outlive their processes: they are named after the command, and swept away behind it.
/// Its standard input ends when the command does, also if it is killed.
const BROOM: &str = r#"cat >/dev/null
for _ in $(seq 100); do
    left=$(find /sys/fs/cgroup -maxdepth 2 -type d -name "$0")
    [ -n "$left" ] || exit 0
    find $left -depth -type d -exec rmdir {} + 2>/dev/null
    sleep 0.1
done"#;

/// What a run inside needs of the machine.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Rights {
    /// Namespaces, which a user may make where the kernel permits it.
    Namespaces,
    /// Root: machines mount file systems and limit processes.
    Root,
}

/// What is missing for a run inside, if anything.
pub fn missing(root: &Path, rights: Rights, programs: &[&str]) -> Option<String> {
    let mut lacks: Vec<String> =
        programs.iter().filter(|name| program(root, name).is_none()).map(|name| (*name).to_owned()).collect();
    if rights == Rights::Root && !is_root() {
        lacks.push("root".into());
    } else if lacks.is_empty() && !may_be_apart() {
        lacks.push("the right to make namespaces".into());
    }
    (!lacks.is_empty()).then(|| lacks.join(", "))
}

/// Says that something is not run for want of these; true if that is no failure, since nobody forbade it.
pub fn skipped(what: &str, lacks: &str) -> bool {
    println!("SKIPPED {what}: needs {lacks}");
    std::env::var_os("MILLET_NO_SKIP").is_none_or(|value| value != "1")
}

/// Where a program is.
pub fn program(root: &Path, name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut folders = vec![root.join(PROGRAMS)];
    folders.extend(std::env::split_paths(&path));
    folders.into_iter().map(|folder| folder.join(name)).find(|file| file.is_file())
}

fn is_root() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    status.lines().any(|line| line.starts_with("Uid:\t0\t"))
}

/// Starts a command in namespaces of its own. The kernel ends `unshare` when this process has ended, and with it
/// everything inside.
fn unshare() -> Vec<&'static str> {
    // Whoever becomes another user forgets whose end is theirs as well: so that comes first.
    let mut words = if is_root() { vec![] } else { vec!["unshare", "--user", "--map-root-user"] };
    words.extend(["setpriv", "--pdeathsig", "KILL"]);
    words.extend(["unshare", "--mount", "--pid", "--net", "--fork", "--kill-child", "--mount-proc"]);
    words
}

fn may_be_apart() -> bool {
    let words = unshare();
    tool(words[0], &[&words[1..], &["true"]].concat()).is_ok()
}

/// Runs this program inside with these words; true if it succeeded. Everything it started has ended by then.
pub fn run(root: &Path, words: &[&str]) -> Result<bool> {
    let group = format!("millet-{}", std::process::id());
    let mut broom = Command::new("sh");
    // Not of our group of processes, to which Ctrl-C goes.
    broom.args(["-c", BROOM, &group]).stdin(Stdio::piped()).process_group(0);
    let mut broom = Process::start(&mut broom)?;
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders = [root.join(PROGRAMS)].into_iter().chain(std::env::split_paths(&path));
    let words_apart = unshare();
    let status = Command::new(words_apart[0])
        .args(&words_apart[1..])
        .arg(std::env::current_exe().context("this program's own file")?)
        .arg(INSIDE)
        .args(words)
        .env("PATH", std::env::join_paths(folders)?)
        .env("MILLET_GROUP", &group)
        .current_dir(root)
        .status()
        .context("setpriv and unshare are needed")?;
    broom.finish().context("removing groups of processes")?;
    Ok(status.success())
}

/// Makes the place ready, as the first thing inside: the loopback device, and an empty folder for whatever is written.
pub fn furnish() -> Result<PathBuf> {
    ensure!(
        std::process::id() == 1,
        "this part of the program is started by `cargo xtask kubernetes` and `cargo xtask chart`"
    );
    tool("mount", &["-t", "tmpfs", "-o", "mode=755", "millet", "/run"])?;
    tool("ip", &["link", "set", "lo", "up"])?;
    let dir = PathBuf::from("/run/millet");
    std::fs::create_dir_all(&dir).context("a folder of its own")?;
    Ok(dir)
}

/// Runs a small tool; what it complains of is the error.
pub fn tool(name: &str, arguments: &[&str]) -> Result<()> {
    said(Command::new(name).args(arguments))?;
    Ok(())
}
