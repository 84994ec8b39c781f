//! What the tests of `milletctl` share: running it as a process, a grain to call, and (in `fake`) an admin
//! listener with canned answers.

pub mod canned;
pub mod fake;
mod fake_clients;
mod fake_data;
mod fake_history;
mod fake_inboxes;
mod fake_indexes;
mod fake_jobs;
mod fake_reminders;
mod fake_tasks;
pub mod purse;
pub mod typed;
pub mod typed_projects;

use std::{path::Path, process::Output};

use tokio::process::Command;

/// The program, with nothing of the environment that it would take up: configuration from `home` alone.
pub fn program(home: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_milletctl"));
    for name in [
        "MILLET_ADMIN",
        "MILLET_ENDPOINT",
        "MILLET_CONTEXT",
        "MILLET_CA_FILE",
        "MILLET_TOKEN_FILE",
        "MILLET_TOKEN",
        "NO_COLOR",
        "HOME",
    ] {
        command.env_remove(name);
    }
    command.env("XDG_CONFIG_HOME", home).stdin(std::process::Stdio::null()).kill_on_drop(true);
    command
}

/// Runs it to its end.
pub async fn ctl(args: &[&str]) -> Output {
    let nowhere = tempfile::tempdir().expect("a folder");
    program(nowhere.path()).args(args).output().await.expect("it runs")
}

/// The exit code and the three lines of an error.
pub fn refused(output: &Output) -> (Option<i32>, [String; 3]) {
    assert!(output.stdout.is_empty(), "an error prints no result: {output:?}");
    let text = String::from_utf8(output.stderr.clone()).expect("text");
    let lines: Vec<String> = text.lines().map(str::to_owned).collect();
    (output.status.code(), lines.try_into().unwrap_or_else(|l| panic!("three lines, not {l:?}")))
}

/// An address that nobody listens on. On 127.0.0.1, another test's node could get its port.
pub fn closed() -> String {
    millet_testkit::free_addresses(1).remove(0)
}
