//! Polls the database over a connection of its own, and decides where operations go.
//!
//! A *refresh* runs twice a second, and whenever an operation is refused as outdated. It finds the primary, reads its
//! facts, lets `history` check them, and starts a new link if the stamp or the host has changed.

use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicBool, AtomicU64, Ordering},
};

use millet_core::{
    Histogram, sabotage,
    store::{MovePhase, MoveSource, Severity, StoreError},
};
use parking_lot::Mutex;

use crate::{
    codec,
    connection::{Connection, column, only},
    deps::Deps,
    error::{Error, Failure, Verdict},
    findings,
    groups::RaiseFloor,
    health::Warnings,
    history::History,
    link::Link,
    moving::source,
    numbers,
    pool::Pool,
    schema::{self, Facts},
    settings::Settings,
};

/// A new schema takes three steps: the claim, the phase, the link. A lift and the sequence take one each.
/// Other nodes may get in between.
const STEPS: usize = 8;

pub(crate) struct Watch {
    pub(crate) settings: Settings,
    pub(crate) deps: Deps,
    pub(crate) warnings: Arc<Mutex<Warnings>>,
    pub(crate) source: Arc<dyn MoveSource>,
    pub(crate) cluster: OnceLock<String>,
    pub(crate) generation: OnceLock<Box<dyn Fn() -> Option<u32> + Send + Sync>>,
    pub(crate) history: Arc<Mutex<History>>,
    pub(crate) resets: tokio::sync::watch::Sender<u64>,
    pub(crate) route: Mutex<Route>,
    /// Locked for the whole of a refresh.
    pub(crate) connection: tokio::sync::Mutex<Option<Connection>>,
    refresh_count: AtomicU64,
    /// The refreshes that have found the database.
    pub(crate) answered_count: AtomicU64,
    /// How long operations in the database take.
    pub(crate) latency: Histogram,
    /// Whether any refresh has ended, also with an error.
    pub(crate) has_refreshed: AtomicBool,
    /// The target that the built-in store is known to be sealed for.
    sealed_for: OnceLock<String>,
}

#[derive(Clone, Default)]
pub(crate) struct Route {
    /// Whether the built-in store serves. It does so until it is sealed, also while the database is down.
    pub(crate) is_built_in: bool,
    /// `None` if a refresh must come first.
    pub(crate) link: Option<Result<Arc<Link>, Error>>,
}

impl Watch {
    pub(crate) fn new(settings: Settings, deps: Deps, source: Arc<dyn MoveSource>) -> Self {
        let (cluster, generation, history, resets, route, connection, refresh_count, sealed_for) =
            Default::default();
        Self {
            settings,
            deps,
            warnings: Arc::default(),
            source,
            cluster,
            generation,
            history,
            resets,
            route,
            connection,
            refresh_count,
            answered_count: AtomicU64::new(0),
            latency: Histogram::default(),
            has_refreshed: AtomicBool::new(false),
            sealed_for,
        }
    }

    pub(crate) fn cluster(&self) -> Result<&str, Error> {
        let name = self.cluster.get().map(String::as_str);
        name.ok_or_else(|| Error::Down("this node has not joined its cluster yet".into()))
    }

    /// The built-in store has turned out to be sealed.
    pub(crate) fn leave_built_in(&self) {
        let mut route = self.route.lock();
        if route.is_built_in {
            *route = Route::default();
        }
    }

    /// Returns the result of a refresh that began after this call. Callers that wait together share one.
    pub(crate) async fn refresh(&self) -> Result<Arc<Link>, Error> {
        self.cluster()?;
        let before = self.refresh_count.load(Ordering::SeqCst);
        let mut connection = self.connection.lock().await;
        let last = self.route.lock().link.clone();
        if let Some(found) = last.clone().filter(|_| self.refresh_count.load(Ordering::SeqCst) != before) {
            return found;
        }
        self.refresh_count.fetch_add(1, Ordering::SeqCst);
        // The server's name may lead to the right database by now.
        connection.take_if(|_| matches!(last, Some(Err(_))));
        let found = Box::pin(self.find_link(&mut connection)).await;
        if let Err(error) = &found {
            connection.take_if(|_| error.is_outage());
            if last.and_then(Result::err).as_ref() != Some(error) {
                tracing::warn!(database = self.settings.name(), %error, "the database cannot be used");
            }
        }
        self.answered_count.fetch_add(found.is_ok().into(), Ordering::SeqCst);
        let mut route = self.route.lock();
        route.is_built_in =
            found.as_ref().map_or(route.is_built_in, |link| link.phase() == MovePhase::Waiting);
        route.link = Some(found.clone());
        self.has_refreshed.store(true, Ordering::SeqCst);
        found
    }

