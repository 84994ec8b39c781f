//! `milletctl index`, and a job that takes a query as its list, on real nodes.

use millet::{NodeBuilder, all::*};
use millet_test_postgres::Server;
use millet_testkit::until_ok;

use super::commands::{LIMIT, Realm};

#[derive(Grain)]
pub struct Stall {
    #[state("debt")]
    #[index(BY_DEBT: i64 = |debt| [*debt])]
    debt: Persistent<i64>,
    #[state("wares")]
    #[index(BY_WARE: (String, u64) = |(_, ware)| [ware.clone()], show: u64 = |(_, ware)| ware.1 * 2)]
    wares: Table<u64, (String, u64)>,
}

#[millet::grain(name = "game.Stall", key = int)]
impl Stall {
    async fn owe(&mut self, _: &Ctx<Self>, gold: i64) -> i64 {
        *self.debt += gold;
        *self.debt
    }

    async fn stock(&mut self, _: &Ctx<Self>, name: String, count: u64) {
        for price in 0..count {
            self.wares.insert(self.wares.len() as u64, (name.clone(), price));
        }
    }
}

impl Realm {
    /// Stall N owes 10 N - 20. Stall 1 has more nails than one page has entries.
    async fn with_stalls(database: &str) -> Self {
        let mut realm = Self::new();
        realm.add(database).await;
        realm.add_with(database, NodeBuilder::grain::<Stall>).await;
        let erase = async || realm.nodes[1].stored::<StallService>().erase(1).await;
        until_ok("the store has tables", erase, LIMIT).await;
        for (key, gold) in [(1, -10), (3, 10), (4, 20), (5, 30)] {
            realm.stall(key).owe(gold).await.expect("an answer");
        }
        for (key, name, count) in [(1, "nail", 1100), (3, "nail", 2), (4, "7", 1), (5, "';--", 1)] {
            realm.stall(key).stock(name.into(), count).await.expect("an answer");
        }
        realm.run("index list --wait", 0, "game.Stall  by_ware  1        wares  no      ready").await;
        realm
    }

    fn stall(&self, key: u64) -> StallRef {
        self.nodes[1].get::<StallService>(key)
    }

    /// The keys of the stalls that a query finds.
    async fn stalls(&self, query: &str) -> String {
        let names = self.run(&format!("index query game.Stall {query} -o name"), 0, "").await;
        Vec::from_iter(names.replace("game.Stall/", "").lines()).join(" ")
    }

