//! A session that could not be renewed in time is frozen: nothing starts, nothing leaves, nothing is lost (R4).

use std::{assert_matches, future::poll_fn, sync::atomic::Ordering, task::Poll, time::Duration};

use futures::FutureExt as _;
use millet_core::{Clock, ErrorKind, Grant, Ran, store::StoreError};
use millet_directory::Residents;
use millet_runtime::Create;
use millet_testkit::until_async;

use crate::common::{
    A, Bench, Kind, LONG, Probe, States, TTL, begin_blocking, boxed, envelope, hold, kind, until_it_ends,
    waiting,
};

struct Saved;
impl Kind for Saved {
    const NAME: &'static str = "t.Saved";
    fn states(c: &mut Create<'_, Probe<Self>>) -> States {
        States { one: Some(c.state("one")), ..States::default() }
    }
}

/// R4: a frozen session starts nothing and answers at once; outputs wait; a thaw brings all back with memory.
/// Shows G4c, G7.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r4_a_frozen_session_refuses_and_thaws_with_its_memory() {
    let bench = Bench::of::<A>();
    bench.get::<A>(2).add(3).await.expect("runs");
    bench.owners.freeze();
    assert_matches!(kind(bench.get::<A>(2).get().await), ErrorKind::Unavailable { .. });
    bench.owners.thaw();
    assert_eq!(bench.get::<A>(2).get().await, Ok(3), "the same activation");
    let session = bench.owners.session();
    let heard = bench
        .get::<A>(1)
        .with_deadline(Duration::from_secs(60))
        .run({
            let (owners, session) = (bench.owners.clone(), session.clone());
            move |_, _| {
                // Past its deadline when the turn ends; renewed from elsewhere a moment later.
                let clock = owners.clone();
                owners.freeze();
                assert!(!session.valid_at(owners.now()));
                tokio::spawn(async move { clock.thaw() });
                boxed(async { Ok(9) })
            }
        })
        .await;
    assert_eq!(heard, Ok(9), "the output waited for the thaw");
}

/// R4: what a timer runs waits for the thaw, and may still be cancelled. Calls do not wait behind it: they are
/// refused at once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r4_calls_are_refused_while_a_due_timer_waits_for_the_thaw() {
    let bench = Bench::of::<A>();
    let (tell, timer) = std::sync::mpsc::channel();
    bench
        .get::<A>(1)
        .run(move |_, ctx| {
            let sent = tell.send(ctx.timer(TTL / 3, None, |g, _| Box::pin(async move { g.plain += 100 })));
            ctx.timer(TTL / 2, None, |g, _| Box::pin(async move { g.plain += 1 }));
            boxed(async move { Ok(i64::from(sent.is_ok())) })
        })
        .await
        .expect("runs");
    bench.owners.freeze();
    until_async("the timer waits", async || bench.owners.waits.load(Ordering::SeqCst) > 0, LONG).await;
    for _ in 0..3 {
        let heard = bench.get::<A>(1).with_deadline(LONG).get().await;
        assert_matches!(kind(heard), ErrorKind::Unavailable { .. });
    }
    timer.recv().expect("the turn has sent it").cancel();
    bench.owners.thaw();
    until_async("the other fires", async || bench.get::<A>(1).get().await == Ok(1), LONG).await;
}

/// R4: a call does not queue behind a turn that is still at work, and knows nothing of the freeze yet.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r4_calls_are_refused_while_a_turn_is_at_work() {
    let bench = Bench::of::<A>();
    let (release, turn) = hold::<A>(&bench).await;
    bench.owners.freeze();
    let heard = bench.get::<A>(1).with_deadline(LONG).add(1).now_or_never().expect("answered at once");
    assert_matches!(kind(heard), ErrorKind::Unavailable { .. });
    bench.owners.thaw();
    release.notify_one();
    turn.await.expect("no panic").expect("runs");
}

/// R4: neither the call that begins an activation nor one behind it waits for the thaw with it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r4_calls_are_refused_while_a_birth_waits_for_the_thaw() {
    let bench = Bench::of::<A>();
    // Its right to a shard is known without asking.
    bench.owners.sharded.lock().insert(A::NAME.into(), Grant { generation: 1, index: 1 });
    bench.owners.freeze();
    for _ in 0..2 {
        let heard = bench.get::<A>(1).with_deadline(LONG).add(1).await;
        assert_matches!(kind(heard), ErrorKind::Unavailable { .. });
    }
    bench.owners.thaw();
    until_async("it is active", async || bench.get::<A>(1).get().await == Ok(0), LONG).await;
    assert_eq!(bench.hooks.activations.load(Ordering::SeqCst), 1);
}

