//! What misuse and the limits get: a clear error, and nothing lost.

use millet::{tasks::*, testing::*};

use super::shop::*;

async fn finish_odd(cluster: &Cluster, how: &str) -> TaskStatus {
    cluster.get::<Order>(1).start_odd(how.into(), how.into()).await.expect("starts");
    cluster.task::<Order>(1, how).finish().await
}

#[tokio::test(start_paused = true)]
async fn a_repeated_name_fails_the_task_after_its_compensations() {
    let (cluster, outside) = start(1).await;
    assert_says(finish_odd(&cluster, "twice").await.error, "is used twice; in a loop, add a key");
    assert_eq!(
        (outside.attempts(), coins(&cluster).await),
        (vec!["hold".into(), "refund".into()], [100, 0, 0])
    );
}

#[tokio::test(start_paused = true)]
async fn too_many_steps_fail_the_task() {
    let (cluster, _) = start(1).await;
    assert_says(finish_odd(&cluster, "endless").await.error, "a task may have 1000 steps");
}

#[tokio::test(start_paused = true)]
async fn a_result_that_cannot_be_stored_pauses_the_task() {
    let (cluster, _) = start(1).await;
    for (how, says) in [("odd keys", "its result cannot be stored"), ("large", "its result has 300002 bytes")]
    {
        let paused = finish_odd(&cluster, how).await;
        assert_eq!((paused.state, paused.step.as_deref()), (TaskState::Paused, Some("value")));
        assert_says(paused.error, says);
    }
}

#[tokio::test(start_paused = true)]
async fn a_signal_that_no_task_can_take_is_refused() {
    let (cluster, outside) = start(1).await;
    let order = cluster.get::<Order>(1);
    assert_says(order.say("none".into(), "hello".into()).await, "does not exist; start it first");
    order.start_odd("deaf".into(), "rest".into()).await.unwrap();
    for _ in 0..100 {
        order.say("deaf".into(), "hello".into()).await.unwrap();
    }
    assert_says(order.say("deaf".into(), "hello".into()).await, "has 100 signals that it has not taken");

    outside.slow("settle", 60 * SECOND);
    let id = order.place(10).await.unwrap();
    task(&cluster).skip_sleeps().await;
    order.approve(id, true).await.unwrap();
    outside.has_begun("settle", 1).await;
    assert_says(order.approve(id, false).await, "no longer waits for it");
    assert_says(order.place_again(10).await, "can no longer be cancelled");
    task(&cluster).finish().await;
    assert_says(order.approve(id, false).await, "has ended");
}

#[tokio::test(start_paused = true)]
async fn a_turn_whose_start_is_refused_stores_nothing() {
    let (cluster, _) = start(1).await;
    let order = cluster.get::<Order>(1);
    assert_says(order.start_odd(String::new(), "rest".into()).await, "has 1 to 256 bytes");
    assert_says(order.start_odd("long".into(), "x".repeat(300_000)).await, "keep it in a grain");
    assert_says(order.set_alarms(1001, DAY).await, "a grain may have 1000 tasks");
    assert_eq!((heard(&cluster).await.len(), order.task_count().await), (0, Ok(0)));

    order.set_alarms(1000, DAY).await.unwrap();
    cluster.skip(DAY).await;
    let all = eventually(async || Some(heard(&cluster).await).filter(|all| all.len() >= 1000)).await;
    assert_eq!(all, Vec::from_iter((0..1000).map(|n| format!("ring {n} in 1"))));
    assert_eq!(order.task_count().await, Ok(100));
}

#[tokio::test(start_paused = true)]
async fn a_step_that_its_function_drops_does_not_lose_its_compensation() {
    let (cluster, outside) = start(1).await;
    outside.slow("hold", 5 * SECOND);
    let paused = finish_odd(&cluster, "dropped").await;
    assert_eq!(paused.state, TaskState::Paused);
    assert_says(paused.error, "the function has dropped it");
}

#[tokio::test(start_paused = true)]
async fn no_step_begins_after_a_cancel_that_came_between_two() {
    let (cluster, _) = start(1).await;
    cluster.get::<Order>(1).start_odd("order".into(), "dawdles".into()).await.unwrap();
    pass(SECOND * 49 / 10).await;
    assert_eq!(cluster.get::<Order>(1).cancel("order".into()).await, Ok(true));
    assert_eq!(
        (task(&cluster).finish().await.state, coins(&cluster).await),
        (TaskState::Cancelled, [100, 0, 0])
    );
}

#[tokio::test(start_paused = true)]
async fn a_cancel_ends_a_function_that_hangs_outside_of_steps() {
    let (cluster, _) = start(1).await;
    cluster.get::<Order>(1).start_odd("order".into(), "hangs between".into()).await.unwrap();
    pass(20 * SECOND).await;
    assert_eq!(coins(&cluster).await, [99, 1, 0]);
    assert_eq!(cluster.get::<Order>(1).cancel("order".into()).await, Ok(true));
    assert_eq!(
        (task(&cluster).finish().await.state, coins(&cluster).await),
        (TaskState::Cancelled, [100, 0, 0])
    );
}

#[tokio::test(start_paused = true)]
async fn a_signal_of_another_type_is_reported_and_a_cancel_or_a_right_one_still_counts() {
    for (cancels, state, left) in
        [(true, TaskState::Cancelled, [100, 0, 0]), (false, TaskState::Done, [90, 0, 10])]
    {
        let (cluster, _) = start(1).await;
        let order = cluster.get::<Order>(1);
        let id = order.place(10).await.unwrap();
        order.approve_in_words().await.unwrap();
        let stuck = task(&cluster).finish().await;
        assert_eq!(stuck.state, TaskState::Stuck);
        assert_says(stuck.error, "has a value of another type; send one that fits");
        match cancels {
            true => assert_eq!(order.cancel("order".into()).await, Ok(true)),
            false => order.approve(id, true).await.unwrap(),
        }
        assert_eq!((task(&cluster).finish().await.state, coins(&cluster).await), (state, left));
    }
}
