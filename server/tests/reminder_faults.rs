//! Reminders whose methods fail, panic or are slow; reminders and moves beside other versions; and an operator's handle.

use std::{
    assert_matches,
    sync::Arc,
    time::{Duration, SystemTime},
};

use futures::future::join_all;
use millet::{
    NodeBuilder,
    config::Config,
    prelude::*,
    reminders::{Missed, Schedule},
    testing::{Cluster, eventually, pass},
};
use millet_proto::admin::{
    CancelRemindersRequest, ListRemindersRequest, ReminderFilter, RetryRemindersRequest, WriteOptions,
    reminder_service_client::ReminderServiceClient,
};
use millet_system_grains::reminders::{Calls, Counted};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

const SECOND: Duration = Duration::from_secs(1);

/// What has happened, on whichever node.
#[derive(Clone, Default)]
struct Seen(Arc<Mutex<Vec<String>>>);

impl Seen {
    fn note(&self, what: impl Into<String>) {
        self.0.lock().push(what.into());
    }
    fn count(&self, what: &str) -> usize {
        self.0.lock().iter().filter(|seen| *seen == what).count()
    }
}

/// What a build of `Clerk` is given. One Rust type stands for all builds.
struct Build {
    seen: Seen,
    /// It sets this reminder in `activate`.
    rent: Option<Schedule>,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub enum Job {
    Note,
    Report,
    Fail { repeats: bool },
    Panic,
    CallOneThatPanics,
    Take { seconds: u32 },
}

macro_rules! clerk {
    ($module:ident, $options:expr) => {
        mod $module {
            use super::*;

            pub struct Clerk {
                build: Arc<Build>,
                calls: u64,
                hangs: bool,
            }

            impl Grain for Clerk {
                type Service = ClerkService;
                fn options() -> GrainOptions {
                    $options
                }
                fn create(c: &mut Create<'_, Self>) -> Self {
                    Self { build: c.resource(), calls: 0, hangs: false }
                }
                async fn activate(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
                    let Some(rent) = self.build.rent.clone() else { return Ok(()) };
                    let set = ctx.remind::<clerk::Work>("rent", clerk::WorkArgs { job: Job::Note }, rent);
                    set.await.map_err(|e| e.to_string())
                }
                async fn deactivate(&mut self, _ctx: &Ctx<Self>, _why: EndReason) {
                    if self.hangs {
                        std::future::pending().await
                    }
                }
                millet::migrates!(calls);
            }

            #[millet::grain(name = "test.Clerk", key = int)]
            impl Clerk {
                async fn set(
                    &self,
                    ctx: &Ctx<Self>,
                    name: String,
                    job: Job,
                    seconds: u32,
                ) -> Result<(), PlatformError> {
                    let mut schedule = Schedule::after(SECOND * seconds);
                    if matches!(job, Job::Fail { repeats: true }) {
                        schedule = schedule.repeat_on_error();
                    }
                    ctx.deactivate_when_idle();
                    ctx.remind::<clerk::Work>(&name, clerk::WorkArgs { job }, schedule).await
                }

                async fn work(&mut self, ctx: &Ctx<Self>, job: Job) -> Result<(), String> {
                    let seen = &self.build.seen;
                    match job {
                        Job::Note => seen.note(stringify!($module)),
                        Job::Report => {
                            let board = ctx.get::<ClerkService>(u64::MAX);
                            board.count(false).await.map_err(|e| e.to_string())?;
                            seen.note("reported");
                        }
                        Job::Fail { .. } => {
                            seen.note("failed");
                            (seen.count("failed") > 3).then_some(()).ok_or("not yet")?;
                        }
                        Job::Panic => panic!("a fault in the handler"),
                        Job::CallOneThatPanics => {
                            let _ignored = ctx.get::<ClerkService>(u64::MAX).work(Job::Panic).await;
                        }
                        Job::Take { seconds } => {
                            pass(SECOND * seconds).await;
                            seen.note(format!("took {seconds}"));
                        }
                    }
                    Ok(())
                }

                async fn count(&mut self, ctx: &Ctx<Self>, hangs_in_a_move: bool) -> u64 {
                    pass(Duration::from_millis(1)).await;
                    self.hangs = hangs_in_a_move && ctx.migrate();
                    self.calls += 1;
                    self.calls
                }

                async fn spawn_work(&self, ctx: &Ctx<Self>) -> bool {
                    ctx.spawn(pass(20 * SECOND), |clerk, _, ()| clerk.build.seen.note("finished"))
                }
            }
        }
    };
}
clerk!(old, GrainOptions::default());
clerk!(new, GrainOptions::default().versions(1..=2));

struct Worker;

impl Grain for Worker {
    type Service = WorkerService;
    fn options() -> GrainOptions {
        GrainOptions::pool(2)
    }
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "test.Worker", key = int)]
impl Worker {
    async fn set(&self, ctx: &Ctx<Self>) -> Result<(), String> {
        ctx.remind::<worker::Set>("again", worker::SetArgs {}, Schedule::after(SECOND))
            .await
            .map_err(|e| e.to_string())
    }
}

