//! Each rank and each user of a season is paid once, whoever is removed meanwhile.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use millet::{NodeBuilder, Table, prelude::*, testing::*};
use millet_kit::{
    Kit,
    rank::{Board, RankService},
};
use serde_json::Value;

use crate::game::*;

/// Writes a season's row in place of 0.1.1.
pub struct OldBoard {
    seasons: Table<u64, Value>,
}

impl Grain for OldBoard {
    type Service = OldBoardService;
    fn options() -> GrainOptions {
        GrainOptions::sharded(64)
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { seasons: c.table("seasons") }
    }
    millet::states!(seasons);
}

#[millet::grain(name = "kit.Rank", key = text)]
impl OldBoard {
    async fn set_next_reward(&mut self, _: &Ctx<Self>, next: u64) {
        self.seasons.get_mut(&1_u64).unwrap()["next_reward"] = Value::from(next);
    }
}

/// Rewards 25 places. The removals that a step sends arrive before the next step.
fn with_removals(node: NodeBuilder, board: Board) -> NodeBuilder {
    let board = board.rewards(25, |ctx, winner| {
        let removed: Vec<u64> = match winner.place.rank {
            // The first winner twice, the latest one, and the next user who waits.
            10 => vec![1, 1, 11, 12],
            // As many as a step rewards.
            20 => (13..=22).collect(),
            // After the last step.
            25 => vec![27],
            _ => Vec::new(),
        };
        for user in removed {
            ctx.send::<RankService>(key("b")).remove(user.to_string())?;
        }
        ctx.send::<HeroService>(key("judge")).play(format!("{} as {}", winner.place.user, winner.place.rank))
    });
    Kit::new().board("b", board).install(node).grain::<Hero>()
}

/// Ranks the users 1 to 50 in this order, and removes the user 2.
async fn fill(cluster: &Cluster) {
    let board = cluster.get::<RankService>(key("b"));
    assert_eq!(board.import((1..=50_i64).map(|n| (n.to_string(), -n)).collect()).await, Ok(50));
    board.remove("2".into()).await.unwrap();
}

/// All prizes of the first season. The prize of a second season arrives after them.
async fn paid(cluster: &Cluster) -> Vec<String> {
    let (board, judge) = (cluster.get::<RankService>(key("b")), cluster.get::<HeroService>(key("judge")));
    answered(async || board.submit("ada".into(), 1).await).await.unwrap();
    answered(async || board.reset(2).await).await.unwrap();
    eventually(async || {
        let mut prizes = judge.matches().await.ok()?;
        (prizes.pop()? == "ada as 1").then_some(prizes)
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn no_removal_or_crash_pays_a_rank_twice() {
    let scenario = async |trial: &Trial| {
        fill(trial).await;
        let board = trial.get::<RankService>(key("b"));
        trial.with_crash(answered(async || board.reset(1).await)).await.unwrap();
        let winners = [1].into_iter().chain(3..=11).chain(13..=27).zip(1..);
        let expected = Vec::from_iter(winners.map(|(user, rank)| format!("{user} as {rank}")));
        assert_eq!(paid(trial).await, expected);
    };
    Crashes::new(2, |node| with_removals(node, Board::last())).sample(8).run(scenario).await;
}

#[tokio::test(start_paused = true)]
async fn a_reward_that_fails_in_a_direct_call_skips_and_doubles_no_prize() {
    const WHY: &str = "the third prize is out of stock";
    let is_broken = Arc::new(AtomicBool::new(true));
    let fails = is_broken.clone();
    let rules = Board::last().rewards(15, move |ctx, winner| {
        let (user, rank) = (winner.place.user, winner.place.rank);
        ctx.send::<HeroService>(key("judge")).play(format!("{user} as {rank}"))?;
        if rank == 3 && fails.load(Ordering::SeqCst) {
            return Err(PlatformError::new(ErrorKind::BadArgument { why: WHY.into() }));
        }
        Ok(())
    });
    let mut cluster = Cluster::start(0, |node| node).await.unwrap();
    cluster.add_with(|node| Kit::new().board("b", rules).install(node).grain::<Hero>()).await.unwrap();
    fill(&cluster).await;
    let board = cluster.get::<RankService>(key("b"));
    board.reset(1).await.unwrap();
    eventually(async || {
        board.settle().await.err().filter(|error| format!("{error:?}").contains(WHY)).map(drop)
    })
    .await;

    is_broken.store(false, Ordering::SeqCst);
    let winners = [1].into_iter().chain(3..=16).zip(1..);
    let expected = Vec::from_iter(winners.map(|(user, rank)| format!("{user} as {rank}")));
    assert_eq!(paid(&cluster).await, expected);
}

#[tokio::test(start_paused = true)]
async fn a_winner_that_0_1_1_has_removed_frees_no_rank() {
    let mut cluster = start_alone(Kit::new().board("b", Board::last().paged())).await;
    fill(&cluster).await;
    cluster.add_with(|node| node.grain::<OldBoard>()).await.unwrap();
    cluster.leave(0).await;
    // What 0.1.1 stores when it has paid the users 1 to 10, and has then removed the user 2.
    cluster.get::<OldBoardService>(key("b")).set_next_reward(9).await.unwrap();
    cluster.add_with(|node| with_removals(node, Board::last().paged())).await.unwrap();
    cluster.leave(1).await;

    cluster.get::<RankService>(key("b")).reset(1).await.unwrap();
    let winners = (11..=20).chain(23..=27).zip(11..);
    let expected = Vec::from_iter(winners.map(|(user, rank)| format!("{user} as {rank}")));
    assert_eq!(paid(&cluster).await, expected);
}
