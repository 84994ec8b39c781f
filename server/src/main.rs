//! The `millet` binary: a node that is a member of the metadata store and hosts no grains, and the tools to
//! make a cluster of such nodes, or a new one of what is left of an old one.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, reason = "only the World touches the outside"))]

mod export;
mod metered;
mod offline;

use std::{ffi::OsString, path::PathBuf, process::ExitCode};

use anyhow::Context;
use clap::{Parser, Subcommand};
use millet::{
    Node,
    config::Config,
    core::Address,
    logs::{self, Logging},
    node::{ensure_cluster, init_cluster},
    security::Security,
    world::{
        World,
        signals::{Ending, Endings},
    },
};

#[derive(Parser)]
#[command(name = "millet", version, about = "Millet: a metadata node, and tools to make a cluster")]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Runs a metadata-only node until SIGTERM; with a command behind `--`, runs that as the launcher of a
    /// node, whose session it closes at once should the node crash.
    Run {
        /// A TOML file; the environment (MILLET_SECTION_KEY) overrides it.
        #[arg(long, conflicts_with = "command")]
        config: Option<PathBuf>,
        /// The node to launch, and its arguments.
        #[arg(last = true)]
        command: Vec<OsString>,
    },
    /// Makes a cluster of fresh members, once. The same list again is harmless.
    Init {
        /// Every member's peer address, host:port, as the members themselves are told.
        #[arg(long, value_delimiter = ',', required = true, value_parser = address)]
        members: Vec<String>,
        /// The settings of a node, whose certificate the members want to see; the environment overrides it.
        #[arg(long)]
        config: Option<PathBuf>,
        /// For programs that install: waits for the members, and is content with any cluster that one of
        /// them already serves, whoever its members are by now.
        #[arg(long)]
        ensure: bool,
    },
    /// Backups and recovery, on files: `milletctl meta` has what works on a cluster that runs.
    #[command(subcommand)]
    Meta(offline::Meta),
    /// Writes the grains of a backup or an archive as JSON Lines, for `milletctl data import`. No cluster and no grain runs.
    Export(export::Export),
    /// Prints every setting with its default and reason; with a file: the settings in force.
    Config {
        /// A TOML file.
        #[arg(long)]
        config: Option<PathBuf>,
    },
}

/// Exit codes: 0 done, 1 refused or failed, 2 nothing ran (nobody reached, wrong arguments), 128 and the signal that
/// ended it.
fn main() -> ExitCode {
    // A node logs as its settings say. Other commands print errors to standard error.
    let command = Args::parse().command;
    let settings = match &command {
        Command::Run { config, command } if command.is_empty() => load(config.clone()).ok(),
        _ => load(None).ok(),
    };
    let logging = logs::start(&settings.unwrap_or_default());
    if let Err(error) = millet_allocator::start() {
        tracing::warn!(%error, "cannot start the thread that returns freed memory to the system");
    }
    let (done, code) = match command {
        Command::Run { config, command } if command.is_empty() => (block_on(run(config, logging)), 1),
        Command::Run { command, .. } => return launch(&command),
        Command::Init { members, config, ensure } => (block_on_or_end(init(members, config, ensure)), 2),
        Command::Meta(command) => (block_on_or_end(offline::run(command)), 1),
        Command::Export(export) => (block_on_or_end(export.run()), 1),
        Command::Config { config: None } => {
            print!("{}", reference());
            (Ok(()), 1)
        }
        Command::Config { config } => {
            Config::strays().iter().for_each(|stray| eprintln!("warning: {stray}"));
            (load(config).map(|config| print!("{}", config.to_toml())), 1)
        }
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => {
            eprintln!("error: {e:#}");
            e.downcast_ref::<Ended>().map_or(code, |Ended(signal)| signal.exit_code()).into()
        }
    }
}

/// Exit codes: the command's, or 128 and the signal that ended it; 125 to 127 if it was not run.
fn launch(command: &[OsString]) -> ExitCode {
    match millet::launcher::run(command) {
        Ok(code) => code.into(),
        Err(e) => {
            eprintln!("error: {e}");
            e.code().into()
        }
    }
}

/// A member's address, as it is dialled.
fn address(text: &str) -> Result<String, String> {
    let text = text.trim();
    Address::parse(text).map(|_| text.to_owned()).map_err(|e| e.to_string())
}

fn block_on(work: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    tokio::runtime::Builder::new_multi_thread().enable_all().build()?.block_on(work)
}

/// As [`block_on`], until a signal comes. A container's first process gets only the signals that it handles.
fn block_on_or_end(work: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    block_on(async {
        let mut endings = Endings::new().context("listening for signals")?;
        tokio::select! {
            done = work => done,
            signal = endings.next() => Err(Ended(signal).into()),
        }
    })
}

/// What was asked for may not be done.
#[derive(Debug, thiserror::Error)]
#[error("ended by {0}")]
struct Ended(Ending);

async fn init(members: Vec<String>, config: Option<PathBuf>, ensure: bool) -> anyhow::Result<()> {
    let world = Security::dialler(World::here(), &load(config)?.security)?;
    let made =
        if ensure { ensure_cluster(&world, &members).await } else { init_cluster(&world, &members).await };
    let cluster = made.map_err(anyhow::Error::msg)?;
    println!("{cluster}");
    Ok(())
}

fn load(path: Option<PathBuf>) -> anyhow::Result<Config> {
    match path {
        Some(path) => Config::load(path).context("settings refused"),
        None => Config::from_env().context("settings refused"),
    }
}

async fn run(path: Option<PathBuf>, logging: Logging) -> anyhow::Result<()> {
    logging.serve(&World::here());
    let mut config = load(path)?;
    config.node.roles = vec!["meta".into()];
    let departure = Node::builder().config(config).run().await?;
    tracing::info!(?departure, "left");
    Ok(())
}

fn reference() -> String {
    let mut text = String::new();
    let mut section = "";
    for key in Config::reference() {
        if section != key.section {
            section = key.section;
            text.push_str(&format!("[{section}]\n"));
        }
        text.push_str(&format!("# {}\n{} = {}\n", key.doc, key.key, key.default));
    }
    text
}
