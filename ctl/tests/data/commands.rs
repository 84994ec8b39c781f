//! The real `milletctl` against real nodes: on the built-in store, on the way to PostgreSQL, and there.

use std::{cell::Cell, fs, time::Duration};

use millet::{Node, NodeBuilder};
use millet_test_postgres::{PASSWORD, Server};
use millet_testkit::{until_async, until_ok};

use super::hero::{Hero, HeroService};
use crate::support::program;

pub(super) const LIMIT: Duration = Duration::from_secs(120);
const LAST: u64 = u64::MAX;

/// A member that hosts no heroes and is asked by `milletctl`, and workers.
pub(super) struct Realm {
    pub(super) nodes: Vec<Node>,
    pub(super) dir: tempfile::TempDir,
    /// Its workers also host users and rooms.
    pub(super) has_clients: bool,
}

impl Realm {
    pub(super) fn new() -> Self {
        Self { nodes: Vec::new(), dir: tempfile::tempdir().expect("a folder"), has_clients: false }
    }

    pub(super) async fn add(&mut self, database: &str) {
        self.add_with(database, NodeBuilder::grain::<Hero>).await;
    }

    /// `hosts` gives a worker its grains.
    pub(super) async fn add_with(&mut self, database: &str, hosts: fn(NodeBuilder) -> NodeBuilder) {
        let mut config = crate::steady::steady();
        let node = &mut config.node;
        node.name = format!("n{}", self.nodes.len());
        node.data_dir = self.dir.path().join(&node.name).display().to_string();
        node.state_store = database.into();
        [node.peer_listen, node.api_listen, node.admin_listen] = ["127.0.0.1:0"; 3].map(String::from);
        let mut builder = Node::builder();
        if let Some(member) = self.nodes.first() {
            node.members = vec![member.addresses().peer.expect("listens").to_string()];
            node.roles = vec!["worker".into()];
            builder = hosts(builder).reminders();
            builder = if self.has_clients { builder.clients() } else { builder };
        }
        self.nodes.push(builder.config(config).start().await.expect("starts"));
        let are_known = async || {
            let view = self.nodes[0].directory().view();
            let is_known =
                |node: &Node| node.directory().living_session().is_some_and(|id| view.session(id).is_some());
            view.sessions().count() == self.nodes.len() && self.nodes.iter().all(is_known)
        };
        until_async("the member knows all nodes", are_known, LIMIT).await;
    }

    pub(super) async fn stop(&mut self, keep: usize) {
        for node in self.nodes.drain(keep..).rev() {
            node.shutdown().await;
        }
    }

