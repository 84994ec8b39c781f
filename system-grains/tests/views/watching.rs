//! What a view shows, to whom, and at what cost.

use std::{collections::BTreeMap, time::Duration};

use millet::{prelude::*, testing::*};
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};

use crate::views::hero::*;

/// Shows C7.
#[tokio::test(start_paused = true)]
async fn c7_random_edits_in_turns_of_every_kind_show_themselves() {
    let kinds: [fn() -> GrainOptions; 2] = [GrainOptions::default, || GrainOptions::sharded(4).hot()];
    let mut dice = SmallRng::seed_from_u64(7);
    for options in kinds {
        OPTIONS.set(options);
        let cluster = start(2).await;
        let (hero, other) = (cluster.get::<HeroService>(1), cluster.get::<HeroService>(2));
        hero.earn().await.unwrap();
        let (_player, mut sheet) = owner(&cluster, 1).await;
        let (mut coins, mut items, mut x, mut shown) = (1, BTreeMap::new(), 0, json!(null));
        for step in 1..150 {
            let kind = dice.random_range(0..10);
            match kind {
                0 => hero.earn().await.unwrap(),
                1 => hero.later(None).await.unwrap(),
                2 => other.mail(1).await.unwrap(),
                3 => other.give(1, 1).await.unwrap(),
                4 => hero.walk(step).await.unwrap(),
                5 => hero.later(Some(step)).await.unwrap(),
                6 => assert!(other.give(1, 1000).await.is_err()),
                _ => {
                    let name = format!("box {}", dice.random_range(0..4));
                    let list = Vec::from_iter(
                        (0..dice.random_range(0..4)).map(|_| "é🗡".repeat(dice.random_range(0..3))),
                    );
                    hero.put(name.clone(), list.clone()).await.unwrap();
                    items.insert(name, list);
                    items.retain(|_, list| !list.is_empty());
                }
            }
            coins += u64::from(kind < 4);
            x = if matches!(kind, 4 | 5) { step } else { x };
            let wanted = json!({ "bag": { "gold": coins, "items": items }, "x": x });
            while shown != wanted {
                shown = soon(sheet.next()).await.unwrap();
                assert!(step == 1 || shown == wanted, "step {step} of kind {kind}: {shown}");
            }
        }
    }
}

/// Shows C7.
#[tokio::test(start_paused = true)]
async fn c7_only_the_owner_and_the_rooms_members_see_a_view() {
    let cluster = start(1).await;
    let refusal = async |player: &Player, view: &str| player.watch(view).await.err().unwrap().error;
    assert_eq!(refusal(&cluster.player(0), "game.Hero/1.sheet").await, "not_logged_in");
    let bob = enter(&cluster, 0, 2).await;
    for (view, error) in [
        ("game.Hero/1.sheet", "other_key"),
        ("game.Hero.computed", "unknown_route"),
        ("", "unknown_route"),
        ("game.Hero/x.place", "BadKey"),
    ] {
        assert_eq!(refusal(&bob, view).await, error);
    }
    assert_eq!(bob.call("game.Hero/1.place", json!({})).await.unwrap_err().error, "unknown_route");
    assert_eq!(bob.call("millet.watch", json!({ "id": -1 })).await.unwrap_err().error, "BadArgument");

    let mut place = bob.watch("game.Hero/1.place").await.unwrap();
    assert_eq!(place.next().await.unwrap_err().error, "not_in_room");
    assert_eq!(cluster.node_of::<HeroService>(1).await, None);
    let (hero, room) = (cluster.get::<HeroService>(1), cluster.node(0).room("party:1"));
    for x in 0..2 {
        room.join(2).await.unwrap();
        assert_eq!(soon(place.next()).await, Ok(json!(x)));
        room.leave(2).await.unwrap();
        hero.walk(x + 1).await.unwrap();
        assert_eq!(place.next().await.unwrap_err().error, "not_in_room");
        stays(&mut place).await;
    }
    for _ in 1..64 {
        bob.watch("game.Hero.sheet").await.unwrap();
    }
    assert_eq!(refusal(&bob, "game.Hero.sheet").await, "BadArgument");
}

#[tokio::test(start_paused = true)]
async fn a_view_is_computed_once_for_all_gateways_and_only_while_it_is_watched() {
    let cluster = start(3).await;
    let hero = cluster.get::<HeroService>(1);
    hero.walk(1).await.unwrap();
    assert_eq!(hero.computed().await, Ok(0));
    let mut party = Vec::new();
    for user in 0..6 {
        let player = enter(&cluster, user % 3, user as u64).await;
        cluster.node(0).room("party:1").join(user).await.unwrap();
        let mut place = player.watch("game.Hero/1.place").await.unwrap();
        place.until(|x| x == 1).await;
        party.push((player, place));
    }
    for (x, shown) in [(2, Ok(json!(2))), (13, Err("hidden".to_owned())), (3, Ok(json!(3)))] {
        hero.walk(x).await.unwrap();
        for (_, place) in &mut party {
            assert_eq!(soon(place.next()).await.map_err(|failure| failure.message), shown);
        }
    }
    assert_eq!(hero.computed().await, Ok(4));
    for (player, place) in party {
        player.unwatch(place).await.unwrap();
    }
    for x in 20..30 {
        pass(Duration::from_millis(100)).await;
        hero.walk(x).await.unwrap();
    }
    assert_eq!(hero.computed().await, Ok(5), "the first change finds that nobody watches");
}

/// Shows C7.
#[tokio::test(start_paused = true)]
async fn c7_a_watch_begins_with_the_newest_value_also_a_large_one() {
    let cluster = start(2).await;
    let hero = cluster.get::<HeroService>(1);
    let put = async |bytes| hero.put("scroll".into(), vec!["a".repeat(bytes)]).await.unwrap();
    put(900_000).await;
    let (player, mut first) = owner(&cluster, 1).await;
    assert_eq!(first.next().await.unwrap()["bag"]["items"]["scroll"][0].as_str().unwrap().len(), 900_000);
    let began = tokio::time::Instant::now();
    for x in 1..4 {
        hero.walk(x).await.unwrap();
        let mut late = player.watch("game.Hero.sheet").await.unwrap();
        assert_eq!(soon(late.next()).await.unwrap()["x"], x);
        player.unwatch(late).await.unwrap();
    }
    assert!(began.elapsed() >= Duration::from_millis(690), "snapshots have a rate (E32)");
    first.until(|sheet| sheet["x"] == 3).await;
    put(1_100_000).await;
    assert_eq!(soon(first.next()).await.unwrap_err().error, "view_too_large");
    put(1).await;
    assert_eq!(soon(first.next()).await.unwrap()["bag"]["items"], json!({ "scroll": ["a"] }));
}