/// R4: a frozen session answers calls at once, also those behind a turn whose output waits for the thaw.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r4_calls_are_refused_while_an_output_waits_for_the_thaw() {
    let bench = Bench::of::<Saved>();
    let owners = bench.owners.clone();
    let mut call = Box::pin(bench.get::<Saved>(1).with_deadline(Duration::from_secs(60)).run(move |g, _| {
        **g.one() += 7;
        owners.freeze();
        boxed(async { Ok(0) })
    }));
    let _ = futures::poll!(&mut call);
    until_async("it waits", async || bench.owners.waits.load(Ordering::SeqCst) > 0, LONG).await;
    let heard =
        tokio::time::timeout(LONG, async { bench.get::<Saved>(1).with_deadline(LONG).get().await }).await;
    bench.owners.thaw();
    assert!(heard.is_ok(), "not answered at once");
}

/// R4: nor do calls wait for a store that is gone with the session's renewal.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r4_calls_are_refused_while_a_birth_loads_in_a_frozen_session() {
    let bench = Bench::of::<Saved>();
    bench.owners.sharded.lock().insert(Saved::NAME.into(), Grant { generation: 1, index: 1 });
    bench.owners.freeze();
    bench.store.fail_opens.lock().extend((0..10_000).map(|_| StoreError::Unavailable("no quorum".into())));
    let heard =
        tokio::time::timeout(LONG, async { bench.get::<Saved>(1).with_deadline(LONG * 2).get().await }).await;
    assert!(heard.is_ok(), "not answered at once");
}

/// R4: nor for blocking work of an activation that ends.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r4_calls_are_refused_while_a_frozen_end_waits_for_its_work() {
    let bench = Bench::of::<A>();
    let release = begin_blocking::<A>(&bench).await;
    bench.owners.freeze();
    let (runtime, until) = (bench.runtime.clone(), bench.owners.now().after(LONG));
    let drained = tokio::spawn(async move { runtime.drain(until).await });
    until_it_ends(&bench).await;
    let heard = tokio::time::timeout(LONG, async { bench.get::<A>(1).with_deadline(LONG).get().await }).await;
    release.send(()).expect("it waits");
    bench.owners.thaw();
    drop(drained.await);
    assert!(heard.is_ok(), "not answered at once");
}

/// R4: nor for a turn that began to wait before the freeze.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r4_calls_are_refused_while_an_older_turn_waits() {
    let bench = Bench::of::<A>();
    let (release, turn) = hold::<A>(&bench).await;
    bench.owners.freeze();
    let heard = bench.get::<A>(1).with_deadline(LONG).get().await;
    assert_matches!(kind(heard), ErrorKind::Unavailable { .. });
    bench.owners.thaw();
    release.notify_one();
    assert_eq!(turn.await.expect("no panic"), Ok(0));
}

/// R13: an answer that waits for the thaw is dropped at once when another activation holds a higher grant.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r13_an_answer_that_waits_for_the_thaw_is_dropped_when_its_grain_is_outranked() {
    let bench = Bench::of::<A>();
    let owners = bench.owners.clone();
    let call = bench.get::<A>(1).with_deadline(Duration::from_secs(60)).run(move |_, _| {
        owners.freeze();
        boxed(async { Ok(0) })
    });
    let call = tokio::spawn(call);
    until_async("it waits", async || bench.owners.waits.load(Ordering::SeqCst) > 0, LONG).await;
    let mut shown = envelope::<A>(1, "Add", 1);
    shown.grant = Some(Grant { generation: 1, index: 9_999 });
    assert!(bench.runtime.dispatch(shown).await.is_err());
    let heard = tokio::time::timeout(LONG, call).await.expect("at once").expect("no panic");
    assert_eq!(heard.expect_err("dropped").ran(), Ran::Unknown);
}

/// R4: a drain that waits for the thaw holds no calls up.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r4_calls_are_refused_while_an_end_waits_for_the_thaw() {
    let bench = Bench::of::<A>();
    bench.get::<A>(1).get().await.expect("runs");
    bench.owners.freeze();
    let (runtime, until) = (bench.runtime.clone(), bench.clock.boottime().after(LONG));
    let drained = tokio::spawn(async move { runtime.drain(until).await });
    until_async("the end waits", async || bench.owners.waits.load(Ordering::SeqCst) > 0, LONG).await;
    let heard = bench.get::<A>(1).with_deadline(LONG).get().await;
    assert_matches!(kind(heard), ErrorKind::Unavailable { .. });
    bench.owners.thaw();
    assert_eq!(drained.await.expect("no panic"), 0);
    assert_eq!(bench.hooks.ends.lock().len(), 1, "in good order");
}

