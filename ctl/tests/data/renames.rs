//! A type that gets messages under its new name before its data has moved, with the real `milletctl` on real nodes.

use std::assert_matches;

use millet::{ErrorKind, all::*};
use millet_testkit::{until_async, until_ok};

use super::commands::{LIMIT, Realm};

#[derive(Grain)]
pub struct Clan {
    #[state("coins")]
    coins: Persistent<u64>,
}

#[millet::grain(name = "game.Clan", key = int)]
impl Clan {
    async fn add(&mut self, coins: u64) {
        *self.coins += coins;
    }
}

#[derive(Grain)]
#[grain(options = GrainOptions::default().renamed_from("game.Clan"))]
pub struct Guild {
    #[state("coins")]
    coins: Persistent<u64>,
}

#[millet::grain(name = "game.Guild", key = int)]
impl Guild {
    async fn add(&mut self, coins: u64) -> u64 {
        *self.coins += coins;
        *self.coins
    }

    async fn pledge(&mut self, ctx: &Ctx<Self>, to: u64) -> Result<(), PlatformError> {
        ctx.send::<GuildService>(to).add(10)
    }
}

async fn until_coins(realm: &Realm, key: u64, coins: u64) {
    let has_them = async || realm.nodes[1].get::<GuildService>(key).add(0).await == Ok(coins);
    until_async("the message runs", has_them, LIMIT).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn d4_the_messages_of_a_renamed_type_wait_until_its_data_has_moved() {
    let mut realm = Realm::new();
    realm.add("").await;
    realm.add_with("", |node| node.grain::<Clan>()).await;
    let erase = async || realm.nodes[1].stored::<ClanService>().erase(1).await;
    until_ok("the store has tables", erase, LIMIT).await;
    realm.nodes[1].get::<ClanService>(1).add(500).await.expect("an answer");
    realm.stop(1).await;
    realm.add_with("", |node| node.grain::<Guild>()).await;

    // Only guild 1 has data under the old name.
    for to in [1, 2] {
        realm.nodes[1].get::<GuildService>(3).pledge(to).await.expect("an answer");
    }
    until_coins(&realm, 2, 10).await;
    let error = realm.nodes[1].get::<GuildService>(1).add(1).await.expect_err("it has not moved");
    assert_matches!(&error, CallError::Platform(error) if matches!(error.kind(), ErrorKind::Unavailable { .. }),
        "{error}"
    );
    realm.run("inbox show game.Guild/1", 0, "due").await;

    let host = realm.nodes[1].addresses().admin.expect("listens");
    realm
        .run(&format!("data rename game.Clan game.Guild --via via --admin {host}"), 0, "moved 1 grain")
        .await;
    until_coins(&realm, 1, 510).await;
    realm.stop(0).await;
}
