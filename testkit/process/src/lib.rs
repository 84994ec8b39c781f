//! How tests and tools start other programs: [`said`] runs one to its end, and a [`Process`] runs beside the caller.
//! Clusters on this machine get their ports and folders from a [`Layout`], and a [`Node`] runs each of their processes.
//! It has no dependencies, so that `cargo xtask` builds in seconds.

mod layout;
mod node;
mod pipe;

use std::{
    io::{self, Write as _},
    process::{Child, Command, ExitStatus, Stdio},
    time::{Duration, Instant},
};

pub use layout::{Layout, free_ports};
pub use node::Node;
use pipe::Pipe;

/// Between two looks at whether a process has ended.
const LOOK: Duration = Duration::from_millis(2);

/// Runs a command to its end and returns its standard output. If it fails, the error has all that it printed.
pub fn said(command: &mut Command) -> io::Result<String> {
    fed(command, "")
}

/// As [`said`], with text on its standard input.
pub fn fed(command: &mut Command, input: &str) -> io::Result<String> {
    let mut process = Process::start(piped(command).stdin(Stdio::piped()))?;
    let written = process.write(input);
    // A process that did not read has the better reason.
    process.finish().and_then(|out| written.map(|()| out))
}

/// Runs a command that prints where the caller does, and says whether it succeeded.
pub fn succeeds(command: &mut Command) -> io::Result<bool> {
    Ok(Process::start(command)?.child.wait()?.success())
}

/// Sends a signal by its name, such as `STOP`. It uses the shell's `kill`, because slim images have no such program.
pub fn signal(pid: u32, name: &str) -> io::Result<()> {
    said(Command::new("sh").args(["-c", r#"kill -s "$0" "$1""#, name, &pid.to_string()])).map(drop)
}

/// Pipes both outputs of a command, and gives it no input.
pub fn piped(command: &mut Command) -> &mut Command {
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped())
}

/// A running program. It is killed when this is dropped.
///
/// Outputs that the command pipes are read all the time, so the program never waits for a full pipe.
pub struct Process {
    child: Child,
    /// Program and arguments, for errors.
    name: String,
    out: Pipe,
    err: Pipe,
}

impl Process {
    /// Starts the command with the streams that it has set.
    pub fn start(command: &mut Command) -> io::Result<Self> {
        let words = [command.get_program()].into_iter().chain(command.get_args());
        let name = words.map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ");
        let mut child =
            command.spawn().map_err(|e| io::Error::new(e.kind(), format!("cannot run {name}: {e}")))?;
        let (out, err) = (Pipe::read(child.stdout.take()), Pipe::read(child.stderr.take()));
        Ok(Self { child, name, out, err })
    }

    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Writes to its standard input, which must be piped.
    pub fn write(&mut self, text: &str) -> io::Result<()> {
        self.child.stdin.as_mut().ok_or(io::ErrorKind::BrokenPipe)?.write_all(text.as_bytes())
    }

    /// The lines of its standard output that no earlier call has returned. Waits for each, until the output is closed.
    pub fn lines(&mut self) -> impl Iterator<Item = String> {
        std::iter::from_fn(|| self.line_within(Duration::MAX))
    }

    /// The next of its [`lines`](Process::lines). `None`: its output is closed, or none came within `limit`.
    pub fn line_within(&mut self, limit: Duration) -> Option<String> {
        self.out.next_line(limit)
    }

    /// Its standard output and its standard error, once both are closed.
    pub fn output(&self) -> [String; 2] {
        self.output_within(Duration::MAX)
    }

    /// As [`Process::output`], but of an output that is still open after `limit`, what it has by then.
    pub fn output_within(&self, limit: Duration) -> [String; 2] {
        [&self.out, &self.err].map(|pipe| pipe.all(limit))
    }

    /// How it has ended; `None` while it runs.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("only this value waits for the process")
    }

    /// Waits for its end. `None`: it still runs after `limit`.
    pub fn wait(&mut self, limit: Duration) -> Option<ExitStatus> {
        let start = Instant::now();
        while self.ended().is_none() && start.elapsed() < limit {
            // tidy: sleep: between two looks at another process, bounded
            std::thread::sleep(LOOK);
        }
        self.ended()
    }

    /// Closes its input, waits for its end and returns its standard output. If it fails, the error has all that it printed.
    pub fn finish(&mut self) -> io::Result<String> {
        let status = self.child.wait()?;
        let [out, err] = self.output();
        if status.success() {
            return Ok(out);
        }
        let printed = [out.trim(), err.trim()].join("\n");
        Err(io::Error::other(format!("{} ({status}): {}", self.name, printed.trim())))
    }

    /// As [`Process::finish`], with an error if it still runs after `limit`.
    pub fn finish_within(mut self, limit: Duration) -> io::Result<String> {
        let late = format!("{}: not done after {limit:?}", self.name);
        self.wait(limit).ok_or_else(|| io::Error::new(io::ErrorKind::TimedOut, late))?;
        self.finish()
    }

    /// `kill -9`, and waits for its end.
    pub fn kill(&mut self) {
        let _may_have_ended = self.child.kill().and_then(|()| self.child.wait());
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(crate) fn sh(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        command
    }

    #[test]
    fn a_failure_tells_the_command_and_both_outputs() {
        assert_eq!(said(&mut sh("printf out; echo err >&2")).unwrap(), "out");
        let failed = said(&mut sh("echo $((6 * 7)); echo $((7 * 7)) >&2; exit 3")).unwrap_err().to_string();
        assert!(failed.starts_with("sh -c ") && failed.ends_with("(exit status: 3): 42\n49"), "{failed}");
        let missing = said(&mut Command::new("/no/such/program")).unwrap_err();
        assert!(missing.to_string().starts_with("cannot run /no/such/program"), "{missing}");
        assert!(!succeeds(&mut sh("exit 1")).unwrap());
    }

    #[test]
    fn more_than_a_pipe_holds_goes_in_and_out() {
        let text = "ä line\n".repeat(100_000);
        assert!(fed(&mut Command::new("cat"), &text).unwrap() == text);
    }

    #[test]
    fn lines_come_once_and_a_dropped_process_is_gone() {
        let mut cat = Process::start(piped(&mut Command::new("cat")).stdin(Stdio::piped())).unwrap();
        cat.write("one\ntwo\n").unwrap();
        assert_eq!(cat.lines().next().unwrap(), "one");
        assert_eq!(cat.lines().next().unwrap(), "two");
        assert_eq!(cat.line_within(LOOK), None);
        assert_eq!(cat.wait(LOOK), None);
        let folder = format!("/proc/{}", cat.pid());
        assert_eq!(cat.finish_within(LOOK).unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert!(!std::path::Path::new(&folder).exists());
    }
}
