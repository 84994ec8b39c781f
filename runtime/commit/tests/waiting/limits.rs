//! Turn limits, an operator's force, and reads beside a timer.

use futures::future::join_all;
use millet::rt::runtime::Deactivated;
use millet::testing::{StoreFault, Writes, grain_id};

use super::*;

fn limited() -> GrainOptions {
    GrainOptions::default().turn_limit(2 * SECOND)
}

async fn stops_each_kind_of_turn(cluster: Cluster) {
    let agent = |key: u64| cluster.get::<Agent>(key);
    assert_eq!(kind(agent(HANGS_ONCE).counts().await), "ActivateFailed");
    assert_eq!(kind(agent(1).hang().await), "Unknown");
    assert_eq!(kind(agent(2).read_slowly(3600).await), "Unknown");
    assert_eq!(kind(agent(3).hang_once().await), "Panicked");
    agent(4).hang_in_transaction().await.expect_err("stopped");
    agent(5).hang_in_timer().await.expect("answered");
    agent(6).hang_in_continuation().await.expect("answered");
    pass(5 * SECOND).await;
    assert_eq!((cluster.node(0).runtime().stats().turns_stopped, count("deactivated")), (7, 0));
    for key in (1..=6).chain([HANGS_ONCE]) {
        assert_eq!(
            agent(key).counts().await,
            Ok((0, 0)),
            "grain {key} serves, without the stopped turn's change"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn w12_each_kind_of_turn_is_stopped_at_its_limit() {
    stops_each_kind_of_turn(start(1, limited()).await).await;
}

#[tokio::test(start_paused = true)]
async fn w12_each_kind_of_turn_is_stopped_on_postgres() {
    let Some(server) = millet_test_postgres::Server::start() else { return };
    OPTIONS.set(limited());
    stops_each_kind_of_turn(Cluster::start_on_postgres(&server.url(), 1, build).await.unwrap()).await;
}

#[tokio::test(start_paused = true)]
async fn w12_a_destructor_that_panics_in_a_stopped_turn_does_not_leave_its_grain_stuck() {
    IS_FRAGILE.set(true);
    stops_each_kind_of_turn(start(1, limited()).await).await;
    assert_eq!(count("destructor panics"), 7);

    let cluster = start(1, limited()).await;
    let [idle, busy, read] = [1, 2, 3].map(|key| cluster.get::<Agent>(key));
    idle.counts().await.unwrap();
    let (hung, (behind, _)) = tokio::join!(idle.hang(), soon(idle.counts()));
    assert_eq!((kind(hung), behind), ("Unknown", Ok((0, 0))));
    let (first, hung, behind) = tokio::join!(busy.ask_in_turn(1), busy.hang(), busy.counts());
    assert_eq!((first, kind(hung), behind), (Ok(1), "Unknown", Ok((1, 0))));
    let reads = join_all([0; 3].map(|_| read.read_slowly(3600))).await;
    assert_eq!(Vec::from_iter(reads.into_iter().map(kind)), ["Unknown"; 3]);
    assert_eq!((read.counts().await, count("destructor panics")), (Ok((0, 0)), 5));
}

#[tokio::test(start_paused = true)]
async fn w12_a_message_that_hangs_uses_up_its_tries() {
    let cluster = start(1, limited().message_tries(3)).await;
    let agent = cluster.get::<Agent>(1);
    agent.hang_in_message().await.unwrap();
    pass(300 * SECOND).await;
    assert_eq!((count("hangs"), agent.counts().await), (3, Ok((0, 0))));
}

#[tokio::test(start_paused = true)]
async fn w12_reads_that_overlap_for_long_each_have_their_own_limit() {
    let cluster = start(1, limited()).await;
    let agent = cluster.get::<Agent>(1);
    let read = async |n| {
        pass(n * SECOND / 2).await;
        agent.read_slowly(1).await
    };
    assert_eq!(join_all((0..20).map(read)).await, vec![Ok(1); 20]);
}

#[tokio::test(start_paused = true)]
async fn w12_a_commit_is_never_cut() {
    let cluster = start(1, limited()).await;
    let (agent, grain) = (cluster.get::<Agent>(1), grain_id::<Agent>(1));
    agent.counts().await.unwrap();
    let _slow = cluster.inject(Writes::of::<Agent>(1).times(3), StoreFault::Delay(4 * SECOND));
    assert_eq!((agent.ask_in_turn(1).await, agent.save_early().await), (Ok(1), Ok(())));
    let forced = soon(cluster.node(0).runtime().force_deactivate(&grain, 10 * SECOND));
    let (answer, (ended, _)) = tokio::join!(agent.ask_in_turn(0), forced);
    assert_eq!((answer, ended, agent.counts().await), (Ok(0), Deactivated::Ended, Ok((3, 0))));
    assert_eq!(cluster.node(0).runtime().stats().turns_stopped, 0);
}

#[tokio::test(start_paused = true)]
async fn w12_an_operator_stops_a_turn_without_a_limit_and_waiting_calls_go_on() {
    let cluster = start(1, GrainOptions::default()).await;
    let (agent, grain, runtime) = (cluster.get::<Agent>(1), grain_id::<Agent>(1), cluster.node(0).runtime());
    for is_read in [false, false, false, true] {
        let hung =
            async { if is_read { kind(agent.read_slowly(3600).await) } else { kind(agent.hang().await) } };
        let operator = async {
            pass(2 * SECOND).await;
            (runtime.deactivate(&grain, SECOND).await, runtime.force_deactivate(&grain, SECOND).await)
        };
        let (hung, (behind, _), ended) = tokio::join!(hung, soon(agent.cancel()), operator);
        assert_eq!((hung, behind, ended), ("Unknown", Ok(false), (Deactivated::Later, Deactivated::Ended)));
    }
}

#[tokio::test(start_paused = true)]
async fn w13_the_type_the_node_or_the_program_sets_the_limit_and_by_default_there_is_none() {
    for (of_program, node_ms, of_type, is_stopped) in [
        (0, 0, None, false),
        (2, 0, None, true),
        (0, 2000, None, true),
        (2, 60_000, None, false),
        (2, 2000, Some(Duration::MAX), false),
        (60, 60_000, Some(SECOND), true),
    ] {
        let mut config = millet::config::Config::default();
        config.node.turn_limit_ms = node_ms;
        OPTIONS.set(of_type.into_iter().fold(GrainOptions::default(), GrainOptions::turn_limit));
        let cluster =
            Cluster::start(1, move |node| build(node.config(config.clone()).turn_limit(of_program * SECOND)))
                .await
                .unwrap();
        let answer = within(&cluster.get::<Agent>(1), 60).ask_in_turn(50).await;
        assert_eq!(answer.is_err(), is_stopped, "{node_ms} {of_type:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_read_passes_a_timer_that_waits_for_a_slow_read_anyway() {
    let cluster = start(1, GrainOptions::default()).await;
    let agent = cluster.get::<Agent>(1);
    agent.tick().await.unwrap();
    let quick = async {
        pass(SECOND).await;
        soon(agent.ticks()).await.0.map(|ticks| (ticks, count("answered")))
    };
    assert_eq!(tokio::join!(agent.read_slowly(8), quick), (Ok(8), Ok((0, 0))));
}

#[tokio::test(start_paused = true)]
async fn reads_that_always_overlap_starve_no_timer() {
    let cluster = start(1, GrainOptions::default()).await;
    let agent = cluster.get::<Agent>(1);
    agent.tick().await.unwrap();
    let read = async |n| {
        pass(n * SECOND / 2).await;
        agent.read_slowly(2).await
    };
    let halfway = async {
        pass(15 * SECOND).await;
        (agent.ticks().await.unwrap() > 0, count("answered") < 60)
    };
    assert_eq!(tokio::join!(join_all((0..60).map(read)), halfway).1, (true, true));
}
