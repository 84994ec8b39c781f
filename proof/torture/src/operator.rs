//! The operator's shell: it runs the runbook's commands as the page has them, and writes down what they print.

use std::{
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;
use tokio::{process::Command, time::timeout};

use crate::cluster::{Cluster, MEMBERS};

/// Of one block of commands. The longest waits for the job.
const BLOCK_LIMIT: Duration = Duration::from_secs(1_200);
const RULE_OFF: &str = "MILLET_RULE_OFF";

/// A shell with `milletctl`, which reaches one cluster.
pub struct Operator {
    dir: PathBuf,
    env: Vec<(&'static str, String)>,
    is_quiet: bool,
}

impl Operator {
    /// Works in `dir`, with the `milletctl` beside this program.
    pub fn new(cluster: &Cluster, dir: &Path, is_quiet: bool) -> Result<Self> {
        let tools = std::env::current_exe()?.with_file_name("");
        ensure!(tools.join("milletctl").exists(), "milletctl is not built; start the run with `cargo xtask`");
        let mut env = vec![
            ("PATH", format!("{}:{}", tools.display(), std::env::var("PATH")?)),
            ("MILLET_ADMIN", Vec::from_iter(MEMBERS.map(|i| cluster.node(i).admin())).join(",")),
            ("MILLET_ENDPOINT", cluster.apis.join(",")),
            ("XDG_CONFIG_HOME", dir.display().to_string()),
        ];
        // Some controls are in `milletctl` itself.
        env.extend(std::env::var(RULE_OFF).map(|rule| (RULE_OFF, rule)));
        Ok(Self { dir: dir.into(), env, is_quiet })
    }

    /// Adds to its environment.
    pub fn with_variables(mut self, variables: impl Iterator<Item = (&'static str, String)>) -> Self {
        self.env.extend(variables);
        self
    }

    /// A program in its folder and environment. It sees none of this machine's clusters or tokens.
    pub fn command(&self, program: &str) -> std::process::Command {
        let mut command = std::process::Command::new(program);
        command.env_clear().envs(self.env.clone()).current_dir(&self.dir).stdin(Stdio::null());
        command
    }

    /// Runs every `sh` block of a runbook. The first must set these variables, and is replaced by these values.
    pub async fn follow_runbook(&self, runbook: &str, values: &[(&str, u64)]) -> Result<()> {
        let page = fs::read_to_string(runbook).with_context(|| format!("reading {runbook}"))?;
        let mut blocks = page.split("```sh\n").skip(1).filter_map(|rest| Some(rest.split_once("```")?.0));
        let names = blocks.next().unwrap_or_default().lines().map(|line| line.split('=').next());
        ensure!(names.eq(values.iter().map(|(name, _)| Some(*name))), "{runbook} must first set {values:?}");
        let settings = String::from_iter(values.iter().map(|(name, value)| format!("{name}={value}\n")));
        let mut transcript = File::create(self.dir.join("runbook.txt"))?;
        for block in blocks {
            let printed = self.run(&format!("{settings}{block}")).await?;
            writeln!(transcript, "{block}{printed}")?;
            if !self.is_quiet {
                println!("{block}{printed}");
            }
        }
        Ok(())
    }

    /// Runs a script until a command fails, and returns its output.
    pub async fn run(&self, script: &str) -> Result<String> {
        let mut shell = Command::from(self.command("sh"));
        shell.args(["-euc", script]).stdout(Stdio::piped()).stderr(Stdio::piped());
        let child = shell.process_group(0).spawn()?;
        let mut group = Group(child.id().and_then(|id| Pid::from_raw(id.cast_signed())));
        let output = timeout(BLOCK_LIMIT, child.wait_with_output()).await;
        let output = output.with_context(|| format!("waiting for\n{script}"))??;
        group.0 = None;
        let [out, err] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
        ensure!(output.status.success(), "{script}\nhas failed ({}):\n{out}{err}", output.status);
        Ok(out.into())
    }

    /// The answer of a `milletctl` command.
    pub async fn ask(&self, words: &str) -> Result<Value> {
        Ok(serde_json::from_str(&self.run(&format!("milletctl -o json {words}")).await?)?)
    }
}

/// Ends a shell and its commands if the run ends first: `job wait` would outlast the cluster.
struct Group(Option<Pid>);

impl Drop for Group {
    fn drop(&mut self) {
        let _may_have_ended = self.0.map(|pid| kill_process_group(pid, Signal::KILL));
    }
}
