//! Timers that meet what users do: threads that block, `Drop`s that panic, handles that are kept.

use std::{
    sync::{Mutex, mpsc},
    time::Duration,
};

use millet_directory::Residents;
use millet_runtime::{Ctx, GrainOptions, TimerHandle};
use millet_testkit::until_async;

use crate::common::{A, Bench, Kind, LONG, Probe, boxed};

struct Short;
impl Kind for Short {
    const NAME: &'static str = "t.Short";
    fn options() -> GrainOptions {
        GrainOptions::default().idle_after(Duration::from_millis(10))
    }
}

/// The grain has been idle in between, and has let go of what it knew of timers.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_handle_of_a_timer_that_has_fired_cancels_no_later_one() {
    let bench = Bench::of::<A>();
    let (tell, told) = std::sync::mpsc::channel();
    let set = async |by, after| {
        let tell = tell.clone();
        let setting = bench.get::<A>(1).run(move |_, ctx| {
            let timer = ctx.timer(after, None, move |g, _| Box::pin(async move { g.plain += by }));
            let sent = tell.send(timer);
            boxed(async move { Ok(i64::from(sent.is_ok())) })
        });
        assert_eq!(setting.await, Ok(1));
        told.recv().expect("sent")
    };
    let first = set(1, Duration::ZERO).await;
    until_async("the first has fired", async || bench.get::<A>(1).get().await == Ok(1), LONG).await;
    let _second = set(10, Duration::from_millis(50)).await;
    first.cancel();
    until_async("the second has fired", async || bench.get::<A>(1).get().await == Ok(11), LONG).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_timer_counts_down_and_ends() {
    let bench = Bench::of::<A>();
    let (tell, told) = mpsc::channel();
    let setting = bench.get::<A>(1).run(move |_, ctx| {
        let timer =
            |by, after, every| ctx.timer(after, every, move |g, _| Box::pin(async move { g.plain += by }));
        let often = Some(Duration::ZERO);
        let timers = [
            timer(1, Duration::ZERO, often).times(3).times(4),
            timer(10, Duration::ZERO, often).times(0),
            timer(100, Duration::ZERO, None).times(3),
            timer(1_000, 100 * LONG, often),
        ];
        let sent = tell.send((timers.each_ref().map(TimerHandle::times_left), timers));
        boxed(async move { Ok(i64::from(sent.is_ok())) })
    });
    assert_eq!(setting.await, Ok(1));
    let (left, timers) = told.recv().expect("sent");
    assert_eq!(left, [Some(3), Some(0), Some(1), None]);
    let have_ended = async || timers[..3].iter().all(|timer| timer.times_left() == Some(0));
    until_async("they have ended", have_ended, LONG).await;
    assert_eq!(bench.get::<A>(1).get().await, Ok(103));
}

/// A turn that arms the timer that is due next wakes who looks after all of them, on its own thread.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_turn_that_arms_a_timer_and_blocks_its_thread_holds_up_no_other_timer() {
    let bench = Bench::of::<A>();
    let (tell, told) = mpsc::channel();
    let (tell, told) = (Mutex::new(tell), Mutex::new(told));
    let other = bench.get::<A>(2).run(move |_, ctx| {
        ctx.timer(Duration::from_millis(100), None, move |_, _| {
            tell.lock().expect("no panic").send(()).expect("heard");
            Box::pin(async {})
        });
        boxed(async { Ok(0) })
    });
    other.await.expect("runs");
    let grain = bench.get::<A>(1);
    let blocking = tokio::spawn(async move {
        let turn = grain.run(move |_, ctx| {
            ctx.timer(Duration::from_millis(10), None, |_, _| Box::pin(async {}));
            let heard = told.lock().expect("no panic").recv_timeout(LONG / 4);
            boxed(async move { Ok(i64::from(heard.is_ok())) })
        });
        turn.await
    });
    assert_eq!(blocking.await.expect("no panic"), Ok(1));
}

struct PanicsOnDrop;
impl Drop for PanicsOnDrop {
    fn drop(&mut self) {
        // A second panic while the thread unwinds would end the program.
        if !std::thread::panicking() {
            panic!("dropped (this test panics on purpose)");
        }
    }
}

/// Sets a timer whose closure panics when it is dropped.
fn set_a_bad_one(ctx: &Ctx<Probe<A>>, after: Duration) -> TimerHandle {
    let held = PanicsOnDrop;
    ctx.timer(after, None, move |_, _| {
        let _ = &held;
        Box::pin(async {})
    })
}

/// As a panic of its turn would.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_panic_as_a_timer_that_has_fired_is_dropped_ends_the_activation() {
    let bench = Bench::of::<A>();
    let setting = bench.get::<A>(1).run(|g, ctx| {
        g.plain = 5;
        let set = set_a_bad_one(ctx, Duration::ZERO).is_set();
        boxed(async move { Ok(i64::from(set)) })
    });
    assert_eq!(setting.await, Ok(1));
    until_async("it has ended", async || bench.runtime.activations() == 0, LONG).await;
    assert_eq!((bench.get::<A>(1).get().await, bench.runtime.stats().panics), (Ok(0), 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn panics_as_waiting_timers_are_dropped_keep_no_activation_from_its_end() {
    let bench = Bench::of::<A>();
    for key in 1..=20 {
        let setting = bench.get::<A>(key).run(|_, ctx| {
            let set = [(); 2].map(|()| set_a_bad_one(ctx, LONG).is_set());
            boxed(async move { Ok(i64::from(set == [true; 2])) })
        });
        assert_eq!(setting.await, Ok(1));
    }
    let ending = bench.get::<A>(1).run(|_, ctx| {
        ctx.deactivate_when_idle();
        boxed(async { Ok(0) })
    });
    ending.await.expect("runs");
    until_async("the first has ended", async || bench.runtime.activations() == 19, LONG).await;
    assert_eq!(bench.get::<A>(1).get().await, Ok(0));
    // All others lose their right at once.
    bench.runtime.session_ended(bench.owners.die());
    until_async("all have ended", async || bench.runtime.activations() == 0, LONG).await;
    assert_eq!(bench.runtime.stats().panics, 40);
}

/// Timer and sweep are due in the same ticks, each time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn timers_do_not_keep_activations_from_being_collected() {
    let bench = Bench::of::<Short>();
    for key in 0..300 {
        let setting = bench.get::<Short>(key).run(|_, ctx| {
            let every = Duration::from_millis(10);
            let timer = ctx.timer(every, Some(every), |_, _| Box::pin(async {}));
            boxed(async move { Ok(i64::from(timer.is_set())) })
        });
        assert_eq!(setting.await, Ok(1));
    }
    until_async("all are collected", async || bench.runtime.activations() == 0, LONG).await;
}
