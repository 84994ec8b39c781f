//! Ranks against a sorted list, through crashes, and the number of reads that they cost.

use std::time::Duration;

use futures::future::join_all;
use millet::testing::*;
use millet_kit::{
    Code, Kit,
    rank::{Board, Place, RankRef, RankService},
};
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};
use tokio::time::Instant;

use crate::game::*;

type Line = (u64, String, i64);

/// Users and scores, highest first.
#[derive(Default)]
pub struct Model(pub Vec<(String, i64)>);

impl Model {
    pub fn set(&mut self, user: &str, score: i64) {
        if !self.0.contains(&(user.into(), score)) {
            self.0.retain(|(other, _)| other != user);
            self.0.insert(self.0.partition_point(|(_, other)| *other >= score), (user.into(), score));
        }
    }

    pub fn lines(&self) -> Vec<Line> {
        self.0.iter().zip(1..).map(|((user, score), rank)| (rank, user.clone(), *score)).collect()
    }

    pub fn of(&self, users: &[String]) -> Vec<Line> {
        self.lines().into_iter().filter(|line| users.contains(&line.1)).collect()
    }
}

pub fn lines(places: impl IntoIterator<Item = Place>) -> Vec<Line> {
    places.into_iter().map(|place| (place.rank, place.user, place.score)).collect()
}

pub async fn all_lines(board: &RankRef) -> Vec<Line> {
    let mut all = Vec::new();
    loop {
        let page = answered(async || board.page(1, all.len() as u64, 100).await).await.unwrap();
        if page.is_empty() {
            return all;
        }
        all.extend(lines(page));
    }
}

/// A stored table of the board `b`.
pub async fn rows<K: millet::RowKey>(cluster: &Cluster, table: &str) -> Vec<(K, serde_json::Value)> {
    let node = cluster.node((0..usize::MAX).find(|number| cluster.is_running(*number)).unwrap());
    let (mut pages, mut rows) = (node.stored::<RankService>().rows(key("b"), table), Vec::new());
    while let Some(page) = pages.next_page().await.unwrap() {
        rows.extend(page);
    }
    rows
}

/// The stored rows of the board `b`: scores, leaves, branches, buckets, journal.
pub async fn row_counts(cluster: &Cluster) -> [usize; 5] {
    let count = async |table| rows::<(u64, u64)>(cluster, table).await.len();
    let scores = rows::<(u64, String)>(cluster, "scores").await.len();
    [scores, count("leaves").await, count("branches").await, count("buckets").await, count("journal").await]
}

