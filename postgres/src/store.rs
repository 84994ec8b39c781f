//! The [`PostgresStore`] routes each operation to the built-in store until that is sealed, and to the database afterwards.

use std::{
    sync::{Arc, Weak, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use futures::future::try_join;
use millet_core::{
    BoxFuture, GrainId, GrainType, Grant, SessionId, ShardId,
    store::{
        Change, Commit, Incoming, MessageId, MovePhase, MoveSource, Page, Part, RowPage, RowRange, Scan,
        Scanned, StateStore, StoreError, Stored, Token, Version, Write,
        index::{IndexAnswer, IndexRequest},
        listing::Brought,
    },
};

use crate::{
    codec,
    connection::{column, only},
    deps::Deps,
    error::Error,
    groups::{InboxRange, RaiseFloor},
    link::Link,
    moving::{copy, lists, source},
    settings::Settings,
    stats::Stats,
    watch::Watch,
};

/// How soon an idle node notices a failover, and any node the end of an outage.
const REFRESH_PERIOD: Duration = Duration::from_millis(500);
/// How soon the first refresh begins once the node knows its cluster. Its readiness waits for that refresh.
const JOIN_PERIOD: Duration = Duration::from_millis(20);
/// How often an operation follows a change of phase or server before it is `Unavailable`.
const ROUTES: usize = 6;

type Answer<'a, T> = BoxFuture<'a, Result<T, StoreError>>;

/// Grain state in PostgreSQL. While the database cannot be used, operations are `Unavailable` with the reason.
pub struct PostgresStore {
    pub(crate) watch: Watch,
}

/// Who relies on an operation's answer. The store remembers them, to refuse them after a reset (P6).
#[derive(Clone, Copy)]
enum Requester<'a> {
    Nobody,
    Activation(&'a GrainType, Token),
    Parts(&'a [Part]),
    Shard(&'a GrainType, ShardId, Grant),
}

impl PostgresStore {
    /// A store that connects once it [knows its cluster](Self::set_cluster). Its tasks end when it is dropped.
    pub fn new(settings: Settings, deps: Deps, built_in: Arc<dyn MoveSource>) -> Arc<Self> {
        let spawner = deps.spawner.clone();
        let store = Arc::new(Self { watch: Watch::new(settings, deps, built_in) });
        spawner.spawn("postgres-watch", Box::pin(refresh_loop(Arc::downgrade(&store))));
        store
    }

    /// Names this node's cluster, with a text that no other cluster has. The first call counts.
    pub fn set_cluster(&self, cluster: &str) {
        self.watch.cluster.get_or_init(|| cluster.to_owned());
    }

    /// Says how to get the lowest generation of the cluster's types, which an adoption needs (P5). The first call counts.
    pub fn set_generation(&self, lowest: impl Fn() -> Option<u32> + Send + Sync + 'static) {
        self.watch.generation.get_or_init(|| Box::new(lowest));
    }

    /// Connects now: makes and claims an unused schema, and seals an empty built-in store.
    ///
    /// # Errors
    /// Why the database cannot be used. The store goes on trying.
    pub async fn connect(&self) -> Result<MovePhase, Error> {
        Ok(self.watch.refresh().await?.phase())
    }

    /// Whether the first attempt to connect has ended, also with an error. Operations wait until then.
    pub fn has_tried(&self) -> bool {
        self.watch.has_refreshed.load(Ordering::SeqCst)
    }

    /// Rises when all activations of this store must end: after a failover, a loss, or an adoption (P5, P6).
    /// The store refuses them from then on, and raises the floors of its shards again before it serves others.
    pub fn resets(&self) -> tokio::sync::watch::Receiver<u64> {
        self.watch.resets.subscribe()
    }

    /// Refuses sessions below `oldest`, and removes some states without a value that they have left (R2).
    /// Returns their number: call again unless it is 0. It removes none before the move has ended.
    ///
    /// # Errors
    /// `Unavailable`.
    pub async fn sweep(&self, oldest: SessionId) -> Result<u64, StoreError> {
        let link = self.watch.refresh().await?;
        loop {
            let row = match link.pool.query("call @.sweep(..)", &[&codec::session(oldest)]).await {
                Err(StoreError::Moved(_)) => return Err(changing()),
                rows => only(rows?)?,
            };
            let removed = column::<i64>(&row, "removed")?.cast_unsigned();
            if removed > 0 || !column::<bool>(&row, "has_more")? {
                return Ok(removed);
            }
        }
    }

    /// Its figures now.
    pub fn stats(&self) -> Stats {
        let link = self.watch.route.lock().link.clone().and_then(Result::ok);
        let connections = link.as_ref().map_or(0, |link| link.pool.size() as u64);
        let is_up = link.is_some_and(|link| link.pool.write_error().is_none());
        Stats { is_up, connections, ..self.watch.history.lock().stats }
    }

    /// How long its operations in the database have taken.
    #[doc(hidden)]
    pub fn latency(&self) -> millet_core::Distribution {
        self.watch.latency.read()
    }

    /// How often it has found its database. It looks twice a second.
    #[doc(hidden)]
    pub fn answered_polls(&self) -> u64 {
        self.watch.answered_count.load(Ordering::SeqCst)
    }

    /// Runs an operation on the store that serves.
    async fn route<'a, T, F: Future<Output = Result<T, StoreError>>>(
        &'a self,
        requester: Requester<'a>,
        built_in: impl Fn(&'a dyn MoveSource) -> Answer<'a, T>,
        database: impl Fn(Arc<Link>) -> F,
    ) -> Result<T, StoreError> {
        let (watch, source) = (&self.watch, &*self.watch.source);
        for _ in 0..ROUTES {
            // Read the route before the admission: a link from before a reset sends nothing after it.
            let route = watch.route.lock().clone();
            let resets = self.admit(requester)?;
            let answer = match (route.is_built_in, route.link) {
                (true, _) if matches!(requester, Requester::Nobody) => {
                    try_join(built_in(source), source::check_unsealed(source)).await.map(|both| both.0)
                }
                (true, _) => built_in(source).await,
                (false, Some(link)) => {
                    let (link, began) = (link?, watch.deps.clock.monotonic());
                    let answer = database(link).await;
                    watch.latency.record(watch.deps.clock.monotonic().saturating_sub(began));
                    answer
                }
                (false, None) => Err(crate::error::outdated()),
            };
            match answer {
                Err(StoreError::Moved(_)) if route.is_built_in => watch.leave_built_in(),
                Err(StoreError::Moved(_)) => {}
                answer => return answer.and_then(|value| self.note(requester, resets).map(|()| value)),
            }
            watch.refresh().await?;
        }
        Err(changing())
    }

    /// Refuses activations from before the last reset. Returns the count of resets.
    fn admit(&self, requester: Requester<'_>) -> Result<u64, StoreError> {
        let history = self.watch.history.lock();
        requester.tokens().try_for_each(|(ty, token)| history.admit(ty, token))?;
        Ok(history.stats.resets)
    }

    fn note(&self, requester: Requester<'_>, resets: u64) -> Result<(), StoreError> {
        let mut history = self.watch.history.lock();
        if history.stats.resets != resets {
            let why = "the database has changed its server or owner since it answered".into();
            return Err(if matches!(requester, Requester::Nobody) {
                changing()
            } else {
                StoreError::Unknown(why)
            });
        }
        requester.tokens().for_each(|(ty, token)| history.note_served(ty, token));
        if let Requester::Shard(ty, shard, grant) = requester {
            history.note_shard(ty, shard, grant);
        }
        Ok(())
    }

    fn read<'a>(
        &'a self,
        grain: &'a GrainId,
        slot: &'a str,
        shard: Option<ShardId>,
        token: Token,
    ) -> Answer<'a, Stored> {
        Box::pin(self.route(
            if token == Token::ABOVE_ALL {
                Requester::Nobody
            } else {
                Requester::Activation(&grain.ty, token)
            },
            move |source| match shard {
                Some(shard) => source.load(grain, slot, shard, token),
                None => source.open(grain, slot, token),
            },
            move |link| async move {
                copy::before_use(&link, grain, Some(slot)).await?;
                link.read(grain, slot, shard, token).await
            },
        ))
    }

    async fn write(
        &self,
        write: Write<'_>,
        value: Option<Bytes>,
        entries: Option<Brought>,
    ) -> Result<Version, StoreError> {
        let (value, entries) = (&value, &entries);
        let answer = self.route(
            Requester::Activation(&write.grain.ty, write.token),
            |source| match (value.clone(), entries.clone()) {
                (Some(value), Some(entries)) => source.save_listed(write, value, entries),
                (Some(value), None) => source.save(write, value),
                (None, _) => source.clear(write),
            },
            |link| async move {
                let part = Part::new(write, value.clone().map_or(Change::Clear, Change::Save));
                let part = part.with_rows(Vec::from_iter(entries.clone().map(Brought::into_row)));
                commit(link, Commit::new(vec![part])?).await.map(|()| write.version.next())
            },
        );
        answer.await
    }
}

impl StateStore for PostgresStore {
    fn open<'a>(&'a self, grain: &'a GrainId, slot: &'a str, token: Token) -> Answer<'a, Stored> {
        self.read(grain, slot, None, token)
    }

    fn open_shard<'a>(
        &'a self,
        ty: &'a GrainType,
        shard: ShardId,
        grant: Grant,
        session: SessionId,
    ) -> Answer<'a, ()> {
        Box::pin(self.route(
            Requester::Shard(ty, shard, grant),
            move |source| source.open_shard(ty, shard, grant, session),
            move |link| async move {
                copy::before_type(&link, ty).await?;
                link.raises.submit(RaiseFloor::new(ty, Some(shard), grant, session)).await
            },
        ))
    }

    fn load<'a>(
        &'a self,
        grain: &'a GrainId,
        slot: &'a str,
        shard: ShardId,
        token: Token,
    ) -> Answer<'a, Stored> {
        self.read(grain, slot, Some(shard), token)
    }

    fn save<'a>(&'a self, write: Write<'a>, value: Bytes) -> Answer<'a, Version> {
        Box::pin(self.write(write, Some(value), None))
    }

    fn save_listed<'a>(&'a self, write: Write<'a>, value: Bytes, entries: Brought) -> Answer<'a, Version> {
        Box::pin(self.write(write, Some(value), Some(entries)))
    }

    fn clear<'a>(&'a self, write: Write<'a>) -> Answer<'a, Version> {
        Box::pin(self.write(write, None, None))
    }

    fn commit(&self, all: Commit) -> Answer<'_, ()> {
        Box::pin(async move {
            let requester = Requester::Parts(all.parts());
            self.route(requester, |source| source.commit(all.clone()), |link| commit(link, all.clone())).await
        })
    }

    /// 0, which no link takes, if the activation must end or the database cannot be used.
    fn basis(&self, write: Write<'_>) -> u64 {
        let link = self.watch.route.lock().link.clone().and_then(Result::ok);
        let is_admitted = self.admit(Requester::Activation(&write.grain.ty, write.token)).is_ok();
        link.filter(|link| is_admitted && !link.pool.is_outdated()).map_or(0, |link| link.basis)
    }

    fn has_tables(&self) -> bool {
        true
    }

    fn rows(&self, range: RowRange) -> Answer<'_, RowPage> {
        Box::pin(async move {
            let range = &range;
            let read = |link: Arc<Link>| async move {
                copy::before_use(&link, &range.grain, Some(&range.slot)).await?;
                link.tables.submit(range.clone()).await
            };
            self.route(Requester::Nobody, |source| source.rows(range.clone()), read).await
        })
    }

    fn inbox<'a>(&'a self, grain: &'a GrainId, from: MessageId, limit: usize) -> Answer<'a, Page<Incoming>> {
        let read = move |link: Arc<Link>| async move {
            copy::before_use(&link, grain, None).await?;
            link.inboxes.submit(InboxRange { grain: grain.clone(), from, limit }).await
        };
        Box::pin(self.route(Requester::Nobody, move |source| source.inbox(grain, from, limit), read))
    }

    fn due<'a>(&'a self, now_ms: u64, after: Option<&'a GrainId>, limit: usize) -> Answer<'a, Page<GrainId>> {
        let read = move |link: Arc<Link>| async move { lists::due(&link, 0..=now_ms, after, limit).await };
        Box::pin(self.route(Requester::Nobody, move |source| source.due(now_ms, after, limit), read))
    }

    fn parked<'a>(&'a self, after: Option<&'a GrainId>, limit: usize) -> Answer<'a, Page<GrainId>> {
        let never = MessageId::NEVER_MS;
        let read = move |link: Arc<Link>| async move { lists::due(&link, never..=never, after, limit).await };
        Box::pin(self.route(Requester::Nobody, move |source| source.parked(after, limit), read))
    }

    fn slots<'a>(&'a self, ty: &'a GrainType) -> Answer<'a, Vec<String>> {
        let read = move |link: Arc<Link>| async move { lists::slots(&link, ty).await };
        Box::pin(self.route(Requester::Nobody, move |source| source.slots(ty), read))
    }

    fn scan(&self, scan: Scan) -> Answer<'_, Page<Scanned>> {
        Box::pin(async move {
            let scan = &scan;
            let read = |link: Arc<Link>| async move { lists::scan(&link, scan).await };
            self.route(Requester::Nobody, |source| source.scan(scan.clone()), read).await
        })
    }

    fn index(&self, request: IndexRequest) -> Answer<'_, IndexAnswer> {
        Box::pin(async move {
            let request = &request;
            let ask = |link: Arc<Link>| async move { link.index(request.clone()).await };
            self.route(Requester::Nobody, |source| source.index(request.clone()), ask).await
        })
    }
}

impl<'a> Requester<'a> {
    /// The tokens of this node's activations. Another node numbers its own, and checks a part when it hands it over.
    fn tokens(self) -> impl Iterator<Item = (&'a GrainType, Token)> {
        let (one, parts) = match self {
            Self::Activation(ty, token) => (Some((ty, token)), &[][..]),
            Self::Parts(parts) => (None, parts),
            Self::Nobody | Self::Shard(..) => (None, &[][..]),
        };
        let own = parts.iter().filter(|part| part.basis().is_none());
        own.map(Part::write).map(|write| (&write.grain.ty, write.token)).chain(one)
    }
}

async fn commit(link: Arc<Link>, commit: Commit) -> Result<(), StoreError> {
    copy::before_commit(&link, &commit).await?;
    link.commit(link.fit_to_schema(commit).await?).await
}

async fn refresh_loop(store: Weak<PostgresStore>) {
    while let Some(store) = store.upgrade() {
        let _logged_there = store.watch.refresh().await.is_ok();
        let period = if store.has_tried() { REFRESH_PERIOD } else { JOIN_PERIOD };
        drop(store);
        tokio::time::sleep(period).await;
    }
}

fn changing() -> StoreError {
    Error::Down("its server, owner or phase has just changed".into()).into()
}