    /// The exit code, standard output and standard error.
    pub(super) async fn attempt(&self, typed: &str) -> (i32, String, String) {
        let mut command = program(self.dir.path());
        command
            .current_dir(self.dir.path())
            .env("MILLET_ADMIN", self.nodes[0].addresses().admin.expect("listens").to_string());
        let output = command.args(typed.split(' ')).output().await.expect("it runs");
        let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).expect("text"));
        assert!(!out.contains(PASSWORD) && !err.contains(PASSWORD), "{out}{err}");
        (output.status.code().expect("an exit code"), out, err)
    }

    /// Returns standard output.
    pub(super) async fn run(&self, typed: &str, exit: i32, says: &str) -> String {
        let (code, out, err) = self.attempt(typed).await;
        assert!(
            code == exit && (out.contains(says) || err.contains(says)),
            "{typed}: [{code}] {out:.2000}{err}"
        );
        out
    }

    async fn doctor(&self) -> String {
        self.attempt(&format!("doctor --port {}", self.nodes[0].addresses().admin.expect("listens"))).await.1
    }

    pub(super) async fn earn(&self, key: u64, gold: u64, items: u64) -> (u64, u64) {
        self.nodes[1].get::<HeroService>(key).earn(gold, items).await.expect("an answer")
    }

    /// Hero 1 has more rows than one step of an import takes, a reminder and an expiry.
    async fn filled(workers: usize) -> Self {
        let mut realm = Self::new();
        for _ in 0..=workers {
            realm.add("").await;
        }
        let hero = realm.nodes[1].get::<HeroService>(1);
        until_ok(
            "the store has tables",
            async || realm.nodes[1].stored::<HeroService>().erase(1).await,
            LIMIT,
        )
        .await;
        for (key, items) in [(1, 4200), (2, 2), (3, 0), (LAST, 1)] {
            realm.earn(key, 5, items).await;
        }
        hero.invest().await.expect("an answer");
        hero.play_as_guest().await.expect("an answer");
        realm
    }

    /// Lists, exports, erases and imports. Returns the export.
    async fn round_trip(&self) -> String {
        self.run("data list game.Hero --limit 1", 0, "game.Hero/1  bag,born,gold,millet.expiry").await;
        self.run("data export --to all.jsonl", 0, "12 states, 4203 rows").await;
        let exported = fs::read_to_string(self.dir.path().join("all.jsonl")).expect("the export");
        self.run("data erase game.Hero/1 --dry-run", 0, "nothing was done").await;
        self.run("data erase game.Hero/1", 0, "states 4, rows 4200, messages 0, reminders 2").await;
        self.run(&format!("data erase game.Hero/{LAST}"), 0, "24 h").await;
        self.run("reminder list game.Hero", 0, "nothing found").await;
        assert_eq!(self.run("data list game.Hero -o name", 0, "").await, "game.Hero/2\ngame.Hero/3\n");
        self.run("data import all.jsonl", 7, "2 grains written, 2 unchanged, 0 kept").await;
        self.run("data import all.jsonl --rerun", 0, "reminders and messages: 1 written").await;
        self.run("reminder list game.Hero/1", 0, "millet.expiry").await;
        assert!(self.run("data export game.Hero", 0, "of one instant").await == exported);
        assert!(
            !self.run("grain list --type game.Hero -o name", 0, "").await.contains("/1"),
            "not activated"
        );
        assert_eq!((self.earn(1, 0, 0).await, self.earn(LAST, 0, 0).await), ((5, 4200), (5, 1)));
        exported
    }
}

