//! The local call that activates a sharded grain takes a shorter path, and must fare as on the plain one.

use std::{
    assert_matches,
    sync::{Arc, atomic::Ordering, mpsc},
    time::Duration,
};

use futures::FutureExt as _;
use millet_core::{ErrorKind, Grant, Key, Ran, ShardId};
use millet_directory::Residents;
use millet_runtime::{Create, Ctx, Dispatch, Grain, GrainOptions, Persist, Persistent};
use millet_testkit::until_async;

use crate::common::{Bench, Hooks, Kind, LONG, Msg, SHORT_TURNS, Service, TTL, grain, kind};

const GRANT: Grant = Grant { generation: 1, index: 50 };
/// The only key of [`Bare`] that has a state.
const SAVED: u64 = 9;

/// A counter without `activate`.
struct Bare {
    hooks: Arc<Hooks>,
    plain: i64,
    saved: Option<Persistent<i64>>,
}

impl Kind for Bare {
    const NAME: &'static str = "t.Bare";
    fn options() -> GrainOptions {
        GrainOptions::sharded(1)
    }
}

impl Grain for Bare {
    type Service = Service<Self>;
    fn options() -> GrainOptions {
        <Self as Kind>::options()
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        let hooks = Arc::clone(&*c.resource::<Arc<Hooks>>());
        hooks.in_create.run();
        Self { hooks, plain: 0, saved: (*c.key() == Key::Int(SAVED)).then(|| c.state("sum")) }
    }
    fn persist(&mut self, p: &mut Persist<'_>) {
        self.hooks.in_persist.run();
        self.saved.iter_mut().for_each(|saved| p.visit(saved));
    }
}

impl Dispatch<Bare> for Service<Bare> {
    async fn write(g: &mut Bare, ctx: &Ctx<Bare>, msg: Msg<Bare>) {
        let Msg::Add(n, reply) = msg else { unreachable!("it only adds") };
        let sum = g.saved.as_deref_mut().unwrap_or(&mut g.plain);
        *sum += n;
        let sum = *sum;
        ctx.complete(g, reply, Ok(sum)).await;
    }
    async fn read(_: &Bare, _: &Ctx<Bare>, _: Msg<Bare>) {
        unreachable!("it only adds");
    }
}

/// Opens the shard, and runs turns of grain 0 until they count as short. Calls that leave the node get `NoSuchGrain`.
async fn opened(bench: Bench, is_plain: bool) -> Arc<Bench> {
    bench.owners.sharded.lock().insert(Bare::NAME.into(), GRANT);
    bench.owners.is_undecided.store(is_plain, Ordering::SeqCst);
    *bench.owners.elsewhere.lock() = Some(Bench::new(|b| b).runtime);
    bench.clock.stop();
    // The first call may not count: its activation can wait.
    for _ in 0..=SHORT_TURNS {
        assert_eq!(bench.get::<Bare>(0).add(0).await, Ok(0));
    }
    Arc::new(bench)
}

async fn both_paths() -> [Arc<Bench>; 2] {
    let new = || Bench::new(|b| b.grain::<Bare>());
    [opened(new(), true).await, opened(new(), false).await]
}

fn in_create(bench: &Arc<Bench>, step: impl FnOnce(&Bench) + Send + 'static) {
    let same = bench.clone();
    bench.hooks.in_create.set(move || step(&same));
}

async fn close_shard(bench: &Bench) -> bool {
    bench.runtime.close_shard(&grain::<Bare>(0).ty, ShardId(0), GRANT, bench.owners.now().after(LONG)).await
}

#[tokio::test]
async fn the_short_path_reads_the_clock_once_less() {
    let [plain, short] = both_paths().await.map(|bench| {
        bench.clock.reads.store(0, Ordering::Relaxed);
        assert_eq!(bench.get::<Bare>(1).add(1).now_or_never(), Some(Ok(1)));
        bench.clock.reads.load(Ordering::Relaxed)
    });
    assert_eq!(short + 1, plain);
}

#[tokio::test]
async fn the_first_call_runs_before_what_arrives_during_create() {
    for bench in both_paths().await {
        in_create(&bench, |bench| bench.get::<Bare>(1).tell_add(10).expect("taken"));
        assert_eq!(bench.get::<Bare>(1).add(1).await, Ok(1));
        assert_eq!(bench.get::<Bare>(1).add(0).await, Ok(11));
        assert_eq!(bench.runtime.stats().activated, 2);
    }
}

