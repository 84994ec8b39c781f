//! Later answers, for programs, grains and players.

use futures::future::join_all;
use millet::testing::{StoreFault, Writes, grain_id, json};

use super::*;

/// Shows a call beside a wait, and the answer after the second commit, from both nodes.
async fn serves_beside_a_wait(cluster: Cluster) {
    for node in 0..2 {
        let agent = within(&cluster.node(node).get::<Agent>(1), 60);
        let before = agent.counts().await.expect("answered");
        let (answer, (read, _)) = tokio::join!(agent.ask(30), soon(agent.counts()));
        assert_eq!((answer, read), (Ok(30), Ok((before.0 + 1, before.1))));
        let (answer, (cancelled, _)) = tokio::join!(agent.ask(30), soon(agent.cancel()));
        assert_eq!((answer, cancelled), (Err(CallError::App("cancelled".into())), Ok(true)));
        assert_eq!(agent.ask(0).await, Err(CallError::App("no time".into())));
    }
    let holder = cluster.node_of::<Agent>(1).await.expect("there is one");
    cluster.node(holder).runtime().deactivate(&grain_id::<Agent>(1), SECOND).await;
    assert_eq!(cluster.get::<Agent>(1).counts().await, Ok((4, 2)));
}

#[tokio::test(start_paused = true)]
async fn a_grain_is_read_and_cancelled_while_it_waits() {
    serves_beside_a_wait(start(2, GrainOptions::default()).await).await;
    serves_beside_a_wait(start(2, GrainOptions::sharded(4).hot()).await).await;
}

#[tokio::test(start_paused = true)]
async fn a_grain_is_read_and_cancelled_while_it_waits_on_postgres() {
    let Some(server) = millet_test_postgres::Server::start() else { return };
    serves_beside_a_wait(Cluster::start_on_postgres(&server.url(), 2, build).await.unwrap()).await;
}

#[tokio::test(start_paused = true)]
async fn w1_the_wait_begins_after_the_first_commit_and_the_answer_follows_the_second() {
    for options in [GrainOptions::default(), GrainOptions::default().hot()] {
        let cluster = start(1, options).await;
        let agent = cluster.get::<Agent>(1);
        agent.counts().await.unwrap();
        let trap = cluster.inject(Writes::of::<Agent>(1), StoreFault::Hold);
        let held = async {
            trap.hit().await;
            pass(3 * SECOND).await;
            let asked = count("asked");
            trap.release().await;
            asked
        };
        assert_eq!(tokio::join!(agent.ask(1), held), (Ok(1), 0));

        let _first = cluster.inject(Writes::of::<Agent>(1), StoreFault::LoseRequest);
        assert_eq!((kind(agent.ask(1).await), count("asked")), ("Unknown", 1));
        pass(2 * SECOND).await;
        agent.counts().await.unwrap();
        let _second = cluster.inject(Writes::of::<Agent>(1).skip(1), StoreFault::LoseRequest);
        assert_eq!((kind(agent.ask(1).await), count("second turn")), ("Unknown", 2));
    }
}

#[tokio::test(start_paused = true)]
async fn w2_the_wait_ends_with_its_activation() {
    let cluster = start(2, GrainOptions::default()).await;
    for node in 0..2 {
        cluster.node(0).get::<Agent>(1).counts().await.unwrap();
        let (agent, grain) = (cluster.node(node).get::<Agent>(1), grain_id::<Agent>(1));
        let (answer, _) =
            tokio::join!(agent.ask(5), soon(cluster.node(0).runtime().deactivate(&grain, SECOND)));
        assert_eq!(kind(answer), "Unknown");
    }
    pass(10 * SECOND).await;
    assert_eq!((count("asked"), count("answered"), count("second turn")), (2, 0, 0));
    assert_eq!(cluster.node(0).runtime().stats().work_dropped, 2);
}

#[tokio::test(start_paused = true)]
async fn w2_the_calls_of_a_wait_have_its_context_and_may_call_back() {
    let cluster = start(2, GrainOptions::sharded(8)).await;
    let of_tenant =
        |key: u64| AgentRef::from((*cluster.get::<Agent>(key)).clone().with_context("tenant", "x"));
    let (one, two, seen) = (of_tenant(1), of_tenant(2), Ok(vec![("tenant".to_owned(), "x".to_owned())]));
    assert_eq!(one.hop(vec![1]).await, seen);
    assert_eq!(one.hop(vec![1, 3, 2]).await, seen);
    assert_eq!(tokio::join!(one.hop([1, 2].repeat(7)), two.hop([2, 1].repeat(7))), (seen.clone(), seen));
}

#[tokio::test(start_paused = true)]
async fn a_reference_that_a_wait_has_detached_follows_later_turns() {
    let cluster = start(1, GrainOptions::default()).await;
    let of_tenant =
        |name: &str| AgentRef::from((*cluster.get::<Agent>(1)).clone().with_context("tenant", name));
    of_tenant("x").keep(2).await.unwrap();
    assert_eq!(of_tenant("y").context_at_kept().await, Ok(vec![("tenant".to_owned(), "y".to_owned())]));
}

