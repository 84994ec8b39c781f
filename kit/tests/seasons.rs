//! Resets, the archive and rewards.

use std::time::Duration;

use millet::{NodeBuilder, testing::*};
use millet_kit::{
    Kit,
    mail::MailboxService,
    rank::{Board, RankService},
};

use crate::{game::*, rank::row_counts};

#[tokio::test(start_paused = true)]
async fn a_weekly_board_mails_its_prizes_and_keeps_two_weeks() {
    let cluster = start(describe).await;
    let board = cluster.get::<RankService>(key("weekly"));
    board.submit("bob".into(), 9).await.unwrap();
    cluster.get::<HeroService>(key("ada")).win(7).await.unwrap();
    pass(Duration::from_secs(1)).await;
    let ada = enter(&cluster, "ada").await;
    assert_eq!(
        ada.call("kit.Rank/weekly.mine", json!({})).await,
        Ok(json!({ "rank": 2, "user": "ada", "score": 7 }))
    );
    cluster.node(0).user("ada").kick("").await.unwrap();

    cluster.skip(WEEK).await;
    let mailbox = cluster.get::<MailboxService>(key("ada"));
    assert_eq!(eventually(async || mailbox.contents().await.unwrap().pop()).await.letter.goods, gold(300));
    assert_eq!(board.top(10).await, Ok(vec![]));
    assert_eq!(board.reset(1).await, Ok(false));
    cluster.skip(WEEK).await;
    let seasons = board.seasons().await.unwrap();
    assert_eq!(Vec::from_iter(seasons.iter().map(|info| (info.season, info.entry_count))), [(3, 0), (1, 2)]);
    assert_eq!(board.place_in(1, "ada".into()).await.unwrap().unwrap().rank, 2);
    assert_eq!(mailbox.contents().await.unwrap().len(), 1);

    // An abandoned board stops resetting, and goes on with its next score.
    cluster.skip(3 * WEEK).await;
    assert_eq!(board.page(1, 0, 10).await, Ok(vec![]));
    board.submit("bob".into(), 1).await.unwrap();
    pass(Duration::from_secs(1)).await;
    cluster.skip(WEEK).await;
    assert_eq!(board.seasons().await.unwrap()[0].season, 5);
}

/// Rewards take several steps, and all go to one grain.
fn with_rewards(node: NodeBuilder) -> NodeBuilder {
    let board = Board::last().fanout(8).archive(0).rewards(102, |ctx, winner| {
        if winner.place.rank < 99 {
            return Ok(());
        }
        ctx.send::<HeroService>(key("judge")).play(winner.place.user)
    });
    Kit::new().board("b", board).install(node).grain::<Hero>()
}

async fn end_a_season(cluster: &Cluster, user_count: i64, reset: impl Future<Output = ()>) {
    let board = cluster.get::<RankService>(key("b"));
    board.import((1..=user_count).map(|n| (n.to_string(), -n)).collect()).await.unwrap();
    reset.await;
    answered(async || board.submit("ada".into(), 1).await).await.unwrap();
    eventually(async || (row_counts(cluster).await == [1, 1, 0]).then_some(())).await;
    let judge = cluster.get::<HeroService>(key("judge"));
    let rewarded =
        eventually(async || judge.matches().await.ok().filter(|users| users.contains(&"102".into()))).await;
    assert_eq!(rewarded, ["99", "100", "101", "102"]);
    assert_eq!(board.place("ada".into()).await.unwrap().unwrap().rank, 1);
}

#[tokio::test(start_paused = true)]
async fn no_crash_skips_or_doubles_a_reward() {
    let scenario = async |trial: &Trial| {
        let board = trial.get::<RankService>(key("b"));
        let reset = async { _ = answered(async || board.reset(1).await).await.unwrap() };
        end_a_season(trial, 110, trial.with_crash(reset)).await;
    };
    Crashes::new(2, with_rewards).sample(8).run(scenario).await;
}

#[tokio::test(start_paused = true)]
async fn a_purge_takes_several_steps_and_leaves_the_new_season() {
    let cluster = start(with_rewards).await;
    let board = cluster.get::<RankService>(key("b"));
    end_a_season(&cluster, 600, async { assert_eq!(board.reset(1).await, Ok(true)) }).await;
}

#[tokio::test(start_paused = true)]
async fn a_wrong_cron_text_or_zone_fails_the_start() {
    for (cron, zone, named) in [("weekly", "UTC", "weekly"), ("0 0 * * MON", "Mars/Olympus", "Mars")] {
        let kit = Kit::new().board("b", Board::sum().resets(cron, zone));
        let error = Cluster::start(1, move |node| kit.clone().install(node)).await.err().unwrap().to_string();
        assert!(error.contains("the board b") && error.contains(named), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_removal_between_two_steps_of_rewards_skips_nobody() {
    let board = Board::last().rewards(200, |ctx, winner| match winner.place.rank {
        99 => ctx.send::<RankService>(key("b")).remove(winner.place.user),
        1..99 => Ok(()),
        rank => ctx.send::<HeroService>(key("judge")).play(format!("{} as {rank}", winner.place.user)),
    });
    let cluster = start(move |node| Kit::new().board("b", board.clone()).install(node).grain::<Hero>()).await;
    let (board, judge) = (cluster.get::<RankService>(key("b")), cluster.get::<HeroService>(key("judge")));
    board.import((1..=102).map(|n| (n.to_string(), -n)).collect()).await.unwrap();
    board.reset(1).await.unwrap();
    let rewarded = eventually(async || judge.matches().await.ok().filter(|all| all.len() >= 3)).await;
    assert_eq!(rewarded, ["100 as 100", "101 as 100", "102 as 101"]);
}

#[tokio::test(start_paused = true)]
async fn rewards_of_the_largest_size_arrive() {
    let board = Board::last().rewards(11, |ctx, winner| {
        ctx.send::<HeroService>(key(&winner.place.user)).play("x".repeat(400_000))
    });
    let cluster = start(move |node| Kit::new().board("b", board.clone()).install(node).grain::<Hero>()).await;
    let (board, last) = (cluster.get::<RankService>(key("b")), cluster.get::<HeroService>(key("11")));
    board.import((1..=11).map(|n| (n.to_string(), -n)).collect()).await.unwrap();
    board.reset(1).await.unwrap();
    eventually(async || last.matches().await.unwrap().pop()).await;
}
