//! What a board in memory writes, its rollbacks, and how a season moves between memory and its tree.

use std::{assert_matches, time::Duration};

use futures::future::join_all;
use millet::{PagedTable, Table, prelude::*, testing::*};
use millet_kit::{
    Kit,
    rank::{Board, RankRef, RankService},
};
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    faults::parked,
    game::*,
    guest::stored_text,
    rank::{Model, all_lines, lines, play, row_counts, rows},
};

/// A tree stays for so long after its activation.
const GRACE: Duration = Duration::from_secs(600);

/// Loads the seasons as 0.1.1 does.
pub struct OldRank {
    seasons: Table<u64, OldSeason>,
    leaves: PagedTable<(u64, u64), Value>,
}

#[derive(Serialize, Deserialize)]
struct OldSeason {
    root: Value,
    is_lowest_first: bool,
    ended_ms: Option<u64>,
    next_reward: Option<u64>,
    update_count: u64,
}

impl Grain for OldRank {
    type Service = OldRankService;
    fn options() -> GrainOptions {
        GrainOptions::sharded(64)
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { seasons: c.table("seasons"), leaves: c.paged_table("leaves") }
    }
    millet::states!(seasons, leaves);
}

#[millet::grain(name = "kit.Rank", key = text)]
impl OldRank {
    async fn first_leaf(&self, _: &Ctx<Self>) -> Result<String, PlatformError> {
        Ok(json!((self.seasons.get(&1).unwrap().update_count, self.leaves.get(&(1, 1)).await?)).to_string())
    }

    async fn damage(&mut self, _: &Ctx<Self>) -> Result<(), PlatformError> {
        self.leaves.insert((1, 1), json!("no leaf")).await.map(drop)
    }
}

pub struct Courier;

impl Grain for Courier {
    type Service = CourierService;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "game.Courier", key = int)]
impl Courier {
    async fn import(&mut self, ctx: &Ctx<Self>, scores: Vec<(String, i64)>) -> Result<(), PlatformError> {
        ctx.send::<RankService>(key("b")).import(scores)
    }
}

/// Replaces the only node.
async fn deploy_board(cluster: &mut Cluster, board: Board) -> RankRef {
    let number = cluster.add_with(|node| Kit::new().board("b", board).install(node).grain::<Courier>()).await;
    cluster.leave(number.unwrap() - 1).await;
    cluster.get::<RankService>(key("b"))
}

async fn deploy_old(cluster: &mut Cluster) -> OldRankRef {
    let number = cluster.add_with(|node| node.grain::<OldRank>()).await;
    cluster.leave(number.unwrap() - 1).await;
    cluster.get::<OldRankService>(key("b"))
}

/// Imports so many users, with ties, from the score 40 down to -40.
async fn fill(board: &RankRef, count: i64) -> Model {
    let model = Model((0..count).map(|n| (format!("u{n}"), 40 - n * 80 / count)).collect());
    import(board, &model.0).await;
    model
}

async fn import(board: &RankRef, mut scores: &[(String, i64)]) {
    while !scores.is_empty() {
        scores = &scores[board.import(scores.to_vec()).await.unwrap()..];
    }
}

/// The entries of the first season that are in memory. `None` if it is only a tree.
async fn in_memory(cluster: &Cluster) -> Option<u64> {
    rows::<u64>(cluster, "seasons").await[0].1["packed"]["entry_count"].as_u64()
}

async fn until_in_memory(cluster: &Cluster, count: Option<u64>) {
    eventually(async || (in_memory(cluster).await == count).then_some(())).await;
}

#[tokio::test(start_paused = true)]
async fn an_update_writes_little_and_shares_its_commit_and_a_rank_reads_nothing() {
    let mut cluster = start_alone(Kit::new().board("b", Board::last())).await;
    let mut model = fill(&cluster.get::<RankService>(key("b")), 1_000).await;
    let board = &deploy_board(&mut cluster, Board::last().cache_bytes(0)).await;
    let stored =
        async || [rows::<(u64, u64)>(&cluster, "buckets").await, rows(&cluster, "journal").await].concat();
    let (mut before, mut row_count, mut bytes) = (stored().await, 0, 0);
    for n in 0..64 {
        model.set(&format!("u{}", n * 15), 100 + n);
        board.submit(format!("u{}", n * 15), 100 + n).await.unwrap();
        let (after, season) = (stored().await, rows::<u64>(&cluster, "seasons").await.remove(0).1);
        for row in after.iter().filter(|row| !before.contains(row)).map(|row| &row.1).chain([&season]) {
            (row_count, bytes) = (row_count + 1, bytes + row.to_string().len());
        }
        before = after;
    }
    assert_eq!(row_count, 64 + 3, "the season's row; for each 64, a row of the journal and two buckets");
    assert!(bytes / 64 < 700, "{} bytes for each update", bytes / 64);

    let writes = Writes::of::<RankService>(key("b")).times(usize::MAX);
    let commits = cluster.inject(writes, StoreFault::Delay(Duration::from_millis(50)));
    join_all((0..400).map(|n| async move { board.submit(format!("u{}", n * 3), 200 + n).await.unwrap() }))
        .await;
    (0..400).for_each(|n| model.set(&format!("u{}", n * 3), 200 + n));
    assert!(commits.hits().len() <= 2, "{} commits for old and new users", commits.hits().len());
    assert_matches!(row_counts(&cluster).await, [0, 0, 0, 9, 3..=4], "the journal is trimmed");

    cluster.store_down(true);
    assert_eq!(lines(board.around("u500".into(), 0).await.unwrap()), model.of(&["u500".into()]));
    assert_eq!(board.place("nobody".into()).await, Ok(None));
    cluster.store_down(false);
    assert_eq!(all_lines(&deploy_board(&mut cluster, Board::last()).await).await, model.lines());
}

