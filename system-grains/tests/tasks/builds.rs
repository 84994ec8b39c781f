//! A task that meets another build (W11).

use millet::{all::*, manifest::compare, tasks::*, testing::*};

use super::shop::*;

/// One build of the type `test.Trip`, whose task has this name and body.
macro_rules! build {
    ($module:ident, $function:ident($task:ident, $coins:ident: $argument:ty) $body:block) => {
        mod $module {
            use super::*;

            #[derive(Grain)]
            pub struct Trip {
                #[tasks]
                tasks: Tasks,
            }

            #[millet::grain(name = "test.Trip", key = int)]
            impl Trip {
                #[task]
                async fn $function($task: &mut Task, $coins: $argument) -> TaskResult<()> $body

                async fn begin(&mut self, ctx: &Ctx<Self>) -> Result<TaskId, PlatformError> {
                    self.tasks.start(ctx, "trip", Self::$function(Default::default()))
                }
            }

            pub fn grains(outside: &Outside) -> impl Fn(NodeBuilder) -> NodeBuilder + use<> {
                let outside = outside.clone();
                move |node| node.build_name(stringify!($module)).resource(outside.clone()).grain::<Trip>()
            }
        }
    };
}

async fn ask(task: &mut Task, name: &'static str) -> TaskResult<u8> {
    let step = task.step(name, async |step| Outside::ask(&step, name).await.map(|()| 7));
    step.undo(async |step, _| Outside::ask(&step, "undo").await).await
}

build!(first, travel(task, _coins: u64) {
    ask(task, "book").await?;
    task.sleep("wait", DAY).await;
    ask(task, "fly").await.map(drop)
});
build!(with_a_new_step, travel(task, _coins: u64) {
    ask(task, "insure").await?;
    ask(task, "book").await?;
    task.sleep("wait", DAY).await;
    ask(task, "fly").await.map(drop)
});
build!(with_a_new_notice, travel(task, _coins: u64) {
    task.step("notify", async |step| Outside::ask(&step, "notify").await).await?;
    task.sleep("think", DAY).await;
    ask(task, "book").await?;
    ask(task, "fly").await.map(drop)
});
build!(with_a_bug, travel(task, _coins: u64) {
    ask(task, "book").await?;
    panic!("between steps")
});
build!(without_its_step, travel(task, _coins: u64) {
    task.sleep("wait", DAY).await;
    Ok(())
});
build!(without_it, stay(_task, _coins: u64) { Ok(()) });
build!(with_other_arguments, travel(_task, _coins: String) { Ok(()) });
build!(with_another_result, travel(task, _coins: u64) {
    task.step("book", async |_| Ok(String::new())).await.map(drop)
});

/// A cluster whose trip sleeps after its first step.
async fn after_the_first_step() -> (Cluster, Outside) {
    let outside = Outside::default();
    let cluster = Cluster::start(1, first::grains(&outside)).await.expect("starts");
    cluster.get::<first::Trip>(1).begin().await.expect("starts");
    pass(SECOND).await;
    (cluster, outside)
}

async fn deploy(cluster: &mut Cluster, build: impl Fn(NodeBuilder) -> NodeBuilder + Send + Sync + 'static) {
    cluster.roll_out(build, &mut async |_: &Cluster| ()).await.expect("rolls out");
}

fn trip(cluster: &Cluster) -> watched::WatchedTask<'_, first::TripService> {
    cluster.task::<first::Trip>(1, "trip")
}

#[tokio::test(start_paused = true)]
async fn a_build_may_add_a_step_before_stored_ones() {
    let (mut cluster, outside) = after_the_first_step().await;
    deploy(&mut cluster, with_a_new_step::grains(&outside)).await;
    assert_eq!(trip(&cluster).finish().await.state, TaskState::Done);
    assert_eq!(outside.attempts(), ["book", "insure", "fly"]);
}

#[tokio::test(start_paused = true)]
async fn w11_a_build_that_cannot_go_on_leaves_the_task_waiting_and_says_so() {
    let (mut cluster, outside) = after_the_first_step().await;
    let is_stuck = async |cluster: &Cluster, says| {
        pass(70 * SECOND).await;
        let stuck = trip(cluster).finish().await;
        assert_eq!(stuck.state, TaskState::Stuck);
        assert_says(stuck.error, says);
    };
    deploy(&mut cluster, without_it::grains(&outside)).await;
    is_stuck(&cluster, "lacks its function").await;
    deploy(&mut cluster, with_other_arguments::grains(&outside)).await;
    is_stuck(&cluster, "cannot read its arguments").await;
    deploy(&mut cluster, with_another_result::grains(&outside)).await;
    is_stuck(&cluster, "cannot read what").await;
    deploy(&mut cluster, first::grains(&outside)).await;
    pass(70 * SECOND).await;
    assert_eq!(trip(&cluster).finish().await.state, TaskState::Done);
    assert_eq!(outside.attempts(), ["book", "fly"]);
}

