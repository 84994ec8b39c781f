//! A restore to an earlier time, and what it does about the log that it drops.

use std::{fs, time::Duration};

use millet::all::*;
use millet_kit::{
    Goods,
    gm::{By, GM, GmService},
    wallet::WalletService,
};
use millet_testkit::until_async;

use super::game::{ChestService, Game, LIMIT, mark};

async fn has_gems(game: &Game, user: &str) -> bool {
    let wallet = game.node().get::<WalletService>(Key::text(user).unwrap());
    wallet.goods().await.unwrap().amount("gems") > 0
}

/// Shows G17.
#[tokio::test(flavor = "multi_thread")]
async fn a4_a_restored_moment_has_no_later_change_but_the_erasures_and_gives_no_id_twice() {
    let mut game = Game::new().await;
    let archiver = game.archiver("");
    game.archived().await;
    let (gm, by) = (game.node().get::<GmService>(GM), || By::new("gm", "a test"));
    for user in ["ann", "bob"] {
        gm.grant(by(), user.into(), Goods([("gems".into(), 5)].into())).await.unwrap();
    }
    for key in 1..=6 {
        game.write(key, "before").await;
    }
    game.chest(4).expire(Some(Duration::from_secs(86_400))).await.unwrap();
    // A moment lies a little after the commits that it has.
    game.archived().await;
    let at_ms = mark().await;
    game.write(1, "after").await;
    game.chest(1).pay("order-17".into()).await.unwrap();
    game.node().stored::<ChestService>().erase(2).await.unwrap();
    game.chest(3).burn().await.unwrap();
    game.chest(4).expire(None).await.unwrap();
    game.chest(5).expire(Some(Duration::from_millis(1))).await.unwrap();
    game.node().stored::<ChestService>().erase(6).await.unwrap();
    until_async(
        "it has expired",
        async || game.chest(5).read().await.is_ok_and(|note| note.is_empty()),
        LIMIT,
    )
    .await;
    let id = game.node().id_sequence("items").next().await.unwrap();
    gm.ban(by(), "bob".into(), 3_600, "cheats".into()).await.unwrap();
    gm.erase(by(), "ann".into()).await.unwrap();
    let are_done = async || gm.audit(None, None).await.unwrap().iter().all(|record| record.is_done);
    until_async("the ban and the erasure are done", are_done, LIMIT).await;
    game.archived().await;
    drop((archiver, gm));
    game.stop().await;

    let restore =
        format!("archive restore archive --identity key --at {at_ms} --data-dir new --addr {}", game.peer);
    game.run(&format!("{restore} --bring-back game.Chets"), 2, "no type").await;
    let said = game.run(&format!("{restore} --bring-back game.Chest/6"), 0, "reached").await;
    let report = fs::read_to_string(game.path("new/dropped.json")).unwrap();
    for listed in ["game.Chest/2", "game.Chest/3", "ann", "cheats", "order-17"] {
        assert!(said.contains(listed) && report.contains(listed), "{listed}: {said}{report}");
    }
    game.run(&restore, 1, "is not empty").await;

    game.start("new").await;
    for (key, note) in [(1, "before"), (2, ""), (3, ""), (4, "before"), (5, ""), (6, "before")] {
        assert_eq!(game.chest(key).read().await.unwrap(), note);
    }
    game.run("data export game.Chest/4", 0, r#""millet.expiry","value":null"#).await;
    until_async("the kit has erased her again", async || !has_gems(&game, "ann").await, LIMIT).await;
    assert!(has_gems(&game, "bob").await);

    // A2: the restored cluster writes beside the old one.
    let (old, _archiver) = (game.spans().await, game.archiver(""));
    game.archived().await;
    assert!(game.node().id_sequence("items").next().await.unwrap() > id + 1_000);
    game.chest(1).burn().await.unwrap();
    until_async("it is erased", async || game.chest(1).read().await.is_ok_and(|note| note.is_empty()), LIMIT)
        .await;
    game.archived().await;
    assert_eq!(game.spans().await[1..], old);
    game.stop().await;
    assert!(game.values("").await > 0);
    let again = restore.replace("dir new", "dir again");
    game.run(&again, 1, "name one with --from").await;
    game.run(
        &format!("{again} --from {}", old[0]["cluster"].as_str().unwrap()),
        0,
        "game.Chest/1: the later cluster",
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_node_starts_on_what_a_killed_restore_has_left() {
    let (dir, mut config) = (tempfile::tempdir().unwrap(), crate::steady::steady());
    fs::create_dir(dir.path().join("restoring")).unwrap();
    let node = &mut config.node;
    node.data_dir = dir.path().display().to_string();
    [node.peer_listen, node.api_listen, node.admin_listen] = ["127.0.0.1:0"; 3].map(String::from);
    let refusal = millet::Node::builder().config(config).start().await.err().unwrap();
    assert!(refusal.to_string().contains("restore again"), "{refusal}");
}
