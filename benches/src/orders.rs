//! The orders of the rows `index-*` and of `filling`: two builds of one type, with an index and without. Also how many
//! of them are stored at once, and how their index is watched and checked. These functions block.

use std::{
    ops::Bound,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, anyhow, bail, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use millet::all::*;
use millet_core::{
    Epoch, Grant, Service as _, limits,
    store::{
        Change, Commit, Part, Scan, StateStore, StoreError, Token, Version, Write,
        index::{IndexStore, Phase},
    },
};
use serde::{Deserialize, Serialize};

pub use self::indexed::{Order, OrderService};
use crate::drive;

const STATE: &str = "details";
/// It has no common factor with a power of ten, so [`first_total`] gives each of so many orders another total.
const SCATTER: u64 = 618_033;
/// The commits that [`store`] has under way.
const COMMITS: usize = 8;
/// How long a store may fail, or a fill stand still.
const PATIENCE: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(50);
/// Between two lines of progress.
const PROGRESS: Duration = Duration::from_secs(5);

/// An order's state: about 400 bytes of JSON.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Details {
    pub total: u64,
    /// How often it has been changed.
    changes: u64,
    pub buyer: String,
    pub status: String,
    address: String,
    placed_ms: u64,
    lines: Vec<Line>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Line {
    article: String,
    name: String,
    count: u64,
    price: u64,
}

/// The projection.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Summary {
    pub buyer: String,
    pub status: String,
}

impl Details {
    /// The order with this key, as one of `count`.
    pub fn new(key: u64, count: u64) -> Self {
        let mut seed = key;
        let mut draw = |below| drive::draw(&mut seed, below);
        let line = |name: &str| Line {
            article: format!("A-{:08x}", draw(1 << 32)),
            name: name.into(),
            count: 1 + draw(9),
            price: draw(100_000),
        };
        Self {
            lines: ["walnut chess board", "set of wooden pieces", "tournament clock"].map(line).into(),
            total: first_total(key, count),
            changes: 0,
            buyer: format!("buyer {key}"),
            status: "paid".into(),
            address: format!("{} Harbour Street, {:05} Port Ellen, Scotland", draw(300), draw(100_000)),
            placed_ms: 1_790_000_000_000 + draw(1 << 32),
        }
    }

    fn summary(&self) -> Summary {
        Summary { buyer: self.buyer.clone(), status: self.status.clone() }
    }
}

/// The total that an order begins with. Neighbours in the index have keys that are far apart.
pub fn first_total(key: u64, count: u64) -> u64 {
    key * SCATTER % count
}

