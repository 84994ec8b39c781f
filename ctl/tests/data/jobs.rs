//! The grain of a job, under crashes. The clock is the test's.

use std::{assert_matches, time::Duration};

use millet::{
    Key, KeyKind, NodeBuilder,
    core::{CallError, Method},
    testing::{Cluster, Crashes, eventually, grain_id, pass},
};
use millet_system_grains::jobs::{Call, Change, JobRef, JobService, ListPart, Pace, Progress, State};

use super::hero::{Hero, HeroService, hero};

const SECOND: Duration = Duration::from_secs(1);

fn hosts(node: NodeBuilder) -> NodeBuilder {
    node.grain::<Hero>()
}

fn id() -> Key {
    Key::text("j").expect("a key")
}

fn call<M: Method>(args: M::Args, listed: Option<u64>) -> Call {
    let (ty, args) = (grain_id::<HeroService>(0).ty, M::encode_args(&args).expect("small"));
    Call { ty, keys: KeyKind::Int, method: M::INFO.name.into(), args, version: 1, listed }
}

fn gift(listed: Option<u64>) -> Call {
    call::<hero::Earn>(hero::EarnArgs { gold: 1, items: 0 }, listed)
}

fn part(keys: std::ops::Range<u64>) -> ListPart {
    ListPart { offset: keys.start, targets: keys.map(|key| (key.to_string(), None)).collect() }
}

async fn settled(job: &JobRef) -> Progress {
    let stands_still = |it: &Progress| it.state != State::Running && it.under_way.is_empty();
    eventually(async || Some(job.status().await.ok()??.1).filter(stands_still)).await
}

async fn gold(cluster: &Cluster) -> Vec<u64> {
    let page = cluster.node(0).stored::<HeroService>().states::<u64>("gold").next_page().await;
    page.expect("an answer").into_iter().flatten().map(|(_, gold)| gold).collect()
}

#[tokio::test(start_paused = true)]
async fn a_job_calls_each_grain_once_wherever_a_node_crashes() {
    let crash_count = Crashes::new(2, hosts).run(async |trial| {
        let (job, pace) = (trial.get::<JobService>(id()), Pace { rate: 20, max_failures: 0 });
        let whole_job = async {
            eventually(async || job.start(gift(Some(3)), pace, 3, part(0..3)).await.ok()).await;
            settled(&job).await
        };
        let done = trial.with_crash(whole_job).await;
        assert_eq!((done.state, done.succeeded), (State::Done, 3));
        for key in 0..3 {
            assert_eq!(eventually(async || trial.get::<HeroService>(key).earn(0, 0).await.ok()).await.0, 1);
        }
    });
    assert!(crash_count.await > 20);
}

#[tokio::test(start_paused = true)]
async fn a_job_over_all_grains_keeps_its_rate_and_stands_still_while_it_is_paused() {
    let cluster = Cluster::start(1, hosts).await.unwrap();
    for key in 0..300 {
        cluster.get::<HeroService>(key).earn(1, 0).await.unwrap();
    }
    let job = cluster.get::<JobService>(id());
    job.start(gift(None), Pace { rate: 15, max_failures: 0 }, 0, ListPart::default()).await.unwrap();
    pass(2 * SECOND).await;
    job.change(Change::Pause, None).await.unwrap();
    pass(30 * SECOND).await;
    let called = settled(&job).await.succeeded;
    assert!((24..=32).contains(&called), "{called}");
    assert_eq!(gold(&cluster).await.iter().sum::<u64>(), 300 + called);

    job.change(Change::Resume, Some(1500)).await.unwrap();
    cluster.store_down(true);
    pass(20 * SECOND).await;
    cluster.store_down(false);
    assert_eq!(settled(&job).await.total, 300);
    assert_eq!(gold(&cluster).await, [2; 300]);
}

#[tokio::test(start_paused = true)]
async fn a_job_waits_for_its_whole_list_and_pauses_itself_after_too_many_failures() {
    let cluster = Cluster::start(1, hosts).await.unwrap();
    let (job, pace) = (cluster.get::<JobService>(id()), Pace { rate: 10, max_failures: 2 });
    let start =
        async |part| job.start(call::<hero::Pay>(hero::PayArgs { gold: 1 }, Some(50)), pace, 50, part).await;
    assert_eq!(start(part(0..20)).await.unwrap().state, State::Loading);
    // A gap, a grain that it has already, and another list.
    for wrong in
        [part(21..50), ListPart { offset: 20, ..part(19..21) }, ListPart { offset: 0, ..part(60..70) }]
    {
        assert_matches!(start(wrong).await, Err(CallError::App(_)));
    }
    assert_eq!(start(part(10..50)).await.unwrap().state, State::Running);
    let paused = settled(&job).await;
    assert!(paused.state == State::Paused && (3..10).contains(&paused.failed), "{paused:?}");
    job.change(Change::Cancel, None).await.unwrap();
    assert!(job.change(Change::Resume, None).await.is_err());
    assert_eq!(start(part(0..50)).await.unwrap().state, State::Cancelled);

    cluster.node(0).stored::<JobService>().erase(id()).await.unwrap();
    job.start(gift(Some(1)), pace, 1, part(0..1)).await.unwrap();
    assert_eq!(settled(&job).await.succeeded, 1, "the erased job's parked message is not this one's");
}

#[tokio::test(start_paused = true)]
async fn a_job_goes_on_from_its_golden_stored_form() {
    let cluster = Cluster::start(1, hosts).await.unwrap();
    let (node, lines) = (cluster.node(0).runtime().detached(), include_str!("job.jsonl"));
    millet_system_grains::data::import(
        &node,
        (lines, true),
        "",
        &|_| Some(KeyKind::Text),
        Default::default(),
    )
    .await
    .unwrap();
    let job = cluster.get::<JobService>(id());
    job.change(Change::Resume, None).await.unwrap();
    assert_eq!((settled(&job).await.total, gold(&cluster).await), (3, vec![1, 7]));
    assert_eq!(job.failures(None).await.unwrap(), [("1".into(), "no".into())]);
}
