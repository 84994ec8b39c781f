//! What grains do, wherever they are. Each behaviour runs three times on three real members: with the grain on the caller's
//! node, on another node, and with a migration that begins just before each of its steps.
//!
//! `cargo xtask conformance [--json]`

mod commits;
mod grains;
mod rows;
mod scene;

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use futures::{StreamExt as _, stream};
use millet::config::Config;

use crate::cluster::Cluster;
use rows::Row;
use scene::{Place, Scene};

/// Far more than a row takes on a busy machine.
const PATIENCE: Duration = Duration::from_secs(120);
const ROWS_AT_ONCE: usize = 6;

#[test]
fn grains_behave_the_same_in_every_place() {
    if millet_testkit::ran_in_own_process() {
        return;
    }
    // Some grains panic on purpose, and a row's line says why it has failed.
    let hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(|_| {}));
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let (rows, failed) = runtime.expect("a runtime").block_on(table());
    std::panic::set_hook(hook);
    println!("{rows} rows, {failed} failed");
    assert_eq!(failed, 0);
}

/// Prints a line for each row. Returns how many there are, and how many have failed.
async fn table() -> (u64, u64) {
    let started = AtomicU64::new(0);
    let describe = |mut config: Config| {
        config.node.labels = vec![format!("number={}", started.fetch_add(1, Ordering::Relaxed))];
        grains::describe(millet::Node::builder().config(config))
    };
    let cluster = Arc::new(Cluster::of(describe).await);
    let all =
        rows::all().into_iter().chain(commits::all()).flat_map(|row| Place::ALL.map(|place| (row, place)));
    let lines =
        stream::iter(all.zip(1..)).map(|((row, place), number)| run(cluster.clone(), row, place, number));
    let count = async |(rows, failed), (line, is_ok): (String, bool)| {
        println!("{line}");
        (rows + 1, failed + u64::from(!is_ok))
    };
    lines.buffered(ROWS_AT_ONCE).fold((0, 0), count).await
}

async fn run(cluster: Arc<Cluster>, (name, row): Row, place: Place, number: u64) -> (String, bool) {
    let checked = async move {
        let scene = Scene::new(cluster, place, number).await;
        row(&scene).await;
        scene.check();
    };
    let why = match tokio::time::timeout(PATIENCE, tokio::spawn(checked)).await {
        Ok(Ok(())) => return (format!("ok      {:<10} {name}", place.name()), true),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no end within {PATIENCE:?}"),
    };
    (format!("FAILED  {:<10} {name}: {}", place.name(), why.replace('\n', " ")), false)
}
