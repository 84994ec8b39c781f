//! Messages to a type that no node hosts, with the real `milletctl` on real nodes.

use millet::all::*;
use millet_test_postgres::Server;
use millet_testkit::{until_async, until_ok};

use super::commands::{LIMIT, Realm};

#[derive(Grain)]
pub struct Abbey {
    #[state("coins")]
    coins: Persistent<u64>,
}

#[millet::grain(name = "game.Abbey", key = text)]
impl Abbey {
    async fn add(&mut self, coins: u64) -> u64 {
        *self.coins += coins;
        *self.coins
    }
}

#[derive(Grain)]
pub struct Serf;

#[millet::grain(name = "game.Serf", key = int)]
impl Serf {
    async fn tithe(&mut self, ctx: &Ctx<Self>, coins: u64) -> Result<(), PlatformError> {
        ctx.send::<AbbeyService>("7").add(coins)
    }
}

async fn tithe(realm: &Realm, coins: u64) {
    realm.nodes[1].get::<SerfService>(1).tithe(coins).await.expect("an answer");
}

async fn drop_first(realm: &Realm) {
    let ids = realm.run("inbox show game.Abbey/7 -c id --no-headers", 0, "now-").await;
    let first = ids.split_whitespace().next().expect("an id");
    realm.run(&format!("inbox drop game.Abbey/7 {first}"), 0, "dropped: 1").await;
}

/// Starts a host, and stops it when the abbey has had all its messages. Returns its coins.
async fn coins(realm: &mut Realm, database: &str) -> u64 {
    realm.add_with(database, |node| node.grain::<Abbey>()).await;
    let is_empty = async || realm.attempt("inbox list game.Abbey -o name").await.1.is_empty();
    until_async("the messages run", is_empty, LIMIT).await;
    let coins = realm.nodes[2].get::<AbbeyService>("7").add(0).await.expect("an answer");
    realm.stop(2).await;
    coins
}

async fn named_shown_and_dropped(database: &str) {
    const FINDING: &str = "no node hosts game.Abbey, so its messages wait";
    let mut realm = Realm::new();
    realm.add(database).await;
    realm.add_with(database, |node| node.grain::<Serf>()).await;
    let erase = async || realm.nodes[1].stored::<SerfService>().erase(1).await;
    until_ok("the store has tables", erase, LIMIT).await;
    realm.run("data export game.Abbey", 3, "no node hosts").await;
    tithe(&realm, 1).await;
    tithe(&realm, 20).await;
    for command in ["status", "check cluster"] {
        until_async(command, async || realm.attempt(command).await.1.contains(FINDING), LIMIT).await;
    }
    assert!(!realm.attempt("check cluster --retired game.Abbey").await.1.contains(FINDING));
    realm.run("inbox list game.Abbey", 0, "game.Abbey/7").await;
    realm.run("inbox show game.Abbey/8", 3, "no node hosts").await;
    realm.run("data export game.Abbey --to type", 0, "2 messages").await;
    realm.run("data export game.Abbey/7 --to grain", 0, "2 messages").await;
    drop_first(&realm).await;
    assert_eq!(coins(&mut realm, database).await, 20);

    // Now the cluster knows the type, and the inbox has had an owner.
    tithe(&realm, 300).await;
    tithe(&realm, 4000).await;
    until_async("the host is gone", async || realm.attempt("status").await.1.contains(FINDING), LIMIT).await;
    drop_first(&realm).await;
    assert_eq!(coins(&mut realm, database).await, 4020);
    assert!(!realm.attempt("status").await.1.contains(FINDING));
    realm.stop(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_to_a_type_without_a_host_are_named_shown_exported_and_dropped() {
    named_shown_and_dropped("").await;
    if let Some(server) = Server::start() {
        named_shown_and_dropped(&server.url()).await;
    }
}