#[tokio::test(start_paused = true)]
async fn the_wait_and_the_second_turn_give_their_calls_ids_of_their_own() {
    let cluster = start(1, GrainOptions::default()).await;
    assert_eq!(cluster.get::<Agent>(1).count_thrice(2).await, Ok(3));
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_the_wait_or_after_it_reaches_the_caller() {
    let cluster = start(1, GrainOptions::default()).await;
    for in_wait in [true, false] {
        assert_eq!(kind(cluster.get::<Agent>(1).bug(in_wait).await), "Panicked");
    }
}

#[tokio::test(start_paused = true)]
async fn w4_a_transaction_cannot_reach_a_method_that_answers_later() {
    let cluster = start(1, GrainOptions::default()).await;
    let error = cluster.get::<Agent>(1).ask_in_transaction(2).await.unwrap_err();
    assert_eq!((error.ran(), count("asked")), (Ran::No, 0), "{error:?}");
    assert_eq!(cluster.get::<Agent>(2).counts().await, Ok((0, 0)));
}

#[tokio::test(start_paused = true)]
async fn w5_a_grain_with_too_many_waits_refuses_a_call_before_it_runs() {
    let cluster = start(1, GrainOptions::default().mailbox(2000)).await;
    let agent = cluster.get::<Agent>(1);
    let answers = join_all((0..1030).map(|_| agent.ask(5))).await;
    let refused = Vec::from_iter(answers.into_iter().filter(Result::is_err).map(kind));
    assert_eq!(refused, ["Overloaded"; 6]);
    assert_eq!((agent.counts().await, cluster.node(0).runtime().stats().waits), (Ok((1024, 1024)), 0));
}

#[tokio::test(start_paused = true)]
async fn w5_a_type_allows_a_long_deadline_and_a_longer_one_is_reported() {
    let mut cluster = start(1, GrainOptions::default().max_deadline(180 * SECOND)).await;
    let caller = cluster.add_caller().await.unwrap();
    let (agent, runtime) = (cluster.node(caller).get::<Agent>(1), cluster.node(caller).runtime());
    assert_eq!((within(&agent, 180).ask(90).await, runtime.stats().deadlines_cut), (Ok(90), 0));
    assert_eq!((kind(within(&agent, 600).ask(300).await), runtime.stats().deadlines_cut), ("Unknown", 1));
    pass(300 * SECOND).await;
    let stats = cluster.node(0).runtime().stats();
    assert_eq!((count("answered"), stats.work_dropped, stats.waits), (1, 1, 0));
}

#[tokio::test(start_paused = true)]
async fn a_player_gets_a_later_answer_and_makes_other_calls_meanwhile() {
    let cluster = start(2, GrainOptions::default().cancellable()).await;
    cluster.node(1).get::<Agent>(7).counts().await.unwrap();
    for node in 0..2 {
        let player = cluster.player(node);
        player.call("test.Agent/1.enter", json!({ "name": format!("ada{node}") })).await.unwrap();
        let call = async |method: &str, args| player.call(&format!("test.Agent/7.{method}"), args).await;
        assert_eq!(call("ask", json!({ "seconds": 8 })).await, Ok(json!(8)));
        let (answer, (cancelled, _)) =
            tokio::join!(call("ask", json!({ "seconds": 8 })), soon(call("cancel", json!({}))));
        assert_eq!(cancelled, Ok(json!(true)));
        assert!(format!("{answer:?}").contains("cancelled"), "{answer:?}");
    }
    let (player, grain) = (cluster.player(0), grain_id::<Agent>(7));
    player.call("test.Agent/1.enter", json!({ "name": "bob" })).await.unwrap();
    let (asked, began) = (player.call("test.Agent/7.ask", json!({ "seconds": 8 })), Instant::now());
    let (answer, _) = tokio::join!(asked, soon(cluster.node(1).runtime().deactivate(&grain, SECOND)));
    assert_eq!((&*answer.unwrap_err().error, began.elapsed().as_secs()), ("no_reply", 1));
}

/// A released program's own type of that name.
mod own {
    use millet::all::*;

    #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
    pub struct Later<T>(pub T);

    #[derive(Grain)]
    pub struct Diary;

    #[millet::grain(name = "test.Diary", key = int)]
    impl Diary {
        async fn read(&self) -> Later<u32> {
            Later(1)
        }

        #[once]
        async fn note(&mut self, ctx: &Ctx<Self>) -> Later<bool> {
            Later(ctx.send::<Diary>(2).write().is_ok())
        }

        async fn write(&mut self) -> Later<u32> {
            Later(2)
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_programs_own_type_named_later_stays_a_value() {
    let cluster = Cluster::start(1, |node| node.grain::<own::Diary>()).await.unwrap();
    let diary = cluster.get::<own::Diary>(1);
    assert_eq!((diary.read().await, diary.write().await), (Ok(own::Later(1)), Ok(own::Later(2))));
    assert_eq!(diary.note().await, Ok(own::Later(true)));
}
