//! The connections to one primary. Every statement gets the stamp under which the pool was made.

use std::{sync::Arc, time::Duration};

use deadpool::managed::{self, Metrics, Object, PoolError, QueueMode, RecycleError, RecycleResult};
use millet_core::{BootTime, store::StoreError};
use parking_lot::Mutex;
use tokio_postgres::Row;

use crate::{
    connection::{Argument, Connection, Endpoint, column, only},
    error::{Error, Failure, Verdict},
    history::{History, Mark},
    schema::Facts,
};

/// A connection that was idle for longer is replaced: a firewall may have forgotten it.
const IDLE_TIME: Duration = Duration::from_secs(120);

pub(crate) struct Pool {
    pub(crate) endpoint: Arc<Endpoint>,
    pub(crate) facts: Facts,
    pub(crate) history: Arc<Mutex<History>>,
    /// The count of resets when it was made. It is of no use after the next.
    pub(crate) resets: u64,
    connections: managed::Pool<Opener>,
}

struct Opener(Arc<Endpoint>);

impl Pool {
    pub(crate) fn new(endpoint: Arc<Endpoint>, facts: Facts, history: Arc<Mutex<History>>) -> Self {
        let builder = managed::Pool::builder(Opener(endpoint.clone())).queue_mode(QueueMode::Lifo);
        let connections = builder.max_size(endpoint.settings.pool_size).build().expect("it has no timeouts");
        let resets = history.lock().stats.resets;
        Self { endpoint, facts, history, resets, connections }
    }

    pub(crate) fn size(&self) -> usize {
        self.connections.status().size
    }

    pub(crate) fn now(&self) -> BootTime {
        self.endpoint.deps.clock.boottime()
    }

    /// Runs a statement that writes nothing, or that can be repeated whatever became of it.
    pub(crate) async fn query(&self, sql: &str, arguments: &[&dyn Argument]) -> Result<Vec<Row>, StoreError> {
        self.read(sql, arguments).await.map_err(Failure::of_read)
    }

    /// As [`Self::query`], for a caller that judges the failure.
    pub(crate) async fn read(&self, sql: &str, arguments: &[&dyn Argument]) -> Result<Vec<Row>, Failure> {
        let stamp = self.facts.stamp.as_str();
        let all = [&[&stamp as &dyn Argument], arguments].concat();
        let answer = async { self.take().await?.query(sql, &all).await };
        self.counted(answer.await)
    }

    /// Calls a procedure that takes the connection's id, and returns its count if it writes.
    pub(crate) async fn call(&self, sql: &str, arguments: &[&dyn Argument]) -> Result<Row, Failure> {
        let answer = async {
            let mut connection = self.take().await?;
            let (stamp, id) = (self.facts.stamp.as_str(), connection.id);
            let all = [&[&stamp as &dyn Argument, &id], arguments].concat();
            let row = only(connection.query(sql, &all).await?)?;
            let mut history = self.history.lock();
            if let Some(count) = column(&row, "marked")?
                && history.stats.resets == self.resets
            {
                history.note_mark(Mark { connection: id, count, at: self.now() });
            }
            if history.lost_count > 0 {
                return Err(Failure::Broken("the server has lost earlier writes".into()));
            }
            Ok(row)
        };
        self.counted(answer.await)
    }

    async fn take(&self) -> Result<Object<Opener>, Failure> {
        let limit = self.endpoint.settings.connect_timeout;
        let taken = tokio::time::timeout(limit, self.connections.get()).await;
        Err(Failure::Unsent(match taken {
            _ if self.is_outdated() => Error::Down("the server has changed".into()),
            Ok(Ok(connection)) => return Ok(connection),
            Ok(Err(PoolError::Backend(error))) => error,
            Ok(Err(_)) | Err(_) => Error::Down(format!("no connection was free within {limit:?}")),
        }))
    }

    pub(crate) fn is_outdated(&self) -> bool {
        let history = self.history.lock();
        history.stats.resets != self.resets || history.lost_count > 0
    }

    fn counted<T>(&self, answer: Result<T, Failure>) -> Result<T, Failure> {
        let verdict = answer.as_ref().err().map(Failure::verdict);
        let stats = &mut self.history.lock().stats;
        stats.statements += u64::from(!matches!(answer, Err(Failure::Unsent(_))));
        stats.failures += u64::from(verdict.is_some_and(|verdict| verdict != Verdict::Outdated));
        stats.unknown_outcomes += u64::from(verdict == Some(Verdict::Unknown));
        answer
    }
}

impl managed::Manager for Opener {
    type Type = Connection;
    type Error = Error;

    async fn create(&self) -> Result<Connection, Error> {
        Connection::open(self.0.clone()).await
    }

    async fn recycle(&self, connection: &mut Connection, metrics: &Metrics) -> RecycleResult<Error> {
        let is_usable = metrics.last_used() < IDLE_TIME && connection.is_open();
        is_usable.then_some(()).ok_or(RecycleError::message("closed"))
    }
}
