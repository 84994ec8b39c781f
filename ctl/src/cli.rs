//! The tree of commands, and which of them are reads. What each one does stands in the file of its noun.

use clap::{CommandFactory as _, Parser, Subcommand};

use crate::{
    archive, audit, bench, call, check, client, context, data, dev, doctor, events,
    exit::{EXITS, Trouble},
    global::Global,
    grain, history, inbox, index, job, lease, meta, node,
    output::Done,
    reminder, ring, room, sdk,
    session::Session,
    shell, status, store, stub, task, template, top, user, version,
};

/// For whoever is called at night and has never seen a cluster.
const FIRST: &str = "Where to begin:
  milletctl status                      is it well, and what to type next
  milletctl ring owner TYPE/KEY         who has a grain; `lease history TYPE/KEY`: since when, and why
  milletctl grain list --sort running   which grain blocks; `--sort mailbox`: which one is overrun
  milletctl events --follow             what happens
  milletctl ring plan --remove NODE     what a removal would move; `node drain NODE` does it
  milletctl meta replace ID HOST:PORT   a fresh member in the place of a lost one
  milletctl meta backup FILE            all that the members hold; `millet meta restore` reads it
Each command has its own --help.";

/// Sees and steers a Millet cluster, and calls its grains.
///
/// Addresses come from flags, then the environment, then a context (`milletctl context`), then the default.
/// Data goes to standard output, everything else to standard error.
#[derive(Parser)]
#[command(name = "milletctl", version, after_help = format!("{FIRST}\n\n{EXITS}"), disable_help_subcommand = true)]
pub struct Cli {
    #[command(flatten)]
    pub global: Global,
    #[command(subcommand)]
    pub command: Command,
}

/// The nouns.
#[derive(Subcommand)]
pub enum Command {
    /// The whole cluster on one screen, with what to look at next.
    Status,
    /// Nodes: who is there, labels, and taking one out of service.
    #[command(subcommand)]
    Node(node::Command),
    /// Grains: what is active, where, what it does; and calls.
    #[command(subcommand)]
    Grain(grain::Command),
    /// Users at the gateways: who is logged in, kicking one, and sending events.
    #[command(subcommand)]
    Client(client::Command),
    /// Accounts of the game kit: importing those of another system.
    #[command(subcommand)]
    User(user::Command),
    /// Rooms of users: which there are, and how many are in them.
    #[command(subcommand)]
    Room(room::Command),
    /// Reminders: which are set, which fail, and retrying or cancelling them.
    #[command(subcommand)]
    Reminder(reminder::Command),
    /// The messages of sends: which wait, which are parked; retrying and dropping them.
    #[command(subcommand)]
    Inbox(inbox::Command),
    /// Stored tasks: their steps, attempts and errors; retrying and cancelling them.
    #[command(subcommand)]
    Task(task::Command),
    /// Indexes: how far they are filled, queries and counts; refilling and dropping one.
    #[command(subcommand)]
    Index(index::Command),
    /// Jobs, which call one method on many grains, once each.
    #[command(subcommand)]
    Job(job::Command),
    /// The changes of grains: who made them, what a grain had, and the way back.
    #[command(subcommand)]
    History(history::Command),
    /// Stored data: which grains have some; export, import and erasure.
    #[command(subcommand)]
    Data(data::Command),
    /// The database that holds the state: its health, its owner, and moving there.
    #[command(subcommand)]
    Store(store::Command),
    /// Shards of sharded types: who holds them, and moving one.
    #[command(subcommand)]
    Stub(stub::Command),
    /// Leases: who holds how many, what one has gone through, and whether table and nodes agree.
    #[command(subcommand)]
    Lease(lease::Command),
    /// Placement: who a call goes to, and what a change would move.
    #[command(subcommand)]
    Ring(ring::Command),
    /// The members of the metadata store.
    #[command(subcommand)]
    Meta(meta::Command),
    /// The archive of the built-in store: writing it, and restoring any of its moments.
    #[command(subcommand)]
    Archive(archive::Command),
    /// What happened and happens: sessions, leases that moved, shards, leaders, members.
    Events(events::Events),
    /// The last writes that were asked of the node that answers.
    Audit,
    /// A live view: nodes and the busiest grains. `q` ends it.
    Top(top::Top),
    /// For monitoring: one line, and the exit code that Nagios expects.
    #[command(subcommand)]
    Check(check::Command),
    /// Looks at this machine: ports, clock, limits, disk, versions; and at the cluster's database.
    Doctor(doctor::Doctor),
    /// Bounded load, with percentiles.
    #[command(subcommand)]
    Bench(bench::Command),
    /// Names for the addresses of clusters.
    #[command(subcommand)]
    Context(context::Command),
    /// Completions for a shell, on standard output.
    Completion(shell::Completion),
    /// The manual page, on standard output.
    Man(shell::Man),
    /// A new project from a template.
    New(template::New),
    /// Runs a project on this machine, and rebuilds and restarts it at each save.
    Dev(dev::Dev),
    /// Typed routes and events for a client, from the grains' interfaces.
    #[command(subcommand)]
    Sdk(sdk::Command),
    /// The version of this tool, and of the node that answers.
    Version,
}

