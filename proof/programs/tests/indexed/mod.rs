//! Generated histories of grains with indexes: turns, sends and transactions, between crashes, failed writes, deploys,
//! rollbacks, restores, imports and erasures. Whenever a query is answered, it equals a scan (G16).

mod grains;

use std::time::Duration;

use futures::future::join_all;
use grains::{Edit, Value, hot, plain, with_indexes, without_indexes};
use millet::{
    GrainType, Key, KeyKind, Node,
    indexes::Index,
    rt::Hosted,
    testing::{repairs::Moment, *},
};
use millet_system_grains::data;
use millet_test_postgres::Server;
use rand::{RngExt as _, SeedableRng as _, rngs::Xoshiro256PlusPlus};

use crate::counts::Counts;

const GRAINS: u64 = 4;
const ROUNDS: usize = 30;
/// After so long, late writes have arrived, and sends and write-behind states are stored.
const QUIET: Duration = Duration::from_secs(45);

/// A key, its grain, its row, and the projection.
type Entries = Vec<(u64, Key, Option<u64>, usize)>;

struct Run {
    cluster: Cluster,
    random: Xoshiro256PlusPlus,
    has_indexes: bool,
    /// An earlier export of both types.
    exported: String,
    counts: Counts,
}

/// Shows G16.
#[test]
fn after_any_history_a_query_equals_a_scan() {
    campaign(0..3, None);
}

#[test]
fn after_any_history_a_query_equals_a_scan_in_a_database() {
    match (std::env::var("MILLET_TEST_POSTGRES"), Server::start()) {
        (Ok(url), _) => campaign(12..13, Some(&url)),
        (Err(_), Some(server)) => campaign(12..13, Some(&server.url())),
        (Err(_), None) => {}
    }
}

/// `MILLET_PROGRAMS` chooses other seeds.
fn campaign(default: std::ops::Range<u64>, postgres: Option<&str>) {
    let mut counts = Counts::default();
    for seed in crate::campaign::seeds(default) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
        counts = runtime.unwrap().block_on(Box::pin(run(seed, postgres, counts)));
    }
    println!("{counts}");
}

async fn run(seed: u64, postgres: Option<&str>, counts: Counts) -> Counts {
    let mut random = Xoshiro256PlusPlus::seed_from_u64(seed);
    let has_indexes = random.random();
    let build = if has_indexes { with_indexes } else { without_indexes };
    let mut cluster = match postgres {
        Some(url) => Cluster::start_on_postgres(url, 0, build).await.unwrap(),
        None => Cluster::start_seeded(seed, 0, build).await.unwrap(),
    };
    cluster.add_caller().await.unwrap();
    cluster.slow_store(Duration::from_millis(5));
    let mut run = Run { cluster, random, has_indexes, exported: String::new(), counts };
    for round in 0..ROUNDS {
        while run.hosts().len() < 2 {
            run.cluster.add().await.unwrap();
        }
        let trap = run.disturb().await;
        run.edit().await;
        drop(trap);
        if round % 3 == 2 {
            run.compare(seed).await;
        }
    }
    if !run.has_indexes {
        run.deploy().await;
    }
    // A node without the functions may be all that is left.
    run.cluster.add().await.unwrap();
    assert!(run.compare(seed).await, "seed {seed}: the queries are refused for good");
    run.counts
}

impl Run {
    fn hosts(&self) -> Vec<usize> {
        (1..256).filter(|number| self.cluster.is_running(*number)).collect()
    }

    async fn deploy(&mut self) {
        self.has_indexes = !self.has_indexes;
        let build = if self.has_indexes { with_indexes } else { without_indexes };
        self.cluster.roll_out(build, async |_| ()).await.unwrap();
    }

    /// Does something to the cluster or its data. It may be refused, or be left half done.
    async fn disturb(&mut self) -> Option<Trap> {
        let (key, kind) = (self.random.random_range(0..GRAINS), self.random.random_range(0..12));
        let (node, mut trap) = (self.cluster.node(0).runtime().detached(), None);
        let mut inject =
            |fault| trap = Some(self.cluster.inject(Writes::any().skip(2 * key as usize), fault));
        let done = match kind {
            0 => {
                inject(StoreFault::Crash(
                    [CrashAt::Before, CrashAt::During, CrashAt::Late, CrashAt::After][key as usize],
                ));
                Some("crashes")
            }
            1 => {
                inject(if key % 2 == 0 {
                    StoreFault::LoseAnswer
                } else {
                    StoreFault::Delay(Duration::from_secs(15))
                });
                Some("lost or late writes")
            }
            2 => {
                self.deploy().await;
                Some(if self.has_indexes { "deploys" } else { "rollbacks" })
            }
            3 => {
                let other = if self.has_indexes { without_indexes } else { with_indexes };
                self.cluster.use_build(other);
                self.cluster.add().await.unwrap();
                self.cluster.use_build(if self.has_indexes { with_indexes } else { without_indexes });
                Some("nodes of the other build")
            }
            4 => {
                self.cluster.node(0).stored::<plain::ShelfService>().erase(key).await.ok().map(|_| "erasures")
            }
            5 => self.cluster.node(0).stored::<hot::ShelfService>().erase(key).await.ok().map(|_| "erasures"),
            6 | 7 => {
                let history = self.cluster.history::<hot::ShelfService>(key);
                let last =
                    history.changes().await.unwrap_or_default().iter().map(|change| change.number).max();
                let moment = Moment::Before(self.random.random_range(1..=last.unwrap_or(0).max(1)));
                history.restore_one_sided(moment).await.ok().map(|()| "restores")
            }
            8 | 9 if !self.exported.is_empty() => {
                let options = data::ImportOptions { overwrite: true, ..Default::default() };
                let imported =
                    data::import(&node, (&self.exported, true), "", &|_| Some(KeyKind::Int), options).await;
                imported.ok().map(|_| "imports")
            }
            _ => {
                self.exported.clear();
                for ty in ["indexed.Hot", "indexed.Plain"].map(|name| GrainType::new(name).unwrap()) {
                    self.exported += &data::export(&data::stores(&node), &ty, None, "").await.unwrap().lines;
                }
                None
            }
        };
        done.into_iter().for_each(|what| self.counts.add(&format!("indexes: {what}"), 1));
        trap
    }

