//! Wherever a grain's code panics, the activation ends and the grain can be activated again.

use std::{
    future::ready,
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering::SeqCst},
    },
    time::Duration,
};

use millet_core::ErrorKind;
use millet_directory::Residents;
use millet_runtime::{Create, Ctx, Dispatch, EndReason, Grain, NotWritten, Persist, Persistent, StateWrite};
use millet_testkit::until_async;

use crate::common::{Bench, Kind, LONG, Msg, Service, grain, kind};

/// Lets so many steps pass. Every later one panics, as code behind a poisoned mutex does.
struct Fuse(AtomicI64);

impl Fuse {
    fn step(&self) {
        assert!(self.0.fetch_sub(1, SeqCst) > 0, "the fuse has blown (this test panics on purpose)");
    }
    fn has_blown(&self) -> bool {
        self.0.load(SeqCst) < 0
    }
}

/// Each of its hooks is a step of the fuse. Those that return a future take it before they do.
struct Brittle {
    fuse: Arc<Fuse>,
    at_once: Persistent<i64>,
    later: Persistent<i64>,
}

impl Kind for Brittle {
    const NAME: &'static str = "t.Brittle";
}

impl Grain for Brittle {
    type Service = Service<Self>;
    fn create(c: &mut Create<'_, Self>) -> Self {
        let fuse = Arc::clone(&*c.resource::<Arc<Fuse>>());
        fuse.step();
        let later = c.state::<i64>("later").write_behind(Duration::from_millis(1));
        Self { fuse, at_once: c.state("at_once"), later }
    }
    fn persist(&mut self, p: &mut Persist<'_>) {
        self.fuse.step();
        p.visit(&mut self.at_once);
        p.visit(&mut self.later);
    }
    fn activate(&mut self, _: &Ctx<Self>) -> impl Future<Output = Result<(), String>> + Send {
        self.fuse.step();
        *self.at_once += 0;
        ready(Ok(()))
    }
    fn deactivate(&mut self, _: &Ctx<Self>, _: EndReason) -> impl Future<Output = ()> + Send {
        self.fuse.step();
        *self.later += 1;
        ready(())
    }
}

impl Drop for Brittle {
    fn drop(&mut self) {
        self.fuse.step();
    }
}

impl Dispatch<Brittle> for Service<Brittle> {
    async fn write(g: &mut Brittle, ctx: &Ctx<Brittle>, msg: Msg<Brittle>) {
        let Msg::Add(n, reply) = msg else { unreachable!("it only adds") };
        *g.at_once += n;
        ctx.timer(Duration::ZERO, None, |g, _| {
            g.fuse.step();
            Box::pin(async move { *g.later += 1 })
        });
        let sum = *g.at_once;
        ctx.complete(g, reply, Ok(sum)).await;
    }
    async fn read(_: &Brittle, _: &Ctx<Brittle>, _: Msg<Brittle>) {
        unreachable!("it only adds");
    }
}

fn with_fuse(steps: i64) -> (Bench, Arc<Fuse>) {
    let fuse = Arc::new(Fuse(AtomicI64::new(steps)));
    (Bench::new(|b| b.resource(fuse.clone()).grain::<Brittle>()), fuse)
}

/// `activate`, the turn and the flush after the timer save once each.
const SAVES: u64 = 3;

/// One life with a call, a timer, a flush and an orderly end. Whether the fuse outlasted it.
async fn lives(steps: i64) -> bool {
    let (bench, fuse) = with_fuse(steps);
    let added = bench.get::<Brittle>(1).with_deadline(LONG).add(1).await;
    let stored = match added.is_err().then(|| kind(added)) {
        None => 1..=1,
        Some(ErrorKind::ActivateFailed { .. }) => 0..=0,
        Some(ErrorKind::Panicked { .. }) => 0..=1,
        Some(other) => panic!("after {steps} steps: {other}"),
    };
    let flushed = async || fuse.has_blown() || bench.runtime.stats().saves == SAVES;
    until_async("it has flushed", flushed, LONG).await;
    if !fuse.has_blown() {
        bench.runtime.deactivate(&grain::<Brittle>(1), LONG).await;
    }
    until_async(
        &format!("it has ended after {steps} steps"),
        async || bench.runtime.activations() == 0,
        LONG,
    )
    .await;
    assert_eq!(bench.owners.grant_of(&grain::<Brittle>(1)), None, "after {steps} steps");

    let has_lasted = !fuse.has_blown();
    fuse.0.store(i64::MAX, SeqCst);
    bench.clock.skip(Duration::from_secs(2));
    let sum = bench.get::<Brittle>(1).add(0).await.expect("it is active again");
    assert!(stored.contains(&sum), "after {steps} steps the store has {sum}");
    has_lasted
}

#[tokio::test]
async fn a_panic_at_any_step_of_a_life_ends_the_activation() {
    for steps in 0..100 {
        if lives(steps).await {
            return assert!(steps > 20, "a life has only {steps} steps");
        }
    }
    panic!("no fuse was long enough");
}

/// Four idle grains whose next step panics.
async fn about_to_panic() -> (Bench, Arc<Fuse>) {
    let (bench, fuse) = with_fuse(i64::MAX);
    for key in 0..4 {
        assert_eq!(bench.get::<Brittle>(key).add(1).await, Ok(1));
    }
    until_async("all are idle", async || bench.runtime.stats().saves == 4 * SAVES, LONG).await;
    fuse.0.store(0, SeqCst);
    (bench, fuse)
}

#[tokio::test]
async fn grains_that_panic_when_their_session_ends_do_not_keep_others_from_ending() {
    let (bench, _) = about_to_panic().await;
    bench.runtime.session_ended(bench.owners.die());
    until_async("all have ended", async || bench.runtime.activations() == 0, LONG).await;
}

#[tokio::test]
async fn a_runtime_that_stops_drops_every_grain_although_they_panic() {
    let (bench, fuse) = about_to_panic().await;
    drop(bench);
    assert_eq!(fuse.0.load(SeqCst), -4);
}

#[tokio::test]
async fn an_operator_is_told_of_a_persist_that_panics() {
    let (bench, fuse) = with_fuse(1);
    let id = grain::<Brittle>(1);
    let why = bench.runtime.stored_states(&id).await.expect_err("only `create` passes");
    assert!(why.starts_with("`persist` panicked"), "{why}");
    let refused = NotWritten::Refused(ErrorKind::ActivateFailed { why });
    let write = StateWrite { state: "later".into(), value: None, if_version: None, unread: false };
    fuse.0.store(1, SeqCst);
    assert_eq!(bench.runtime.check_state(&id, &write).as_ref(), Err(&refused));
    fuse.0.store(2, SeqCst);
    assert_eq!(bench.runtime.write_state(&id, write, LONG).await, Err(refused));
}
