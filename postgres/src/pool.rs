//! The connection pool of one primary. Every statement carries the stamp under which the pool was made.

use std::{sync::Arc, time::Duration};

use deadpool::managed::{self, Metrics, Object, PoolError, QueueMode, RecycleError, RecycleResult};
use millet_core::{BootTime, store::StoreError};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_postgres::Row;

use crate::{
    connection::{Argument, Connection, Endpoint, column, only},
    error::{Error, Failure, Verdict},
    health::Health,
    history::{History, Mark},
    schema::Facts,
};

/// A connection that was idle for longer is replaced: a firewall may have forgotten it.
const IDLE_TIME: Duration = Duration::from_secs(120);
/// So is an older one: it keeps the settings that its role and database had at its login.
const LIFE_TIME: Duration = Duration::from_secs(3600);
/// After the server has refused a connection for its limit, the pool is smaller by one for this long.
const LOGIN_PAUSE: Duration = Duration::from_secs(5);

pub(crate) struct Pool {
    pub(crate) endpoint: Arc<Endpoint>,
    pub(crate) facts: Facts,
    pub(crate) history: Arc<Mutex<History>>,
    /// The count of resets when the pool was made. The next reset makes it unusable.
    pub(crate) resets: u64,
    pub(crate) health: Mutex<Health>,
    connections: managed::Pool<Connector>,
    /// One permit for each connection that may be in use.
    permits: Arc<Semaphore>,
    /// The permits of refused logins, with the time of the refusal.
    paused: Mutex<Vec<(BootTime, OwnedSemaphorePermit)>>,
}

/// A connection in use. It returns to the pool before its permit does.
struct Checkout {
    connection: Object<Connector>,
    _permit: OwnedSemaphorePermit,
}

struct Connector(Arc<Endpoint>);

impl Pool {
    pub(crate) fn new(endpoint: Arc<Endpoint>, facts: Facts, history: Arc<Mutex<History>>) -> Self {
        let builder = managed::Pool::builder(Connector(endpoint.clone())).queue_mode(QueueMode::Lifo);
        let connections = builder.max_size(endpoint.settings.pool_size).build().expect("it has no timeouts");
        let resets = history.lock().stats.resets;
        let permits = Arc::new(Semaphore::new(endpoint.settings.pool_size));
        Self {
            endpoint,
            facts,
            history,
            resets,
            health: Mutex::default(),
            connections,
            permits,
            paused: Mutex::default(),
        }
    }

    pub(crate) fn size(&self) -> usize {
        self.connections.status().size
    }

    pub(crate) fn now(&self) -> BootTime {
        self.endpoint.deps.clock.boottime()
    }

    /// Why writes fail now.
    pub(crate) fn write_error(&self) -> Option<Error> {
        self.health.lock().error(self.now())
    }

    /// Runs a statement that writes nothing, or that can be repeated whatever became of it.
    pub(crate) async fn query(&self, sql: &str, arguments: &[&dyn Argument]) -> Result<Vec<Row>, StoreError> {
        self.read(sql, arguments).await.map_err(Failure::of_read)
    }

    /// As [`Self::query`], for a caller that judges the failure.
    pub(crate) async fn read(&self, sql: &str, arguments: &[&dyn Argument]) -> Result<Vec<Row>, Failure> {
        let stamp = self.facts.stamp.as_str();
        let all = [&[&stamp as &dyn Argument], arguments].concat();
        let answer = async { self.send(self.take().await?, sql, &all).await };
        self.counted(answer.await.map(|(rows, _)| rows))
    }

    /// Calls a procedure that takes the connection's id, and records the mark that it returns if it writes.
    pub(crate) async fn call(&self, sql: &str, arguments: &[&dyn Argument]) -> Result<Row, Failure> {
        let answer = async {
            let checkout = self.take().await?;
            let (stamp, id) = (self.facts.stamp.as_str(), checkout.connection.id);
            let all = [&[&stamp as &dyn Argument, &id], arguments].concat();
            let sent = self.send(checkout, sql, &all).await;
            // The connection stays out until its mark is noted. If its next write came first, this one would prove a loss.
            let (rows, _checkout) =
                sent.inspect_err(|failure| self.health.lock().note_failed_write(failure, self.now()))?;
            let row = only(rows)?;
            let marked: Option<i64> = column(&row, "marked")?;
            if marked.is_some() {
                self.health.lock().note_write();
            }
            let mut history = self.history.lock();
            if let Some(count) = marked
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

    /// Runs a statement, and gives the connection back with its rows. If that is read-only or leads to another server,
    /// closes it and all idle ones (P7).
    async fn send(
        &self,
        mut checkout: Checkout,
        sql: &str,
        arguments: &[&dyn Argument],
    ) -> Result<(Vec<Row>, Checkout), Failure> {
        let answer = checkout.connection.query(sql, arguments).await;
        let (host, mut health) = (&self.endpoint.host, self.health.lock());
        let (error, failure) = match answer {
            Ok(rows) => {
                health.note_good_connection(false);
                return Ok((rows, checkout));
            }
            Err(failure) if failure.is_read_only() => (Error::Replica(host.to_string()), failure),
            Err(failure) if failure.verdict() == Verdict::Outdated => {
                health.stale_stamp_count += 1;
                (Error::Down(format!("{host} leads to another server than before")), failure)
            }
            Err(failure) => {
                health.note_refusal(failure.clone().into(), self.now());
                return Err(failure);
            }
        };
        health.note_bad_connection(error);
        drop(health);
        drop((Object::take(checkout.connection), self.connections.retain(|_, _| false)));
        Err(failure)
    }

    async fn take(&self) -> Result<Checkout, Failure> {
        let limit = self.endpoint.settings.connect_timeout;
        let checkout = tokio::time::timeout(limit, self.wait_for_connection()).await;
        let error = match checkout {
            _ if self.is_outdated() => Error::Down("the server has changed".into()),
            Ok(Ok(checkout)) => return Ok(checkout),
            Ok(Err(PoolError::Backend(error))) => error,
            Ok(Err(_)) | Err(_) => Error::Down(format!("no connection was free within {limit:?}")),
        };
        // Under a limit of connections, those that exist go on serving.
        if self.size() == 0 {
            self.health.lock().note_bad_connection(error.clone());
        }
        Err(Failure::Unsent(error))
    }

    /// If the server has no room for another connection, this waits for one of those that exist.
    async fn wait_for_connection(&self) -> Result<Checkout, PoolError<Error>> {
        self.paused.lock().retain(|(since, _)| self.now().since(*since) < LOGIN_PAUSE);
        loop {
            let permit = self.permits.clone().acquire_owned().await.map_err(|_| PoolError::Closed)?;
            let refusal = match self.connections.get().await {
                Err(PoolError::Backend(error @ Error::ConnectionLimit(_))) if self.size() > 0 => error,
                result => return result.map(|connection| Checkout { connection, _permit: permit }),
            };
            let mut paused = self.paused.lock();
            if paused.len() + 1 >= self.endpoint.settings.pool_size {
                return Err(PoolError::Backend(refusal));
            }
            paused.push((self.now(), permit));
        }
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

impl managed::Manager for Connector {
    type Type = Connection;
    type Error = Error;

    async fn create(&self) -> Result<Connection, Error> {
        Connection::open(self.0.clone()).await
    }

    async fn recycle(&self, connection: &mut Connection, metrics: &Metrics) -> RecycleResult<Error> {
        let is_usable = metrics.last_used() < IDLE_TIME && metrics.age() < LIFE_TIME && connection.is_open();
        is_usable.then_some(()).ok_or(RecycleError::message("closed"))
    }
}