fn nodes(seen: &Seen, rent: Option<Schedule>) -> impl Fn(NodeBuilder) -> NodeBuilder + use<> {
    let seen = seen.clone();
    move |node| node.reminders().resource(Build { seen: seen.clone(), rent: rent.clone() })
}

/// One node of the old build.
async fn start(rent: Option<Schedule>) -> (Cluster, Seen) {
    let seen = Seen::default();
    let describe = nodes(&seen, rent);
    let monday = SystemTime::UNIX_EPOCH + Duration::from_secs(1_799_020_810);
    (
        Cluster::start_at(monday, 1, move |node| describe(node).grain::<old::Clerk>()).await.expect("starts"),
        seen,
    )
}

/// A node of the old build, and one of the new.
async fn start_mixed() -> (Cluster, Seen) {
    let seen = Seen::default();
    let mut cluster = Cluster::start(0, nodes(&seen, None)).await.expect("starts");
    cluster.add_with(|node| node.grain::<old::Clerk>()).await.expect("starts");
    cluster.add_with(|node| node.grain::<new::Clerk>()).await.expect("starts");
    pass(3 * SECOND).await;
    (cluster, seen)
}

async fn set(cluster: &Cluster, key: u64, name: &str, job: Job, seconds: u32) {
    cluster.get::<old::ClerkService>(key).set(name.into(), job, seconds).await.expect("set");
}

#[tokio::test(start_paused = true)]
async fn a_reminder_runs_on_a_host_that_serves_the_version_that_set_it() {
    let (cluster, seen) = start_mixed().await;
    for key in 0..20 {
        cluster.node(1).get::<new::ClerkService>(key).set("bill".into(), Job::Note, 3).await.expect("set");
    }
    pass(SECOND).await;
    for key in 0..10 {
        cluster.node(0).get::<old::ClerkService>(key).count(false).await.expect("the old build has it now");
    }
    pass(8 * SECOND).await;
    assert_eq!((seen.count("new"), seen.count("old")), (20, 0));
}

#[tokio::test(start_paused = true)]
async fn a_reminder_of_a_version_that_was_rolled_back_waits_until_it_is_handed_to_the_older_one() {
    let (mut cluster, seen) = start_mixed().await;
    cluster.node(1).get::<new::ClerkService>(1).set("bill".into(), Job::Note, 10).await.expect("set");
    cluster.leave(1).await;
    pass(40 * SECOND).await;
    let (search, found) = crate::reminder_retries::search(cluster.node(0)).await;
    assert_eq!((found[0].version, seen.count("old")), (Some(2), 0));
    assert_eq!(search.retry(&found[0], true).await, Ok(true));
    eventually(async || (seen.count("old") == 1).then_some(())).await;
}

#[tokio::test(start_paused = true)]
async fn reminders_that_are_due_at_once_do_not_overload_the_grain_that_they_all_call() {
    let (cluster, seen) = start(None).await;
    for key in 0..1_200 {
        set(&cluster, key, "midnight", Job::Report, 2).await;
    }
    eventually(async || (seen.count("reported") == 1_200).then_some(())).await;
}

