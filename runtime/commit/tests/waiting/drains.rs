//! Drains and moves of shards beside spawned work, waits and long turns (W3).

use futures::future::join_all;

use super::*;

fn both() -> [GrainOptions; 2] {
    [GrainOptions::default(), GrainOptions::sharded(4)]
}

async fn answers(cluster: &Cluster, keys: std::ops::Range<u64>) -> u32 {
    join_all(keys.map(|key| async move { cluster.get::<Agent>(key).counts().await.expect("answered").1 }))
        .await
        .iter()
        .sum()
}

/// Reads these grains ten times a second. Returns the longest time that a read has taken, by the test's clock.
async fn read_for(seconds: u32, agents: impl Iterator<Item = AgentRef>) -> Duration {
    let end = Instant::now() + seconds * SECOND;
    let read = async |agent: AgentRef| {
        let mut longest = Duration::ZERO;
        while Instant::now() < end {
            let began = Instant::now();
            agent.counts().await.expect("answered");
            longest = longest.max(began.elapsed());
            pass(SECOND / 10).await;
        }
        longest
    };
    join_all(agents.map(read)).await.into_iter().max().expect("there is one")
}

async fn deploy_beside_work(mut cluster: Cluster) {
    for key in 0..20 {
        cluster.node(key as usize % 2).get::<Agent>(key).spawn(5).await.expect("answered");
    }
    for old in 0..2 {
        cluster.add().await.expect("it starts");
        let departure = cluster.leave(old).await;
        assert_eq!((departure.activations, departure.shards, departure.closed), (0, 0, true));
    }
    assert_eq!((answers(&cluster, 0..20).await, count("asked")), (20, 20));
}

#[tokio::test(start_paused = true)]
async fn w3_a_deploy_lets_spawned_work_end_and_stores_its_results() {
    for options in both() {
        deploy_beside_work(start(2, options).await).await;
    }
}

#[tokio::test(start_paused = true)]
async fn w3_a_deploy_lets_spawned_work_end_on_postgres() {
    let Some(server) = millet_test_postgres::Server::start() else { return };
    deploy_beside_work(Cluster::start_on_postgres(&server.url(), 2, build).await.unwrap()).await;
}