/// The lines of an export by grain, without what names its cluster.
pub(super) fn content(export: &str) -> Vec<&str> {
    let lines = export.lines().filter(|line| !line.contains(r#""era":"#));
    let mut lines = Vec::from_iter(lines.filter_map(|line| line.split(r#","origin":"#).next()));
    lines.sort_by_cached_key(|line| Vec::from_iter(line.split(',').take(2)));
    lines
}

#[tokio::test(flavor = "multi_thread")]
async fn data_is_listed_exported_erased_and_imported_and_bad_input_changes_nothing() {
    let mut realm = Realm::filled(2).await;
    realm.round_trip().await;
    realm.nodes[1].get::<HeroService>(1).register().await.unwrap();
    realm.run("data import all.jsonl --dry-run", 6, "the first: game.Hero/1").await;
    let two = realm.run("data export game.Hero/2", 0, "").await;
    let save = |bytes: &[u8]| fs::write(realm.dir.path().join("in.jsonl"), bytes).unwrap();
    let (new, utf16) = (two.replace("\"2\"", "9"), two.bytes().flat_map(|byte| [byte, 0]).collect());
    for (broken, says) in [
        (two.replace(":5}", ":\"five\"}").into_bytes(), "line 13: stored state \"gold\" cannot be read"),
        (two.replace("[1]", "[\"one\"]").into_bytes(), "line 10: "),
        (two.replace("gold", "geld").into_bytes(), "line 13: game.Hero declares no geld"),
        (two[..two.len() - 5].into(), "at: in.jsonl"),
        (two.replace("{\"export\":\"end\"}\n", "").into_bytes(), "line 14: the export was cut off"),
        (utf16, "line 8: it is saved as UTF-16"),
    ] {
        save(&[new.as_bytes(), &broken].concat());
        realm.run("data import in.jsonl --overwrite", 2, says).await;
    }
    realm.run("data export game.Hero/9 --to typo", 3, "nothing is stored of game.Hero/9").await;
    realm.run("data export game.Hero/2 game.Hero/9 --to typo", 7, "nothing is stored of game.Hero/9").await;

    save(format!("\u{feff}{}", two.replace('\n', "\r\n\r\n")).as_bytes());
    realm.earn(2, 1, 1).await;
    realm.run("data import in.jsonl", 6, "game.Hero/2").await;
    assert_eq!(realm.earn(2, 0, 0).await, (6, 3));
    realm.run("data import in.jsonl --overwrite", 0, "1 grain written").await;
    assert_eq!(realm.earn(2, 0, 0).await, (5, 2), "an active grain sees the import");

    for set in ["bag 5", r#"bag {"millet.rows":9}"#, r#"gold {"millet.rows":9}"#] {
        realm
            .run(
                &format!("grain state set game.Hero/2 {set} --any-version --unread"),
                2,
                "a table cannot be set",
            )
            .await;
    }
    realm.run("grain state clear game.Hero/2 bag --any-version", 0, "done").await;
    assert_eq!(realm.earn(2, 0, 1).await, (5, 1));
    realm.run("data export game.Hero/2", 0, r#""rows":1}"#).await;

    save(two.replace(":5}", ":\"five\"}").as_bytes());
    realm.run("data import in.jsonl --overwrite --unread", 0, "1 grain written").await;
    assert!(realm.nodes[1].get::<HeroService>(2).earn(0, 0).await.is_err());
    realm.run("data erase game.Hero/2", 0, "states 3, rows 2").await;
    assert_eq!(realm.earn(2, 0, 0).await, (0, 0), "an unreadable grain begins anew");

    save(br#"{"type":"game.Hero","key":9,"state":"millet.expiry","value":{"at_ms":1}}"#);
    realm.run("data import in.jsonl", 0, "the expiry of 1 grain in the file has passed").await;
    realm.run("reminder list game.Hero/9", 0, " in ").await;

    let audit = realm.run("audit -o wide", 0, "EraseGrain").await;
    assert!(audit.matches(" ImportData ").count() == 6 && !audit.contains("item"), "{audit}");
    realm.run("store status", 0, "built-in").await;
    realm.run("store move", 1, "set node.state_store").await;
    realm.stop(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_moves_to_postgres_under_calls_and_another_one_adopts_its_data() {
    let Some(server) = Server::start_with(&["fsync=on"]) else { return };
    let (url, mut realm) = (server.url(), Realm::filled(1).await);
    realm.stop(0).await;
    realm.add(&url).await;
    realm.add("").await;
    realm.run("store move", 1, "no database, or an older build: n1").await;
    assert!(realm.doctor().await.contains("they differ"));
    realm.stop(1).await;
    realm.add(&url).await;
    realm.add(&url).await;
    realm.run("store status", 0, "built-in").await;

    let (gold, has_moved) = (Cell::new(5), Cell::new(false));
    let round = async || {
        gold.set(gold.get() + 1);
        assert_eq!((realm.earn(2, 1, 0).await.0, realm.earn(3, 1, 0).await.0), (gold.get(), gold.get()));
    };
    round().await;
    let calling = async {
        while !has_moved.get() {
            round().await;
        }
    };
    let moving = async {
        realm.run("store move", 0, "has all state").await;
        has_moved.set(true);
    };
    tokio::join!(calling, moving);
    realm.run("store move", 0, "has all state").await;
    let exported = realm.round_trip().await;
    assert_eq!(exported.matches(&format!(r#""gold","value":{}}}"#, gold.get())).count(), 2);
    assert!(realm.doctor().await.contains("store fsync"));
    realm.run("meta backup b", 0, "does not hold the state in postgres://").await;
    realm.stop(0).await;

    let mut heir = Realm::new();
    heir.add(&url).await;
    heir.add(&url).await;
    let owner = heir.run("store status -c owner --no-headers", 1, "store adopt").await;
    let refuses = async || heir.attempt("store adopt nobody").await.0 == 2;
    until_async("the member knows the types, and refuses a wrong owner", refuses, LIMIT).await;
    heir.run(&format!("store adopt {}", owner.lines().next().unwrap()), 0, "done").await;
    assert!(content(&heir.run("data export game.Hero", 0, "").await) == content(&exported));
    // One row is the receipt of the rerun.
    heir.run("data erase game.Hero/1", 0, "rows 4201, messages 0, reminders 2").await;
    heir.stop(0).await;
}