#[tokio::test]
async fn a_state_is_loaded_although_other_grains_of_the_type_have_none() {
    for bench in both_paths().await {
        assert_eq!(bench.get::<Bare>(SAVED).add(5).await, Ok(5));
        assert!(close_shard(&bench).await);
        assert_eq!(bench.get::<Bare>(SAVED).add(1).await, Ok(6));
    }
}

#[tokio::test]
async fn a_type_that_has_activate_runs_it_every_time() {
    for is_plain in [true, false] {
        let bench = opened(Bench::of::<Bare>(), is_plain).await;
        assert_eq!(bench.get::<Bare>(1).add(1).await, Ok(1));
        assert_eq!(bench.hooks.activations.load(Ordering::SeqCst), 2);
    }
}

#[tokio::test]
async fn a_create_that_panics_fails_the_call_and_the_next_try_waits() {
    for bench in both_paths().await {
        in_create(&bench, |_| panic!("no luck"));
        let began = bench.owners.now();
        let failed = kind(bench.get::<Bare>(1).add(1).await);
        assert_matches!(&failed, ErrorKind::ActivateFailed { why } if why.contains("no luck"), "{failed}");
        let again = bench.get::<Bare>(1).add(0).await;
        assert!(again.is_err() || bench.owners.now().since(began) >= Duration::from_secs(1));
        bench.clock.skip(Duration::from_secs(2));
        assert_eq!(bench.get::<Bare>(1).add(1).await, Ok(1));
    }
}

#[tokio::test]
async fn a_persist_that_panics_fails_the_activation() {
    for bench in both_paths().await {
        bench.hooks.in_persist.set(|| panic!("no luck"));
        let why = "`persist` panicked: no luck".into();
        assert_eq!(kind(bench.get::<Bare>(1).add(1).await), ErrorKind::ActivateFailed { why });
        assert_eq!(bench.runtime.activations(), 1);
    }
}

#[tokio::test]
async fn r4_a_freeze_during_create_refuses_the_call_and_keeps_tells() {
    for bench in both_paths().await {
        in_create(&bench, |bench| {
            bench.get::<Bare>(1).with_deadline(2 * TTL).tell_add(10).expect("taken");
            bench.owners.freeze();
        });
        let refused = kind(bench.get::<Bare>(1).with_deadline(2 * TTL).add(1).await);
        assert_matches!(refused, ErrorKind::Unavailable { .. }, "{refused}");
        bench.owners.thaw();
        assert_eq!(bench.get::<Bare>(1).add(0).await, Ok(10));
    }
}

#[tokio::test]
async fn r12_no_turn_starts_if_create_outlasts_the_session_the_shard_or_the_deadline() {
    let faults: [fn(&Bench); 4] = [
        |bench| bench.runtime.session_ended(bench.owners.die()),
        |bench| _ = bench.owners.die(),
        |bench| assert_eq!(close_shard(bench).now_or_never(), None),
        |bench| bench.clock.skip(2 * LONG),
    ];
    for fault in faults {
        for bench in both_paths().await {
            in_create(&bench, fault);
            let error = bench.get::<Bare>(1).with_deadline(LONG).add(1).await.expect_err("too late");
            let stats = bench.runtime.stats();
            assert_eq!(
                (error.ran(), stats.turns, stats.activations_failed),
                (Ran::No, SHORT_TURNS + 1, 0),
                "{error}"
            );
        }
    }
}

#[tokio::test]
async fn r8_a_shard_that_closes_just_after_a_claim_ends_that_activation() {
    for bench in both_paths().await {
        let same = bench.clone();
        bench.owners.after_claim.set(move || {
            let (step, steps) = mpsc::channel();
            tokio::task::spawn_blocking(move || {
                step.send(()).expect("heard");
                close_shard(&same).now_or_never();
            });
            steps.recv().expect("it has started");
            // Its chance to search the catalog before the activation is there. The short path holds it up instead.
            let _ = steps.recv_timeout(Duration::from_millis(100));
        });
        let _ran_or_sent_on = bench.get::<Bare>(1).add(1).await;
        until_async("both have ended", async || bench.runtime.activations() == 0, LONG).await;
    }
}
