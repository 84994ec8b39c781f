//! Data that released builds have written opens whole: data directories of both engines, and backups. What is in
//! `released/` says how it was made.

use std::{path::Path, process::Command, time::Duration};

use crate::nodes::{self, CALL, LIMIT};
use millet::{client::Client, world::World};
use millet_raft_meta::backup::{NewMember, restore};
use millet_testkit::{process::Node, skip, until_ok};

/// Starts one node on a data directory, and waits until it is ready.
fn start(dir: &Path, engine: &str, api: &str) -> Vec<Node> {
    let settings = dir.with_extension("toml");
    let text = format!(
        "[node]\ndata_dir = {dir:?}\nstate_engine = {engine:?}\npeer_listen = \"127.0.0.1:0\"\napi_listen = {api:?}\nadmin_listen = \"\"\n"
    );
    std::fs::write(&settings, text).expect("a new file");
    nodes::start_with(&nodes::layout(dir.parent().expect("a folder"), 1), |_, node| {
        node.arg("--config").arg(&settings);
    })
}

/// What grains answer, as `*.answers` has it. Where a guild runs may differ.
async fn answers(api: &str) -> Vec<serde_json::Value> {
    let client = Client::connect([api]).expect("an address");
    let mut all = Vec::new();
    let players = ["1", "7", "13", "42", "59"].map(|key| ("realm.Player", key, "Ledger"));
    let guilds = ["1", "2", "3"].map(|key| ("realm.Org", key, "Treasury"));
    for (ty, key, method) in players.into_iter().chain(guilds) {
        let ask = async || client.call_json(ty, key, method, "{}", CALL).await;
        let answer = until_ok("the grain answers", ask, LIMIT).await;
        all.push(plain(&answer));
    }
    all
}

fn plain(answer: &str) -> serde_json::Value {
    let mut answer: serde_json::Value = serde_json::from_str(answer).expect("JSON");
    if let Some(fields) = answer.as_object_mut() {
        fields.remove("hostSession");
    }
    answer
}

#[tokio::test(flavor = "multi_thread")]
async fn what_the_first_release_has_written_opens_whole() {
    opens_whole("7b89c40").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_the_second_release_has_written_opens_whole() {
    opens_whole("342b9e6").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_the_third_release_has_written_opens_whole() {
    opens_whole("6bfb1ff8").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_the_fourth_release_has_written_opens_whole() {
    opens_whole("4d6e5a10").await;
}

async fn opens_whole(build: &str) {
    let home = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    for engine in ["sled", "redb"] {
        let dir = tempfile::tempdir().expect("a folder");
        let archive = home.join(format!("{build}-{engine}.tar.xz"));
        let unpacked = Command::new("tar").arg("-xJf").arg(&archive).current_dir(dir.path()).status();
        if !unpacked.is_ok_and(|status| status.success()) {
            return skip("opens_whole", "tar and xz");
        }
        let wanted =
            std::fs::read_to_string(dir.path().join(format!("{engine}.answers"))).expect("in the archive");
        let wanted: Vec<_> = wanted.lines().map(plain).collect();
        let ports = millet_testkit::free_addresses(3);
        let node = start(&dir.path().join(engine), engine, &ports[0]);
        assert_eq!(answers(&ports[0]).await, wanted, "{build}, {engine}");
        drop(node);

        let restored = dir.path().join("restored");
        let world = World::here();
        let new = NewMember {
            dir: restored.clone(),
            addr: ports[1].clone(),
            name: String::new(),
            ttl: Duration::ZERO,
            generation: None,
            disk: world.disk.clone(),
            threads: world.threads.clone(),
            entropy: world.entropy.clone(),
            clock: world.clock.clone(),
        };
        restore(&dir.path().join(format!("{engine}.backup")), &new).expect("a whole backup");
        let _node = start(&restored, engine, &ports[2]);
        assert_eq!(answers(&ports[2]).await, wanted, "the backup of {build}, {engine}");
    }
}
