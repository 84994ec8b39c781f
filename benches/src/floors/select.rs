//! A page of orders in SQL: a table with an index, and connections by the driver that Millet uses.

use std::sync::Arc;

use anyhow::{Context, Result};
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio_postgres::{Client, Config, NoTls, Row, Statement, types::Type};

use crate::orders::{Details, Summary};

const SCHEMA: &str = "
CREATE TABLE orders (
    id bigint PRIMARY KEY, total bigint NOT NULL, buyer text NOT NULL, status text NOT NULL, details text NOT NULL
);
CREATE INDEX ON orders (total, id)";
const INSERT: &str =
    "INSERT INTO orders SELECT * FROM unnest($1::bigint[], $2::bigint[], $3::text[], $4::text[], $5::text[])";
const SELECT: &str =
    "SELECT total, id, buyer, status FROM orders WHERE total >= $1 ORDER BY total, id LIMIT 50";
/// The orders of one `INSERT`.
const BATCH: usize = 10_000;

/// The table, with a connection for each caller.
#[derive(Clone)]
pub struct Table {
    idle: Arc<Mutex<Vec<(Client, Statement)>>>,
    is_prepared: bool,
}

impl Table {
    /// Creates it on a test server, with the orders `0..count`.
    pub async fn create(address: &str, count: u64, callers: u64) -> Result<Self> {
        let loader = connect(address).await?;
        loader.batch_execute(SCHEMA).await?;
        for first in (0..count).step_by(BATCH) {
            let keys = (first..count).take(BATCH);
            let orders = Vec::from_iter(keys.clone().map(|key| Details::new(key, count)));
            let ids = Vec::from_iter(keys.map(u64::cast_signed));
            let totals = Vec::from_iter(orders.iter().map(|order| order.total.cast_signed()));
            let buyers = Vec::from_iter(orders.iter().map(|order| &order.buyer));
            let statuses = Vec::from_iter(orders.iter().map(|order| &order.status));
            let details = orders.iter().map(serde_json::to_string).collect::<Result<Vec<_>, _>>()?;
            loader.execute(INSERT, &[&ids, &totals, &buyers, &statuses, &details]).await?;
        }
        let mut idle = Vec::new();
        for _ in 0..callers {
            let client = connect(address).await?;
            let statement = client.prepare(SELECT).await?;
            idle.push((client, statement));
        }
        Ok(Self { idle: Arc::new(Mutex::new(idle)), is_prepared: true })
    }

    /// The same, with a statement that the server parses and plans each time.
    pub fn unprepared(self) -> Self {
        Self { is_prepared: false, ..self }
    }

    /// The total, the key and two texts of the 50 orders from this total on.
    pub async fn select(&self, total: u64) -> Result<Vec<(u64, u64, Summary)>> {
        let (client, statement) =
            self.idle.lock().pop().context("there are more callers than connections")?;
        let total = total.cast_signed();
        let rows = match self.is_prepared {
            true => client.query(&statement, &[&total]).await?,
            false => client.query_typed(SELECT, &[(&total, Type::INT8)]).await?,
        };
        self.idle.lock().push((client, statement));
        let entry = |row: &Row| {
            let number = |column: usize| row.try_get(column).map(i64::cast_unsigned);
            Ok((number(0)?, number(1)?, Summary { buyer: row.try_get(2)?, status: row.try_get(3)? }))
        };
        rows.iter().map(entry).collect()
    }
}

async fn connect(address: &str) -> Result<Client> {
    let socket = TcpStream::connect(address).await?;
    socket.set_nodelay(true)?;
    let mut config = Config::new();
    config.user("millet").password(millet_test_postgres::PASSWORD).dbname("millet");
    let (client, connection) = config.connect_raw(socket, NoTls).await?;
    // It ends with its client.
    tokio::spawn(connection);
    Ok(client)
}