macro_rules! build {
    ($module:ident $(, #[$index:meta])?) => {
        pub mod $module {
            use super::*;

            #[derive(Grain)]
            #[grain(options = GrainOptions::sharded(64))]
            pub struct Order {
                #[state("details")]
                $(#[$index])?
                details: Persistent<Details>,
            }

            #[millet::grain(name = "bench.Order", key = int)]
            impl Order {
                /// Stores the order.
                async fn place(&mut self, details: Details) {
                    *self.details = details;
                }

                /// Counts `by` changes, and returns their sum. With `totals`, it also draws another total below that.
                async fn change(&mut self, by: u64, totals: Option<u64>) -> u64 {
                    if by > 0 {
                        let order = &mut *self.details;
                        order.changes += by;
                        if let Some(totals) = totals {
                            let step = 1 + drive::draw(&mut (order.placed_ms + order.changes), totals - 1);
                            order.total = (order.total + step) % totals;
                        }
                    }
                    self.details.changes
                }
            }
        }
    };
}

build!(plain);
build!(indexed, #[index(BY_TOTAL: u64 = |order| [order.total], show: Summary = Details::summary)]);

/// Gives a host the build of this name.
pub fn install(node: NodeBuilder, build: &str) -> Result<NodeBuilder> {
    Ok(match build {
        "plain" => node.build_name(build).grain::<plain::Order>(),
        "indexed" => node.build_name(build).grain::<Order>(),
        _ => bail!("the builds of orders are plain and indexed"),
    })
}

/// The orders by key.
#[derive(Clone)]
pub struct Orders {
    pub node: Arc<Node>,
    /// Whose types the calls have. A local call with those of the other build would take a slower path.
    pub has_index: bool,
    /// Each call gives its order another total below this number. `None`: it keeps its total.
    pub totals: Option<u64>,
}

impl drive::Target for Orders {
    async fn ask(&self, key: u64, by: u64) -> Result<u64> {
        Ok(match self.has_index {
            true => self.node.get::<OrderService>(key).change(by, self.totals).await?,
            false => self.node.get::<plain::OrderService>(key).change(by, self.totals).await?,
        })
    }
}

/// The orders' type.
pub fn ty() -> millet::GrainType {
    millet::GrainType::new(OrderService::NAME).expect("the macro has checked the name")
}

fn wait<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Handle::current().block_on(work)
}

fn store_of(node: &Node) -> Result<&dyn StateStore> {
    Ok(&**node.runtime().commits().store().map_err(|why| anyhow!(why))?)
}

/// Stores the orders `0..count` without index entries, by large commits. No node may have hosted the type yet.
pub fn store(node: &Node, count: u64) -> Result<()> {
    let (store, ty) = (store_of(node)?, &ty());
    let commit = async |first: u64| {
        let session = node.directory().living_session().context("the node has lost its session")?;
        // Every grant is above this one.
        let token =
            Token { epoch: Epoch { grant: Grant { generation: 0, index: 1 }, activation: 1 }, session };
        let part = |key| {
            let grain = &millet::GrainId::new(ty.clone(), key);
            let write = Write { grain, slot: STATE, shard: None, token, version: Version(0) };
            Ok(Part::new(write, Change::Save(serde_json::to_vec(&Details::new(key, count))?.into())))
        };
        let parts = (first..count).take(limits::COMMIT_PARTS).map(part).collect::<Result<_>>()?;
        let (commit, began) = (Commit::new(parts)?, Instant::now());
        loop {
            match store.commit(commit.clone()).await {
                Err(StoreError::Unavailable(_) | StoreError::Unknown(_)) if began.elapsed() < PATIENCE => {
                    tokio::time::sleep(POLL).await; // tidy: sleep: lets a busy store recover
                }
                done => return done.context("storing orders"),
            }
        }
    };
    let firsts = stream::iter((0..count).step_by(limits::COMMIT_PARTS));
    wait(firsts.map(commit).buffer_unordered(COMMITS).try_collect())
}

/// What the index's registration says of its fill.
#[derive(Clone, Copy, Default, Deserialize)]
pub struct Fill {
    /// The states that it has read.
    pub read_count: u64,
    /// Names the node that fills.
    pub filler: u64,
    #[serde(skip)]
    pub is_done: bool,
}

/// Waits for a condition on the fill, and prints its progress. Fails if it stands still for long.
pub fn watch_fill(node: &Node, is_met: impl Fn(Fill) -> bool) -> Result<Fill> {
    let (mut count, mut moved, mut told) = (0, Instant::now(), Instant::now());
    loop {
        let all = wait(IndexStore(store_of(node)?).list(&ty()));
        if let Ok([index]) = all.as_deref() {
            let fill = Fill { is_done: index.phase == Phase::Ready, ..serde_json::from_slice(&index.notes)? };
            if is_met(fill) {
                return Ok(fill);
            } else if fill.read_count > count {
                (count, moved) = (fill.read_count, Instant::now());
            }
        }
        ensure!(moved.elapsed() < PATIENCE, "the fill stands still at {count} orders: {all:?}");
        if told.elapsed() >= PROGRESS {
            told = Instant::now();
            eprintln!("the fill has read {count} orders");
        }
        std::thread::sleep(POLL); // tidy: sleep: polls seldom, because it shares the cores
    }
}

/// Waits until the index is filled and answers a query.
pub fn until_indexed(node: &Node) -> Result<()> {
    watch_fill(node, |fill| fill.is_done)?;
    let query = async || Order::BY_TOTAL.query(node).page(1).await;
    wait(millet_testkit::until_ok("the index answers", query, PATIENCE));
    Ok(())
}

/// All stored orders, as a scan finds them.
pub struct Scanned {
    /// The total, the key and the projection of each, in the order of the index.
    entries: Vec<(u64, u64, Summary)>,
    /// The sum of their changes.
    pub changes: u64,
}

impl Scanned {
    /// Reads all states. Fails unless there are `count`.
    pub fn read(node: &Node, count: u64) -> Result<Self> {
        let (mut scan, mut all) = (Scan::all(&ty(), STATE), Self { entries: Vec::new(), changes: 0 });
        loop {
            let page = wait(store_of(node)?.scan(scan.clone()))?;
            for state in page.items {
                let order: Details =
                    serde_json::from_slice(&state.stored.value.context("an order is gone")?)?;
                all.entries.push((order.total, number(&state.key)?, order.summary()));
                all.changes += order.changes;
                scan.from = Bound::Excluded(state.key);
            }
            if !page.has_more {
                break;
            }
        }
        ensure!(all.entries.len() as u64 == count, "a scan finds {} of {count} orders", all.entries.len());
        all.entries.sort_unstable_by_key(|(total, key, _)| (*total, *key));
        Ok(all)
    }

    /// The first place at which the pages of the whole index differ.
    pub fn difference(self, node: &Node) -> Result<Option<String>> {
        let (mut expected, mut cursor) = (self.entries.into_iter(), None);
        loop {
            let page = wait(Order::BY_TOTAL.query(node).after(cursor).page(limits::PAGE_ITEMS))?;
            for entry in page.entries {
                let (found, scanned) =
                    (Some((entry.key, number(entry.address.key())?, entry.shown)), expected.next());
                if found != scanned {
                    return Ok(Some(format!("the index has {found:?} where a scan has {scanned:?}")));
                }
            }
            cursor = page.next;
            if cursor.is_none() {
                return Ok(expected.next().map(|scanned| format!("the index ends before {scanned:?}")));
            }
        }
    }
}

/// An order's key.
pub fn number(key: &millet::Key) -> Result<u64> {
    let millet::Key::Int(number) = key else { bail!("{key} is no order's key") };
    Ok(*number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_has_about_400_bytes() {
        for key in [0, 999_999] {
            let bytes = serde_json::to_vec(&Details::new(key, 1_000_000)).unwrap().len();
            assert!((350..450).contains(&bytes), "{bytes}");
        }
    }
}
