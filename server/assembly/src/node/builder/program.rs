//! A ready `main` for a program that is a node: its commands, its log and its exit code.

use std::{
    error::Error,
    io::{self, Write as _},
    process::ExitCode,
};

use millet_world::config::Config;

use super::NodeBuilder;

const USAGE: &str = "Commands:
  [node] [--init]  runs a node as the variables MILLET_… say, until Ctrl-C; --init forms its cluster
  manifest         prints what this build stores and serves
  check            checks this build against a running cluster; see check --help";

impl NodeBuilder {
    /// The whole `main` of a program that is a node. It runs the command that the program's arguments name:
    ///
    /// - none, or `node`: starts the log (feature `logs`) and [runs](Self::run) the node. `--init` is
    ///   [`init`](Self::init). Settings come from the variables `MILLET_…`, unless the builder was given some.
    /// - `manifest`: prints the [manifest](Self::manifest).
    /// - `check`: checks this build against a running cluster, with the flags and exit codes of `check_command`.
    ///
    /// An error is printed, and gives the exit code 1. Unknown arguments give 2.
    ///
    /// # Panics
    /// Inside a tokio runtime: leave out `#[tokio::main]`.
    #[must_use = "return it from `main`"]
    pub fn main(self) -> ExitCode {
        let args: Vec<_> =
            std::env::args_os().skip(1).map(|arg| arg.to_string_lossy().into_owned()).collect();
        self.run_command(&args).unwrap_or_else(|error| {
            let mut text = error.to_string();
            let mut next = error.source();
            while let Some(cause) = next {
                if !text.contains(&cause.to_string()) {
                    text = format!("{text}: {cause}");
                }
                next = cause.source();
            }
            fail(&text, 1)
        })
    }

    fn run_command(self, args: &[String]) -> Result<ExitCode, Box<dyn Error>> {
        let runtime = super::pool("millet-main", 1)?;
        let _entered = runtime.enter();
        let words: Vec<_> = args.iter().map(String::as_str).collect();
        match words[..] {
            [] | ["node"] => runtime.block_on(self.run_node(false))?,
            ["--init"] | ["node", "--init"] | ["--init", "node"] => runtime.block_on(self.run_node(true))?,
            ["manifest"] => writeln!(io::stdout(), "{}", self.manifest()?.to_json())?,
            #[cfg(feature = "cluster")]
            ["check", ..] => return Ok(runtime.block_on(self.check_command(args[1..].to_vec()))),
            #[cfg(not(feature = "cluster"))]
            ["check", ..] => return Ok(fail("`check` needs the feature `cluster`", 2)),
            [.., "--help" | "-h"] => writeln!(io::stdout(), "{USAGE}")?,
            _ => return Ok(fail(&format!("unknown arguments {words:?}\n{USAGE}"), 2)),
        }
        Ok(ExitCode::SUCCESS)
    }

    async fn run_node(mut self, has_init_flag: bool) -> Result<(), Box<dyn Error>> {
        if !self.has_config {
            self.config = Config::from_env()?;
        }
        #[cfg(feature = "logs")]
        crate::logs::start(&self.config).serve(&millet_world::World::here());
        let is_founder = has_init_flag || self.init == Some(true);
        self.init(is_founder).run().await?;
        Ok(())
    }
}

fn fail(why: &str, code: u8) -> ExitCode {
    // A closed pipe must not change the exit code.
    let _written = writeln!(io::stderr(), "error: {why}");
    code.into()
}
