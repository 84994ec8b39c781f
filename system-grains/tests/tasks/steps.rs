//! Steps, retries, sleeps, signals and progress, without faults of the cluster.

use millet::{tasks::*, testing::*};

use super::shop::*;

async fn buy_with_approval(cluster: &Cluster, outside: &Outside) {
    let order = cluster.get::<Order>(1);
    let (id, began) = (order.place(10).await.expect("starts"), cluster.now());
    let waiting = task(cluster).skip_sleeps().await;
    assert_eq!((waiting.state, waiting.step.as_deref()), (TaskState::Waiting, Some("approval")));
    let steps = Vec::from_iter(waiting.steps.iter().map(|step| (&*step.name, step.has_ended)));
    assert_eq!(steps, [("hold", true), ("ship", true), ("travel", true), ("approval", false)]);
    assert!(cluster.now() >= began + DAY);
    assert_eq!(coins(cluster).await, [90, 10, 0]);

    order.approve(id, true).await.expect("it waits");
    let done = task(cluster).skip_sleeps().await;
    assert_eq!((done.state, done.result(), done.steps.len()), (TaskState::Done, Some(1010), 0));
    assert_eq!(outside.attempts(), ["hold", "ship", "settle"]);
    assert_eq!((coins(cluster).await, heard(cluster).await), ([90, 0, 10], vec!["Done(1010)".into()]));
}

/// Shows G15.
#[tokio::test(start_paused = true)]
async fn w7_a_stored_step_never_runs_again() {
    let (cluster, outside) = start(1).await;
    buy_with_approval(&cluster, &outside).await;
}

#[tokio::test(start_paused = true)]
async fn a_task_runs_on_postgres() {
    let (Some(server), outside) = (millet_test_postgres::Server::start(), Outside::default()) else { return };
    let cluster = Cluster::start_on_postgres(&server.url(), 2, grains(&outside)).await.unwrap();
    cluster.get::<Account>(BUYER).credit(100).await.unwrap();
    buy_with_approval(&cluster, &outside).await;
}

#[tokio::test(start_paused = true)]
async fn w8_all_attempts_of_a_step_have_one_effect_key_and_pay_once() {
    let (cluster, outside) = start(1).await;
    outside.fail("hold", 2, StepError::retry("the line is busy"));
    cluster.get::<Order>(1).place(10).await.unwrap();
    let retrying = eventually(async || task(&cluster).status().await.filter(|it| it.error.is_some())).await;
    assert_eq!(
        (retrying.state, retrying.step.as_deref(), retrying.attempts),
        (TaskState::Retrying, Some("hold"), 1)
    );
    assert_eq!(retrying.error.as_deref(), Some("the line is busy"));
    assert_eq!(task(&cluster).skip_sleeps().await.steps[0].attempts, 3);
    assert_eq!(coins(&cluster).await, [90, 10, 0]);
    let keys = outside.keys("hold");
    assert_eq!(keys, [0; 3].map(|_| keys[0].clone()));
    assert_ne!(keys[0], outside.keys("ship")[0]);
}

