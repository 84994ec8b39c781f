//! Runs commands, and writes down what was typed and what was said.

use std::{
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
};

use anyhow::{Context, Result, ensure};
use millet_process::{Process, piped};
use serde_json::Value;

use super::cluster::Cluster;

/// One program, with the cluster's addresses in its environment.
pub struct Tool {
    name: &'static str,
    path: PathBuf,
    /// Shown as `/backups`: no path of this machine is in the page.
    dir: String,
    env: Vec<(&'static str, String)>,
}

impl Tool {
    /// `milletctl`, with the cluster's addresses in its environment.
    pub fn new(bin: &Path, dir: &Path, cluster: &Cluster) -> Self {
        let env = vec![
            ("MILLET_ADMIN", cluster.layout.admins.join(",")),
            ("MILLET_ENDPOINT", cluster.layout.apis.join(",")),
        ];
        Self { env, ..Self::other("milletctl", bin, dir) }
    }

    /// Another of the built programs, with no added environment.
    pub fn other(name: &'static str, bin: &Path, dir: &Path) -> Self {
        Self { name, path: bin.join(name), dir: dir.display().to_string(), env: Vec::new() }
    }

    fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(&self.path);
        // Whatever contexts this machine has are not the page's.
        command
            .args(args)
            .envs(self.env.iter().cloned())
            .env("XDG_CONFIG_HOME", &self.dir)
            .stdin(Stdio::null());
        command
    }

    fn line(&self, args: &[&str]) -> String {
        let quoted = |arg: &&str| match arg.contains(['{', ' ', '"']) {
            true => format!("'{arg}'"),
            false => (*arg).to_owned(),
        };
        let args: Vec<_> = args.iter().map(quoted).collect();
        format!("{} {}", self.name, args.join(" ")).replace(&self.dir, "/backups")
    }

    fn said(&self, output: &Output) -> String {
        let text = [&*output.stdout, &*output.stderr].map(String::from_utf8_lossy).concat();
        text.replace(&self.dir, "/backups")
    }

    /// Runs it; what it printed.
    pub fn text(&self, args: &[&str]) -> Result<String> {
        let output = self.command(args).output().with_context(|| self.line(args))?;
        Ok(self.said(&output))
    }

    /// Runs it, and fails if it does.
    pub fn quiet(&self, args: &[&str]) -> Result<String> {
        let output = self.command(args).output().with_context(|| self.line(args))?;
        let said = self.said(&output);
        ensure!(output.status.success(), "{} failed ({}):\n{said}", self.line(args), output.status);
        Ok(said)
    }

    /// Runs it with `-o json`.
    pub fn json(&self, args: &[&str]) -> Result<Value> {
        let output = self.command(args).args(["-o", "json"]).output().with_context(|| self.line(args))?;
        ensure!(output.status.success(), "{}:\n{}", self.line(args), self.said(&output));
        serde_json::from_slice(&output.stdout).with_context(|| self.line(args))
    }

    /// Begins something that takes a while.
    pub fn begin(&self, args: &[&str]) -> Result<Process> {
        Ok(Process::start(piped(&mut self.command(args)))?)
    }
}

/// The transcript as it grows.
pub struct Page(String);

const INTRODUCTION: &str = "# First hour

A transcript: real processes of the [realm](../../samples/realm) on one machine, made and checked by `cargo xtask first-hour`. Ports, times and figures are those of one run.
";

impl Page {
    pub fn new() -> Self {
        Self(INTRODUCTION.into())
    }
    pub fn heading(&mut self, text: &str) {
        println!("first hour: {text}");
        self.0.push_str(&format!("\n## {text}\n"));
    }
    pub fn text(&mut self, text: &str) {
        self.0.push_str(&format!("\n{text}\n"));
    }

    /// Runs a command and shows it. It must succeed, whatever it says.
    pub fn run(&mut self, tool: &Tool, args: &[&str]) -> Result<String> {
        let said = tool.quiet(args)?;
        self.show(&tool.line(args), &said);
        Ok(said)
    }

    /// Waits for a command that was begun with these words, and shows it. It must succeed.
    pub fn ended(&mut self, tool: &Tool, args: &[&str], mut begun: Process) -> Result<String> {
        begun.finish()?;
        let said = begun.output().concat();
        self.show(&tool.line(args), &said);
        Ok(said)
    }

    fn show(&mut self, line: &str, said: &str) {
        let said: Vec<_> = said.lines().map(str::trim_end).collect();
        self.0.push_str(&format!("\n```\n$ {line}\n{}\n```\n", said.join("\n").trim_end()));
    }

    pub fn finish(self) -> String {
        self.0
    }
}

/// What was typed, without what differs from run to run: which node, which port, which member.
pub fn commands(page: &str) -> Vec<String> {
    page.lines().filter_map(|line| line.strip_prefix("$ ")).map(stable).collect()
}

fn stable(line: &str) -> String {
    let word = |word: &str| {
        let digits = word.trim_start_matches('n');
        match () {
            () if word.starts_with("127.0.0.1:") => "HOST:PORT".to_owned(),
            () if !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit()) => "N".to_owned(),
            () => word.to_owned(),
        }
    };
    line.split(' ').map(word).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_of_two_runs_show_the_same_commands() {
        let one =
            "# x\n```\n$ milletctl node drain n1\nn1 9 s\n```\n$ milletctl meta replace 3 127.0.0.1:4711\n";
        let two = "# y\n```\n$ milletctl node drain n3\n```\n$ milletctl meta replace 2 127.0.0.1:4712\n";
        assert_eq!(commands(one), commands(two));
        assert_ne!(
            commands(one),
            commands("$ milletctl node evict n1\n$ milletctl meta replace 3 127.0.0.1:4711\n")
        );
    }
}
