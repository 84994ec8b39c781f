//! Starts and cancels as parts of a commit, replaced starts, and timed methods.

use std::time::Duration;

use millet::{tasks::*, testing::*};

use super::shop::*;

#[tokio::test(start_paused = true)]
async fn w6_a_start_and_a_cancel_are_rolled_back_with_their_transaction() {
    let (cluster, outside) = start(1).await;
    let order = cluster.get::<Order>(1);
    order.for_a_fee(true, 1000).await.unwrap_err();
    pass(10 * SECOND).await;
    assert_eq!((task(&cluster).status().await, outside.attempts().len()), (None, 0));

    outside.slow("ship", 60 * SECOND);
    order.for_a_fee(true, 1).await.unwrap();
    outside.has_begun("ship", 1).await;
    order.for_a_fee(false, 1000).await.unwrap_err();
    pass(10 * SECOND).await;
    assert_eq!(task(&cluster).status().await.unwrap().state, TaskState::Running);

    order.for_a_fee(false, 1).await.unwrap();
    assert_eq!(task(&cluster).finish().await.state, TaskState::Cancelled);
    assert_eq!(coins(&cluster).await, [98, 0, 2]);
}

#[tokio::test(start_paused = true)]
async fn w9_a_cancel_drops_a_step_without_undo_and_waits_for_one_with() {
    for (slow, attempts, least) in
        [("ship", &["hold", "ship", "refund"][..], 0), ("hold", &["hold", "refund"], 50)]
    {
        let (cluster, outside) = start(1).await;
        outside.slow(slow, 60 * SECOND);
        cluster.get::<Order>(1).place(10).await.unwrap();
        outside.has_begun(slow, 1).await;
        let began = cluster.now();
        assert_eq!(cluster.get::<Order>(1).cancel("order".into()).await, Ok(true));
        assert_eq!(task(&cluster).finish().await.state, TaskState::Cancelled);
        let took = cluster.now().duration_since(began).unwrap().as_secs();
        assert!((least..least + 15).contains(&took), "{slow}: {took} s on the test's clock");
        assert_eq!(outside.attempts(), attempts);
        assert_eq!(coins(&cluster).await, [100, 0, 0]);
        assert_eq!(heard(&cluster).await, ["cancel order", "Cancelled"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_cancel_at_any_moment_either_refunds_or_is_refused() {
    let mut outcomes = std::collections::BTreeSet::new();
    for wait_ms in (0..150).step_by(5) {
        let (cluster, _) = start(1).await;
        let order = cluster.get::<Order>(1);
        let id = order.place(10).await.unwrap();
        task(&cluster).skip_sleeps().await;
        cluster.slow_store(Duration::from_millis(10));
        order.approve(id, true).await.unwrap();
        pass(Duration::from_millis(wait_ms)).await;
        let is_cancelled = order.cancel("order".into()).await.unwrap();
        task(&cluster).finish().await;
        let (wanted, last) =
            if is_cancelled { ([100, 0, 0], "Cancelled") } else { ([90, 0, 10], "Done(1010)") };
        assert_eq!(coins(&cluster).await, wanted, "after {wait_ms} ms");
        assert_eq!(heard(&cluster).await[usize::from(is_cancelled)..], [last]);
        outcomes.insert(last);
    }
    assert_eq!(outcomes.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_replaced_start_compensates_and_takes_no_signal() {
    let (cluster, _) = start(1).await;
    let order = cluster.get::<Order>(1);
    let first = order.place(10).await.unwrap();
    task(&cluster).skip_sleeps().await;
    assert_says(order.place(20).await, "has not ended; use `replace`");
    let second = order.place_again(20).await.unwrap();
    assert_says(order.approve(first, true).await, "is refused");
    order.approve(second, true).await.unwrap();
    assert_eq!(task(&cluster).finish().await.result(), Some(1020));
    assert_eq!(coins(&cluster).await, [80, 0, 20]);
    assert_eq!(heard(&cluster).await, ["Replaced", "Done(1020)"]);
    assert_eq!(order.task_count().await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn w6_no_timed_method_runs_after_its_cancel() {
    let mut outcomes = std::collections::BTreeSet::new();
    for wait_ms in (940..1100).step_by(4) {
        let (cluster, _) = start(1).await;
        let order = cluster.get::<Order>(1);
        cluster.slow_store(Duration::from_millis(10));
        order.set_alarms(1, SECOND).await.unwrap();
        pass(Duration::from_millis(wait_ms)).await;
        let is_cancelled = order.cancel("alarm 0".into()).await.unwrap();
        pass(10 * SECOND).await;
        assert_eq!(heard(&cluster).await, [if is_cancelled { "cancel alarm 0" } else { "ring 0 in 1" }]);
        outcomes.insert(is_cancelled);
    }
    assert_eq!(outcomes.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn heartbeats_put_a_timed_method_off_without_a_message_each() {
    let (cluster, _) = start(1).await;
    let order = cluster.get::<Order>(1);
    order.set_alarms(1, 30 * SECOND).await.unwrap();
    for _ in 0..200 {
        pass(SECOND).await;
        assert_eq!(order.put_off("alarm 0".into(), 30 * SECOND).await, Ok(true));
        let inbox = cluster.store().inbox(&grain_id::<Order>(1), Default::default(), 10).await.unwrap();
        // The other one removes old history.
        assert!(inbox.items.len() <= 2, "{} messages", inbox.items.len());
    }
    pass(29 * SECOND).await;
    assert_eq!(heard(&cluster).await, [""; 0]);
    pass(2 * SECOND).await;
    assert_eq!(heard(&cluster).await, ["ring 0 in 1"]);
    assert_eq!(order.put_off("alarm 0".into(), SECOND).await, Ok(false));
}
