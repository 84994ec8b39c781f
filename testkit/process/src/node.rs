//! One node's process over all its restarts: its log file, its readiness and its end.
//!
//! The caller builds the command, so namespaces, preloaded libraries and flags stay with the caller. A node logs to
//! standard error, and prints a line with `"line":"ready"` on standard output when it has a session. The async waits
//! take their `sleep` as an argument, so that this package needs no async runtime.

use std::{
    fs::{self, File},
    io::{self, BufRead as _, BufReader},
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use crate::{LOOK, signal};

const READY_MARK: &str = r#""line":"ready""#;
/// Lines of the log that an error shows.
const TAIL_LINES: usize = 15;
/// How long a drop waits for the killed process. One that hangs in the kernel must not hang its owner.
const DROP_LIMIT: Duration = Duration::from_secs(10);

/// A node that can be started again and again. Its process is killed when this is dropped.
pub struct Node {
    name: String,
    log: PathBuf,
    run: Mutex<Run>,
}

/// The latest start of a node.
#[derive(Default)]
struct Run {
    child: Option<Child>,
    ended: Option<ExitStatus>,
    /// True from the ready line until the output is closed.
    is_ready: Arc<AtomicBool>,
}

impl Node {
    /// A node that does not run yet. Errors call it by `name`.
    pub fn new(name: impl Into<String>, log: PathBuf) -> Self {
        Self { name: name.into(), log, run: Mutex::default() }
    }

    /// Starts the command, and appends its standard error to the log. Fails if the node still runs.
    ///
    /// A thread calls `listen` with each line of standard output, and with `None` when that is closed.
    pub fn start(
        &self,
        command: &mut Command,
        mut listen: impl FnMut(Option<&str>) + Send + 'static,
    ) -> io::Result<()> {
        let mut run = self.reaped();
        if run.child.is_some() {
            return Err(self.error("is running already"));
        }
        let log = File::options().create(true).append(true).open(&self.log);
        let child = log.and_then(|log| command.stdout(Stdio::piped()).stderr(log).spawn());
        let mut child = child.map_err(|e| self.error(&format!("cannot be started: {e}")))?;
        let out = BufReader::new(child.stdout.take().expect("it is piped"));
        *run = Run { child: Some(child), ..Run::default() };
        let is_ready = Arc::clone(&run.is_ready);
        thread::spawn(move || {
            for line in out.lines().map_while(Result::ok) {
                // The listener comes first, so that it knows the ready line when a wait returns.
                listen(Some(&line));
                is_ready.fetch_or(line.contains(READY_MARK), Ordering::AcqRel);
            }
            is_ready.store(false, Ordering::Release);
            listen(None);
        });
        Ok(())
    }

    /// Blocks until the node is ready. If it ends first or `limit` passes, the error has the end of its log.
    pub fn wait_ready(&self, limit: Duration) -> io::Result<()> {
        let start = Instant::now();
        while !self.check_ready(start, limit)? {
            // tidy: sleep: between two looks at another process, bounded
            thread::sleep(LOOK);
        }
        Ok(())
    }

    /// As [`Node::wait_ready`], for async callers. It is cancel safe.
    pub async fn until_ready<F: Future>(&self, limit: Duration, sleep: fn(Duration) -> F) -> io::Result<()> {
        let start = Instant::now();
        while !self.check_ready(start, limit)? {
            // tidy: sleep: between two looks at another process, bounded
            sleep(LOOK).await;
        }
        Ok(())
    }

    fn check_ready(&self, start: Instant, limit: Duration) -> io::Result<bool> {
        let run = self.reaped();
        let problem = match run.ended {
            Some(status) => format!("ended ({status}) before it was ready"),
            None if run.is_ready.load(Ordering::Acquire) => return Ok(true),
            None if start.elapsed() < limit => return Ok(false),
            None => format!("is not ready after {limit:?}"),
        };
        Err(self.error(&format!("{problem}; its log:\n{}", self.log_tail())))
    }

    /// Blocks until no process runs, at most `limit`, and returns [`Node::ended`].
    pub fn wait_ended(&self, limit: Duration) -> Option<ExitStatus> {
        let start = Instant::now();
        while self.is_running() && start.elapsed() < limit {
            // tidy: sleep: between two looks at another process, bounded
            thread::sleep(LOOK);
        }
        self.ended()
    }

    /// As [`Node::wait_ended`], for async callers. It is cancel safe.
    pub async fn until_ended<F: Future>(
        &self,
        limit: Duration,
        sleep: fn(Duration) -> F,
    ) -> Option<ExitStatus> {
        let start = Instant::now();
        while self.is_running() && start.elapsed() < limit {
            // tidy: sleep: between two looks at another process, bounded
            sleep(LOOK).await;
        }
        self.ended()
    }

    /// Whether a process runs.
    pub fn is_running(&self) -> bool {
        self.reaped().child.is_some()
    }

    /// How the latest process has ended; `None` while it runs, and before the first start.
    pub fn ended(&self) -> Option<ExitStatus> {
        self.reaped().ended
    }

    /// The id of the process. Fails once another method has seen its end.
    pub fn pid(&self) -> io::Result<u32> {
        self.run().child.as_ref().map(Child::id).ok_or_else(|| self.error("is not running"))
    }

    /// Sends `kill -9` if a process runs, and does not wait for its end.
    pub fn kill(&self) -> io::Result<()> {
        self.run().child.as_mut().map_or(Ok(()), Child::kill)
    }

    /// Asks the node to leave, by SIGTERM. On Windows it closes the node's standard input, which must be piped.
    pub fn terminate(&self) -> io::Result<()> {
        // The lock keeps the process from being reaped, so no other process can get its id.
        match &mut self.run().child {
            None => Err(self.error("is not running")),
            Some(child) if cfg!(windows) => {
                child.stdin.take().map(drop).ok_or_else(|| self.error("has no input left to close"))
            }
            Some(child) => signal(child.id(), "TERM"),
        }
    }

    /// The log file, which has the standard error of all starts.
    pub fn log(&self) -> &Path {
        &self.log
    }

    /// The last lines of the log.
    pub fn log_tail(&self) -> String {
        let bytes = fs::read(&self.log).unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let lines: Vec<_> = text.lines().collect();
        lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n")
    }

    fn run(&self) -> MutexGuard<'_, Run> {
        self.run.lock().expect("no holder panics")
    }

    /// The latest start, after a check whether its process has ended.
    fn reaped(&self) -> MutexGuard<'_, Run> {
        let mut run = self.run();
        if let Some(Ok(Some(status))) = run.child.as_mut().map(Child::try_wait) {
            (run.child, run.ended) = (None, Some(status));
        }
        run
    }

    fn error(&self, problem: &str) -> io::Error {
        io::Error::other(format!("{} {problem}", self.name))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _may_have_ended = self.kill();
        self.wait_ended(DROP_LIMIT);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::sh;

    #[test]
    fn a_node_restarts_and_a_failed_start_shows_the_log_of_all_starts() {
        const LIMIT: Duration = Duration::from_secs(60);
        let log = std::env::temp_dir().join(format!("millet-process-{}.log", std::process::id()));
        let node = Node::new("n1", log.clone());
        let mut waits = sh(&format!("echo first >&2; echo '{READY_MARK}'; exec cat"));
        node.start(waits.stdin(Stdio::piped()), |_| ()).unwrap();
        node.wait_ready(LIMIT).unwrap();
        assert_eq!(node.start(&mut waits, |_| ()).unwrap_err().to_string(), "n1 is running already");
        node.terminate().unwrap();
        assert_eq!(node.wait_ended(LIMIT).unwrap().code(), None);

        node.start(&mut sh("echo second >&2; exit 3"), |_| ()).unwrap();
        let failed = node.wait_ready(LIMIT).unwrap_err().to_string();
        assert_eq!(failed, "n1 ended (exit status: 3) before it was ready; its log:\nfirst\nsecond");

        node.start(sh("exec cat").stdin(Stdio::piped()), |_| ()).unwrap();
        assert!(node.wait_ready(LOOK).unwrap_err().to_string().starts_with("n1 is not ready after"));
        let folder = format!("/proc/{}", node.pid().unwrap());
        drop(node);
        assert!(!Path::new(&folder).exists());
        fs::remove_file(log).unwrap();
    }
}
