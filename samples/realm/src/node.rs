//! One node process of the realm: hosts every grain type, and says on standard output, one JSON object a
//! line, what the demo's table shows.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result};
use millet::{Directory, Node, NodeBuilder, Stats, config::Config, node::DatabaseFigures};
use serde::{Deserialize, Serialize};

use crate::{game, gm::GameMaster, noticed::Noticed, org::Guild, player::Hero, post::Post, rank::Rank};

/// A node's settings: those of Millet, from a file and the environment as `millet run` reads them. With
/// `--name`, as the demo starts nodes, from these flags alone.
#[derive(clap::Args, Debug)]
pub struct Options {
    /// A TOML file; the environment (MILLET_SECTION_KEY) overrides it.
    #[arg(long, conflicts_with = "name")]
    config: Option<PathBuf>,
    /// For logs.
    #[arg(long, requires_all = ["dir", "peer", "api"])]
    name: Option<String>,
    /// The data directory.
    #[arg(long, requires = "name")]
    dir: Option<PathBuf>,
    /// Where other nodes connect, `host:port`.
    #[arg(long, requires = "name")]
    peer: Option<String>,
    /// Where callers outside the cluster connect, `host:port`.
    #[arg(long, requires = "name")]
    api: Option<String>,
    /// Where operators look, `host:port`; empty: nowhere.
    #[arg(long, default_value = "")]
    admin: String,
    /// Every metadata member's peer address.
    #[arg(long, value_delimiter = ',', requires = "name")]
    members: Vec<String>,
    /// Forms the cluster, if it is not formed yet.
    #[arg(long)]
    init: bool,
    /// Hosts grains only: is no metadata member.
    #[arg(long, requires = "name")]
    worker: bool,
    /// Speaks TLS, with a certificate of the authority in this folder, which the first node makes.
    #[arg(long, requires = "name")]
    dev_ca: Option<PathBuf>,
    /// How long the session outlives the node's last sign of life.
    #[arg(long, requires = "name")]
    ttl_ms: Option<u64>,
    /// The setting `node.roles`.
    #[arg(long, value_delimiter = ',', requires = "name", conflicts_with = "worker")]
    roles: Vec<String>,
    /// Where players connect to a node with the role `gateway`, `host:port`.
    #[arg(long, requires = "name")]
    client: Option<String>,
    /// The setting `node.client_grace_ms`.
    #[arg(long, requires = "name")]
    grace_ms: Option<u64>,
    /// Takes `node.state_store` and its files from the environment.
    #[arg(long, requires = "name")]
    store_from_env: bool,
    /// Hosts the grains of connected players too. REALM_PLAYERS=true and the role `gateway` say the same.
    #[arg(long)]
    players: bool,
}

impl Options {
    /// From a file and the environment, not from flags.
    pub fn reads_settings(&self) -> bool {
        self.name.is_none()
    }

    fn settings(&self) -> Result<Config> {
        let Some(name) = &self.name else {
            return Ok(match &self.config {
                Some(path) => Config::load(path)?,
                None => Config::from_env()?,
            });
        };
        let mut config = Config::default();
        config.cluster.session_ttl_ms = self.ttl_ms.unwrap_or(config.cluster.session_ttl_ms);
        config.cluster.id = "realm".into();
        config.node.name.clone_from(name);
        config.node.data_dir = self.dir.as_deref().unwrap_or(Path::new("")).display().to_string();
        config.node.peer_listen = self.peer.clone().unwrap_or_default();
        config.node.api_listen = self.api.clone().unwrap_or_default();
        config.node.admin_listen.clone_from(&self.admin);
        config.security.dev_ca_dir =
            self.dev_ca.as_ref().map_or_else(String::new, |dir| dir.display().to_string());
        if self.worker {
            config.node.roles = vec!["worker".into()];
        }
        if !self.roles.is_empty() {
            config.node.roles.clone_from(&self.roles);
        }
        if self.members.len() > 1 || !config.node.roles.iter().any(|role| role == "meta") {
            config.node.members.clone_from(&self.members);
        }
        config.node.client_listen = self.client.clone().unwrap_or(config.node.client_listen);
        config.node.client_grace_ms = self.grace_ms.unwrap_or(config.node.client_grace_ms);
        if self.store_from_env {
            let given = Config::from_env()?.node;
            config.node.state_store = given.state_store;
            config.node.state_store_password_file = given.state_store_password_file;
            config.node.state_store_ca_file = given.state_store_ca_file;
        }
        Ok(config)
    }

