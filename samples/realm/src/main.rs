//! A game realm on Millet: heroes, guilds, leaderboards and a game master, on a cluster of node
//! processes that survives the loss of any of them.

mod demo;
mod game;
mod gm;
mod node;
mod noticed;
mod org;
mod pb;
mod player;
mod post;
mod rank;

use std::{ffi::OsString, process::ExitCode};

use clap::{Parser, Subcommand};
#[cfg(feature = "full")]
use {
    demo::cluster::Cluster,
    millet_players::{idle, logins, play},
};

/// The realm.
#[derive(Parser)]
#[command(version, about, args_conflicts_with_subcommands = true)]
struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    demo: demo::Options,
}

#[derive(Subcommand)]
enum Command {
    /// Starts nodes, drives bots, takes a node away and checks what became of every deed (the default).
    Demo(demo::Options),
    /// Drives the demo's bots against a cluster that runs already, and checks the accounts.
    Bots(demo::visit::Options),
    /// Connects players to three nodes, kills each node, replaces all in a deploy, and checks every message.
    #[cfg(feature = "full")]
    Players(play::Options),
    /// Measures a gateway's memory for idle sessions, then kills it and checks who resumes and who has left.
    #[cfg(feature = "full")]
    Idle(idle::Options),
    /// Lets logins of one user race on two gateways, and checks that exactly one session stays.
    #[cfg(feature = "full")]
    Logins(logins::Options),
    /// Says how to get the commands that this build leaves out.
    #[cfg(not(feature = "full"))]
    #[command(hide = true, aliases = ["idle", "logins"])]
    Players {
        #[arg(allow_hyphen_values = true)]
        _flags: Vec<String>,
    },
    /// Runs one node; the demo starts these.
    Node(node::Options),
    /// Says what this build would break in a running cluster.
    Check {
        /// Where the cluster is, as for `milletctl`.
        #[arg(allow_hyphen_values = true)]
        flags: Vec<String>,
    },
    /// Runs a command as `millet run -- command` does: closes the session of a node that crashes.
    Run {
        /// The command and its arguments.
        #[arg(last = true, required = true)]
        command: Vec<OsString>,
    },
}

fn main() -> anyhow::Result<ExitCode> {
    millet_allocator::start()?;
    let cli = Cli::parse();
    // A node that reads settings logs as they say, once it has read them.
    if !matches!(&cli.command, Some(Command::Node(node)) if node.reads_settings()) {
        tracing_subscriber::fmt()
            .with_env_filter(
                tracing_subscriber::EnvFilter::try_from_default_env()
                    .unwrap_or_else(|_| "info,openraft=error".into()),
            )
            .with_writer(std::io::stderr)
            .with_ansi(false)
            .init();
    }
    match cli.command.unwrap_or(Command::Demo(cli.demo)) {
        Command::Demo(options) => std::process::exit(runtime()?.block_on(demo::run(options))?),
        Command::Bots(options) => std::process::exit(runtime()?.block_on(demo::visit::run(options))?),
        #[cfg(feature = "full")]
        Command::Players(options) => std::process::exit(runtime()?.block_on(play::run::<Cluster>(options))?),
        #[cfg(feature = "full")]
        Command::Idle(options) => std::process::exit(runtime()?.block_on(idle::run::<Cluster>(options))?),
        #[cfg(feature = "full")]
        Command::Logins(options) => std::process::exit(runtime()?.block_on(logins::run::<Cluster>(options))?),
        #[cfg(not(feature = "full"))]
        Command::Players { .. } => anyhow::bail!(
            "this build leaves out players, idle and logins; write `cargo run --profile demo` for `cargo demo`"
        ),
        Command::Node(options) => runtime()?.block_on(node::run(options)).map(|()| ExitCode::SUCCESS),
        Command::Check { flags } => runtime()?.block_on(node::check(flags)),
        Command::Run { command } => std::process::exit(launch(&command)),
    }
}

fn runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread().enable_all().build()
}

fn launch(command: &[OsString]) -> i32 {
    let code = millet::launcher::run(command).unwrap_or_else(|e| {
        eprintln!("error: {e}");
        e.code()
    });
    code.into()
}

/// The machine's boot clock: the same for every process of the demo.
fn boot_ns() -> u64 {
    millet::world::os::boottime_ns()
}
