//! Views with parts: each watcher's value is right, also through faults and deploys, and the work is shared.

use millet::{NodeBuilder, core::limits::RETRY_ENTRY, testing::*};
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};

use crate::views::{
    hero::{Hero, enter, soon, stays},
    table::{Cards, CardsRef, CardsService, Earlier, Game},
};

fn build(node: NodeBuilder) -> NodeBuilder {
    node.grain::<Hero>().grain::<Cards>()
}

async fn set(cluster: &Cluster, game: &Game) {
    eventually(async || cluster.get::<CardsService>(7).set(game.clone()).await.ok()).await;
}

async fn sit(cluster: &Cluster, node: usize, user: u64) -> (Player, WatchedView) {
    let player = enter(cluster, node, user).await;
    cluster.node(node).room("table:7").join(user).await.expect("joins");
    let table = player.watch("game.Cards/7.table").await.expect("a view");
    (player, table)
}

/// Shows C7.
#[tokio::test(start_paused = true)]
async fn c7_each_watcher_gets_exactly_the_changes_of_its_own_parts() {
    let cluster = Cluster::start(2, build).await.unwrap();
    let (mut game, mut dice, mut seats) = (Game::dealt(0), SmallRng::seed_from_u64(7), Vec::new());
    set(&cluster, &game).await;
    for user in 0..4 {
        let (player, mut table) = sit(&cluster, user as usize % 2, user).await;
        assert_eq!(soon(table.next()).await, Ok(game.seen_by(user)));
        seats.push((user, player, table));
    }
    for step in 0..150 {
        let (old, text) = (game.clone(), format!("v{step}"));
        let (user, team): (u64, usize) = (dice.random_range(0..4), dice.random_range(0..2));
        match dice.random_range(0..10) {
            0 => game.trump = text,
            1 => _ = game.hands.insert(user, text),
            2 => game.teams[team].plan = text,
            3 => _ = game.teams[team].members.insert(user),
            4 => _ = game.teams[team].members.remove(&user),
            5 => _ = game.tiles.remove(&dice.random_range(0..12_u32)),
            6 => _ = game.sights.insert(user, (0..6).map(|_| dice.random_range(0..12_u32)).collect()),
            7 => assert!(cluster.get::<CardsService>(7).set_and_abort(Game::dealt(99)).await.is_err()),
            _ => _ = game.tiles.insert(dice.random_range(0..12), text),
        }
        set(&cluster, &game).await;
        if step % 10 == 0 {
            let player = &seats[user as usize].1;
            let mut second = player.watch("game.Cards/7.table").await.unwrap();
            assert_eq!(soon(second.next()).await, Ok(game.seen_by(user)), "a new watch is current");
            player.unwatch(second).await.unwrap();
        }
        // A packet for any other watcher would be taken for that watcher's next change.
        for (user, _, table) in seats.iter_mut().filter(|seat| old.seen_by(seat.0) != game.seen_by(seat.0)) {
            assert_eq!(soon(table.next()).await, Ok(game.seen_by(*user)), "step {step}, user {user}");
        }
    }
}