#[tokio::test(start_paused = true)]
async fn a_methods_error_is_counted_and_repeated_only_if_the_schedule_asks() {
    let (cluster, seen) = start(None).await;
    for (repeats, runs) in [(false, 1), (true, 4)] {
        set(&cluster, 1, "try", Job::Fail { repeats }, 1).await;
        pass(8 * SECOND).await;
        assert_eq!(seen.count("failed"), runs);
    }
    let calls = cluster.node(0).runtime().resource::<Calls>().expect("it keeps reminders");
    assert_eq!([Counted::Refused, Counted::Done, Counted::Failed].map(|what| calls.count(what)), [3, 1, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_grain_answers_however_many_of_its_reminders_panic() {
    let (cluster, _) = start(None).await;
    for name in ["a", "b", "c", "d"] {
        set(&cluster, 1, name, Job::Panic, 1).await;
    }
    pass(5 * SECOND).await;
    assert_eq!(cluster.node(0).runtime().stats().panics, 4);
    assert_eq!(cluster.get::<old::ClerkService>(1).count(false).await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn a_grain_that_panics_when_reminders_call_it_is_not_excused() {
    let (cluster, _) = start(None).await;
    for name in ["a", "b", "c", "d"] {
        set(&cluster, 1, name, Job::CallOneThatPanics, 1).await;
    }
    pass(5 * SECOND).await;
    let refused = cluster.get::<old::ClerkService>(u64::MAX).count(false).await.expect_err("it rests");
    assert!(refused.to_string().contains("quarantine"), "{refused}");
}

#[tokio::test(start_paused = true)]
async fn a_slow_method_that_succeeds_is_done() {
    let (cluster, seen) = start(None).await;
    for (key, seconds) in [(1, 11), (2, 61)] {
        set(&cluster, key, "once", Job::Take { seconds }, 1).await;
    }
    pass(190 * SECOND).await;
    assert_eq!((seen.count("took 11"), seen.count("took 61")), (1, 2), "the first call has a minute");
}

#[tokio::test(start_paused = true)]
async fn a_pools_worker_is_told_that_it_can_have_no_reminder() {
    let cluster = Cluster::start(1, |node| node.reminders().grain::<Worker>()).await.expect("starts");
    let refused = cluster.get::<WorkerService>(0).set().await;
    assert_matches!(&refused, Err(CallError::App(why)) if why.contains("a grain with a key"));
}

#[tokio::test(start_paused = true)]
async fn a_reminder_that_activate_sets_again_keeps_the_calls_that_it_owes() {
    let minute = 60 * SECOND;
    let at = SystemTime::UNIX_EPOCH + Duration::from_secs(1_799_020_860);
    for rent in [
        Schedule::cron("* * * * *", "UTC"),
        Schedule::after(minute).every(minute),
        Schedule::at(at).every(minute),
    ] {
        let (mut cluster, seen) = start(Some(rent.missed(Missed::All))).await;
        cluster.get::<old::ClerkService>(1).count(false).await.expect("activated");
        cluster.leave(0).await;
        cluster.skip(10 * minute).await;
        cluster.add().await.expect("starts");
        pass(10 * SECOND).await;
        assert_eq!(seen.count("old"), 10);
    }
}

#[tokio::test(start_paused = true)]
async fn a_test_skips_a_week_and_each_reminder_is_called_at_its_time() {
    let (cluster, seen) = start(Some(Schedule::cron("0 6,18 * * MON-FRI", "UTC").missed(Missed::Skip))).await;
    cluster.get::<old::ClerkService>(1).count(false).await.expect("activated");
    let began = tokio::time::Instant::now();
    cluster.skip(7 * 86_400 * SECOND).await;
    assert_eq!(seen.count("old"), 10);
    assert!(began.elapsed() < 60 * SECOND, "the nodes have run for {:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn rebalancing_spares_grains_at_work_and_moves_no_more_than_it_must() {
    let (seen, mut config) = (Seen::default(), Config::default());
    config.node.rebalance = "on".into();
    let build = seen.clone();
    let describe = move |node: NodeBuilder| {
        node.config(config.clone()).resource(Build { seen: build.clone(), rent: None }).grain::<old::Clerk>()
    };
    let mut cluster = Cluster::start(1, describe).await.expect("starts");
    let clerks: Vec<_> = (0..100).map(|key| cluster.get::<old::ClerkService>(key)).collect();
    join_all(clerks.iter().map(old::ClerkRef::spawn_work)).await;
    cluster.add().await.expect("starts");
    pass(35 * SECOND).await;
    assert_eq!(seen.count("finished"), 100);
    let moves: u64 = (0..2).map(|node| cluster.node(node).runtime().stats().migrated_in).sum();
    assert!((45..=50).contains(&moves), "{moves} moves");
}

#[tokio::test(start_paused = true)]
async fn memory_moves_in_a_rollback_and_a_deactivate_that_hangs_ends() {
    let (mut cluster, _) = start_mixed().await;
    let clerk = cluster.node(0).get::<old::ClerkService>(1);
    assert_eq!(clerk.count(false).await, Ok(1));
    assert_eq!(cluster.node(1).get::<new::ClerkService>(1).count(false).await, Ok(2));
    cluster.leave(1).await;
    cluster.add_with(|node| node.grain::<old::Clerk>()).await.expect("starts");
    pass(SECOND).await;
    assert_eq!(clerk.count(true).await, Ok(3));
    pass(61 * SECOND).await;
    assert_eq!(clerk.count(false).await, Ok(1), "it starts afresh");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_lists_and_cancels_the_reminders_of_a_type_that_is_gone() {
    let (dir, seen) = (tempfile::tempdir().expect("a folder"), Seen::default());
    let builder = || {
        nodes(&seen, None)(Node::builder().config(crate::cluster::settings(dir.path(), "127.0.0.1:0", &[])))
    };
    let node = builder().grain::<new::Clerk>().start().await.expect("starts");
    // More than one page holds.
    for (key, name) in (0..40).map(|name| (1, name)).chain([(2, 0)]) {
        node.get::<new::ClerkService>(key).set(name.to_string(), Job::Note, 3_600).await.expect("set");
    }
    node.shutdown().await;
    let node = builder().start().await.expect("starts");
    let client = ReminderServiceClient::new(crate::admin::admin(&node).await);
    let filter = |key: Option<&str>, name: Option<&str>| {
        Some(ReminderFilter {
            r#type: "test.Clerk".into(),
            key: key.map(Into::into),
            name: name.map(Into::into),
        })
    };
    let count = async |filter| {
        let ask = ListRemindersRequest { filter, token: String::new() };
        let list = client.clone().list_reminders(ask).await.expect("listed").into_inner();
        assert!(
            list.next_token.is_empty()
                && list.reminders.iter().all(|r| r.method == "work" && r.due_in_ms > 0)
        );
        list.reminders.len()
    };
    let cancel = async |filter, dry_run| {
        let options = Some(WriteOptions { dry_run, ..WriteOptions::default() });
        client.clone().cancel_reminders(CancelRemindersRequest { filter, options }).await.map(drop)
    };
    assert_eq!(
        [count(None).await, count(filter(Some("1"), None)).await, count(filter(None, Some("0"))).await],
        [41, 40, 2]
    );
    for (any_version, dry_run, says) in [
        (false, false, "again: 0"),
        (true, true, "version: 2"),
        (true, false, "version: 2"),
        (true, false, "version: 0"),
    ] {
        let options = Some(WriteOptions { dry_run, ..WriteOptions::default() });
        let ask = RetryRemindersRequest { filter: filter(None, Some("0")), options, any_version };
        let answer = format!("{:?}", client.clone().retry_reminders(ask).await.expect("done").into_inner());
        assert!(answer.contains(says), "{answer}");
    }
    assert_eq!(cancel(None, false).await.expect_err("no type").code(), tonic::Code::InvalidArgument);
    for (filter, dry_run, left) in [
        (filter(None, None), true, 41),
        (filter(Some("1"), Some("39")), false, 40),
        (filter(None, None), false, 0),
    ] {
        cancel(filter, dry_run).await.expect("done");
        assert_eq!(count(None).await, left);
    }
}
