//! Resets, the archive and rewards.

use std::time::{Duration, UNIX_EPOCH};

use millet::{NodeBuilder, rt::runtime::StateWrite, testing::*};
use millet_kit::{
    Kit,
    mail::MailboxService,
    rank::{Board, RankService},
};

use crate::{faults::*, game::*, rank::row_counts};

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
    eventually(async || (row_counts(cluster).await == [0, 0, 0, 1, 0]).then_some(())).await;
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
    assert_eq!(rewarded, ["100 as 100", "101 as 101", "102 as 102"]);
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

/// So many days after the cluster's start.
fn day_ms(days: u32) -> u64 {
    (thursday() + days * DAY).duration_since(UNIX_EPOCH).unwrap().as_millis() as u64
}

async fn prizes(cluster: &Cluster, user: &str) -> Vec<u64> {
    let letters = cluster.get::<MailboxService>(key(user)).contents().await.unwrap();
    letters.iter().map(|mail| mail.letter.goods.amount("gold")).collect()
}

/// Ends the activation of `weekly`, and stores its calendar as 0.1.1 does.
async fn store_old_calendar(cluster: &Cluster) {
    let value = Some(r#"{"season":1,"cron":["0 0 * * MON","UTC"],"reset_due_ms":0}"#.into());
    let write = StateWrite { state: "calendar".into(), value, if_version: None, unread: false };
    let board = grain_id::<RankService>(key("weekly"));
    cluster.node(1).runtime().write_state(&board, write, Duration::from_secs(5)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_score_after_the_due_time_ends_the_season_before_a_late_reminder_does() {
    for is_old in [false, true] {
        let (cluster, outage) = start_without("reset_on_schedule").await;
        let board = cluster.get::<RankService>(key("weekly"));
        board.submit("early".into(), 100).await.unwrap();
        pass(Duration::from_secs(1)).await;
        cluster.skip(4 * DAY).await;
        if is_old {
            store_old_calendar(&cluster).await;
        }
        board.submit("late".into(), 101).await.unwrap();
        outage.end();
        cluster.skip(DAY).await;
        assert_eq!([prizes(&cluster, "early").await, prizes(&cluster, "late").await], [vec![600], vec![]]);
        let seasons = json!([
            { "season": 2, "entry_count": 1, "ended_ms": null, "ends_ms": day_ms(11) },
            { "season": 1, "entry_count": 1, "ended_ms": day_ms(4), "ends_ms": null },
        ]);
        assert_eq!(json!(board.seasons().await.unwrap()), seasons);
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_board_does_not_reset_on_a_schedule_that_a_deploy_has_replaced() {
    let kit = |cron| Kit::new().board("b", Board::sum().resets(cron, "UTC"));
    let mut cluster = start_alone(kit("0 0 * * MON")).await;
    cluster.get::<RankService>(key("b")).submit("ada".into(), 1).await.unwrap();
    pass(Duration::from_secs(1)).await;
    deploy(&mut cluster, kit("0 0 * * WED")).await;
    cluster.skip(WEEK).await;
    let seasons = cluster.get::<RankService>(key("b")).seasons().await.unwrap();
    let ends = Vec::from_iter(seasons.iter().map(|info| (info.season, info.ended_ms)));
    assert_eq!(ends, [(2, None), (1, Some(day_ms(6)))]);
}

#[tokio::test(start_paused = true)]
async fn a_board_from_an_export_without_reminders_sets_its_reminder_again() {
    let mut cluster = start_alone(Kit::new().board("weekly", Board::sum())).await;
    cluster.get::<RankService>(key("weekly")).submit("ada".into(), 1).await.unwrap();
    deploy(&mut cluster, Kit::new().board("weekly", weekly()).mail()).await;
    let board = cluster.get::<RankService>(key("weekly"));
    store_old_calendar(&cluster).await;
    board.top(1).await.unwrap();
    pass(Duration::from_secs(1)).await;
    cluster.skip(WEEK).await;
    assert_eq!(prizes(&cluster, "ada").await, [600]);
}

#[tokio::test(start_paused = true)]
async fn a_banned_user_wins_no_prize_and_the_others_move_up() {
    let cluster = start(describe).await;
    let (board, users) = (cluster.get::<RankService>(key("weekly")), ["d", "c", "crook", "b", "a", "cheat"]);
    board.import(users.map(String::from).into_iter().zip(1..).collect()).await.unwrap();
    for user in ["cheat", "crook"] {
        cluster.node(0).user(user).ban(WEEK, "cheating").await.unwrap();
    }
    board.reset(1).await.unwrap();
    pass(Duration::from_secs(2)).await;
    for (user, gold) in users.into_iter().zip([0, 200, 0, 300, 600, 0]) {
        assert_eq!(prizes(&cluster, user).await.iter().sum::<u64>(), gold, "{user}");
    }
    assert_eq!(board.page(1, 0, 1).await.unwrap()[0].user, "a");
}
