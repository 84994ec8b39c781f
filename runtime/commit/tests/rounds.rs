//! The rounds of the store that a call waits for. Each costs round trips between zones.

use millet::{
    all::*,
    testing::{Cluster, pass},
};
use tokio::time::Instant;

use crate::stage::SECOND;

#[derive(Grain)]
#[grain(options = GrainOptions::sharded(4).idle_after(60 * SECOND))]
struct Shelves {
    #[state("a")]
    a: Table<u32, ()>,
    #[state("b")]
    b: Table<u32, ()>,
    #[state("c")]
    c: Table<u32, ()>,
    /// The ids of the transactions that have had their turn after the commit.
    followed: Vec<u32>,
}

#[millet::grain(name = "test.Shelves", key = int)]
impl Shelves {
    #[once(id)]
    async fn stock(&mut self, id: u32) -> usize {
        for table in [&mut self.a, &mut self.b, &mut self.c] {
            table.insert(id, ());
        }
        self.a.len()
    }

    /// Refuses odd ids.
    #[transaction]
    async fn stock_even(&mut self, ctx: &Ctx<Self>, id: u32) -> Result<(), String> {
        self.a.insert(id, ());
        ctx.after_commit(move |shelves, _| Box::pin(async move { shelves.followed.push(id) }));
        if id.is_multiple_of(2) { Ok(()) } else { Err("odd".into()) }
    }

    async fn followed(&self) -> Vec<u32> {
        self.followed.clone()
    }

    async fn count(&self) -> usize {
        self.a.len() + self.b.len() + self.c.len()
    }
}

/// One node, whose store takes a second. Its grain has so many rows in each table and as many answers, and is not active.
async fn start(count: u32) -> Cluster {
    let cluster = Cluster::start(1, |node| node.grain::<Shelves>()).await.expect("a node starts");
    for id in 0..count {
        cluster.get::<Shelves>(1).stock(id).await.expect("the store works");
    }
    pass(300 * SECOND).await;
    cluster.slow_store(SECOND);
    cluster
}

/// The answer, and the rounds that it has taken.
async fn rounds<E: std::fmt::Debug>(call: impl Future<Output = Result<usize, E>>) -> (usize, u64) {
    let began = Instant::now();
    (call.await.expect("the store works"), began.elapsed().as_secs())
}

#[tokio::test(start_paused = true)]
async fn the_tables_of_a_grain_are_read_in_one_round() {
    for (count, expected) in [(2, 2), (1100, 3)] {
        let cluster = start(count).await;
        assert_eq!(rounds(cluster.get::<Shelves>(1).count()).await, (3 * count as usize, expected));
    }
}

/// Shows G11.
#[tokio::test(start_paused = true)]
async fn g11_a_new_request_waits_only_for_its_commit_and_an_old_one_is_still_found() {
    for count in [0, 5, 100] {
        let cluster = start(count).await;
        let shelves = cluster.get::<Shelves>(1);
        // The first requests open the table of answers, and pay for its scan.
        for id in count..count + 1 + count / 25 {
            shelves.stock(id).await.unwrap();
        }
        let stocked = shelves.count().await.unwrap() / 3;
        assert_eq!(rounds(shelves.stock(1000)).await, (stocked + 1, 1), "with {count} answers");
        for id in 0..stocked {
            assert_eq!(shelves.stock(id as u32).await.unwrap(), id + 1);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn work_after_a_commit_needs_no_round_and_follows_only_transactions_that_commit() {
    let cluster = start(0).await;
    let shelves = cluster.get::<Shelves>(1);
    for id in 0..5 {
        assert_eq!(shelves.stock_even(id).await.is_ok(), id % 2 == 0);
    }
    let began = Instant::now();
    assert_eq!((shelves.followed().await.unwrap(), began.elapsed().as_secs()), (vec![0, 2, 4], 0));
}