    /// Makes some edits at once. They may fail.
    async fn edit(&mut self) {
        let (random, node) = (&mut self.random, self.cluster.node(0));
        let edits = Vec::from_iter((0..10).map(|_| {
            let keys = Vec::from_iter((0..random.random_range(0..3)).map(|_| random.random_range(0..3)));
            let edit = match random.random_range(0..16) {
                0..4 => Edit::Keys(keys),
                4..8 => Edit::Touch,
                8 => Edit::Clear,
                9 => Edit::Behind(keys),
                10..13 => Edit::Row(random.random_range(0..3), Some(keys)),
                13..15 => Edit::Row(random.random_range(0..3), None),
                _ => Edit::ClearTables,
            };
            (edit, random.random_range(0..GRAINS), random.random_range(0..10))
        }));
        macro_rules! call {
            ($module:ident, $edit:ident, $key:ident, $how:expr) => {{
                let (shelf, other) = (node.get::<$module::ShelfService>($key), ($key + 1) % GRAINS);
                match $how {
                    0 | 1 => shelf.edit($edit).await.is_ok(),
                    2 => shelf.pass_on(other, $edit).await.is_ok(),
                    how => shelf.share(Some(other), $edit, how == 4).await.is_ok(),
                }
            }};
        }
        let calls = edits.into_iter().map(async |(edit, key, how): (Edit, u64, u8)| match how < 5 {
            true => call!(plain, edit, key, how),
            false => call!(hot, edit, key, how - 5),
        });
        self.counts
            .add("indexes: edits", join_all(calls).await.into_iter().filter(|is_done| *is_done).count());
    }

    /// Returns whether all queries were answered.
    async fn compare(&mut self, seed: u64) -> bool {
        pass(QUIET).await;
        let (node, mut answered) = (self.cluster.node(0), Vec::new());
        macro_rules! compare {
            ($($module:ident),+) => {$(
                let states = [($module::Shelf::STATE, "state"), ($module::Shelf::BEHIND, "behind")];
                let tables = [($module::Shelf::WHOLE, "whole"), ($module::Shelf::PAGED, "paged")];
                for (index, name) in states.into_iter().chain(tables) {
                    let found = query(node, index).await;
                    if let Some(found) = &found {
                        let scanned = scan::<$module::ShelfService>(node, name).await;
                        assert_eq!(*found, scanned, "seed {seed}: {name} of {}", stringify!($module));
                    }
                    answered.push(found.map(|found| found.len()));
                }
            )+};
        }
        compare!(plain, hot);
        self.counts.add("indexes: queries that equal a scan", answered.iter().flatten().count());
        self.counts.add("indexes: their entries", answered.iter().flatten().sum());
        answered.iter().all(Option::is_some)
    }
}

/// `None` if it is refused.
async fn query<S: Hosted>(node: &Node, index: Index<S, u64, usize>) -> Option<Entries> {
    let (mut all, mut cursor) = (Vec::new(), None);
    loop {
        let page = index.query(node).after(cursor).page(5).await.ok()?;
        all.extend(
            page.entries
                .iter()
                .map(|entry| (entry.key, entry.address.key().clone(), entry.row(), entry.shown)),
        );
        cursor = page.next;
        if cursor.is_none() {
            return Some(all);
        }
    }
}

async fn scan<S: Hosted>(node: &Node, name: &str) -> Entries {
    let mut sources = Vec::new();
    if ["state", "behind"].contains(&name) {
        let mut pages = node.stored::<S>().states::<Value>(name);
        while let Some(page) = pages.next_page().await.unwrap() {
            sources.extend(page.into_iter().map(|(grain, value)| (grain, None, value.keys)));
        }
    } else {
        for grain in 0..GRAINS {
            let mut pages = node.stored::<S>().rows::<u64, Vec<u64>>(grain, name);
            while let Some(page) = pages.next_page().await.unwrap() {
                sources.extend(page.into_iter().map(|(row, keys)| (Key::Int(grain), Some(row), keys)));
            }
        }
    }
    let entries = sources
        .iter()
        .flat_map(|(grain, row, keys)| keys.iter().map(|key| (*key, grain.clone(), *row, keys.len())));
    let mut all = Vec::from_iter(entries);
    all.sort();
    all.dedup();
    all
}
