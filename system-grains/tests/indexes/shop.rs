//! Three builds of the type `test.Order`: without an index, with indexes, and with a changed one.

use millet::{
    all::*,
    indexes::{Index, Query},
    testing::*,
};
use serde::{Deserialize, Serialize};

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Details {
    pub total: i64,
    pub buyer: String,
    pub tags: Vec<String>,
    pub note: String,
}

/// One build, whose state and table have these attributes.
macro_rules! build {
    ($module:ident, [$(#[$state:meta])*], [$(#[$table:meta])*]) => {
        pub mod $module {
            use super::*;

            #[derive(Grain)]
            #[grain(options = GrainOptions::default().history(std::time::Duration::from_hours(24)))]
            pub struct Order {
                #[state("details")]
                $(#[$state])*
                details: Persistent<Details>,
                #[state("items")]
                $(#[$table])*
                items: PagedTable<u64, String>,
            }

            #[millet::grain(name = "test.Order", key = int)]
            impl Order {
                async fn set(&mut self, details: Details) {
                    *self.details = details;
                }

                async fn add(&mut self, items: Vec<(u64, String)>) -> Result<(), PlatformError> {
                    self.items.insert_all(items).await
                }

                async fn empty(&mut self) -> Result<(), PlatformError> {
                    self.items.clear().await
                }

                async fn total(&self) -> i64 {
                    self.details.total
                }
            }

            pub fn grains(node: NodeBuilder) -> NodeBuilder {
                node.build_name(stringify!($module)).reminders().grain::<Order>()
            }
        }
    };
}

build!(plain, [], []);
build!(indexed, [
    #[index(BY_TOTAL: i64 = |order| [order.total], show: String = |order| order.buyer.clone())]
    #[index(BY_TAG: (String, i64) = |order| Vec::from_iter(order.tags.iter().map(|tag| (tag.clone(), order.total))))]
], [#[index(BY_ITEM: String = |(_, item)| [item.clone()])]]);
build!(doubled, [#[index(BY_TOTAL: i64 = |order| [2 * order.total], version = 2)]], []);

pub use indexed::{Order, OrderService};

pub const BY_TOTAL: Index<OrderService, i64, String> = Order::BY_TOTAL;

pub fn details(total: i64, tags: &[&str]) -> Details {
    let tags = tags.iter().map(|tag| (*tag).to_owned()).collect();
    Details { total, buyer: format!("buyer of {total}"), tags, note: String::new() }
}

/// A node that runs.
pub fn node(cluster: &Cluster) -> &Node {
    cluster.node((0..99).rfind(|number| cluster.is_running(*number)).unwrap())
}

/// Sets an order's total, on any build.
pub async fn set(cluster: &Cluster, key: u64, total: i64) {
    cluster.get::<OrderService>(key).set(details(total, &[])).await.unwrap();
}

/// The grains of all pages, which have this size.
pub async fn grains<S: millet::rt::Hosted, K: millet::RowKey, P: millet::RowValue>(
    query: Query<S, K, P>,
    size: usize,
) -> Result<Vec<u64>, PlatformError> {
    let (mut all, mut cursor) = (Vec::new(), None);
    loop {
        let page = query.clone().after(cursor).page(size).await?;
        all.extend(page.entries.iter().map(|entry| entry.address.key().to_string().parse::<u64>().unwrap()));
        cursor = page.next;
        if cursor.is_none() {
            return Ok(all);
        }
    }
}

/// The orders in the order of their totals, as soon as a query is answered.
pub async fn by_total(cluster: &Cluster) -> Vec<u64> {
    eventually(async || grains(BY_TOTAL.query(node(cluster)), 100).await.ok()).await
}