/// R4: a turn that ends in a freeze saves after the thaw, though its caller has given up by then.
/// Shows G4c.
#[tokio::test(start_paused = true)]
async fn r4_what_a_turn_changed_in_a_freeze_is_saved_after_the_thaw() {
    let bench = Bench::of::<Saved>();
    let owners = bench.owners.clone();
    let call = bench.get::<Saved>(1).with_deadline(Duration::from_secs(1)).run(move |g, _| {
        **g.one() += 7;
        owners.freeze();
        boxed(async { Ok(0) })
    });
    assert_matches!(kind(call.await), ErrorKind::Unknown { .. }, "its deadline has passed");
    assert_eq!(bench.store.count("save"), 0);
    bench.owners.thaw();
    assert_eq!(bench.get::<Saved>(1).get().await, Ok(7));
}

/// R4: those that were behind a turn when the session froze hear of it as soon as those that come.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r4_calls_that_wait_for_their_turn_are_refused_when_the_session_freezes() {
    let bench = Bench::of::<A>();
    let (release, turn) = hold::<A>(&bench).await;
    let grain = bench.get::<A>(1).with_deadline(Duration::from_secs(60));
    let mut behind = Box::pin(grain.add(1));
    assert!(futures::poll!(&mut behind).is_pending(), "it waits for its turn");
    grain.tell_add(5).expect("accepted");
    let session = bench.owners.session().id();
    bench.runtime.session_frozen(session);
    assert!(futures::poll!(&mut behind).is_pending(), "it has been renewed by now");
    bench.owners.freeze();
    bench.runtime.session_frozen(session);
    let heard = tokio::time::timeout(LONG, behind).await;
    bench.owners.thaw();
    release.notify_one();
    assert_matches!(kind(heard.expect("it is answered at once")), ErrorKind::Unavailable { .. });
    assert_eq!(turn.await.expect("no panic"), Ok(0), "the turn goes on");
    let held = bench.get::<A>(1).get().await;
    assert_eq!(held, Ok(5), "what was refused did not run, and what was accepted did");
}

/// R4: also those that the run had taken out of the mailbox together with the turn that waits.
#[tokio::test]
async fn r4_calls_in_the_batch_of_a_waiting_turn_are_refused_when_the_session_freezes() {
    let bench = Bench::of::<A>();
    let (release, first) = hold::<A>(&bench).await;
    let ((entered, _never, second), grain) = (waiting::<A>(&bench), bench.get::<A>(1));
    let (mut second, mut behind) = (Box::pin(second), Box::pin(grain.add(1)));
    assert!(futures::poll!(&mut second).is_pending() && futures::poll!(&mut behind).is_pending());
    release.notify_one();
    entered.notified().await;
    assert_eq!(first.await.expect("no panic"), Ok(0));
    bench.owners.freeze();
    bench.runtime.session_frozen(bench.owners.session().id());
    assert_matches!(kind(behind.now_or_never().expect("answered at once")), ErrorKind::Unavailable { .. });
}

#[tokio::test]
async fn r4_a_turn_that_waits_in_a_freeze_is_not_polled_over_and_over() {
    let bench = Bench::of::<A>();
    let (owners, (polled, polls)) = (bench.owners.clone(), std::sync::mpsc::channel());
    tokio::spawn(bench.get::<A>(1).run(move |_, _| {
        owners.freeze();
        boxed(poll_fn(move |_| polled.send(()).map_or(Poll::Ready(Ok(0)), |()| Poll::Pending)))
    }));
    until_async("it waits", async || polls.try_recv().is_ok(), LONG).await;
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
    assert!(polls.try_iter().count() < 10);
}

#[tokio::test]
async fn r12_a_turn_whose_session_has_ended_begins_no_work() {
    let bench = Bench::of::<A>();
    let (owners, runtime) = (bench.owners.clone(), bench.runtime.clone());
    let (tell, began) = tokio::sync::oneshot::channel();
    let turn = bench.get::<A>(1).run(move |_, ctx| {
        runtime.session_ended(owners.die());
        tell.send(ctx.spawn_blocking(|| (), |_, _, _| ())).expect("the test listens");
        boxed(async { Ok(0) })
    });
    assert!(turn.await.is_err());
    assert_eq!(began.await, Ok(false));
}
