//! Tasks through crashes, deploys and outages.

use std::assert_matches;

use millet::{all::*, tasks::*, testing::*};

use super::shop::*;

/// Starts the task on the last node, so that the others outlive it.
async fn start_slow_step(cluster: &Cluster, outside: &Outside, seconds: u32) {
    outside.slow("once", seconds * SECOND);
    cluster.node(1).get::<Order>(1).start_odd("order".into(), "once".into()).await.expect("starts");
    outside.has_begun("once", 1).await;
    assert_eq!(cluster.node_of::<Order>(1).await, Some(1));
}

/// Shows G15.
#[tokio::test(start_paused = true)]
async fn g15_a_task_goes_on_after_a_crash_without_a_call() {
    let (mut cluster, outside) = start(2).await;
    outside.slow("hold", 20 * SECOND);
    cluster.node(1).get::<Order>(1).place(10).await.unwrap();
    pass(12 * SECOND).await;
    cluster.crash(1);
    let waiting = task(&cluster).skip_sleeps().await;
    assert_eq!((waiting.state, waiting.steps[0].attempts), (TaskState::Waiting, 2));
    assert_eq!(coins(&cluster).await, [90, 10, 0]);
}

async fn a_purchase_is_whole(trial: &Trial, approves: bool) {
    trial.get::<Account>(BUYER).credit(100).await.expect("stored");
    let id = trial.get::<Order>(1).place(10).await.expect("starts");
    let run = async {
        task(trial).skip_sleeps().await;
        // An answer that is lost may still have signalled, and a second signal does no harm.
        let approve = async || trial.get::<Order>(1).approve(id, approves).await.is_ok();
        let has_ended = async || task(trial).status().await.is_some_and(|it| it.state != TaskState::Waiting);
        eventually(async || (approve().await || has_ended().await).then_some(())).await;
        task(trial).skip_sleeps().await
    };
    trial.with_crash(run).await;
    let (wanted, outcome) =
        if approves { ([90, 0, 10], "Done(1010)") } else { ([100, 0, 0], "Failed(\"rejected\")") };
    assert_eq!((coins(trial).await, heard(trial).await), (wanted, vec![outcome.into()]));
}

/// Shows G15.
#[tokio::test(start_paused = true)]
async fn a_purchase_ends_once_through_a_crash_at_every_write() {
    for approves in [true, false] {
        let crashes = Crashes::new(2, grains(&Outside::default()));
        assert!(crashes.run(async |trial| a_purchase_is_whole(trial, approves).await).await >= 40);
    }
}

#[tokio::test(start_paused = true)]
async fn a_purchase_ends_once_through_crashes_on_postgres() {
    let Some(server) = millet_test_postgres::Server::start() else { return };
    let crashes = Crashes::new(2, grains(&Outside::default())).on_postgres(&server.url()).sample(4);
    assert_eq!(crashes.run(async |trial| a_purchase_is_whole(trial, true).await).await, 4);
}

#[tokio::test(start_paused = true)]
async fn w8_a_death_uses_a_try() {
    let (mut cluster, outside) = start(2).await;
    start_slow_step(&cluster, &outside, 20).await;
    cluster.crash(1);
    assert_says(task(&cluster).finish().await.error, "its last try ended with its node");
    assert_eq!(outside.attempts(), ["once"]);
}

#[tokio::test(start_paused = true)]
async fn w8_a_graceful_move_waits_for_a_step_or_uses_no_try() {
    for (seconds, attempts) in [(5, 1), (120, 2)] {
        let (mut cluster, outside) = start(2).await;
        start_slow_step(&cluster, &outside, seconds).await;
        assert!(cluster.leave(1).await.closed);
        assert_eq!(task(&cluster).finish().await.state, TaskState::Done);
        assert_eq!(outside.attempts().len(), attempts);
    }
}

#[tokio::test(start_paused = true)]
async fn a_deploy_repeats_no_step_of_forty_tasks() {
    let (mut cluster, outside) = start(2).await;
    ["hold", "ship"].into_iter().for_each(|step| outside.slow(step, 5 * SECOND));
    for key in 0..40 {
        cluster.node(key as usize % 2).get::<Order>(key).place(1).await.unwrap();
    }
    cluster.roll_out(grains(&outside), &mut async |_: &Cluster| ()).await.unwrap();
    outside.has_begun("ship", 40).await;
    pass(30 * SECOND).await;
    for key in 0..40 {
        assert_eq!(cluster.task::<Order>(key, "order").status().await.unwrap().state, TaskState::Sleeping);
    }
    assert_eq!((outside.attempts().len(), coins(&cluster).await), (80, [60, 40, 0]));
}

#[tokio::test(start_paused = true)]
async fn t16_a_callee_without_a_host_uses_no_try() {
    let outside = Outside::default();
    let own = outside.clone();
    let mut cluster =
        Cluster::start(1, move |node| node.resource(own.clone()).grain::<Order>()).await.unwrap();
    let host = cluster.add_with(|node| node.grain::<Account>()).await.unwrap();
    cluster.get::<Account>(BUYER).credit(100).await.unwrap();
    cluster.leave(host).await;
    cluster.get::<Order>(1).place(10).await.unwrap();
    pass(300 * SECOND).await;
    let status = task(&cluster).status().await.unwrap();
    assert_matches!(status.state, TaskState::Retrying | TaskState::Running, "{status:?}");
    cluster.add_with(|node| node.grain::<Account>()).await.unwrap();
    assert_eq!(task(&cluster).skip_sleeps().await.steps[0].attempts, 1);
}

#[derive(Grain)]
#[grain(options = GrainOptions::default().hot())]
pub struct Busy {
    #[tasks]
    tasks: Tasks,
}

#[millet::grain(name = "test.Busy", key = int)]
impl Busy {
    #[task]
    async fn work(task: &mut Task) -> TaskResult<()> {
        task.step("first", async |step| Outside::ask(&step, "first").await).await?;
        task.step("second", async |step| Outside::ask(&step, "second").await).await
    }

    async fn begin(&mut self, ctx: &Ctx<Self>) -> Result<TaskId, PlatformError> {
        self.tasks.start(ctx, "work", Self::work())
    }
}

#[tokio::test(start_paused = true)]
async fn w7_a_task_of_a_hot_grain_waits_for_the_commit_of_its_step() {
    let outside = Outside::default();
    let own = outside.clone();
    let cluster = Cluster::start(1, move |node| node.resource(own.clone()).grain::<Busy>()).await.unwrap();
    outside.slow("first", 2 * SECOND);
    cluster.get::<Busy>(1).begin().await.unwrap();
    pass(SECOND).await;
    let trap = cluster.inject(Writes::of::<Busy>(1), StoreFault::Hold);
    trap.hit().await;
    pass(SECOND).await;
    assert_eq!(outside.attempts(), ["first"]);
    trap.release().await;
    assert_eq!(cluster.task::<Busy>(1, "work").finish().await.state, TaskState::Done);
}