/// Makes one random call, and checks its answer.
pub async fn play(board: &RankRef, model: &mut Model, random: &mut SmallRng, user_count: i64) {
    let users: Vec<String> = (0..12).map(|_| format!("u{}", random.random_range(0..user_count))).collect();
    let (user, score) = (users[0].clone(), random.random_range(-40..40));
    match random.random_range(0..6) {
        0 => {
            board.remove(user.clone()).await.unwrap();
            model.0.retain(|(other, _)| *other != user);
        }
        1 => {
            let scores: Vec<_> = users.into_iter().chain([user]).zip(score..).collect();
            scores.iter().for_each(|(user, score)| model.set(user, *score));
            assert_eq!(board.import(scores).await, Ok(13));
        }
        2 => assert_eq!(lines(board.among(users.clone()).await.unwrap()), model.of(&users)),
        _ => {
            model.set(&user, score);
            let place = board.submit(user.clone(), score).await.unwrap();
            let near: Vec<_> =
                model.lines().into_iter().filter(|line| line.0.abs_diff(place.rank) <= 5).collect();
            assert_eq!(lines([place]), model.of(&users[..1]));
            assert_eq!(lines(board.around(user, 5).await.unwrap()), near);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_board_equals_a_sorted_list_while_it_grows_shrinks_and_loses_its_node() {
    let [grown, emptied] = grow_and_shrink(Board::last()).await;
    assert_eq!([grown, emptied], [[0, 0, 0, 3, 1]; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_paged_board_equals_a_sorted_list_too() {
    let [grown, emptied] = grow_and_shrink(Board::last().paged().fanout(8)).await;
    assert!(grown[2] > 8, "the tree has two levels of branches");
    assert_eq!(emptied, [0, 1, 0, 0, 0]);
}

/// Returns the row counts of the grown and of the emptied board.
async fn grow_and_shrink(rules: Board) -> [[usize; 5]; 2] {
    let mut cluster = start(move |node| Kit::new().board("b", rules.clone()).install(node)).await;
    let (board, mut model) = (cluster.get::<RankService>(key("b")), Model::default());
    let mut random = SmallRng::seed_from_u64(47);
    for host in 1..=3 {
        for _ in 0..100 {
            play(&board, &mut model, &mut random, 500).await;
        }
        cluster.crash(host);
        cluster.add().await.unwrap();
        assert_eq!(all_lines(&board).await, model.lines());
    }
    let grown = row_counts(&cluster).await;
    while !model.0.is_empty() {
        board.remove(model.0.remove(random.random_range(0..model.0.len())).0).await.unwrap();
        if model.0.len() % 25 == 0 {
            assert_eq!(all_lines(&board).await, model.lines());
        }
    }
    let emptied = row_counts(&cluster).await;
    assert_eq!(board.submit("ada".into(), 1).await.unwrap().rank, 1);
    [grown, emptied]
}

#[tokio::test(start_paused = true)]
async fn best_last_and_sum_hold_at_the_ends_of_the_scale() {
    let kit = Kit::new().board("best", Board::best()).board("race", Board::best().lowest_first());
    let kit = kit.board("last", Board::last()).board("sum", Board::sum());
    let cluster = start(move |node| kit.clone().install(node)).await;
    for (name, rank, score) in
        [("best", 1, i64::MAX), ("race:7", 1, i64::MIN), ("last", 2, -3), ("sum", 2, -4)]
    {
        let board = cluster.get::<RankService>(key(name));
        board.submit("bob".into(), 0).await.unwrap();
        for score in [5, i64::MAX, i64::MIN, -3] {
            board.submit("ada".into(), score).await.unwrap();
        }
        assert_eq!(all_lines(&board).await[rank as usize - 1], (rank, "ada".into(), score), "{name}");
        assert_eq!(board.page(1, u64::MAX, 1).await, Ok(vec![]));
        assert_eq!(code(board.top(101).await), Code::Invalid);
        assert_eq!(code(board.submit(String::new(), 1).await), Code::Invalid);
    }
    assert_eq!(cluster.get::<RankService>(key("race:8")).top(1).await, Ok(vec![]));
    assert_eq!(code(cluster.get::<RankService>(key("typo")).top(1).await), Code::NotFound);
}

#[tokio::test(start_paused = true)]
async fn a_score_that_splits_a_leaf_counts_once_whichever_node_crashes() {
    let crashes = Crashes::new(2, |node| Kit::new().board("b", Board::sum().paged().fanout(8)).install(node));
    crashes
        .run(async |trial| {
            let board = trial.get::<RankService>(key("b"));
            let mut model = Model((0..8).map(|n| (format!("u{n}"), 8 - n)).collect());
            board.import(model.0.clone()).await.unwrap();
            trial
                .with_crash(answered(async || board.submit_once("1".into(), "ada".into(), 3).await))
                .await
                .unwrap();
            model.set("ada", 3);
            assert_eq!(all_lines(&board).await, model.lines());
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn updates_of_cached_rows_share_commits_and_outlive_their_node() {
    const TRIP: Duration = Duration::from_millis(50);
    let mut cluster = start(|node| Kit::new().board("b", Board::last().paged()).install(node)).await;
    let board = &cluster.get::<RankService>(key("b"));
    let mut model = Model((0..50).map(|n| (format!("u{n}"), -n)).collect());
    board.import(model.0.clone()).await.unwrap();

    cluster.slow_store(TRIP);
    let began = Instant::now();
    join_all((0..50).map(|n| async move { board.submit(format!("u{n}"), n + 1).await.unwrap() })).await;
    assert!((TRIP..5 * TRIP).contains(&began.elapsed()), "{:?} on the paused clock", began.elapsed());
    cluster.slow_store(Duration::ZERO);
    (0..50).for_each(|n| model.set(&format!("u{n}"), n + 1));
    for host in 1..=3 {
        cluster.crash(host);
        cluster.add().await.unwrap();
        assert_eq!(all_lines(board).await, model.lines());
    }
}

/// The clock is paused, so the time of a call counts its trips to the store.
#[tokio::test(start_paused = true)]
async fn a_large_paged_board_reads_few_rows_and_stores_no_half_update() {
    const TRIP: Duration = Duration::from_millis(200);
    let cluster =
        start(|node| Kit::new().board("b", Board::last().paged().cache_bytes(128 << 10)).install(node)).await;
    let (board, user) = (cluster.get::<RankService>(key("b")), |n: i64| format!("u{n:05}"));
    for first in [1, 4_001] {
        assert_eq!(board.import((first..first + 4_000).map(|n| (user(n), -n)).collect()).await, Ok(4_000));
    }

    cluster.slow_store(TRIP);
    let began = Instant::now();
    assert_eq!(board.place(user(1_000)).await.unwrap().unwrap().rank, 1_000);
    assert_eq!(began.elapsed().as_millis() / TRIP.as_millis(), 2, "a score and a leaf");
    let began = Instant::now();
    assert_eq!(board.submit(user(3_000), -2_000).await.unwrap().rank, 2_001);
    assert_eq!(began.elapsed().as_millis() / TRIP.as_millis(), 4, "a score, two leaves and the commit");

    // The old leaf is cached and changes. The new one cannot be read, and the store is back for the commit.
    cluster.slow_store(Duration::ZERO);
    cluster.store_down(true);
    assert!(board.submit(user(1_000), -5).await.is_err());
    pass(Duration::from_secs(2)).await;
    cluster.store_down(false);
    assert_eq!(
        lines(answered(async || board.place(user(1_000)).await).await.unwrap()),
        [(1_000, user(1_000), -1_000)]
    );

    let scattered = (1..=250).map(|n| (user(n * 32), 1 - n * 32)).collect();
    assert_eq!(board.import(scattered).await, Ok(200));
    assert_eq!(board.seasons().await.unwrap()[0].entry_count, 8_000);
}
