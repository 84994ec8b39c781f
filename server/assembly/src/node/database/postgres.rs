//! Joins the PostgreSQL store to a node: checks it at the start, tells it of the cluster and its sessions, and drops
//! activations when it says so. The store itself connects, retries, and logs what G2 rests on.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use futures::{FutureExt as _, future::join};
use millet_admin::metrics::{Exposition, Metric};
use millet_core::{
    BoxFuture, GrainType,
    store::{Database, MovePhase, MoveSource, StateStore},
};
use millet_directory::Directory;
use millet_postgres::{Deps, Dial, Error, PostgresStore, Settings, Socket};
use millet_runtime::Runtime;
use millet_world::{World, config::Config};
use tokio::sync::watch;

use super::DatabaseFigures;
use crate::node::StartError;

/// A silent database delays a start by this much. Then it counts as down.
const CHECK_WITHIN: Duration = Duration::from_secs(5);
/// Between two looks at the oldest living session.
const LOOK: Duration = Duration::from_secs(1);
/// A sweep is repeated after so many looks, even if that session has not changed.
const LOOKS_A_SWEEP: u64 = 60;

/// Deletes the schema of `node.state_store` **with all state in it**. For tests and demos that have a schema of their
/// own. Stop its nodes first.
///
/// # Errors
/// The database cannot be reached, or refuses.
///
/// Cancel safety: safe to repeat.
pub async fn drop_schema(world: &World, config: &Config) -> Result<(), StartError> {
    millet_postgres::drop_schema(&settings(config)?, &deps(world)).await.map_err(refused)
}

/// Opens the database of `node.state_store` only to read it, for `millet export`.
#[doc(hidden)]
pub async fn read_database(
    world: &World,
    config: &Config,
) -> Result<millet_system_grains::data::Backup, StartError> {
    let reader =
        millet_postgres::DatabaseReader::open(settings(config)?, deps(world)).await.map_err(refused)?;
    let (cluster, types) = (reader.cluster.clone(), reader.types.clone());
    Ok(millet_system_grains::data::Backup { store: Arc::new(reader), cluster, types })
}

/// A database in whose settings the start has found no mistake. It may be down.
pub(crate) struct Checked {
    settings: Settings,
    deps: Deps,
    /// Every server was a replica: a wrong URL, or the middle of a failover.
    replica: Option<Error>,
    was_up: bool,
}

impl Checked {
    /// `None` without `node.state_store`. The world's network must be plain TCP.
    pub(crate) async fn new(world: &World, config: &Config) -> Result<Option<Self>, StartError> {
        if config.node.state_store.is_empty() {
            return Ok(None);
        }
        let (settings, deps) = (settings(config)?, deps(world));
        let checked = tokio::time::timeout(CHECK_WITHIN, millet_postgres::check(&settings, &deps)).await;
        let was_up = matches!(checked, Ok(Ok(())));
        let replica = match checked {
            Ok(Ok(())) => None,
            Ok(Err(error @ Error::Replica(_))) => Some(error),
            Ok(Err(error)) if error.is_fatal() => return Err(refused(error)),
            Ok(Err(error)) => {
                starts_without(&settings, &error.to_string());
                None
            }
            Err(_) => {
                starts_without(&settings, &format!("no answer within {CHECK_WITHIN:?}"));
                None
            }
        };
        Ok(Some(Self { settings, deps, replica, was_up }))
    }

    /// A member of a formed cluster starts even if it has found only replicas: the quorum may need it.
    pub(crate) fn open(self, built_in: Arc<dyn MoveSource>, is_member: bool) -> Result<Postgres, StartError> {
        match self.replica {
            Some(error) if is_member => starts_without(&self.settings, &error.to_string()),
            Some(error) => return Err(refused(error)),
            None => {}
        }
        Ok(Postgres { store: PostgresStore::new(self.settings, self.deps, built_in), was_up: self.was_up })
    }
}

/// A node's PostgreSQL store.
#[derive(Clone)]
pub(crate) struct Postgres {
    store: Arc<PostgresStore>,
    /// Whether the database has passed the check at the start.
    was_up: bool,
}

impl Postgres {
    pub(crate) fn store(&self) -> Arc<dyn StateStore> {
        self.store.clone()
    }

    pub(crate) fn database(&self) -> Arc<dyn Database> {
        self.store.clone()
    }

    /// A node is not ready during its first attempt to connect. In a new cluster that takes several rounds of the
    /// built-in store, in which calls would run out of time. A database that is down keeps no node out of service.
    pub(crate) fn waits_for(&self) -> Option<String> {
        (self.was_up && !self.store.has_tried()).then(|| "it is connecting to its database".into())
    }

    /// A restored or forced cluster has a new id, so it must adopt the data (P5, R16).
    pub(crate) fn joined(&self, cluster: &str) {
        self.store.set_cluster(cluster);
    }

