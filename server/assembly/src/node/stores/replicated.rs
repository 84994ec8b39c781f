//! Metadata and state in the Raft members, as one node reaches them: as a member, or beside them. A fresh node serves
//! before it knows its cluster; `join` waits for that.

use std::{
    path::Path,
    sync::{Arc, OnceLock},
    time::Duration,
};

use millet_core::{BoxFuture, store::StateStore};
use millet_proto::admin::LabelChange;
use millet_raft_meta::{
    EngineKind, Member, MemberError, MemberOptions,
    client::{ClientOptions, KeeperClient, LinkExchange, MetaClient, SteerClient},
    identity::{DataDir, is_named},
    machine::Labelling,
};
use millet_world::{
    Dial, World,
    config::{Config, Role},
};
use tonic::service::Routes;

use super::{Backend, Joining, Labeller, MakeLink, Stores};
use crate::{
    adapters::meta::{Clients, ClusterKeeper, ClusterMeta, ClusterStore},
    node::{
        StartError,
        database::{Checked, Postgres},
    },
};

/// Between two attempts to make the cluster: founders that start together are up within a moment.
const FOUND: Duration = Duration::from_millis(20);
/// Between two attempts to learn from the members which cluster this is.
const ASK: Duration = Duration::from_millis(200);
/// How often waiting is logged.
const SAY: Duration = Duration::from_secs(5);
/// How long an installer waits for the cluster, without the time of the attempts.
const ENSURE: Duration = Duration::from_secs(300);
/// How long a member looks for a leader before it concludes that the cluster is not made.
const LED: Duration = Duration::from_secs(1);
/// The first generation of grants is at least this; see [`first_generation`].
const GENERATION: u32 = 1;

/// One node's way to the members.
pub(crate) struct Replicated {
    member: Option<Arc<Member>>,
    /// Of a node that is no member: its directory's lock is held as long as it lives.
    _data_dir: Option<DataDir>,
    clients: Arc<Clients>,
    /// The members' addresses.
    members: Vec<String>,
    links: Arc<LinkExchange>,
    /// The cluster's id, once the node knows it.
    cluster: Arc<OnceLock<String>>,
}

impl Replicated {
    /// Opens what the settings name. `own`: how others reach this node.
    pub(crate) async fn open(
        world: &World,
        config: &Config,
        own: &str,
        database: Option<Checked>,
    ) -> Result<Stores, StartError> {
        let cluster = (!config.cluster.id.is_empty()).then(|| config.cluster.id.clone());
        let dir = Path::new(&config.node.data_dir);
        // An empty cluster would start there, in place of the restored one.
        if world.disk.list(&dir.join("restoring")).is_ok() {
            let dir = dir.display();
            return Err(StartError::Check(format!(
                "{dir} has a restore that has not ended; if it was interrupted, clear the directory and restore again"
            )));
        }
        let members = if config.is_alone() { vec![own.to_owned()] } else { config.node.members.clone() };
        let (node, member, _data_dir) = if config.roles()?.contains(&Role::Meta) {
            let member = start_member(world, config, cluster, dir, own).await?;
            (member.node(), Some(member), None)
        } else {
            let (disk, entropy) = (world.disk.clone(), &*world.entropy);
            let opened = DataDir::open(disk, dir, cluster.as_deref(), entropy, world.clock.wall_ms());
            let data_dir = opened.map_err(|e| StartError::Member(e.into()))?;
            (data_dir.identity().node, None, Some(data_dir))
        };
        let clients = Arc::<Clients>::default();
        let (meta, store) = (Arc::new(ClusterMeta(clients.clone())), Arc::new(ClusterStore(clients.clone())));
        let is_member = member.as_ref().is_some_and(|member| member.membership().is_some());
        let replicated =
            Self { member, _data_dir, clients, members, links: Arc::default(), cluster: Arc::default() };
        let database = database.map(|checked| checked.open(store.clone(), is_member)).transpose();
        let database = database.inspect_err(|_| replicated.abandon(world))?;
        let store = database.as_ref().map_or(store as Arc<dyn StateStore>, Postgres::store);
        Ok(Stores { node, meta, store, database, backend: Backend::Replicated(replicated) })
    }

    /// Adds what a member serves to other nodes.
    pub(crate) fn serve(&self, routes: Routes) -> Routes {
        match &self.member {
            Some(member) => member.services().add_to(routes),
            None => routes,
        }
    }