#[tokio::test(start_paused = true)]
async fn a_board_equals_a_sorted_list_while_it_moves_to_memory_and_back() {
    const USERS: i64 = 1_600;
    let mut cluster = start_alone(Kit::new().board("b", Board::last().paged())).await;
    let mut model = fill(&cluster.get::<RankService>(key("b")), USERS).await;
    let mut random = SmallRng::seed_from_u64(60);
    for rules in [Board::last(), Board::last().paged()] {
        let board = deploy_board(&mut cluster, rules).await;
        play(&board, &mut model, &mut random, USERS).await;
        if in_memory(&cluster).await.is_none() {
            cluster.skip(GRACE).await;
        }
        let mut split_count = 0;
        for _ in 0..80 {
            play(&board, &mut model, &mut random, USERS).await;
            let border = in_memory(&cluster).await.unwrap_or_default();
            if (10..model.0.len() as u64 - 10).contains(&border) {
                split_count += 1;
                assert_eq!(
                    lines(board.page(1, border - 5, 10).await.unwrap()),
                    model.lines()[border as usize - 5..][..10]
                );
            }
            if random.random_bool(0.2) {
                pass(Duration::from_millis(10)).await;
            }
        }
        assert!(split_count > 0, "calls have met both parts");
        pass(Duration::from_secs(2)).await;
        assert_eq!(all_lines(&board).await, model.lines());
    }
    let [scores, _, _, buckets, journal] = row_counts(&cluster).await;
    assert_eq!([scores, buckets, journal], [model.0.len(), 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_move_in_either_direction_survives_a_crash_at_each_step() {
    for (step, at) in [(0, CrashAt::Late), (1, CrashAt::Before), (1, CrashAt::During), (2, CrashAt::After)] {
        let mut cluster = start(|node| Kit::new().board("b", Board::last().paged()).install(node)).await;
        let board = cluster.get::<RankService>(key("b"));
        let model = fill(&board, 1_030).await;
        for (rules, count) in [(Board::last(), Some(1_030)), (Board::last().paged(), None)] {
            cluster.use_build(move |node| Kit::new().board("b", rules.clone()).install(node));
            let host = cluster.add().await.unwrap();
            cluster.leave(host - 1).await;
            let trap = cluster.inject(Writes::of::<RankService>(key("b")).skip(step), StoreFault::Crash(at));
            let start_move = async |cluster: &Cluster| {
                _ = board.top(1).await;
                if count.is_some() {
                    cluster.skip(GRACE).await;
                    _ = board.submit("u0".into(), 40).await;
                }
            };
            start_move(&cluster).await;
            trap.hit().await;
            cluster.add().await.unwrap();
            assert_eq!(all_lines(&board).await, model.lines());
            start_move(&cluster).await;
            until_in_memory(&cluster, count).await;
            assert_eq!(all_lines(&board).await, model.lines());
            assert_eq!(row_counts(&cluster).await[0] as u64, 1_030 - count.unwrap_or_default());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_ended_season_leaves_memory_and_a_removed_user_leaves_the_store_meanwhile() {
    let cluster = start_alone(Kit::new().board("b", Board::last())).await;
    let board = cluster.get::<RankService>(key("b"));
    let model = fill(&board, 1_100).await;
    for score in 100..140 {
        board.import(vec![("winner".into(), score), ("loser".into(), -score)]).await.unwrap();
    }
    board.reset(1).await.unwrap();
    while in_memory(&cluster).await == Some(1_102) {
        pass(Duration::from_millis(1)).await;
    }
    for user in ["winner", "loser"] {
        assert!(stored_text(&cluster, "kit.Rank").await.contains(user));
        board.remove(user.into()).await.unwrap();
        assert!(!stored_text(&cluster, "kit.Rank").await.contains(user));
    }
    assert!(in_memory(&cluster).await > Some(0));
    until_in_memory(&cluster, None).await;
    assert_eq!(row_counts(&cluster).await[3..], [0, 0]);
    assert_eq!(all_lines(&board).await, model.lines());
}

#[tokio::test(start_paused = true)]
async fn the_build_0_1_1_reads_a_board_whole_or_refuses_it() {
    let mut cluster = start_alone(Kit::new().board("b", Board::last())).await;
    fill(&cluster.get::<RankService>(key("b")), 2).await;
    let error = deploy_old(&mut cluster).await.first_leaf().await.unwrap_err().to_string();
    assert!(error.contains("update_count"), "{error}");

    deploy_board(&mut cluster, Board::last().paged()).await.top(1).await.unwrap();
    until_in_memory(&cluster, None).await;
    // Within the grace period, a tree stays one.
    deploy_board(&mut cluster, Board::last()).await.submit("u1".into(), 50).await.unwrap();
    pass(Duration::from_secs(2)).await;
    let leaf = deploy_old(&mut cluster).await.first_leaf().await.unwrap();
    assert_eq!(leaf, r#"[3,[[[-51,3],"u1"],[[-41,1],"u0"]]]"#);
}

/// The last place is in a leaf that cannot be read. A lower score fails there, after its turn has changed memory.
#[tokio::test(start_paused = true)]
async fn memory_follows_the_rollback_of_a_request_and_of_a_message() {
    let mut cluster = start_alone(Kit::new().board("b", Board::last().paged())).await;
    cluster.get::<RankService>(key("b")).submit("last".into(), -100).await.unwrap();
    deploy_old(&mut cluster).await.damage().await.unwrap();
    let board = deploy_board(&mut cluster, Board::last()).await;
    board.seasons().await.unwrap();
    cluster.skip(GRACE).await;
    let mut model = fill(&board, 90).await;

    board.submit_once("1".into(), "u7".into(), -200).await.unwrap_err();
    // A new activation could not load.
    cluster.store_down(true);
    assert_eq!(lines(board.top(90).await.unwrap()), model.lines());
    cluster.store_down(false);

    let scores = (0..300).chain([-200]).map(|n| (format!("u{n}"), n)).collect();
    cluster.get::<CourierService>(0).import(scores).await.unwrap();
    parked(&cluster, &grain_id::<RankService>(key("b"))).await;
    model.set("u299", 7);
    board.submit("u299".into(), 7).await.unwrap();
    assert_eq!(lines(board.top(91).await.unwrap()), model.lines());
    assert_eq!(lines(deploy_board(&mut cluster, Board::last()).await.top(91).await.unwrap()), model.lines());
}

#[tokio::test(start_paused = true)]
async fn an_import_of_long_ids_stops_within_a_commit() {
    let cluster = start_alone(Kit::new().board("b", Board::last())).await;
    let board = cluster.get::<RankService>(key("b"));
    let taken = board.import((0..4_000).map(|n| (format!("{n:\">255}"), n)).collect()).await.unwrap();
    assert!((1_000..4_000).contains(&taken), "{taken}");
    assert_eq!(board.seasons().await.unwrap()[0].entry_count, taken as u64);
}

#[tokio::test(start_paused = true)]
async fn a_load_takes_several_reads() {
    let mut cluster = start_alone(Kit::new().board("b", Board::last())).await;
    let (board, scores) =
        (cluster.get::<RankService>(key("b")), Vec::from_iter((1..=21_000).map(|n| (format!("u{n}"), -n))));
    for scores in scores.chunks(4_000) {
        import(&board, scores).await;
    }
    let board = deploy_board(&mut cluster, Board::last()).await;
    assert_eq!(lines(board.place("u20999".into()).await.unwrap()), [(20_999, "u20999".into(), -20_999)]);
}

#[tokio::test(start_paused = true)]
async fn a_user_who_is_removed_beside_retired_buckets_leaves_the_store_through_a_crash() {
    let mut cluster = start(|node| Kit::new().board("b", Board::last()).install(node)).await;
    let board = cluster.get::<RankService>(key("b"));
    fill(&board, 10).await;
    board.submit("winner".into(), 100).await.unwrap();
    board.reset(1).await.unwrap();
    while in_memory(&cluster).await > Some(0) {
        pass(Duration::from_millis(1)).await;
    }
    assert_eq!(in_memory(&cluster).await, Some(0), "the buckets are retired");
    board.remove("winner".into()).await.unwrap();
    cluster.crash(1);
    cluster.add().await.unwrap();
    until_in_memory(&cluster, None).await;
    assert!(!stored_text(&cluster, "kit.Rank").await.contains("winner"));
}