    /// The node's duties towards the store. `registered` is this store as the runtime knows it.
    pub(crate) fn follow(
        &self,
        directory: &Arc<Directory>,
        runtime: &Arc<Runtime>,
        registered: Arc<dyn StateStore>,
    ) -> BoxFuture<'static, ()> {
        let weak = Arc::downgrade(directory);
        self.store.set_generation(move || lowest_generation(&*weak.upgrade()?));
        let dropping = drop_after_resets(self.store.resets(), Arc::downgrade(runtime), registered);
        Box::pin(join(dropping, sweep(self.store.clone(), Arc::downgrade(directory))).map(drop))
    }

    pub(crate) fn figures(&self) -> DatabaseFigures {
        let stats = self.store.stats();
        DatabaseFigures { is_up: stats.is_up, resets: stats.resets, losses: stats.losses }
    }

    /// Rises twice a second while the database is reached.
    pub(crate) fn answered_polls(&self) -> u64 {
        self.store.answered_polls()
    }

    pub(crate) fn show(&self, out: &mut Exposition) {
        out.distribution(Metric::StoreLatency, &["database"], &self.store.latency());
        let stats = self.store.stats();
        for (metric, value) in [
            (Metric::DatabaseUp, stats.is_up.into()),
            (Metric::DatabaseConnections, stats.connections),
            (Metric::DatabaseStatements, stats.statements),
            (Metric::DatabaseOperations, stats.operations),
            (Metric::DatabaseRepeats, stats.repeats),
            (Metric::DatabaseFailures, stats.failures),
            (Metric::DatabaseUnknown, stats.unknown_outcomes),
            (Metric::DatabaseResets, stats.resets),
            (Metric::DatabaseLosses, stats.losses),
        ] {
            out.number(metric, value);
        }
        for (phase, name) in
            [(MovePhase::Waiting, "waiting"), (MovePhase::Moving, "moving"), (MovePhase::Done, "done")]
        {
            out.labelled(Metric::DatabasePhase, &[name], (stats.phase == phase).into());
        }
    }
}

/// No token of this cluster has a lower generation. It adopts only data that was written below it (P5).
fn lowest_generation(directory: &Directory) -> Option<u32> {
    let view = directory.view();
    let of = |name: &str| Some(view.type_row(&GrainType::new(name).ok()?)?.generation);
    view.type_names().into_iter().filter_map(of).min()
}

/// P6. The store has fenced these activations, and raises the shards' floors again. They could still answer from memory.
async fn drop_after_resets(
    mut resets: watch::Receiver<u64>,
    runtime: Weak<Runtime>,
    store: Arc<dyn StateStore>,
) {
    while resets.changed().await.is_ok()
        && let Some(runtime) = runtime.upgrade()
    {
        let activations = runtime.drop_activations_in(&store);
        tracing::warn!(activations, "the database has changed: its activations are dropped without saving");
    }
}

/// Tells the store the oldest living session (R2). A stale view is harmless, because that session only increases.
async fn sweep(store: Arc<PostgresStore>, directory: Weak<Directory>) {
    let mut told = None;
    for look in 0_u64.. {
        tokio::time::sleep(LOOK).await;
        let Some(view) = directory.upgrade().map(|directory| directory.view()) else { return };
        let Some(oldest) = view.sessions().map(|session| session.id).min() else { continue };
        let round = Some((oldest, look / LOOKS_A_SWEEP));
        while told != round {
            match store.sweep(oldest).await {
                Ok(0) => told = round,
                Ok(_) => {}
                Err(error) => {
                    tracing::debug!(%error, "the database was not told of the oldest session");
                    break;
                }
            }
        }
    }
}

fn settings(config: &Config) -> Result<Settings, StartError> {
    let node = &config.node;
    let mut settings = Settings::parse(node.state_store.expose()).map_err(refused)?;
    if !node.state_store_password_file.is_empty() {
        settings = settings.with_password_file(node.state_store_password_file.as_str().into());
    }
    if !node.state_store_ca_file.is_empty() {
        settings = settings.with_ca_file(node.state_store_ca_file.as_str().into());
    }
    Ok(settings)
}

pub(crate) fn deps(world: &World) -> Deps {
    let World { net, disk, io, clock, entropy, .. } = world.clone();
    let dial: Dial = Arc::new(move |address: String| {
        let net = net.clone();
        Box::pin(async move { Ok(Box::new(net.connect(&address).await?) as Box<dyn Socket>) })
    });
    Deps { dial, disk, spawner: io, clock, entropy }
}

fn starts_without(settings: &Settings, why: &str) {
    tracing::warn!(
        database = settings.name(),
        why,
        "the node starts without its database; grains with state wait for it"
    );
}

pub(crate) fn refused(error: Error) -> StartError {
    StartError::Database(error.to_string())
}