    /// Makes the cluster, if this node is a member.
    pub(crate) fn form(&self) -> BoxFuture<'_, Result<(), StartError>> {
        // Boxed, as `assemble` is: else every program that starts a node compiles this part of Raft once more.
        Box::pin(async { found_cluster(self.member().ok_or(StartError::NoMember)?, &self.members).await })
    }

    /// Whether [`Replicated::join`] needs no other node.
    pub(crate) fn knows_its_cluster(&self, config: &Config) -> bool {
        self.member().is_some_and(|member| member.membership().is_some() || config.is_alone())
    }

    /// Waits until the cluster is known. A member that is alone makes its own cluster when it first starts.
    pub(crate) fn join(&self, world: &World, config: &Config) -> Joining {
        let (world, members, clients) = (world.clone(), self.members.clone(), self.clients.clone());
        let (member, alone, name) = (self.member.clone(), config.is_alone(), config.cluster.id.clone());
        let (links, known) = (self.links.clone(), self.cluster.clone());
        Box::pin(async move {
            let own = member.as_ref().map(|member| Arc::new(member.as_own()));
            let cluster = match member {
                Some(member) => {
                    if alone && member.membership().is_none() {
                        found_cluster(&member, &members).await?;
                    }
                    member.joined().await.cluster
                }
                None => ask_cluster(&world, &members, &name).await?,
            };
            let options = options(&world, cluster.clone(), members);
            clients.join_beside(&options, own);
            known.get_or_init(|| cluster.clone());
            let link: MakeLink = Box::new(move || {
                let client = KeeperClient::new(&options.cluster, &options.members, options.dial);
                Arc::new(ClusterKeeper(client.reporting(links)))
            });
            Ok((cluster, link))
        })
    }

    /// It connects for each change, because those are rare.
    pub(crate) fn labeller(&self, world: &World) -> Labeller {
        let (members, cluster) = (self.members.clone(), self.cluster.clone());
        let dial = Dial::new(world.net.clone()).or_failing();
        Box::new(move |Labelling { node, changes }| {
            let client = cluster.get().map(|cluster| SteerClient::new(cluster, &members, dial.clone()));
            let changes = changes.into_iter().map(|(key, value)| LabelChange { key, value }).collect();
            Box::pin(async move {
                let client = client.ok_or("this node belongs to no cluster yet")?;
                client.label(node, changes, false).await.map_err(|e| e.to_string())
            })
        })
    }

    pub(crate) fn link_exchange(&self) -> &Arc<LinkExchange> {
        &self.links
    }

    pub(crate) fn clients(&self) -> &Arc<Clients> {
        &self.clients
    }

    pub(crate) fn members(&self) -> &[String] {
        &self.members
    }

    pub(crate) fn member(&self) -> Option<&Arc<Member>> {
        self.member.as_ref()
    }

    /// Leaves in good order: leadership is handed on first.
    pub(crate) async fn leave(&self) {
        if let Some(member) = self.member()
            && let Err(e) = member.stop().await
        {
            tracing::error!(error = %e, "the metadata member failed before it had stopped");
        }
    }

    /// Stops the member as a crash would. It does not wait, and needs no async context.
    pub(crate) fn abandon(&self, world: &World) {
        let Some(member) = self.member().cloned() else { return };
        let body = async move { member.abandon().await };
        if let Err(e) = world.threads.run("millet-stop", Box::pin(body), Box::new(|| ())) {
            tracing::error!(error = %e, "the metadata member could not be stopped");
        }
    }
}

/// Makes a cluster of this node's members, once; harmless when it is made. Waits for members that do
/// not answer yet.
///
/// Cancel safety: safe to repeat.
async fn found_cluster(member: &Member, members: &[String]) -> Result<(), StartError> {
    let mut waited = Duration::ZERO;
    loop {
        match member.init(members).await {
            Ok(_) => return Ok(()),
            // Made long ago, and one of its members is down: it needs no help.
            Err(MemberError::Unavailable(_))
                if member.membership().is_some() && member.ready(LED).await.is_ok() =>
            {
                return Ok(());
            }
            // Members were added or replaced since, or one has lost its disk: this one is needed all the more.
            Err(MemberError::Refused(why)) if is_made(member) => {
                tracing::info!(why, "the cluster is made already; init changes nothing");
                return Ok(());
            }
            Err(e @ MemberError::Unavailable(_)) => {
                if waited.as_millis().is_multiple_of(SAY.as_millis()) {
                    tracing::info!(why = %e, "the cluster cannot be made yet; still trying");
                }
                tokio::time::sleep(FOUND).await;
                waited += FOUND;
            }
            Err(e) => return Err(StartError::Member(e)),
        }
    }
}

