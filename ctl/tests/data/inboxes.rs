//! `milletctl inbox` on real nodes, and what the other commands do with messages and answered requests.

use std::{fs, time::Duration};

use millet::{clients::RoomOptions, world::World};
use millet_raft_meta::backup::{NewMember, restore};
use millet_test_postgres::Server;
use millet_testkit::{until_async, until_ok};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{
    commands::{LIMIT, Realm, content},
    hero::{DAY, HeroService},
};

const REDEEM: &str = r#"game.Hero/1 redeem {"gold":5} --request-id 123e4567-e89b-12d3-a456-426614174000"#;

impl Realm {
    /// Hero 1 has answered a request. Hero 2 has a timed message and three parked ones, and 70 more heroes have one.
    async fn in_debt(has_clients: bool) -> Self {
        let realm = Self::started("", has_clients).await;
        realm.call(REDEEM, 0, "5").await;
        let hero = realm.nodes[1].get::<HeroService>(1);
        hero.bill([2, 2, 2].into_iter().chain(100..170).collect(), 7, 0).await.expect("an answer");
        hero.bill(vec![2], 1, 86_400).await.expect("an answer");
        realm.until_metric("millet_messages_parked_total 73").await;
        realm
    }

    async fn started(database: &str, has_clients: bool) -> Self {
        let mut realm = Self { has_clients, ..Self::new() };
        realm.restart(database).await;
        let erase = async || realm.nodes[1].stored::<HeroService>().erase(1).await;
        until_ok("the store has tables", erase, LIMIT).await;
        realm
    }

    async fn restart(&mut self, database: &str) {
        self.stop(0).await;
        self.add(database).await;
        self.add(database).await;
    }

    /// Stops this cluster, and restores its backup for another one's member.
    async fn restored(&mut self) -> Self {
        self.run("meta backup backup", 0, "").await;
        let addr = self.nodes[0].addresses().peer.expect("listens").to_string();
        self.stop(0).await;
        let (heir, World { disk, threads, entropy, clock, .. }) = (Self::new(), World::here());
        let (dir, name, ttl) = (heir.dir.path().join("n0"), "heir".into(), Duration::from_secs(1));
        let new = NewMember { dir, addr, name, ttl, generation: None, disk, threads, entropy, clock };
        restore(&self.dir.path().join("backup"), &new).expect("restored");
        heir
    }

    async fn call(&self, typed: &str, exit: i32, says: &str) {
        let api = self.nodes[1].addresses().api.expect("listens");
        self.run(&format!("grain call {typed} --endpoint {api}"), exit, says).await;
    }

    pub(super) async fn until_metric(&self, line: &str) {
        let is_shown = async || {
            let admin = self.nodes[1].addresses().admin.expect("listens");
            let (mut stream, mut page) =
                (tokio::net::TcpStream::connect(admin).await.expect("listens"), String::new());
            stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: test\r\n\r\n").await.expect("sent");
            stream.read_to_string(&mut page).await.expect("a page");
            page.lines().any(|shown| shown == line)
        };
        until_async(line, is_shown, LIMIT).await;
    }

