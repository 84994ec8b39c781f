//! A page of a query: on PostgreSQL beside a plain `SELECT`, and on the built-in store at two sizes.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use millet::Node;
use millet_test_postgres::Server;

use crate::{
    drive::{self, Target},
    floors::{select::Table, sql::PROGRAM},
    host::Members,
    node::with_node,
    orders::{self, Order, Summary},
    row::{Figures, Goal, Row, Side, Size},
    sweeps::seconds,
};

/// Measures a page on PostgreSQL.
pub const POSTGRES: Row = Row {
    name: "index-page",
    work: "a million orders of 400 bytes are in one PostgreSQL server. One task reads 20,000 pages of 50, each from a \
           random total on: the total, the key, and two texts. Before that 16 tasks do (`per_s`). Every entry is \
           checked. Ours: a typed query, which must activate no grain. Beside it a prepared `SELECT … WHERE total >= $1 \
           ORDER BY total, id LIMIT 50` on a table with an index, by the same driver. `unprepared_p50_us`: the same \
           statement sent as text each time, as Millet sends its own",
    sides: &[Side::new("millet", on_postgres).needs(PROGRAM), Side::new("PostgreSQL", in_sql).needs(PROGRAM)],
    goals: &[Goal::at_most("p50_us", 2.0).times("PostgreSQL")],
    peers: &[],
    missing: &[],
};

/// Measures a page against the number of grains.
pub const SIZE: Row = Row {
    name: "index-size",
    work: "the pages of `index-page`, from three members that store a million orders, and 100,000. A query that \
           activates a grain fails the run. `fill_s`: from the start of the node with the index to its first answer",
    sides: &[
        Side::new("1,000,000", |size| queries(None, size.of(MANY, 1_000), size)),
        Side::new("100,000", |size| queries(None, size.of(MANY / 10, 100), size)),
    ],
    goals: &[Goal::at_most("p50_us", 1.5).times("100,000")],
    peers: &[],
    missing: &[],
};

const MANY: u64 = 1_000_000;
/// The entries of a page. The `SELECT` has the same number.
const PAGE: u64 = 50;
const CALLERS: u64 = 16;
/// The data of either side fits into the buffers. Reads sync nothing, so the load does without too.
const SETTINGS: &[&str] = &["shared_buffers=1GB", "max_wal_size=4GB", "wal_keep_size=0"];

/// Where pages come from.
trait Source: Clone + Send + Sync + 'static {
    /// The total, the key and the projection of the orders from this total on.
    fn page(&self, total: u64) -> impl Future<Output = Result<Vec<(u64, u64, Summary)>>> + Send;
}

impl Source for Arc<Node> {
    async fn page(&self, total: u64) -> Result<Vec<(u64, u64, Summary)>> {
        let entries = Order::BY_TOTAL.query(self).range(total..).page(PAGE as usize).await?.entries;
        entries
            .into_iter()
            .map(|entry| Ok((entry.key, orders::number(entry.address.key())?, entry.shown)))
            .collect()
    }
}

impl Source for Table {
    async fn page(&self, total: u64) -> Result<Vec<(u64, u64, Summary)>> {
        self.select(total).await
    }
}

/// Checked pages of so many orders.
#[derive(Clone)]
struct Pages<S>(S, u64);

impl<S: Source> Target for Pages<S> {
    async fn ask(&self, first: u64, _: u64) -> Result<u64> {
        let page = self.0.page(first).await?;
        ensure!(page.len() as u64 == PAGE, "the page from {first} has {} entries", page.len());
        for (expected, (total, key, shown)) in (first..).zip(page) {
            let buyer = shown.buyer.strip_prefix("buyer ").and_then(|key| key.parse().ok());
            ensure!(
                [total, orders::first_total(key, self.1)] == [expected; 2]
                    && buyer == Some(key)
                    && shown.status == "paid",
                "the place of the total {expected} has {total}, of the order {key}: {shown:?}"
            );
        }
        Ok(PAGE)
    }
}

impl<S: Source> Pages<S> {
    /// The figures of these names, which so many callers give.
    async fn read(&self, callers: u64, size: Size, names: &[&str]) -> Result<Figures> {
        let all = drive::many_random(self, callers, self.1 - PAGE, size.of(20_000, 32), &[]).await?;
        Ok(all.into_iter().filter(|(name, _)| names.contains(name)).collect())
    }

    async fn measure(&self, size: Size) -> Result<Figures> {
        let many = self.read(CALLERS, size, &["per_s"]).await?;
        Ok([self.read(1, size, &["p50_us", "p99_us"]).await?, many].concat())
    }
}

fn server() -> Result<Server> {
    Server::start_with(SETTINGS).context("PostgreSQL is not installed")
}

/// Makes PostgreSQL do the work that it has put off.
fn settle(server: &Server) {
    server.admin("VACUUM ANALYZE");
    server.admin("CHECKPOINT");
}

fn on_postgres(size: Size) -> Result<Figures> {
    queries(Some(server()?), size.of(MANY, 1_000), size)
}

/// Without a server, the members store the orders.
fn queries(server: Option<Server>, count: u64, size: Size) -> Result<Figures> {
    let members = Members::three_on(&server.as_ref().map(Server::url).unwrap_or_default())?;
    with_node(members.worker("loader"), move |node| async move {
        tokio::task::spawn_blocking(move || orders::store(&node, count)).await?
    })?;
    with_node(members.worker("grains").grain::<Order>(), move |node| async move {
        let pages = Pages(node.clone(), count);
        let (fill_s, _server) = tokio::task::spawn_blocking(move || {
            let fill_s = seconds(|| orders::until_indexed(&node));
            server.iter().for_each(settle);
            (fill_s, server)
        })
        .await?;
        let (fill_s, mut figures) = (fill_s?, pages.measure(size).await?);
        let own = pages.0.runtime().figures().into_iter().find(|figures| figures.ty == orders::ty());
        let activated =
            own.map(|own| own.activated + own.activations_failed).context("the node hosts orders")?;
        ensure!(activated == 0, "the queries have activated {activated} grains");
        figures.push(("fill_s", fill_s));
        Ok(figures)
    })
}

fn in_sql(size: Size) -> Result<Figures> {
    let (server, count) = (server()?, size.of(MANY, 1_000));
    drive::in_pool(async move {
        let table = Table::create(server.address(), count, CALLERS).await?;
        tokio::task::block_in_place(|| settle(&server));
        let mut figures = Pages(table.clone(), count).measure(size).await?;
        let unprepared = Pages(table.unprepared(), count).read(1, size, &["p50_us"]).await?;
        figures.extend(unprepared.into_iter().map(|(_, us)| ("unprepared_p50_us", us)));
        Ok(figures)
    })
}
