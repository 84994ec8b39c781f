//! Calls that are refused: what they carried is dropped, and nobody counts them any more.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    time::Duration,
};

use millet_directory::Residents;
use millet_runtime::{GrainFilter, GrainPhase};
use millet_testkit::until_async;

use crate::common::{A, Bench, Do, LONG, boxed, hold, waiting};

/// A message's argument whose `Drop` panics.
struct Bomb;
impl Drop for Bomb {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            panic!("boom (this test panics on purpose)");
        }
    }
}

/// A refused call's arguments panic as they are dropped: that must not kill the run that owns the grain.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn arguments_that_panic_when_refused_leave_the_grain_alive() {
    let bench = Bench::of::<A>();
    let (release, first) = hold::<A>(&bench).await;
    let bomb = Bomb;
    let late = bench.get::<A>(1).with_deadline(Duration::from_millis(20)).run(move |_, _| {
        std::mem::forget(bomb);
        boxed(async { Ok(0) })
    });
    late.await.expect_err("too late");
    release.notify_one();
    assert_eq!(first.await.expect("no panic"), Ok(0));
    let heard = bench.get::<A>(1).with_deadline(LONG).add(1).await;
    assert_eq!(heard, Ok(1), "the grain answers no more");
}

/// The same of a tell.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tell_that_panics_when_refused_leaves_the_grain_alive() {
    let bench = Bench::of::<A>();
    bench.clock.stop();
    let (release, first) = hold::<A>(&bench).await;
    let bomb = Bomb;
    let told =
        bench.get::<A>(1).0.with_deadline(Duration::from_millis(20)).tell::<Do<A>>(Box::new(move |_, _| {
            std::mem::forget(bomb);
            boxed(async { Ok(0) })
        }));
    told.expect("taken");
    bench.clock.skip(Duration::from_millis(20));
    release.notify_one();
    assert_eq!(first.await.expect("no panic"), Ok(0));
    assert_eq!(bench.get::<A>(1).with_deadline(LONG).add(1).await, Ok(1));
    assert_eq!((bench.runtime.stats().tells_lost, bench.runtime.stats().panics), (1, 1));
}

/// Nor may it keep `session_ended` from the other grains.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn arguments_that_panic_when_refused_keep_no_session_from_ending() {
    let bench = Bench::of::<A>();
    let (release, first) = hold::<A>(&bench).await;
    for key in 2..50 {
        bench.get::<A>(key).add(1).await.expect("runs");
    }
    let bomb = Bomb;
    let mut torn = Box::pin(bench.get::<A>(1).run(move |_, _| {
        std::mem::forget(bomb);
        boxed(async { Ok(0) })
    }));
    assert!(futures::poll!(&mut torn).is_pending());
    drop(torn);
    let old = bench.owners.die();
    let ended = catch_unwind(AssertUnwindSafe(|| bench.runtime.session_ended(old)));
    assert!(ended.is_ok(), "session_ended panicked");
    // A grain that has just answered may still be on its way to rest.
    until_async("all but the one that runs have ended", async || bench.runtime.activations() <= 1, LONG)
        .await;
    release.notify_one();
    drop(first.await);
}

/// What is shown of the mailbox is roughly right: calls that expired behind a turn do not wait any more.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expired_calls_are_not_shown_as_waiting() {
    let bench = Bench::of::<A>();
    bench.clock.stop();
    let (first, one) = hold::<A>(&bench).await;
    let (entered, second, two) = waiting::<A>(&bench);
    let mut two = Box::pin(two);
    assert!(futures::poll!(&mut two).is_pending());
    let soon = Duration::from_millis(50);
    let mut late: Vec<_> = (0..5)
        .map(|_| {
            let g = bench.get::<A>(1).with_deadline(soon);
            Box::pin(async move { g.add(1).await })
        })
        .collect();
    for l in &mut late {
        assert!(futures::poll!(l).is_pending());
    }
    first.notify_one();
    one.await.expect("no panic").expect("runs");
    entered.notified().await;
    bench.clock.skip(soon);
    second.notify_one();
    two.await.expect("runs");
    until_async("all have expired", async || bench.runtime.stats().expired == 5, LONG).await;
    until_async(
        "idle",
        async || {
            bench.runtime.page(&GrainFilter::default(), None, 10).await.rows[0].phase == GrainPhase::Idle
        },
        LONG,
    )
    .await;
    let (again, turn) = hold::<A>(&bench).await;
    let shown = bench.runtime.page(&GrainFilter::default(), None, 10).await.rows[0].mailbox;
    again.notify_one();
    turn.await.expect("no panic").expect("runs");
    assert_eq!(shown, 0, "nothing waits");
}
