//! Finds and runs PostgreSQL's programs. They refuse to run as root, so root runs them as `nobody`.

use std::{
    env, fs,
    os::unix::{fs::PermissionsExt as _, process::CommandExt as _},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use millet_testkit::{process::Process, until};
use rustix::process::{Pid, Signal, geteuid, kill_process};

/// The longest wait for a server.
pub(crate) const PATIENCE: Duration = Duration::from_secs(90);
const NOBODY: u32 = 65_534;

/// Where a program such as `pgbench` is: in the folder `MILLET_TEST_POSTGRES_BIN`, in the newest of Debian's packages, or
/// on the `PATH`.
pub fn program(name: &str) -> Option<PathBuf> {
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let mut folders: Vec<_> = versions.map(|version| version.path().join("bin")).collect();
    folders.sort_by(|a, b| b.cmp(a));
    if let Some(chosen) = env::var_os("MILLET_TEST_POSTGRES_BIN").map(PathBuf::from) {
        let is_usable = chosen.is_absolute() && chosen.join("initdb").is_file();
        assert!(
            is_usable,
            "MILLET_TEST_POSTGRES_BIN is no absolute path of a folder with initdb: {chosen:?}"
        );
        folders = vec![chosen];
    }
    folders.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()).chain(["/usr/sbin".into()]));
    folders.into_iter().map(|folder| folder.join(name)).find(|path| path.is_file())
}

/// A temporary folder of the user that runs the programs.
pub(crate) struct Home(tempfile::TempDir);

impl Home {
    pub(crate) fn new() -> Self {
        let folder =
            tempfile::Builder::new().prefix("millet-postgres-").tempdir().expect("a temporary folder");
        hand_over(folder.path(), 0o700);
        Self(folder)
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(crate) fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.path(name);
        fs::write(&path, text).expect("the folder is writable");
        hand_over(&path, 0o600);
        path
    }

    pub(crate) fn command(&self, name: &str) -> Command {
        let mut command = Command::new(program(name).unwrap_or_else(|| name.into()));
        command.current_dir(self.0.path()).env_clear().env("HOME", self.0.path());
        if geteuid().is_root() {
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }
}

fn hand_over(path: &Path, mode: u32) {
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("its owner may");
    if geteuid().is_root() {
        std::os::unix::fs::chown(path, Some(NOBODY), Some(NOBODY)).expect("root may");
    }
}

/// A server's process. It ends when this is dropped, and when the test's process is killed.
pub(crate) struct Daemon {
    process: Process,
    _watchdog: Process,
}

impl Daemon {
    pub(crate) fn start(home: &Home, command: &mut Command, mut is_ready: impl FnMut() -> bool) -> Self {
        let log = fs::File::create(home.path("log")).expect("the folder is writable");
        let process = Process::start(command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log))
            .expect("it is there");
        let mut watchdog = Command::new("sh");
        watchdog.args(["-c", "read _; kill -QUIT $0", &process.pid().to_string()]);
        let watchdog =
            Process::start(watchdog.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()));
        let mut daemon = Self { process, _watchdog: watchdog.expect("a shell") };
        until("the server is ready", || daemon.process.ended().is_some() || is_ready(), PATIENCE);
        let log = || fs::read_to_string(home.path("log")).unwrap_or_default();
        assert!(daemon.process.ended().is_none(), "the server has ended: {}", log());
        daemon
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// `kill -9` of the process and its children.
    pub(crate) fn kill(mut self) {
        signal(self.pid(), Signal::STOP);
        until(
            "it starts no more children",
            || stat(self.pid()).is_none_or(|it| "TZ".contains(it.0)),
            PATIENCE,
        );
        let all = fs::read_dir("/proc").expect("Linux").flatten();
        let all = all.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        let children: Vec<u32> = all.filter(|pid| stat(*pid).is_some_and(|it| it.1 == self.pid())).collect();
        children.iter().for_each(|pid| signal(*pid, Signal::KILL));
        self.process.kill();
        let has_ended = |pid: &u32| stat(*pid).is_none_or(|it| it.0 == 'Z');
        until("its children have ended", || children.iter().all(has_ended), PATIENCE);
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        if self.process.ended().is_none() {
            signal(self.pid(), Signal::QUIT);
            self.process.wait(Duration::from_secs(10));
        }
    }
}

fn signal(pid: u32, signal: Signal) {
    let _may_have_ended = kill_process(Pid::from_raw(pid.cast_signed()).expect("a process id"), signal);
}

/// The state and the parent of a process.
fn stat(pid: u32) -> Option<(char, u32)> {
    let text = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let mut fields = text.rsplit_once(')')?.1.split_whitespace();
    Some((fields.next()?.parse().ok()?, fields.next()?.parse().ok()?))
}