#[tokio::test(start_paused = true)]
async fn w9_a_task_that_fails_runs_its_compensations() {
    let (cluster, outside) = start(1).await;
    outside.fail("ship", 3, StepError::retry("no stock"));
    cluster.get::<Order>(1).place(10).await.unwrap();
    let failed = task(&cluster).finish().await;
    assert_eq!(
        (failed.state, failed.error.as_deref()),
        (TaskState::Failed, Some("step \"ship\" failed: no stock"))
    );
    assert_eq!(outside.attempts(), ["hold", "ship", "ship", "ship", "refund"]);
    assert_eq!(coins(&cluster).await, [100, 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_refusal_is_final_and_is_not_compensated() {
    let (cluster, outside) = start(1).await;
    cluster.get::<Order>(1).place(101).await.unwrap();
    assert_says(task(&cluster).finish().await.error, "too few coins");
    assert_eq!((outside.attempts().len(), coins(&cluster).await), (0, [100, 0, 0]));
}

#[tokio::test(start_paused = true)]
async fn w9_an_unknown_outcome_is_left_to_an_operator_and_so_is_a_failed_compensation() {
    let (cluster, outside) = start(1).await;
    outside.fail("hold", 3, StepError::unknown("no answer"));
    outside.fail("refund", 1, StepError::fatal("closed"));
    cluster.get::<Order>(1).place(10).await.unwrap();
    let paused = task(&cluster).finish().await;
    assert_eq!((paused.state, paused.attempts), (TaskState::Paused, 3));
    assert_says(paused.error, "may have taken effect, and has no try left: no answer");

    task(&cluster).retry(false).await.unwrap();
    assert_says(task(&cluster).finish().await.error, "its compensation fails: closed");
    task(&cluster).retry(false).await.unwrap();
    assert_eq!(task(&cluster).finish().await.error.as_deref(), Some("too late"));
    assert_eq!(coins(&cluster).await, [100, 0, 0]);
    assert_says(task(&cluster).retry(false).await, "has ended");
}

#[tokio::test(start_paused = true)]
async fn a_step_is_not_retried_once_its_callees_may_have_forgotten_it() {
    let (cluster, outside) = start(1).await;
    outside.fail("hold", 3, StepError::unknown("no answer"));
    cluster.get::<Order>(1).place(10).await.unwrap();
    assert_eq!(task(&cluster).finish().await.state, TaskState::Paused);
    cluster.skip(2 * DAY).await;
    assert_says(task(&cluster).retry(false).await, "a retry could repeat that");
    assert_eq!(cluster.get::<Order>(1).cancel("order".into()).await, Ok(true));
    assert_says(task(&cluster).finish().await.error, "a further attempt could repeat that");
    task(&cluster).cancel(true).await.unwrap();
    assert_eq!(task(&cluster).finish().await.state, TaskState::Cancelled);
    assert_eq!((outside.attempts().len(), coins(&cluster).await), (3, [90, 10, 0]));
}

#[tokio::test(start_paused = true)]
async fn a_panic_and_a_hang_are_failed_attempts() {
    let (cluster, _) = start(1).await;
    for (how, says) in [("panic", "panicked: boom"), ("hang", "longer than 1s")] {
        cluster.get::<Order>(1).start_odd(how.into(), how.into()).await.unwrap();
        let failed = cluster.task::<Order>(1, how).finish().await;
        assert_eq!(failed.state, TaskState::Failed);
        assert_says(failed.error, says);
    }
}

#[tokio::test(start_paused = true)]
async fn w10_signals_that_come_early_are_kept_in_their_order() {
    let (cluster, _) = start(1).await;
    let order = cluster.get::<Order>(1);
    let id = order.place(10).await.unwrap();
    order.approve(id, true).await.unwrap();
    assert_eq!(task(&cluster).finish().await.state, TaskState::Done);

    order.start_odd("chat".into(), "lines".into()).await.unwrap();
    for line in ["a", "abc", "ab"] {
        order.say("chat".into(), line.into()).await.unwrap();
    }
    assert_eq!(cluster.task::<Order>(1, "chat").finish().await.result(), Some(132));
}

#[tokio::test(start_paused = true)]
async fn w10_a_sleeping_task_needs_no_activation_and_a_running_one_keeps_it() {
    let (cluster, outside) = start(1).await;
    outside.slow("ship", 120 * SECOND);
    cluster.get::<Order>(1).place(10).await.unwrap();
    pass(100 * SECOND).await;
    assert_eq!(cluster.node_of::<Order>(1).await, Some(0));
    let running = task(&cluster).status().await.unwrap();
    assert_eq!((running.state, running.step.as_deref()), (TaskState::Running, Some("ship")));
    pass(100 * SECOND).await;
    assert_eq!(task(&cluster).status().await.unwrap().state, TaskState::Sleeping);
    assert_eq!(cluster.node_of::<Order>(1).await, None);
    assert_eq!(task(&cluster).skip_sleeps().await.state, TaskState::Waiting);
    assert_eq!(outside.attempts(), ["hold", "ship"]);
}

#[tokio::test(start_paused = true)]
async fn a_reader_on_another_node_gets_the_progress_and_then_the_outcome() {
    let (cluster, outside) = start(2).await;
    outside.slow("ship", 3 * SECOND);
    let id = cluster.get::<Order>(1).place(10).await.unwrap();
    cluster.get::<Order>(1).approve(id, true).await.unwrap();
    let mut reader = cluster.node(1).get::<Order>(1).follow(0);
    let read = async {
        let mut all = Vec::new();
        while let Some(status) = reader.next().await {
            all.push(status.unwrap());
        }
        all
    };
    let task = task(&cluster);
    let (all, done) = tokio::join!(read, task.finish());
    assert!(
        all.iter().any(|it| it.state == TaskState::Running && it.progress() == Some("packed".to_owned()))
    );
    assert_eq!(all.last(), Some(&done));
}

#[tokio::test(start_paused = true)]
async fn w11_a_restore_does_not_make_a_finished_step_run_again() {
    let (cluster, outside) = start(1).await;
    let order = cluster.get::<Order>(1);
    order.set_alarms(1, 3 * DAY).await.unwrap();
    order.start_odd("first".into(), "rest".into()).await.unwrap();
    outside.slow("hold", SECOND);
    let id = order.place(10).await.unwrap();
    let before = cluster.now();
    pass(5 * SECOND).await;
    order.cancel("alarm 0".into()).await.unwrap();
    cluster.history::<Order>(1).restore_one_sided(before).await.unwrap();
    assert_eq!(heard(&cluster).await, ["start first"]);
    order.approve(id, true).await.unwrap();
    assert_eq!(task(&cluster).finish().await.state, TaskState::Done);
    assert_eq!(outside.attempts(), ["hold", "ship", "settle"]);
}

#[tokio::test(start_paused = true)]
async fn only_an_answer_to_its_request_settles_an_attempt_with_an_unknown_outcome() {
    for (error, state) in
        [(StepError::fatal("no"), TaskState::Paused), (StepError::refused("no"), TaskState::Failed)]
    {
        let (cluster, outside) = start(1).await;
        outside.fail("ship", 1, StepError::unknown("no answer"));
        cluster.get::<Order>(1).place(10).await.unwrap();
        eventually(async || task(&cluster).status().await?.error).await;
        outside.fail("ship", 1, error);
        assert_eq!(task(&cluster).finish().await.state, state);
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_read_does_not_hide_the_payment_of_an_earlier_attempt() {
    let (cluster, outside) = start(1).await;
    outside.fail("hold", 1, StepError::unknown("no answer"));
    cluster.get::<Order>(1).start_odd("order".into(), "reads first".into()).await.unwrap();
    let paused = task(&cluster).finish().await;
    assert_eq!((paused.state, coins(&cluster).await), (TaskState::Paused, [0, 100, 0]));
    assert_says(paused.error, "may have taken effect");

    cluster.get::<Order>(2).start_odd("order".into(), "reads first".into()).await.unwrap();
    assert_eq!(cluster.task::<Order>(2, "order").finish().await.state, TaskState::Failed);
}

#[tokio::test(start_paused = true)]
async fn the_refusal_of_a_steps_only_call_settles_an_attempt_with_an_unknown_outcome() {
    let (cluster, outside) = start(1).await;
    outside.fail("hold", 1, StepError::unknown("no answer"));
    cluster.get::<Order>(1).start_odd("order".into(), "overdraws".into()).await.unwrap();
    assert_eq!(task(&cluster).finish().await.state, TaskState::Failed);
    assert_eq!(outside.attempts(), ["hold", "hold"]);
}

#[tokio::test(start_paused = true)]
async fn a_failure_compensates_no_step_before_a_point_of_no_return_that_was_passed() {
    for how in ["fails late", "fails after a rest"] {
        let (cluster, outside) = start(1).await;
        cluster.get::<Order>(1).start_odd("order".into(), how.into()).await.unwrap();
        assert_eq!(task(&cluster).finish().await.error.as_deref(), Some("step \"thank\" failed: no address"));
        assert_eq!(outside.attempts(), ["hold", "ship", "tip", "refund"]);
        assert_eq!(coins(&cluster).await, [99, 1, 0]);
    }
    let (cluster, outside) = start(1).await;
    outside.fail("ship", 1, StepError::refused("no stock"));
    cluster.get::<Order>(1).start_odd("order".into(), "fails late".into()).await.unwrap();
    assert_says(task(&cluster).finish().await.error, "no stock");
    assert_eq!(coins(&cluster).await, [100, 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_task_shows_that_its_grain_fails_to_take_the_outcome() {
    let (cluster, _) = start(1).await;
    cluster.get::<Order>(1).start_odd("order".into(), "unwelcome".into()).await.unwrap();
    let late = eventually(async || task(&cluster).status().await.filter(|it| it.error.is_some())).await;
    assert_eq!(late.state, TaskState::Ending);
    assert_says(late.error, "its `then` may be failing");
    cluster.get::<Order>(1).relent().await.unwrap();
    task(&cluster).retry(false).await.unwrap();
    let done = task(&cluster).finish().await;
    assert_eq!((done.state, done.error), (TaskState::Done, None));
}