impl Command {
    /// Whether `--watch` may repeat it.
    pub fn is_repeatable(&self) -> bool {
        match self {
            Self::Status | Self::Audit | Self::Version | Self::Ring(_) | Self::Lease(_) | Self::Room(_) => {
                true
            }
            Self::Client(client) => client.is_read(),
            Self::Reminder(reminder) => reminder.is_read(),
            Self::Job(job) => job.is_read(),
            Self::History(history) => history.is_read(),
            Self::Inbox(inbox) => inbox.is_read(),
            Self::Task(task) => task.is_read(),
            Self::Index(index) => index.is_read(),
            Self::Data(data) => matches!(data, data::Command::List { .. }),
            Self::Store(store) => matches!(store, store::Command::Status),
            Self::Node(node) => node.is_read(),
            Self::Grain(grain) => grain.is_read(),
            Self::Stub(stub) => stub.is_read(),
            Self::Meta(meta) => meta.is_read(),
            Self::Archive(archive) => matches!(archive, archive::Command::Status(_)),
            Self::Check(_) | Self::Doctor(_) => true,
            Self::Events(_) | Self::Top(_) | Self::Bench(_) | Self::Context(_) | Self::User(_) => false,
            Self::Completion(_) | Self::Man(_) | Self::New(_) | Self::Dev(_) | Self::Sdk(_) => false,
        }
    }

    /// Whether it may change something in a cluster.
    pub fn is_write(&self) -> bool {
        match self {
            Self::Node(node) => !node.is_read(),
            Self::Grain(grain) => !grain.is_read(),
            Self::Client(client) => !client.is_read(),
            Self::Reminder(reminder) => !reminder.is_read(),
            Self::Job(job) => !job.is_read(),
            Self::History(history) => !history.is_read(),
            Self::Inbox(inbox) => !inbox.is_read(),
            Self::Task(task) => !task.is_read(),
            Self::Index(index) => !index.is_read(),
            Self::Stub(stub) => !stub.is_read(),
            Self::Meta(meta) => !meta.is_read(),
            Self::Data(data) => !matches!(
                data,
                data::Command::List { .. } | data::Command::Export(_) | data::Command::Refusals(_)
            ),
            Self::Store(store) => !matches!(store, store::Command::Status),
            _ => false,
        }
    }

    /// Whether it asks no node.
    pub fn is_local(&self) -> bool {
        matches!(
            self,
            Self::Context(_)
                | Self::Completion(_)
                | Self::Man(_)
                | Self::New(_)
                | Self::Dev(_)
                | Self::Sdk(_)
        ) || matches!(self, Self::Archive(archive) if !matches!(archive, archive::Command::Run(_)))
    }

    pub(crate) async fn run(&self, session: &Session, global: &Global) -> Result<Done, Trouble> {
        Ok(match self {
            Self::Status => status::run(session).await?.into(),
            Self::Node(node) => node::run(node, session).await?.into(),
            Self::Grain(grain::Command::Call(call)) => call::run(call, session).await?.into(),
            Self::Grain(grain) => grain::run(grain, session).await?.into(),
            Self::Client(client) => client::run(client, session).await?.into(),
            Self::User(user) => user::run(user, session).await?.into(),
            Self::Room(room) => room::run(room, session).await?.into(),
            Self::Reminder(reminder) => reminder::run(reminder, session).await?.into(),
            Self::Job(job) => job::run(job, session).await?.into(),
            Self::History(history) => history::run(history, session).await?.into(),
            Self::Inbox(inbox) => inbox::run(inbox, session).await?.into(),
            Self::Task(task) => task::run(task, session).await?.into(),
            Self::Index(index) => index::run(index, session).await?.into(),
            Self::Data(data) => data::run(data, session).await?,
            Self::Store(store) => store::run(store, session).await?.into(),
            Self::Stub(stub) => stub::run(stub, session).await?.into(),
            Self::Lease(lease) => lease::run(lease, session).await?.into(),
            Self::Ring(ring) => ring::run(ring, session).await?.into(),
            Self::Meta(meta) => meta::run(meta, session).await?.into(),
            Self::Archive(archive) => archive::run(archive, session).await?.into(),
            Self::Events(events) => events::run(events, session).await?,
            Self::Audit => audit::run(session).await?.into(),
            Self::Top(top) => top::run(top, session).await?,
            Self::Check(check) => check::run(check, session).await?.into(),
            Self::Doctor(doctor) => doctor::run(doctor, session).await?.into(),
            Self::Bench(bench) => bench::run(bench, session).await?.into(),
            Self::Context(command) => context::run(command, global)?.into(),
            Self::Completion(shell) => shell::completion(shell, Cli::command())?,
            Self::Man(man) => shell::man(man, Cli::command())?,
            Self::New(new) => template::run(new)?.into(),
            Self::Dev(dev) => dev::run(dev).await?,
            Self::Sdk(sdk) => sdk::run(sdk)?,
            Self::Version => version::run(session).await?.into(),
        })
    }
}