async fn start_member(
    world: &World,
    config: &Config,
    cluster: Option<String>,
    dir: &Path,
    own: &str,
) -> Result<Arc<Member>, StartError> {
    let options = MemberOptions {
        dir: dir.to_owned(),
        addr: own.to_owned(),
        cluster,
        clock: world.clock.clone(),
        entropy: world.entropy.clone(),
        disk: world.disk.clone(),
        threads: world.threads.clone(),
        dial: Dial::new(world.net.clone()).or_failing(),
        engine: if config.node.state_engine == "redb" { EngineKind::Redb } else { EngineKind::Sled },
        snapshot_every: config.node.snapshot_every,
        log_segment_bytes: config.node.log_segment_bytes,
        state_quota_bytes: config.node.state_quota_bytes,
        timing: config.timing(),
        generation: first_generation(world),
    };
    let member = Arc::new(Member::start(options).await.map_err(StartError::Member)?);
    stop_with(member.clone(), world);
    Ok(member)
}

/// The generation that a fresh cluster begins with (R16): the seconds of now are above those of every cluster
/// that was made before, so that a store which outlives its cluster takes the new one's tokens and no old
/// ones. No store says its largest generation yet; the built-in one begins empty with the cluster.
fn first_generation(world: &World) -> u32 {
    u32::try_from(world.clock.wall_ms() / 1_000).unwrap_or(u32::MAX).max(GENERATION)
}

/// A member that fails takes the process with it: it never carries on after a failed disk.
fn stop_with(member: Arc<Member>, world: &World) {
    let fatal = world.fatal.clone();
    let watch = async move {
        let why = member.failed().await;
        fatal(why);
    };
    world.io.spawn("member watch", Box::pin(watch));
}

/// Whether this member's cluster is past its making: its log names voters, or it came in later.
fn is_made(member: &Member) -> bool {
    let came_later =
        member.membership().is_some_and(|place| place.founders.iter().all(|(id, _)| *id != place.member));
    came_later || member.status().is_some_and(|status| !status.members.is_empty())
}

/// Asks the members until one says which cluster it belongs to, which must be the one named.
async fn ask_cluster(world: &World, members: &[String], name: &str) -> Result<String, StartError> {
    let client = MetaClient::new(&options(world, String::new(), members.to_vec()));
    let mut waited = Duration::ZERO;
    loop {
        match client.status().await {
            Ok(status) if name.is_empty() || is_named(&status.cluster, name) => return Ok(status.cluster),
            Ok(status) => {
                let text = format!(
                    "the members {members:?} belong to cluster {}, cluster.id says {name:?}; fix one of them",
                    status.cluster
                );
                return Err(StartError::Member(MemberError::Refused(text)));
            }
            Err(e) if waited.as_millis().is_multiple_of(SAY.as_millis()) => {
                tracing::warn!(error = %e, ?members, "no metadata member says which cluster this is; still asking");
            }
            Err(_) => {}
        }
        tokio::time::sleep(ASK).await;
        waited += ASK;
    }
}

fn options(world: &World, cluster: String, members: Vec<String>) -> ClientOptions {
    let dial = Dial::new(world.net.clone()).or_failing();
    ClientOptions { cluster, members, dial, spawner: world.io.clone() }
}

/// Makes a cluster of fresh members, once: asks the first of them to do it. Returns the cluster's id. The
/// same list again is harmless.
///
/// Cancel safety: safe to repeat.
pub async fn init_cluster(world: &World, members: &[String]) -> Result<String, String> {
    use millet_proto::wire::{InitRequest, bootstrap_client::BootstrapClient};
    let first = members.first().ok_or("no members were named")?;
    let channel = Dial::new(world.net.clone()).connect(first).await.map_err(|e| format!("{first}: {e}"))?;
    let request = InitRequest { members: members.to_vec() };
    let answer = BootstrapClient::new(channel).init(request).await;
    answer.map(|a| a.into_inner().cluster).map_err(|s| s.message().to_owned())
}

/// As [`init_cluster`], for programs that install and may run again at any time: waits for members that are
/// not up yet, and is content with a cluster that any of them serves already. Its members may have been
/// replaced or added to since it was made.
///
/// # Errors
/// The last error, after five minutes.
///
/// Cancel safety: safe to repeat.
pub async fn ensure_cluster(world: &World, members: &[String]) -> Result<String, String> {
    let client = MetaClient::new(&options(world, String::new(), members.to_vec()));
    let mut waited = Duration::ZERO;
    loop {
        // Asked first: where one member has lost its disk, the others know the cluster.
        if let Ok(status) = client.status().await {
            return Ok(status.cluster);
        }
        let why = match init_cluster(world, members).await {
            Ok(cluster) => return Ok(cluster),
            Err(why) => why,
        };
        if waited >= ENSURE {
            return Err(why);
        }
        if waited.as_millis().is_multiple_of(SAY.as_millis()) {
            tracing::info!(%why, "no cluster yet; still trying");
        }
        tokio::time::sleep(ASK).await;
        waited += ASK;
    }
}

impl From<MemberError> for StartError {
    fn from(e: MemberError) -> Self {
        Self::Member(e)
    }
}
