//! A game goes back to a build whose kit lacks friends, chat and purchases.

use std::time::Duration;

use millet::{NodeBuilder, testing::*};
use millet_kit::{
    Code, Kit,
    chat::ChatService,
    friends::FriendsService,
    gm::{By, GM, GmService},
    purchases::{PurchasesService, Shop},
};

use crate::{friends::erase, game::*, guest::stored_text};

fn plain() -> Kit {
    Kit::new().export_and_delete()
}

fn full() -> Kit {
    plain().chat().shop(Shop::new())
}

fn build(kit: Kit) -> impl Fn(NodeBuilder) -> NodeBuilder + Send + Sync + 'static {
    move |node| kit.clone().install(node).grain::<Hero>().build_name("game")
}

/// Replaces the host. The gateway stays, so its sessions still ask for friends.
async fn roll_out(cluster: &mut Cluster, kit: Kit) {
    cluster.roll_out(build(kit), async |_: &Cluster| {}).await.unwrap();
    pass(Duration::from_secs(5)).await;
}

#[tokio::test(start_paused = true)]
async fn erasures_and_exports_are_refused_until_the_services_are_back() {
    let mut cluster = start(build(full())).await;
    let (ada, _bob) = (enter(&cluster, "ada").await, enter(&cluster, "bob").await);
    ada.call("kit.Chat.say", json!({ "user": "bob", "text": "my secret" })).await.unwrap();

    roll_out(&mut cluster, plain()).await;
    let gm = cluster.get::<GmService>(GM);
    let refusal = answered(async || gm.erase(By::new("eve", "7"), "ada".into()).await).await.unwrap_err();
    assert_eq!(refusal.code, Code::Limit);
    assert!(refusal.message.contains("Kit::friends, Kit::chat, Kit::shop"), "{refusal}");
    assert!(gm.audit(None, None).await.unwrap().is_empty());
    assert_eq!(ada.call("kit.OwnData/0.export", json!({})).await.unwrap_err().error, "refused");
    assert!(stored_text(&cluster, "kit.ChatLog").await.contains("my secret"));

    roll_out(&mut cluster, full()).await;
    erase(&cluster, "ada").await;
    assert!(!stored_text(&cluster, "kit.ChatLog").await.contains("my secret"));
}

#[tokio::test(start_paused = true)]
async fn an_erasure_skips_the_services_that_the_game_has_abandoned() {
    let mut cluster = start(build(full())).await;
    let kit = plain().abandons::<FriendsService>().abandons::<ChatService>().abandons::<PurchasesService>();
    roll_out(&mut cluster, kit).await;
    erase(&cluster, "ada").await;
}
