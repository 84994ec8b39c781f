//! A restored copy of a database, as a store that only reads (H7). It needs no cluster and no adoption, and works on a
//! standby.

use std::{ops::Bound, sync::Arc};

use bytes::Bytes;
use millet_core::{
    BoxFuture, GrainId, GrainType, Grant, SessionId, ShardId,
    store::{
        Incoming, MessageId, MovePhase, Page, RowPage, RowRange, Scan, Scanned, StateStore, StoreError,
        Stored, Token, Version, Write,
    },
};

use crate::{
    connection::{Connection, Endpoint, column},
    deps::Deps,
    error::{Error, Failure},
    groups::{InboxRange, Operation},
    pool::Pool,
    reads,
    schema::Facts,
    settings::Settings,
};

type Answer<'a, T> = BoxFuture<'a, Result<T, StoreError>>;

/// Reads a schema of Millet, whichever cluster owns it.
pub struct DatabaseReader {
    /// The id of the cluster that owns it.
    pub cluster: String,
    /// The types that it may have data of.
    pub types: Vec<GrainType>,
    pool: Pool,
}

impl DatabaseReader {
    /// Logs in to the one server of the URL.
    ///
    /// # Errors
    /// The server cannot be reached or refuses, or the schema does not hold a cluster's state.
    pub async fn open(settings: Settings, deps: Deps) -> Result<Self, Error> {
        const TYPES: &str = "select type from @.slots union select type from @.inbox_sizes order by type";
        let [host] = &settings.hosts[..] else {
            return Err(Error::Url("name one server: the one that has the copy".into()));
        };
        let endpoint = Arc::new(Endpoint { host: host.clone(), settings, deps, warnings: Arc::default() });
        let connection = &mut Connection::open(endpoint.clone()).await?;
        let facts = Facts::read_any_server(connection).await?;
        if facts.progress.phase != MovePhase::Done {
            return Err(Error::Schema(
                "the move into it had not ended; read a backup of the built-in store".into(),
            ));
        }
        let mut types = Vec::new();
        for row in connection.query(TYPES, &[]).await? {
            types.push(GrainType::new(column(&row, "type")?).map_err(|why| Error::Schema(why.to_string()))?);
        }
        let cluster = facts.cluster.clone().unwrap_or_default();
        Ok(Self { cluster, types, pool: Pool::new(endpoint, facts, Arc::default()) })
    }

    async fn page<O: Operation>(&self, range: O) -> Result<O::Output, StoreError> {
        let answer = O::send(&self.pool, &[&range]).await.map_err(Failure::of_read)?.pop();
        answer.unwrap_or_else(|| Err(StoreError::Unavailable("the server has sent no page".into())))
    }
}

impl StateStore for DatabaseReader {
    fn load<'a>(&'a self, grain: &'a GrainId, slot: &'a str, _: ShardId, _: Token) -> Answer<'a, Stored> {
        Box::pin(async {
            let scan =
                Scan { from: Bound::Included(grain.key.clone()), limit: 1, ..Scan::all(&grain.ty, slot) };
            let found = self.scan(scan).await?.items.pop().filter(|found| found.key == grain.key);
            Ok(found.map(|found| found.stored).unwrap_or_default())
        })
    }

    fn rows(&self, range: RowRange) -> Answer<'_, RowPage> {
        Box::pin(self.page(range))
    }

    fn scan(&self, scan: Scan) -> Answer<'_, Page<Scanned>> {
        Box::pin(async move { reads::scan(&self.pool, &scan).await })
    }

    fn inbox<'a>(&'a self, grain: &'a GrainId, from: MessageId, limit: usize) -> Answer<'a, Page<Incoming>> {
        Box::pin(self.page(InboxRange { grain: grain.clone(), from, limit }))
    }

    fn due<'a>(&'a self, now_ms: u64, after: Option<&'a GrainId>, limit: usize) -> Answer<'a, Page<GrainId>> {
        Box::pin(reads::due(&self.pool, 0..=now_ms, after, limit))
    }

    fn slots<'a>(&'a self, ty: &'a GrainType) -> Answer<'a, Vec<String>> {
        Box::pin(reads::slots(&self.pool, ty))
    }

    fn open<'a>(&'a self, _: &'a GrainId, _: &'a str, _: Token) -> Answer<'a, Stored> {
        read_only()
    }

    fn open_shard<'a>(&'a self, _: &'a GrainType, _: ShardId, _: Grant, _: SessionId) -> Answer<'a, ()> {
        read_only()
    }

    fn save<'a>(&'a self, _: Write<'a>, _: Bytes) -> Answer<'a, Version> {
        read_only()
    }

    fn clear<'a>(&'a self, _: Write<'a>) -> Answer<'a, Version> {
        read_only()
    }

    fn has_tables(&self) -> bool {
        true
    }
}

fn read_only<T>() -> Answer<'static, T> {
    Box::pin(async { Err(StoreError::Unsupported("a backup is only read".into())) })
}
