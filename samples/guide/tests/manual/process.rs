//! However an entry ends, it keeps both the seat and the fee, or neither.

use std::time::Duration;

use guide::process::{Cup, Entrant, Purse};
use millet::{
    NodeBuilder,
    tasks::TaskState,
    testing::{Cluster, Crashes, Trial, eventually, pass},
};

/// Free seats and coins.
const UNTOUCHED: (u64, u64) = (2, 100);
const TAKEN: (u64, u64) = (1, 70);

fn grains(node: NodeBuilder) -> NodeBuilder {
    node.grain::<Entrant>().grain::<Cup>().grain::<Purse>()
}

async fn fill(cluster: &Cluster) {
    cluster.get::<Cup>(3).add_seats(UNTOUCHED.0).await.expect("stored");
    cluster.get::<Purse>(7).credit(UNTOUCHED.1).await.expect("stored");
}

async fn start() -> Cluster {
    let cluster = Cluster::start(1, grains).await.expect("starts");
    fill(&cluster).await;
    cluster
}

async fn left(cluster: &Cluster) -> (u64, u64) {
    let (cup, purse) = (cluster.get::<Cup>(3), cluster.get::<Purse>(7));
    eventually(async || Some((cup.free_seats().await.ok()?, purse.balance().await.ok()?))).await
}

#[tokio::test(start_paused = true)]
async fn an_approved_entry_keeps_seat_and_fee() {
    let cluster = start().await;
    let (entrant, task) = (cluster.get::<Entrant>(7), cluster.task::<Entrant>(7, "entry"));
    let entry = entrant.apply(3, 30).await.unwrap();
    assert_eq!(task.skip_sleeps().await.state, TaskState::Waiting);
    entrant.decide(entry, true).await.unwrap();
    assert_eq!(task.finish().await.state, TaskState::Done);
    assert_eq!((left(&cluster).await, entrant.withdraw().await), (TAKEN, Ok(false)));
    assert_eq!(entrant.follow(0).next().await.unwrap().unwrap().result(), Some(()));
}

#[tokio::test(start_paused = true)]
async fn a_declined_fee_and_a_withdrawal_give_everything_back() {
    let cluster = start().await;
    let (entrant, task) = (cluster.get::<Entrant>(7), cluster.task::<Entrant>(7, "entry"));
    entrant.apply(3, 101).await.unwrap();
    assert!(task.finish().await.error.unwrap().contains("too few coins"));
    entrant.apply(3, 30).await.unwrap();
    task.skip_sleeps().await;
    assert_eq!(entrant.withdraw().await, Ok(true));
    assert_eq!((task.finish().await.state, left(&cluster).await), (TaskState::Cancelled, UNTOUCHED));
}

#[tokio::test(start_paused = true)]
async fn an_entry_that_times_out_is_undone_through_a_crash_at_every_step() {
    let scenario = async |trial: &Trial| {
        fill(trial).await;
        trial.get::<Entrant>(7).apply(3, 30).await.unwrap();
        trial.with_crash(trial.task::<Entrant>(7, "entry").finish()).await;
        assert_eq!(left(trial).await, UNTOUCHED);
        assert_eq!(trial.get::<Entrant>(7).news().await.unwrap(), ["Failed(\"no judge came\")"]);
    };
    assert!(Crashes::new(2, grains).sample(20).run(scenario).await == 20);
}

#[tokio::test(start_paused = true)]
async fn a_player_is_offline_a_minute_after_the_last_heartbeat() {
    let cluster = start().await;
    let entrant = cluster.get::<Entrant>(7);
    for _ in 0..3 {
        entrant.heartbeat().await.unwrap();
        pass(Duration::from_secs(50)).await;
    }
    assert_eq!(entrant.news().await.unwrap(), [""; 0]);
    pass(Duration::from_secs(11)).await;
    assert_eq!(entrant.news().await.unwrap(), ["offline"]);
}