#[tokio::test(start_paused = true)]
async fn w3_a_leaving_node_answers_its_waits_and_serves_meanwhile() {
    for options in both() {
        let mut cluster = start(1, options).await;
        let caller = cluster.add_caller().await.unwrap();
        let agents = Vec::from_iter((0..16).map(|key| within(&cluster.node(caller).get::<Agent>(key), 60)));
        let asked = join_all(agents[..8].iter().map(|agent| agent.ask(10)));
        let deploy = async {
            pass(SECOND).await;
            cluster.add().await.unwrap();
            cluster.leave(0).await.closed
        };
        let (asked, longest, is_closed) = tokio::join!(asked, read_for(20, agents.iter().cloned()), deploy);
        assert_eq!((asked, is_closed), (vec![Ok(10); 8], true));
        assert!(longest < 2 * SECOND, "a read has waited for the work: {longest:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn w3_a_grain_that_asks_to_move_answers_its_waits_first() {
    let cluster = start(2, GrainOptions::default()).await;
    let agent = within(&cluster.get::<Agent>(1), 60);
    for (moves, seconds) in [(1, 0), (2, 30)] {
        let (answer, longest) =
            tokio::join!(agent.move_and_ask(seconds), read_for(40, [agent.clone()].into_iter()));
        assert_eq!((answer, count("deactivated")), (Ok(seconds), moves));
        assert!(longest < 2 * SECOND, "a read has waited for the move: {longest:?}");
    }
    let (answer, (moves, _)) = tokio::join!(agent.ask(30), soon(agent.move_away()));
    pass(SECOND).await;
    assert_eq!((answer, moves, count("deactivated")), (Ok(30), Ok(true), 3));
}

#[tokio::test(start_paused = true)]
async fn w3_neither_spawned_work_nor_endless_waits_keep_a_grain_that_asks_to_move() {
    let cluster = start(2, GrainOptions::default()).await;
    let agent = within(&cluster.get::<Agent>(1), 60);
    agent.spawn(30).await.expect("answered");
    assert_eq!(agent.move_away().await, Ok(true));
    pass(SECOND).await;
    assert_eq!(count("deactivated"), 1);

    let waits = (0..5).map(async |number| {
        pass(number * 20 * SECOND).await;
        agent.ask(30).await
    });
    let moves = async {
        soon(agent.move_away()).await.0.expect("answered");
        pass(62 * SECOND).await;
        count("deactivated")
    };
    assert_eq!(tokio::join!(join_all(waits), moves).1, 2);
}

/// Makes ten calls a second that wait for 300 ms, so that the grain always owes an answer. Returns those that fail.
async fn overlap_for(seconds: u32, agent: &AgentRef) -> Vec<CallError<std::convert::Infallible>> {
    let calls = (0..10 * seconds).map(async |number| {
        pass(SECOND / 10 * number).await;
        agent.wait_ms(300).await.err()
    });
    join_all(calls).await.into_iter().flatten().collect()
}

/// Shows G3c.
#[tokio::test(start_paused = true)]
async fn w3_a_leave_fails_none_of_the_short_waits_that_overlap() {
    for options in both() {
        let mut cluster = start(1, options).await;
        let caller = cluster.add_caller().await.unwrap();
        let agent = cluster.node(caller).get::<Agent>(1);
        let deploy = async {
            cluster.add().await.unwrap();
            cluster.leave(0).await.closed
        };
        let (failed, (is_closed, _)) = tokio::join!(overlap_for(30, &agent), soon(deploy));
        assert_eq!((failed, is_closed, agent.counts().await), (vec![], true, Ok((300, 300))));
    }
}

#[tokio::test(start_paused = true)]
async fn w3_a_move_fails_none_of_the_short_waits_that_overlap() {
    let cluster = start(2, GrainOptions::default()).await;
    let agent = cluster.get::<Agent>(1);
    let (failed, (moves, _)) = tokio::join!(overlap_for(70, &agent), soon(agent.move_away()));
    assert_eq!((failed, moves, count("deactivated")), (vec![], Ok(true), 1));

    let holder = cluster.node_of::<Agent>(1).await.expect("there is one");
    let other = cluster.node(1 - holder).directory().session().expect("it runs").id();
    let id = millet::testing::grain_id::<Agent>(1);
    let by_operator = cluster.node(holder).runtime().migrate(&id, other, 5 * SECOND);
    let (failed, _) = tokio::join!(overlap_for(5, &agent), soon(by_operator));
    assert_eq!((failed, count("deactivated"), agent.counts().await), (vec![], 2, Ok((750, 750))));
}

/// A revoke holds back no call of the same node to an active grain. So that shard stays for minutes, and must then move.
#[tokio::test(start_paused = true)]
async fn w3_a_shard_that_moves_to_a_new_node_fails_none_of_the_short_waits_that_overlap() {
    for (is_local, seconds) in [(false, 10), (true, 300)] {
        let mut cluster = start(1, GrainOptions::sharded(4)).await;
        let caller = if is_local { 0 } else { cluster.add_caller().await.unwrap() };
        let agents = Vec::from_iter((0..8).map(|key| cluster.node(caller).get::<Agent>(key)));
        let calls = join_all(agents.iter().map(|agent| overlap_for(seconds, agent)));
        let (failed, _) = tokio::join!(calls, soon(cluster.add()));
        assert_eq!((failed.concat(), answers(&cluster, 0..8).await), (vec![], 80 * seconds));
        assert!(count("deactivated") > 0, "no shard has moved");
    }
}

#[tokio::test(start_paused = true)]
async fn w3_the_last_node_waits_for_work_too() {
    for options in both() {
        let mut cluster = start(1, options).await;
        cluster.get::<Agent>(1).spawn(5).await.unwrap();
        assert!(cluster.leave(0).await.closed);
        assert_eq!((count("answered"), count("deactivated")), (1, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn w3_endless_work_is_dropped_and_counted_and_the_node_still_leaves_in_order() {
    for options in both() {
        let mut cluster = start(1, options).await;
        for key in 0..8 {
            cluster.get::<Agent>(key).spawn(u32::MAX).await.unwrap();
        }
        let runtime = cluster.node(0).runtime().clone();
        cluster.add().await.unwrap();
        let departure = cluster.leave(0).await;
        assert_eq!((departure.activations, departure.shards, departure.closed), (0, 0, true));
        assert_eq!((runtime.stats().work_dropped, count("deactivated")), (8, 8));
    }
}

#[tokio::test(start_paused = true)]
async fn w3_endless_work_keeps_no_shard_from_a_new_node_for_good() {
    let mut cluster = start(1, GrainOptions::sharded(4)).await;
    for key in 0..40 {
        cluster.get::<Agent>(key).spawn(u32::MAX).await.unwrap();
    }
    cluster.add().await.unwrap();
    pass(300 * SECOND).await;
    answers(&cluster, 0..40).await;
    assert!(cluster.node(1).runtime().stats().activations > 0);
}

#[tokio::test(start_paused = true)]
async fn w3_code_that_hears_of_a_drain_starts_no_step_that_would_be_dropped() {
    for options in both() {
        let mut cluster = start(1, options).await;
        for key in 0..8 {
            cluster.get::<Agent>(key).steps().await.unwrap();
        }
        cluster.add().await.unwrap();
        assert!(cluster.leave(0).await.closed);
        assert_eq!(answers(&cluster, 0..8).await as usize, count("asked"));
    }
}

#[tokio::test(start_paused = true)]
async fn w3_long_turns_do_not_stall_the_other_grains_of_a_shard_that_is_to_move() {
    let mut cluster = start(1, GrainOptions::sharded(4)).await;
    let caller = cluster.add_caller().await.unwrap();
    let get = |key: u64| cluster.node(caller).get::<Agent>(key);
    let (busy, quick) = (Vec::from_iter((0..8).map(get)), Vec::from_iter((100..120).map(get)));
    let busy = join_all(busy.iter().map(|agent| async { within(agent, 60).ask_in_turn(30).await }));
    let (busy, longest, _) = tokio::join!(busy, read_for(40, quick.into_iter()), soon(cluster.add()));
    assert_eq!(busy, vec![Ok(30); 8]);
    assert!(longest < 2 * SECOND, "a read has waited for a neighbour's turn: {longest:?}");
}