    fn has_players(&self, config: &Config) -> Result<bool> {
        let is_gateway = config.node.roles.iter().any(|role| role == "gateway");
        Ok(has_players_by_variable()? || self.players || is_gateway)
    }
}

fn has_players_by_variable() -> Result<bool> {
    let variable = std::env::var_os("REALM_PLAYERS").map_or(Ok(false), |text| text.to_string_lossy().parse());
    variable.context("REALM_PLAYERS is true or false")
}

fn grains(has_players: bool) -> NodeBuilder {
    let mut builder = Node::builder().turn_limit(std::time::Duration::from_secs(60));
    if has_players {
        builder = builder.grain::<game::Door>().grain::<game::Avatar>().grain::<game::Table>();
        builder = builder.grain::<Post>().confirmed_pushes();
    }
    builder.grain::<Hero>().grain::<Guild>().grain::<Rank>().grain::<GameMaster>()
}

/// Says what this build would break in a running cluster.
pub(crate) async fn check(flags: Vec<String>) -> Result<ExitCode> {
    Ok(grains(has_players_by_variable()?).check_command(flags).await)
}

/// What a node says.
#[derive(Serialize, Deserialize, Debug)]
#[serde(tag = "line", rename_all = "snake_case")]
pub enum Line {
    /// The process runs.
    Started { pid: u32 },
    /// It has a session.
    Ready { session: u64 },
    /// Once a second.
    Stats {
        session: u64,
        activations: u64,
        /// The `api` address of the node that leads the metadata, if this node leads.
        leader_api: Option<String>,
    },
    /// Its database has failed.
    Database(Noticed),
    /// It has learned that a session ended, at this instant of the machine's boot clock.
    Ended { session: u64, boot_ns: u64 },
}

/// How often the node looks for ended sessions: the error of `lease_expiry_ms`.
const LOOK: Duration = Duration::from_millis(5);
/// Looks between two lines of figures.
const LOOKS_A_LINE: u64 = 100;
/// Runs a node until SIGTERM.
pub(crate) async fn run(o: Options) -> Result<()> {
    say(&Line::Started { pid: std::process::id() });
    let config = o.settings()?;
    let _logging = o.reads_settings().then(|| millet::logs::start(&config));
    let api = config.node.api_listen.clone();
    let node = grains(o.has_players(&config)?).config(config).init(o.init).start().await?;
    let session = node.directory().session().map_or(0, |s| s.id().0);
    let watch = tokio::spawn(report(node.stats(), node.directory().clone(), api));
    // In this order: whoever hears that it is ready may send SIGTERM at once.
    tokio::join!(biased; node.until_signal(), async { say(&Line::Ready { session }) }).0?;
    watch.abort();
    Ok(())
}

async fn report(stats: Stats, directory: Arc<Directory>, api: String) {
    let mut known = BTreeSet::new();
    let mut database = DatabaseFigures::default();
    for look in 0..u64::MAX {
        let before = std::mem::replace(&mut database, stats.database().unwrap_or_default());
        let noticed = Noticed::between(before, database);
        if noticed.has_failed() {
            say(&Line::Database(noticed));
        }
        let living: BTreeSet<u64> = directory.view().sessions().map(|s| s.id.0).collect();
        for session in known.difference(&living) {
            say(&Line::Ended { session: *session, boot_ns: crate::boot_ns() });
        }
        known = living;
        if look.is_multiple_of(LOOKS_A_LINE) {
            let now = stats.now();
            say(&Line::Stats {
                session: directory.session().map_or(0, |s| s.id().0),
                activations: now.activations,
                leader_api: now.leads.then(|| api.clone()),
            });
        }
        tokio::time::sleep(LOOK).await;
    }
}

fn say(line: &Line) {
    use std::io::Write;
    let text = serde_json::to_string(line).expect("a line is plain data");
    // The demo may be gone: then nobody listens, and the node goes on.
    let _ = writeln!(std::io::stdout().lock(), "{text}");
}