/// Shows C7.
#[tokio::test(start_paused = true)]
async fn c7_parts_wait_for_their_commit_and_follow_their_grain() {
    let mut cluster = Cluster::start(3, build).await.unwrap();
    let gateway = cluster.add_caller().await.unwrap();
    set(&cluster, &Game::dealt(0)).await;
    let (_player, mut table) = sit(&cluster, gateway, 1).await;
    assert_eq!(soon(table.next()).await, Ok(Game::dealt(0).seen_by(1)));
    let (trap, game) = (cluster.inject(Writes::of::<CardsService>(7), StoreFault::Hold), Game::dealt(1));
    tokio::join!(set(&cluster, &game), async {
        trap.hit().await;
        stays(&mut table).await;
        trap.release().await;
    });
    assert_eq!(soon(table.next()).await, Ok(game.seen_by(1)));
    for (round, fault) in (2..).zip(["crash", "leave", "gateway"]) {
        let host = cluster.node_of::<CardsService>(7).await.unwrap();
        match fault {
            "crash" => cluster.crash(host),
            "leave" => assert!(cluster.leave(host).await.closed),
            _ => cluster.crash(gateway),
        }
        set(&cluster, &Game::dealt(round)).await;
        let old = Game::dealt(round - 1).seen_by(1);
        assert_eq!(soon(table.until(|seen| *seen != old)).await, Game::dealt(round).seen_by(1), "{fault}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_watch_goes_on_when_a_deploy_gives_its_view_parts_and_when_it_is_rolled_back() {
    let earlier = |node: NodeBuilder| node.grain::<Hero>().grain::<Earlier>();
    let mut cluster = Cluster::start(1, earlier).await.unwrap();
    let gateway = cluster.add_caller().await.unwrap();
    let (_player, mut table) = sit(&cluster, gateway, 1).await;
    assert_eq!(soon(table.next()).await, Ok(json!({})));
    cluster.roll_out(build, async |_| {}).await.unwrap();
    set(&cluster, &Game::dealt(0)).await;
    soon(table.until(|seen| *seen == Game::dealt(0).seen_by(1))).await;
    cluster.roll_out(earlier, async |_| {}).await.unwrap();
    soon(table.until(|seen| *seen == json!({}))).await;
}

#[tokio::test(start_paused = true)]
async fn a_part_is_encoded_once_and_a_watcher_who_sees_too_much_harms_nobody() {
    let cluster = Cluster::start(1, build).await.unwrap();
    let mut game = Game { tiles: (0..1000).map(|tile| (tile, String::new())).collect(), ..Game::default() };
    game.sights = (0..12).map(|user| (user, vec![0, 1, 2])).collect();
    set(&cluster, &game).await;
    let mut seats = Vec::new();
    for user in 0..12 {
        let (player, mut table) = sit(&cluster, 0, user).await;
        soon(table.next()).await.unwrap();
        seats.push((user, player, table));
    }
    cluster.get::<CardsService>(7).looked_up().await.unwrap();
    // The patches of all users are more than a message takes.
    game.tiles.insert(0, "a".repeat(400_000));
    set(&cluster, &game).await;
    for (user, _, table) in &mut seats {
        assert!(soon(table.next()).await == Ok(game.seen_by(*user)), "user {user}");
    }
    assert_eq!(cluster.get::<CardsService>(7).looked_up().await, Ok(3));
    for bytes in [700_000, 1] {
        game.hands.insert(0, "a".repeat(bytes));
        game.trump = bytes.to_string();
        set(&cluster, &game).await;
        let wanted = if bytes == 1 { Ok(game.seen_by(0)) } else { Err("view_too_large".to_owned()) };
        assert!(soon(seats[0].2.next()).await.map_err(|failure| failure.error) == wanted, "{bytes}");
        assert!(soon(seats[1].2.next()).await == Ok(game.seen_by(1)), "{bytes}");
    }
}

#[tokio::test(start_paused = true)]
async fn parts_can_be_in_a_result_and_a_caller_without_a_user_gets_the_public_ones() {
    let (cluster, game) = (Cluster::start(1, build).await.unwrap(), Game::dealt(0));
    let (player, _table) = sit(&cluster, 0, 1).await;
    let mut checked = player.watch("game.Cards/7.checked").await.unwrap();
    for _ in 0..2 {
        set(&cluster, &Game::default()).await;
        assert_eq!(soon(checked.next()).await.unwrap_err().message, "not dealt");
        set(&cluster, &game).await;
        assert_eq!(soon(checked.next()).await, Ok(game.seen_by(1)));
    }
    assert_eq!(json!(cluster.get::<CardsService>(7).table().await.unwrap().into_map()), game.seen_by(9));
}

#[tokio::test(start_paused = true)]
async fn an_answer_that_is_stored_for_all_callers_has_no_hidden_part() {
    let (cluster, game) = (Cluster::start(1, build).await.unwrap(), Game::dealt(3));
    for user in [1, 2] {
        let player = enter(&cluster, 0, user).await;
        assert_eq!(player.call("game.Cards/7.deal", json!({ "round": 3 })).await, Ok(game.seen_by(9)));
        assert_eq!(player.call("game.Cards/7.play", json!({})).await, Ok(game.seen_by(user)));
    }

    // Beside a node of 0.1.1, calls are marked like this, and a turn keeps the id of its call.
    let marked = (*cluster.get::<CardsService>(8)).clone().with_context(RETRY_ENTRY, "p");
    let cards = CardsRef::from(marked.with_context("millet.user", "1"));
    assert_eq!(json!(cards.deal(3).await.unwrap().into_map()), game.seen_by(9));
    assert_eq!(json!(cards.play().await.unwrap().into_map()), game.seen_by(1));
}