    async fn queries_and_counts(&self) {
        for (query, found) in [
            ("by_debt", "1 3 4 5"),
            ("by_debt --key -10", "1"),
            ("by_debt --key 11", ""),
            ("by_debt --from 10 --to 30 --reverse", "5 4 3"),
            ("by_debt --above 10 --below 30 --version 1", "4"),
            (r#"by_ware --key "7""#, "4"),
            ("by_ware --key ';--", "5"),
            (r#"by_ware --key ["nail",1]"#, "1 3"),
            ("by_ware --below nail", "5 4"),
        ] {
            assert_eq!(self.stalls(query).await, found, "{query}");
        }
        let last = "index query game.Stall by_ware --key nail --reverse --limit 1";
        self.run(last, 0, r#"["nail",1099]  game.Stall/1  [1099]  2198"#).await;
        assert_eq!(self.run("index count game.Stall by_ware --key nail", 0, "").await, "1102\n");
        for (flags, count) in [("", 50), (" --limit 1030", 1030), (" --all", 1104)] {
            assert_eq!(self.stalls(&format!("by_ware{flags}")).await.split(' ').count(), count);
        }
        let page =
            self.run("index query game.Stall by_debt --limit 3 -o json", 0, "go on with --cursor").await;
        let page: serde_json::Value = page.parse().expect("JSON");
        let cursor = page["nextCursor"].as_str().expect("a cursor");
        assert_eq!(self.stalls(&format!("by_debt --cursor {cursor}")).await, "5");
        self.run(&format!("index query game.Stall by_debt --reverse --cursor {cursor}"), 2, "another query")
            .await;
    }

    async fn refills_and_drops(&mut self, database: &str) {
        self.run("index refill game.Stall by_debt", 0, "being filled").await;
        self.run("index list game.Stall --wait", 0, "ready").await;
        assert_eq!(self.stalls("by_debt").await, "1 3 4 5");

        // Without a host, nobody fills an index, and the others still answer.
        self.stop(1).await;
        self.run("index refill game.Stall by_debt", 0, "being filled").await;
        self.run("index list", 0, "filling  0 values read").await;
        self.run("index query game.Stall by_debt", 4, "is still being filled").await;
        assert_eq!(self.stalls("by_ware --below nail").await, "5 4");
        self.run("index drop game.Stall by_ware --version 2", 3, "by_ware (version 1)").await;
        self.run("index drop game.Stall by_ware --version 1", 0, "dropped").await;
        assert_eq!(self.run("index list -o name", 0, "").await, "game.Stall by_debt --version 1\n");
        self.run("audit", 0, "DropIndex").await;

        self.add_with(database, NodeBuilder::grain::<Stall>).await;
        self.run("index list --wait", 0, "by_ware").await;
        assert_eq!(self.run("index count game.Stall by_ware", 0, "").await, "1104\n");
        assert_eq!(self.stalls("by_debt").await, "1 3 4 5");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn indexes_are_queried_refilled_and_dropped_at_a_node_that_hosts_no_such_grain() {
    let mut realm = Realm::with_stalls("").await;
    realm.queries_and_counts().await;
    for (typed, exit, says) in [
        ("list game.Stal", 3, "game.Stall"),
        ("query game.Stall by_det", 3, "it has: by_debt (version 1), by_ware (version 1)"),
        ("query game.Stall by_ware --from 7", 2, "write texts in quotes"),
        ("count game.Stall by_debt --to ten", 2, "have the form of [30]"),
        ("query game.Stall by_debt --key [1.5]", 2, "is no key"),
        (&format!("query game.Stall by_ware --key {}", "x".repeat(600)), 2, "512 bytes"),
    ] {
        realm.run(&format!("index {typed}"), exit, says).await;
    }
    realm.refills_and_drops("").await;
    realm.stop(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn indexes_are_queried_refilled_and_dropped_in_postgresql() {
    let Some(server) = Server::start() else { return };
    let mut realm = Realm::with_stalls(&server.url()).await;
    realm.queries_and_counts().await;
    realm.refills_and_drops(&server.url()).await;
    realm.stop(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_calls_each_grain_of_a_query_once_also_if_the_query_finds_others_later() {
    let mut realm = Realm::with_stalls("").await;
    let fee = r#"job start fee game.Stall owe {"gold":1} --index by_ware --key nail --wait"#;
    for _ in 0..2 {
        realm.run(fee, 0, "2 of 2 succeeded").await;
    }
    let relief = r#"job start relief game.Stall owe {"gold":-100} --index by_debt --from 20"#;
    realm.run(&format!("{relief} --dry-run"), 0, "on 2 grains").await;
    realm.run(&format!("{relief} --wait"), 0, "2 of 2 succeeded").await;

    // The same query now finds no grain, then fewer, and then as many other ones.
    for key in [6, 7] {
        realm.run(relief, 6, "with another list or call; this command has called nobody").await;
        realm.stall(key).owe(50).await.unwrap();
    }
    realm.run(relief, 6, "with another list or call; this command has called nobody").await;

    let other = r#"job start other game.Stall owe {"gold":1}"#;
    realm.run(&format!("{other} --index by_debt --key 999"), 3, "finds no grain").await;
    realm.run(&format!("{other} --index by_debt --to ten"), 2, "write texts in quotes").await;
    realm.run(&format!("{other} --all --key 50"), 2, "--index").await;
    realm.run("job status other", 3, "no job").await;
    for (key, debt) in [(1, -9), (3, 11), (4, -80), (5, -70), (6, 50), (7, 50)] {
        assert_eq!(realm.stall(key).owe(0).await.unwrap(), debt);
    }
    realm.stop(0).await;
}