#[tokio::test(start_paused = true)]
async fn a_cancel_runs_a_new_step_whose_result_it_needs_to_reach_a_compensation() {
    let (mut cluster, outside) = after_the_first_step().await;
    deploy(&mut cluster, with_a_new_step::grains(&outside)).await;
    outside.fail("insure", 1, StepError::retry("busy"));
    trip(&cluster).cancel(false).await.unwrap();
    assert_eq!(trip(&cluster).finish().await.state, TaskState::Cancelled);
    assert_eq!(outside.attempts(), ["book", "insure", "insure", "undo", "undo"]);
}

#[tokio::test(start_paused = true)]
async fn a_cancel_skips_a_new_sleep_and_a_new_step_without_a_result() {
    let (mut cluster, outside) = after_the_first_step().await;
    deploy(&mut cluster, with_a_new_notice::grains(&outside)).await;
    trip(&cluster).cancel(false).await.unwrap();
    assert_eq!(trip(&cluster).finish().await.state, TaskState::Cancelled);
    assert_eq!(outside.attempts(), ["book", "undo"]);
}

#[tokio::test(start_paused = true)]
async fn a_cancel_compensates_a_task_that_is_stuck_after_its_steps() {
    let (mut cluster, outside) = after_the_first_step().await;
    deploy(&mut cluster, with_a_bug::grains(&outside)).await;
    assert_says(trip(&cluster).finish().await.error, "between steps");
    trip(&cluster).cancel(false).await.unwrap();
    assert_eq!(trip(&cluster).finish().await.state, TaskState::Cancelled);
    assert_eq!(outside.attempts(), ["book", "undo"]);
}

#[tokio::test(start_paused = true)]
async fn a_cancel_skips_no_compensation_that_a_build_has_lost() {
    let (mut cluster, outside) = after_the_first_step().await;
    deploy(&mut cluster, without_its_step::grains(&outside)).await;
    trip(&cluster).cancel(false).await.unwrap();
    assert_says(trip(&cluster).finish().await.error, "does not reach the compensation of step");
    deploy(&mut cluster, first::grains(&outside)).await;
    trip(&cluster).retry(false).await.ok();
    assert_eq!(trip(&cluster).finish().await.state, TaskState::Cancelled);
    assert_eq!(outside.attempts(), ["book", "undo"]);
}

#[tokio::test(start_paused = true)]
async fn a_rollback_does_not_forget_a_step_that_its_drain_has_dropped() {
    let outside = Outside::default();
    outside.slow("book", 120 * SECOND);
    let mut cluster = Cluster::start(1, first::grains(&outside)).await.unwrap();
    cluster.get::<first::Trip>(1).begin().await.unwrap();
    outside.has_begun("book", 1).await;
    deploy(&mut cluster, without_its_step::grains(&outside)).await;
    trip(&cluster).cancel(false).await.unwrap();
    assert_says(trip(&cluster).finish().await.error, "may have taken effect");
    deploy(&mut cluster, first::grains(&outside)).await;
    trip(&cluster).retry(false).await.unwrap();
    assert_eq!(trip(&cluster).finish().await.state, TaskState::Cancelled);
    assert_eq!(outside.attempts(), ["book", "book", "undo"]);
}

#[test]
fn the_check_names_a_lost_task_and_changed_arguments() {
    let outside = Outside::default();
    let manifest = |build: &dyn Fn(NodeBuilder) -> NodeBuilder| build(Node::builder()).manifest().unwrap();
    let old = manifest(&first::grains(&outside));
    let subjects = |new| Vec::from_iter(compare(&old, &new).unwrap().findings().map(|it| it.subject.clone()));
    let about_tasks = |new| Vec::from_iter(subjects(new).into_iter().filter(|it| it.contains("task")));
    assert_eq!(about_tasks(manifest(&with_a_new_step::grains(&outside))), [""; 0]);
    assert_eq!(
        about_tasks(manifest(&without_it::grains(&outside))),
        ["test.Trip task travel", "test.Trip task stay"]
    );
    assert_eq!(
        about_tasks(manifest(&with_other_arguments::grains(&outside))),
        ["test.Trip task travel._coins"]
    );
}
