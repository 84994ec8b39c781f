//! One connection to a server.
//!
//! tokio-postgres usually runs each connection on a task of its own. Here the caller of a statement drives it, and so
//! sees the warnings of that statement. This matters because PostgreSQL reports a commit that no replica has confirmed
//! as a success with a warning (P10).
//!
//! A connection stays open only if the server has answered, with a result or an ordinary error. A timeout, a fatal
//! error or a dropped future closes it. `login`, `tls` and `channel` open it, and `values` has arguments and results.

mod channel;
mod login;
mod tls;
mod values;

use std::{
    future::poll_fn,
    pin::pin,
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};

use millet_core::sabotage;
use parking_lot::Mutex;
use tokio::time::timeout;
use tokio_postgres::{
    AsyncMessage, Client, Row,
    error::{DbError, Severity},
    types::ToSql,
};

use self::channel::{Driver, Established};
pub(crate) use self::values::{Argument, column, only};
use crate::{
    deps::Deps,
    error::{Error, Failure},
    health::Warnings,
    settings::{Host, Settings},
};

/// After this, a statement is cancelled and its outcome is unknown. The largest commit takes about a second.
const STATEMENT_TIME: Duration = Duration::from_secs(10);
/// The same for making or dropping the schema, which a distributed engine does for each of its shards.
const SCRIPT_TIME: Duration = Duration::from_secs(60);
const CANCEL_TIME: Duration = Duration::from_secs(1);

/// A server, and how to reach it.
pub(crate) struct Endpoint {
    pub(crate) settings: Settings,
    pub(crate) deps: Deps,
    pub(crate) host: Host,
    /// Shared by all connections of a store.
    pub(crate) warnings: Arc<Mutex<Warnings>>,
}

/// Cancel safety: dropping a statement's future closes the connection.
pub(crate) struct Connection {
    pub(crate) endpoint: Arc<Endpoint>,
    /// Names its row in the table `marks`.
    pub(crate) id: i64,
    client: Client,
    /// `None` once it is closed.
    driver: Option<Box<Driver>>,
}

impl Connection {
    pub(crate) async fn open(endpoint: Arc<Endpoint>) -> Result<Self, Error> {
        let limit = endpoint.settings.connect_timeout;
        let late = |_| Error::Down(format!("{} has not answered within {limit:?}", endpoint.host));
        let login = login::log_in(&endpoint.settings, &endpoint.deps, &endpoint.host);
        let (client, driver) = timeout(limit, Box::pin(login)).await.map_err(late)??;
        let id = endpoint.deps.entropy.next_u64().cast_signed();
        let mut connection = Self { endpoint, id, client, driver: Some(Box::new(driver)) };
        // Warnings of the login belong to no statement.
        connection.is_open();
        Ok(connection)
    }

    /// Whether the connection is still open. Reads what the server has sent unasked, such as a notice of shutdown.
    pub(crate) fn is_open(&mut self) -> bool {
        let cx = &mut Context::from_waker(Waker::noop());
        self.driver.take_if(|driver| self.endpoint.drive(driver, cx, &mut None).is_ready());
        self.driver.is_some()
    }

    /// Runs one statement. In `sql`, `@` stands for the schema and `(..)` for the arguments.
    pub(crate) async fn query(
        &mut self,
        sql: &str,
        arguments: &[&dyn Argument],
    ) -> Result<Vec<Row>, Failure> {
        let list: Vec<_> = (1..=arguments.len()).map(|n| format!("${n}")).collect();
        let sql = self.in_schema(sql).replace("(..)", &format!("({})", list.join(",")));
        let typed: Vec<_> = arguments.iter().map(|it| (*it as &(dyn ToSql + Sync), it.sql_type())).collect();
        let request = self.client.query_typed(&sql, &typed);
        let (rows, warning) =
            self.endpoint.run(&self.client, &mut self.driver, STATEMENT_TIME, request).await?;
        sabotage!(P10, let warning = None);
        // A commit that no replica has confirmed is reported as a success with a warning (P10).
        warning.map_or(Ok(rows), |text| Err(Failure::Broken(format!("the server warns: {text}"))))
    }

    /// Runs several statements as one transaction.
    pub(crate) async fn script(&mut self, sql: &str) -> Result<(), Failure> {
        let sql = self.in_schema(sql);
        let request = self.client.batch_execute(&sql);
        self.endpoint.run(&self.client, &mut self.driver, SCRIPT_TIME, request).await.map(drop)
    }

    pub(crate) fn in_schema(&self, sql: &str) -> String {
        sql.replace('@', &format!("\"{}\"", self.endpoint.settings.schema))
    }
}

impl Endpoint {
    /// Returns the answer and a warning about its commit. Puts the driver back only if the server has answered.
    async fn run<T>(
        &self,
        client: &Client,
        place: &mut Option<Box<Driver>>,
        limit: Duration,
        request: impl Future<Output = Result<T, tokio_postgres::Error>>,
    ) -> Result<(T, Option<String>), Failure> {
        let (mut driver, mut request, mut warning) = (place.take(), pin!(request), None);
        let exchange = poll_fn(|cx| {
            let answer = request.as_mut().poll(cx);
            if answer.is_pending() {
                // Dropping the driver fails the request.
                driver.take_if(|driver| self.drive(driver, cx, &mut warning).is_ready());
            }
            answer
        });
        let Ok(answer) = timeout(limit, exchange).await else {
            // A server process that waits for a replica would outlive its connection.
            let cancel = async {
                let socket = tls::dial(&self.settings, &self.deps, &self.host).await.ok()?;
                client.cancel_token().cancel_query_raw(socket, Established).await.ok()
            };
            let _may_be_down = timeout(CANCEL_TIME, Box::pin(cancel)).await;
            return Err(Failure::Broken(format!("{} has not answered within {limit:?}", self.host)));
        };
        let severity = answer.as_ref().map_err(|e| e.as_db_error().and_then(|e| e.parsed_severity()));
        if matches!(severity, Ok(_) | Err(Some(Severity::Error))) {
            *place = driver;
        }
        Ok((answer?, warning))
    }

    /// Sends and receives. Ready when the connection has ended.
    fn drive(&self, driver: &mut Driver, cx: &mut Context<'_>, warning: &mut Option<String>) -> Poll<()> {
        while let Some(Ok(message)) = std::task::ready!(driver.poll_message(cx)) {
            if let AsyncMessage::Notice(notice) = message
                && notice.parsed_severity() == Some(Severity::Warning)
            {
                let (code, text) = (notice.code().code(), notice.message());
                if concerns_commit(&notice) {
                    *warning = Some(text.to_owned());
                } else if self.warnings.lock().note(text, self.deps.clock.boottime()) {
                    tracing::warn!(code, hint = notice.hint(), "PostgreSQL warns: {text}");
                }
            }
        }
        Poll::Ready(())
    }
}

/// Whether a warning may mean that the commit is not safe (P10).
///
/// A cancelled wait for a replica has only the general SQLSTATE 01000, like most warnings. Its source file tells it
/// apart, in every language. Class 57 is a terminated wait, and class 08 a coordinator that has lost a worker.
fn concerns_commit(warning: &DbError) -> bool {
    warning.file().is_none_or(|file| file.contains("syncrep"))
        || matches!(warning.code().code().get(..2), Some("57" | "08"))
}
