//! Messages for grains that turn out to be elsewhere.

use std::{
    assert_matches,
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use millet_core::{Envelope, ErrorKind, Grant, PlatformError, Ran};
use millet_directory::Residents;
use millet_testkit::until_async;
use tokio::sync::Notify;

use crate::common::{A, Bench, LONG, begin_blocking, envelope, grain, hold, kind, until_it_ends, waiting};

/// A long turn under a dead session keeps nobody from the grain, which is active elsewhere by now.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r13_what_comes_while_the_last_turn_of_a_dead_session_runs_goes_elsewhere() {
    let (bench, other) = (Bench::of::<A>(), Bench::of::<A>());
    *bench.owners.elsewhere.lock() = Some(other.runtime.clone());
    let (release, caller) = hold::<A>(&bench).await;
    let old = bench.owners.die();
    bench.runtime.session_ended(old);
    assert_eq!(bench.get::<A>(1).add(4).await, Ok(4));
    bench.get::<A>(1).tell_add(1).expect("taken");
    until_async("the tell, too", async || other.get::<A>(1).get().await == Ok(5), LONG).await;
    release.notify_one();
    assert_matches!(kind(caller.await.expect("no panic")), ErrorKind::Unknown { .. });
}

/// R13: what a run has taken out of the mailbox does not wait for a turn that nobody hears.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r13_what_waits_behind_the_second_turn_of_a_run_goes_elsewhere_too() {
    let (bench, other) = (Bench::of::<A>(), Bench::of::<A>());
    *bench.owners.elsewhere.lock() = Some(other.runtime.clone());
    let (first, one) = hold::<A>(&bench).await;
    let (entered, second, two) = waiting::<A>(&bench);
    let mut two = Box::pin(two);
    let mut behind = Box::pin(async { bench.get::<A>(1).add(4).await });
    assert!(futures::poll!(&mut two).is_pending());
    assert!(futures::poll!(&mut behind).is_pending());
    first.notify_one();
    assert_eq!(one.await.expect("no panic"), Ok(0));
    entered.notified().await;
    let old = bench.owners.die();
    bench.runtime.session_ended(old);
    assert_eq!(behind.await, Ok(4), "while the second turn is still under way");
    assert_eq!(other.get::<A>(1).get().await, Ok(4), "once");
    second.notify_one();
    assert_eq!(two.await.expect_err("dropped").ran(), Ran::Unknown);
}

/// Nor does what comes while that activation waits for its blocking work.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r13_what_comes_while_the_work_of_a_dead_session_ends_goes_elsewhere() {
    let (bench, other) = (Bench::of::<A>(), Bench::of::<A>());
    *bench.owners.elsewhere.lock() = Some(other.runtime.clone());
    let release = begin_blocking::<A>(&bench).await;
    let (turn, caller) = hold::<A>(&bench).await;
    let old = bench.owners.die();
    bench.runtime.session_ended(old);
    turn.notify_one();
    assert_eq!(caller.await.expect("no panic").expect_err("dropped").ran(), Ran::Unknown);
    until_it_ends(&bench).await;
    assert_eq!(bench.get::<A>(1).add(4).await, Ok(4));
    release.send(()).expect("it waits");
    until_async("it has ended", async || bench.runtime.activations() == 0, LONG).await;
}

/// R13: a call that waits for the birth of an activation of a dead session goes elsewhere at once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r13_what_waits_for_a_birth_in_a_dead_session_goes_elsewhere() {
    let (bench, other) = (Bench::of::<A>(), Bench::of::<A>());
    *bench.owners.elsewhere.lock() = Some(other.runtime.clone());
    let (entered, go) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    *bench.hooks.hold_activate.lock() = Some((entered.clone(), go.clone()));
    let g = bench.get::<A>(1);
    let first = tokio::spawn(async move { tokio::time::timeout(LONG, g.add(1)).await });
    entered.notified().await;
    let old = bench.owners.die();
    bench.runtime.session_ended(old);
    let second = tokio::time::timeout(LONG, async { bench.get::<A>(1).add(1).await }).await;
    let first = first.await.expect("no panic");
    go.notify_one();
    assert!(first.is_ok() && second.is_ok(), "first: {first:?}, one that came later: {second:?}");
}

/// R13, R30: the same holds for one that was outranked and waits for its blocking work.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r13_what_comes_while_the_work_of_an_outranked_activation_ends_goes_elsewhere() {
    let (bench, other) = (Bench::of::<A>(), Bench::of::<A>());
    let release = begin_blocking::<A>(&bench).await;
    let (turn, caller) = hold::<A>(&bench).await;
    let mut shown = envelope::<A>(1, "Add", 1);
    shown.grant = Some(Grant { generation: 1, index: 9_999 });
    assert!(bench.runtime.dispatch(shown).await.is_err());
    *bench.owners.elsewhere.lock() = Some(other.runtime.clone());
    assert_eq!(bench.get::<A>(1).add(1).await, Ok(1), "while its last turn runs");
    turn.notify_one();
    drop(caller.await);
    until_it_ends(&bench).await;
    let heard = tokio::time::timeout(LONG, async { bench.get::<A>(1).add(4).await }).await;
    release.send(()).expect("it waits");
    assert_eq!(heard, Ok(Ok(5)), "while its blocking work runs");
}

/// R13: a local tell to a grain that turns out to be elsewhere follows it: its sender waits for nothing and could not.
/// One from the wire goes back to its node, which keeps the order of its tells.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r13_a_tell_follows_its_grain() {
    let (bench, other) = (Bench::of::<A>(), Bench::of::<A>());
    *bench.owners.elsewhere.lock() = Some(other.runtime.clone());
    let moved = ErrorKind::Moved { holder: None, node: None, grant: None };
    bench.owners.refuse.lock().insert(grain::<A>(1), moved.clone());
    bench.get::<A>(1).tell_add(4).expect("taken");
    let wire = Envelope { one_way: true, ..envelope::<A>(1, "Add", 3) };
    assert_eq!(bench.runtime.dispatch(wire).await, Err(PlatformError::new(moved).at(&grain::<A>(1)).into()));
    bench.runtime.tells_sent().await;
    until_async("the local one has run", async || other.get::<A>(1).get().await == Ok(4), LONG).await;
    assert_eq!((bench.runtime.stats().tells_lost, bench.runtime.activations()), (0, 0));
}

/// G6: nodes that keep losing a grain do not send its tells to and fro as fast as they can: one that came from another
/// node leaves again after a while.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn g6_a_tell_that_came_from_another_node_goes_on_after_a_pause() {
    let (bench, other) = (Bench::of::<A>(), Bench::of::<A>());
    *bench.owners.elsewhere.lock() = Some(other.runtime.clone());
    let (_release, _caller) = hold::<A>(&bench).await;
    bench.runtime.dispatch(Envelope { one_way: true, ..envelope::<A>(1, "Add", 3) }).await.expect("taken");
    let start = Instant::now();
    bench.runtime.outranked(&grain::<A>(1), Grant { generation: 1, index: 9_999 });
    until_async("it has left", async || bench.owners.remote_calls.load(Ordering::SeqCst) == 1, LONG).await;
    assert!(start.elapsed() >= Duration::from_millis(100), "{:?}", start.elapsed());
}
