//! Callers that go away (W14).

use futures::future::join_all;
use tokio::time::timeout;

use super::*;

#[tokio::test(start_paused = true)]
async fn w14_a_queued_call_whose_caller_has_gone_starts_only_if_its_type_has_not_asked() {
    for (options, runs) in [(GrainOptions::default().cancellable(), 0), (GrainOptions::default(), 5)] {
        let cluster = start(2, options).await;
        let near = cluster.node(0).get::<Agent>(1);
        near.counts().await.unwrap();
        let mut abandoned = 0;
        for (node, only_reads) in [(0, false), (1, false), (0, true), (1, true)] {
            LOG.take();
            let agent = cluster.node(node).get::<Agent>(1);
            let call =
                async |_| if only_reads { agent.read_slowly(1).await } else { agent.ask_in_turn(1).await };
            let (busy, (gone, _)) = tokio::join!(
                near.ask_in_turn(3),
                soon(async { timeout(SECOND, join_all((0..5).map(call))).await })
            );
            pass(10 * SECOND).await;
            assert_eq!((busy, gone.is_err(), count("asked")), (Ok(3), true, 1 + runs), "from node {node}");
            abandoned += 5 - runs as u64;
            assert_eq!(cluster.node(0).runtime().stats().calls_abandoned, abandoned, "from node {node}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn w14_running_methods_learn_along_their_chain_that_the_caller_has_gone() {
    let cluster = start(2, GrainOptions::default().cancellable()).await;
    for (node, key) in [(0, 1), (0, 2), (1, 3)] {
        cluster.node(node).get::<Agent>(key).counts().await.unwrap();
    }
    timeout(SECOND, cluster.node(1).get::<Agent>(1).pass_on(vec![3, 2])).await.unwrap_err();
    pass(10 * SECOND).await;
    assert_eq!((count("cancelled"), count("asked"), count("answered")), (3, 1, 0));
    cluster.node(1).get::<Agent>(1).pass_on(vec![3, 2]).await.unwrap();
    assert_eq!((count("cancelled"), count("answered")), (3, 1));
}

#[tokio::test(start_paused = true)]
async fn w14_a_wait_learns_that_its_caller_has_gone() {
    let cluster = start(2, GrainOptions::default().cancellable()).await;
    cluster.node(0).get::<Agent>(1).counts().await.unwrap();
    timeout(SECOND, cluster.node(1).get::<Agent>(1).ask(8)).await.unwrap_err();
    pass(10 * SECOND).await;
    assert_eq!((count("second turn"), count("answered")), (1, 0));
}
