//! Real processes under every fault a machine can make: `run` drives a cluster of three metadata members
//! and three workers, its clients and its faults, and judges what came of it; `node` is one such process.
//!
//! Start it with `cargo xtask torture --seconds 60`. `bank`, `bad-deploy`, `tasks` and `disaster` are the
//! drivers of the commands with these names.

mod bad_deploy;
mod bank;
mod cluster;
mod disaster;
mod host;
mod kit;
mod live;
mod nemesis;
mod net;
mod node;
mod operator;
mod probe;
mod report;
mod run;
mod spec;
mod tasks;
mod traffic;
mod watch;

use std::path::PathBuf;

use clap::{Parser, Subcommand};
// The kit's stand-ins import these from their crate's root.
use live::stand_ins::{game, stand_in};

#[derive(Parser)]
#[command(name = "millet-torture", version, about)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Runs a cluster under faults and judges it.
    Run(run::Options),
    /// Runs transfers, sends, repeated requests and audits while each node is killed and paused in turn.
    Bank(bank::Options),
    /// Rolls out a build that doubles a reward, rolls it back, and repairs the wallets by the runbook.
    BadDeploy(bad_deploy::Options),
    /// Runs stored tasks that move money, through a rolling deploy and kills.
    Tasks(tasks::Options),
    /// Archives a bank under kills, deletes all disks, and restores many moments.
    Disaster(disaster::Options),
    /// Runs a whole game on the kit, with PostgreSQL and TLS, under faults.
    Live(live::Options),
    /// Runs one node of such a cluster; the driver starts these.
    Node {
        /// The file that describes it.
        #[arg(long)]
        spec: PathBuf,
    },
}

fn main() -> anyhow::Result<()> {
    let cli = Cli::parse();
    let default = match &cli.command {
        Command::Run(run::Options { json: true, .. })
        | Command::Bank(bank::Options { json: true, .. })
        | Command::Live(live::Options { json: true, .. })
        | Command::Tasks(tasks::Options { json: true, .. })
        | Command::Disaster(disaster::Options { json: true, .. })
        | Command::BadDeploy(bad_deploy::Options { json: true, .. }) => "error",
        Command::Node { .. } => "info,openraft=error",
        _ => "warn,millet_torture=info",
    };
    tracing_subscriber::fmt()
        .with_env_filter(
            tracing_subscriber::EnvFilter::try_from_env("MILLET_LOG").unwrap_or_else(|_| default.into()),
        )
        .with_writer(std::io::stderr)
        .with_ansi(false)
        .init();
    match cli.command {
        Command::Node { spec } => node::run(&spec),
        Command::Run(options) => {
            let room = host::room::enter(!options.unprivileged)?;
            drive(run::run(options, room))
        }
        Command::Bank(options) => drive(bank::run(options)),
        Command::Live(options) => drive(live::run(options)),
        Command::BadDeploy(options) => drive(bad_deploy::run(options)),
        Command::Tasks(options) => drive(tasks::run(options)),
        Command::Disaster(options) => drive(disaster::run(options)),
    }
}

/// Runs a driver, and exits with its code.
fn drive(driver: impl Future<Output = anyhow::Result<i32>>) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let code = runtime.block_on(driver)?;
    runtime.shutdown_timeout(std::time::Duration::from_secs(2));
    std::process::exit(code)
}
