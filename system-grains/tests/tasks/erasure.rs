//! Erasure and expiry lose no compensation (W11).

use millet::{tasks::*, testing::*};

use super::shop::*;

/// A cluster with reminders, in which the task of order 1 holds 10 coins and sleeps.
async fn with_an_order() -> Cluster {
    let grains = grains(&Outside::default());
    let cluster = Cluster::start(1, move |node| grains(node).reminders()).await.expect("starts");
    cluster.get::<Account>(BUYER).credit(100).await.expect("stored");
    cluster.get::<Order>(1).place(10).await.expect("starts");
    pass(10 * SECOND).await;
    assert_eq!(coins(&cluster).await, [90, 10, 0]);
    cluster
}

#[tokio::test(start_paused = true)]
async fn w11_an_erasure_is_refused_until_no_task_owes_a_compensation() {
    for (force, left) in [(false, [100, 0, 0]), (true, [90, 10, 0])] {
        let cluster = with_an_order().await;
        let (order, stored) = (cluster.get::<Order>(1), cluster.node(0).stored::<OrderService>());
        order.start_odd("idle".into(), "rest".into()).await.unwrap();
        assert_says(stored.erase(1).await, "milletctl task cancel test.Order/1 --id");
        assert_says(order.vanish().await, "wait for its end, and erase again");
        pass(100 * SECOND).await;
        assert_eq!(order.task_count().await, Ok(2));

        task(&cluster).cancel(force).await.unwrap();
        task(&cluster).finish().await;
        stored.erase(1).await.unwrap();
        assert_eq!((order.task_count().await, coins(&cluster).await), (Ok(0), left));
    }
}

#[tokio::test(start_paused = true)]
async fn w11_an_expiry_waits_until_every_task_has_ended() {
    let cluster = with_an_order().await;
    let order = cluster.get::<Order>(1);
    order.start_odd("idle".into(), "rest".into()).await.unwrap();
    order.expire_soon().await.unwrap();
    for name in ["order", "idle"] {
        pass(200 * SECOND).await;
        assert_eq!(cluster.task::<Order>(1, name).status().await.unwrap().state, TaskState::Sleeping);
        assert_eq!(order.cancel(name.into()).await, Ok(true));
    }
    pass(200 * SECOND).await;
    assert_eq!((order.task_count().await, coins(&cluster).await), (Ok(0), [100, 0, 0]));
}