    pub(crate) async fn connected<'a>(
        &self,
        place: &'a mut Option<Connection>,
    ) -> Result<&'a mut Connection, Error> {
        let connection = match place.take_if(Connection::is_open) {
            Some(open) => open,
            None => schema::find_primary(&self.settings, &self.deps, &self.warnings).await?,
        };
        Ok(place.insert(connection))
    }

    async fn find_link(&self, place: &mut Option<Connection>) -> Result<Arc<Link>, Error> {
        let connection = self.connected(place).await?;
        let link = self.settle(connection).await?;
        let stale_stamp_count = std::mem::take(&mut link.pool.health.lock().stale_stamp_count);
        self.history.lock().stats.failures += stale_stamp_count;
        if !link.pool.health.lock().needs_probe() {
            return Ok(link);
        }
        // This connection may be the one that is left on a former primary (P7). If there is no better one, reads go on.
        let Ok(new) = schema::find_primary(&self.settings, &self.deps, &self.warnings).await else {
            return Ok(link);
        };
        link.pool.health.lock().note_good_connection(true);
        self.settle(place.insert(new)).await
    }

    async fn settle(&self, connection: &mut Connection) -> Result<Arc<Link>, Error> {
        for _ in 0..STEPS {
            match self.step(connection).await {
                Ok(Some(link)) => return Ok(link),
                Err(failure) if failure.verdict() != Verdict::Outdated => return Err(failure.into()),
                Ok(None) | Err(_) => {}
            }
        }
        Err(Error::Down("its owner or its server keeps changing".into()))
    }

    /// Returns `None` if the facts have changed.
    async fn step(&self, connection: &mut Connection) -> Result<Option<Arc<Link>>, Failure> {
        let mut facts = self.find_or_create(connection).await?;
        let known = self
            .history
            .lock()
            .facts
            .as_ref()
            .filter(|it| it.stamp == facts.stamp)
            .and_then(|it| it.system_id);
        facts.system_id =
            if known.is_some() { known } else { schema::system_id(connection, &facts.stamp).await? };
        self.compare(connection, &facts).await?;
        let (stamp, cluster, owner) = (facts.stamp.as_str(), self.cluster()?, facts.cluster.as_deref());
        sabotage!(P5, let owner = owner.and(Some(cluster)));
        match owner {
            None => {
                self.is_sealed_for(&facts).await?;
                return connection.query("call @.adopt(..)", &[&stamp, &cluster]).await.map(|_| None);
            }
            Some(owner) if owner != cluster => return Err(Error::OtherCluster(owner.into()).into()),
            Some(_) => {}
        }
        let last = self.route.lock().link.clone();
        if let Some(Ok(link)) = last
            && link.pool.facts.stamp == stamp
            && link.pool.endpoint.host == connection.endpoint.host
        {
            if facts.is_read_only {
                link.pool
                    .health
                    .lock()
                    .note_bad_connection(Error::Replica(connection.endpoint.host.to_string()));
            }
            return Ok(Some(link));
        }
        match (self.seal(&facts, true).await?, facts.progress.phase) {
            (true, MovePhase::Waiting) => {
                let is_empty = source::is_empty(&*self.source).await.map_err(of_built_in)?;
                let phase = if is_empty { "done" } else { "moving" };
                let oldest = source::oldest_session(&*self.source, facts.oldest_session).await;
                let oldest = codec::session(oldest.map_err(of_built_in)?);
                connection.query("call @.set_phase(..)", &[&stamp, &phase, &oldest]).await.map(|_| None)
            }
            (false, MovePhase::Moving | MovePhase::Done) => Err(both_in_use().into()),
            _ => {
                if schema::lift(connection).await? || numbers::catch_up(connection).await? {
                    return Ok(None);
                }
                self.start_link(connection, facts).await
            }
        }
    }

    /// A schema that has vanished with the cluster's state in it is not made again: somebody may be restoring it.
    async fn find_or_create(&self, connection: &mut Connection) -> Result<Facts, Error> {
        let mut found = Facts::find(connection).await;
        // A released schema cannot even make its stamp on a server that does not show its log.
        if found.as_ref().is_err_and(Failure::is_unsupported) {
            schema::lift(connection).await?;
            found = Facts::find(connection).await;
        }
        if let Some(facts) = found? {
            return Ok(facts);
        }
        match source::check_unsealed(&*self.source).await {
            Ok(()) => Facts::create(connection).await,
            // Another node may have made it meanwhile.
            Err(StoreError::Moved(target)) => {
                Facts::find(connection).await?.ok_or(Error::OtherDatabase(target))
            }
            Err(error) => Err(of_built_in(error)),
        }
    }

    /// As [`Self::seal`], but leaves an unsealed store as it is.
    pub(crate) async fn is_sealed_for(&self, facts: &Facts) -> Result<bool, Error> {
        match source::check_unsealed(&*self.source).await {
            Err(StoreError::Moved(_)) => self.seal(facts, true).await,
            answer => answer.map(|()| false).map_err(of_built_in),
        }
    }

    /// Returns whether the built-in store is sealed for this database. A seal for another is an error.
    pub(crate) async fn seal(&self, facts: &Facts, only_if_empty: bool) -> Result<bool, Error> {
        let target = facts.target();
        if self.sealed_for.get().is_none()
            && let Some(sealed) = self.source.seal(&target, only_if_empty).await.map_err(of_built_in)?
        {
            self.sealed_for.get_or_init(|| sealed);
        }
        match self.sealed_for.get() {
            Some(other) if *other != target => Err(Error::OtherDatabase(other.clone())),
            sealed => Ok(sealed.is_some()),
        }
    }

    /// Ends the activations if the database is not the one that they know, and logs lost writes (P6).
    async fn compare(&self, connection: &mut Connection, facts: &Facts) -> Result<(), Failure> {
        let has_changed = self.history.lock().observe(facts)?;
        if has_changed {
            tracing::warn!(
                timeline = facts.timeline,
                "the database has a new server, timeline or owner; its activations end"
            );
            self.reset();
        }
        let (ids, counts) = self.history.lock().marks(self.deps.clock.boottime());
        let rows =
            connection.query("select @.count_lost(..)", &[&facts.stamp.as_str(), &ids, &counts]).await?;
        let transactions = column::<i64>(&only(rows)?, "count_lost")?.max(self.history.lock().lost_count);
        if transactions > 0 {
            tracing::error!(
                transactions,
                "PostgreSQL has lost acknowledged writes; grains go on from older states; use a synchronous replica"
            );
            if !has_changed {
                self.reset();
            }
            self.history.lock().note_loss();
        }
        Ok(())
    }

    fn reset(&self) {
        *self.route.lock() = Route::default();
        self.history.lock().reset();
        self.resets.send_modify(|count| *count += 1);
    }

    async fn start_link(
        &self,
        connection: &mut Connection,
        facts: Facts,
    ) -> Result<Option<Arc<Link>>, Failure> {
        self.history.lock().linked = Some(facts.clone());
        let pool = Pool::new(connection.endpoint.clone(), facts, self.history.clone());
        let (link, database) = (Link::start(pool, self.source.clone()), self.settings.name());
        if link.phase() == MovePhase::Waiting {
            tracing::warn!(
                database,
                "the built-in store has data and goes on serving; run `milletctl store move`"
            );
            return Ok(Some(Arc::new(link)));
        }
        let shards = self.history.lock().shards.clone();
        let floors =
            shards.iter().map(|((ty, shard), grant)| RaiseFloor::again(ty, Some(*shard), *grant)).collect();
        match link.raise_all(floors).await {
            Ok(()) => {}
            Err(StoreError::Moved(_)) => return Ok(None),
            Err(error) => return Err(Error::Down(format!("the floors are not raised again: {error}")).into()),
        }
        for finding in findings::read(connection).await? {
            match finding.severity {
                Severity::Good => tracing::info!(database, "{}", finding.text),
                Severity::Warning | Severity::Error => tracing::warn!(database, "{}", finding.text),
            }
        }
        tracing::info!(database, phase = ?link.phase(), "grain state is in PostgreSQL");
        Ok(Some(Arc::new(link)))
    }
}

pub(crate) fn both_in_use() -> Error {
    Error::Mixed(
        "both have data, which Millet does not merge; choose another `schema`, or start a new cluster on empty \
         disks, which can adopt the database"
            .into(),
    )
}

fn of_built_in(error: StoreError) -> Error {
    Error::Down(format!("the built-in store must agree first, and says: {error}"))
}