    /// Hero 2 has 79 coins, and its three parked bills in the file `all` have run.
    async fn retry_imports(&self) {
        let (path, gold) =
            (self.dir.path().join("all"), r#"{"type":"game.Hero","key":"2","state":"gold","value":0}"#);
        let all = fs::read_to_string(&path).expect("the export");
        let bills =
            all.lines().filter(|line| line.contains(r#""key":"2","#) && line.contains(r#""parked":true"#));
        fs::write(path, Vec::from_iter(bills.chain([gold])).join("\n")).expect("written");
        self.run("data import all", 6, "3 finished, 0 skipped").await;
        for (rerun, gold) in [("data import all --rerun", 58), ("data import all --rerun=2", 37)] {
            self.run(rerun, 7, "messages: 3 written").await;
            self.run("inbox retry game.Hero/2 --parked", 0, "run again: 3").await;
            until_async("hero 2 has paid", async || self.earn(2, 0, 0).await.0 == gold, LIMIT).await;
            self.run(rerun, 6, "0 written, 0 unchanged, 3 finished").await;
        }
    }

    /// Works off what [`in_debt`](Self::in_debt) has left.
    async fn settle(&self) {
        self.until_metric(r#"millet_inbox_parked_messages{type="game.Hero"} 73"#).await;
        assert_eq!(self.run("inbox list -o name", 0, "").await.lines().count(), 71);
        self.run("inbox list game.Hero/2 -c due,timed,parked --no-headers", 0, "-  1  3").await;
        self.run("inbox show game.Hero/2 --parked", 0, r#"{"gold":7}  refused: "too poor""#).await;
        let ids = self.run("inbox show game.Hero/2 -o name", 0, "").await;
        let [timed, first, second, _] = Vec::from_iter(ids.lines())[..] else { panic!("{ids}") };
        self.earn(2, 100, 0).await;
        for (typed, exit, says) in [
            ("drop game.Hero --parked --dry-run".into(), 0, "dropped: 73"),
            (format!("retry game.Hero/2 {timed}"), 2, "not parked"),
            (format!("drop game.Hero {first}"), 2, "name its grain"),
            ("drop game.Hero/2 7".into(), 2, "as in parked-7"),
            ("list --token game.Hero/xé1".into(), 2, "begin without one"),
            (format!("drop game.Hero/2 {second} --operation-id d"), 0, "dropped: 1"),
            (format!("drop game.Hero/2 {second} --operation-id d"), 0, "dropped: 1"),
            (format!("drop game.Hero/2 {second}"), 3, "has no message"),
            (format!("skip game.Hero/2 {first} --offset 0"), 3, "no topic's batch"),
            (format!("retry game.Hero/2 {first} --any-version"), 0, "on any version: 1"),
            ("retry game.Hero --parked".into(), 0, "run again: 71"),
        ] {
            self.run(&format!("inbox {typed}"), exit, says).await;
        }
        self.until_metric("millet_messages_parked_total 70").await;
        until_async("hero 2 has paid twice", async || self.earn(2, 0, 0).await.0 == 86, LIMIT).await;
        self.run("inbox drop game.Hero --parked", 0, "dropped: 70").await;
        self.run("inbox list --parked", 0, "nothing found").await;
        self.run("audit", 0, "DropMessages").await;

        self.run("data export --to all.jsonl", 0, "0 reminders, 2 messages").await;
        self.run("data erase game.Hero/2", 0, "messages 1").await;
        self.run("data erase game.Hero/1", 0, "states 3, rows 2, messages 1").await;
        self.run("data import all.jsonl --overwrite", 6, "use --rerun=1").await;
        self.run("data import all.jsonl --rerun", 0, "2 grains written").await;
        self.run("data list game.Hero --limit 1", 0, "born,gold,millet.requests\n").await;
        self.call(REDEEM, 0, "5").await;
        self.until_metric("millet_requests_replayed_total 1").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn t12_parked_messages_outlive_a_restore_and_are_shown_retried_and_dropped() {
    let mut realm = Realm::in_debt(false).await;
    realm.call("game.Hero/1 vanish", 6, "ctx.erase()").await;
    realm.call("game.Hero/1 redeem --request-id 7", 2, "write a UUID").await;
    realm.until_metric(r#"millet_transactions_total{outcome="aborted"} 1"#).await;
    realm.until_metric("millet_messages_sent_total 75").await;
    let mut heir = realm.restored().await;
    let looking = async {
        heir.add("").await;
        assert_eq!(heir.run("inbox list -o name", 0, "").await.lines().count(), 71);
        heir.run("inbox show game.Hero/2", 0, r#"{"gold":7}"#).await;
        heir.run("data list game.Hero --limit 1", 0, "millet.requests").await;
        heir.stop(0).await;
    };
    tokio::join!(looking, async {
        realm.restart("").await;
        realm.settle().await;
    });
    assert_eq!(realm.earn(1, 0, 0).await.0, 5);

    let exported = fs::read_to_string(realm.dir.path().join("all.jsonl")).unwrap();
    for (from, to, says) in
        [("until_ms", "until", "as it was exported"), ("born", "millet.inbox", "cannot be imported")]
    {
        fs::write(realm.dir.path().join("bad.jsonl"), exported.replace(from, to)).unwrap();
        realm.run("data import bad.jsonl --unread", 2, says).await;
    }
    realm.stop(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_and_answered_requests_move_to_postgres() {
    let Some(server) = Server::start_with(&["fsync=on"]) else { return };
    let mut realm = Realm::in_debt(false).await;
    realm.restart(&server.url()).await;
    realm.run("store move", 0, "has all state").await;
    realm.settle().await;
    let names = server.sql(
        "select string_agg(distinct name, ',' order by name) from millet.states where type = 'game.Hero'",
    );
    assert_eq!(names.trim(), "born,gold,millet.imported,millet.requests");
    realm.stop(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_carries_all_that_lasts_to_postgres_and_back() {
    let Some(server) = Server::start_with(&["fsync=on"]) else { return };
    let (mut realm, options) = (Realm::in_debt(true).await, RoomOptions::default().history(3));
    realm.nodes[1].user("ann").ban(DAY, "cheating").await.unwrap();
    realm.nodes[1].room("hall").configure(options).await.unwrap();
    realm.nodes[1].get::<HeroService>(1).invest().await.unwrap();
    realm.stop(1).await;
    let mut exported = realm.run("data export", 0, "").await;
    for database in [&server.url(), ""] {
        realm.stop(0).await;
        realm = Realm::started(database, true).await;
        fs::write(realm.dir.path().join("all"), &exported).unwrap();
        realm.run("data import all", 0, "reminders and messages: 76 written").await;
        realm.run("data import all --overwrite", 0, "0 written, 76 unchanged").await;
        let again = realm.run("data export", 0, "").await;
        assert_eq!(content(&again), content(&exported));
        exported = again;
    }
    assert_eq!(realm.nodes[1].user("ann").status().await.unwrap().ban.unwrap().reason, "cheating");
    assert_eq!(realm.nodes[1].room("hall").status().await.unwrap().options, options);
    realm.run("reminder list game.Hero/1", 0, "interest").await;
    realm.call(REDEEM, 0, "5").await;
    realm.earn(2, 100, 0).await;
    realm.run("inbox retry game.Hero/2 --parked", 0, "run again: 3").await;
    until_async("hero 2 has paid", async || realm.earn(2, 0, 0).await.0 == 79, LIMIT).await;
    realm.run("data import all", 0, "0 written, 73 unchanged, 3 finished").await;
    realm.earn(1, 1, 0).await;
    realm.run("data import all --overwrite", 6, "would undo their effects").await;
    realm.retry_imports().await;
    realm.stop(0).await;
}
