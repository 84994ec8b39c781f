//! Shared turns beside each other and beside exclusive ones.

use std::{
    assert_matches,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use futures::FutureExt as _;
use millet_core::{CallError, ErrorKind};
use tokio::sync::Notify;

use crate::common::{A, Bench, ProbeRef, Service, boxed, kind};

/// Readers that come faster than they run do not keep those from going on that came first.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readers_that_keep_coming_hold_up_no_other() {
    /// Each sends the next, until the first reader has gone on.
    fn send(g: ProbeRef<A>, first: Arc<(Notify, AtomicBool)>, left: u32) {
        let next = g.clone().look(move |_, _| {
            boxed(async move {
                first.0.notify_one();
                if !first.1.load(Ordering::SeqCst) {
                    assert!(left > 0, "the first reader was never polled again");
                    send(g, first, left - 1);
                }
                Ok(0)
            })
        });
        // Its turn runs, whether anybody waits for the answer or not.
        drop(next.now_or_never());
    }
    let bench = Bench::of::<A>();
    let first = Arc::new((Notify::new(), AtomicBool::new(false)));
    let (entered, mine) = (Arc::new(Notify::new()), first.clone());
    let (g, e) = (bench.get::<A>(1), entered.clone());
    let reader = tokio::spawn(g.look(move |_, _| {
        boxed(async move {
            e.notify_one();
            mine.0.notified().await;
            mine.1.store(true, Ordering::SeqCst);
            Ok(1)
        })
    }));
    entered.notified().await;
    send(bench.get::<A>(1), first, 100_000);
    assert_eq!(reader.await.expect("no panic"), Ok(1));
    assert_eq!(bench.get::<A>(1).get().await, Ok(0), "nobody panicked");
    assert_eq!(bench.runtime.stats().panics, 0);
}

/// An exclusive turn that follows a shared one in the same run may not re-enter its grain.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cycle_is_seen_also_behind_a_shared_turn() {
    let bench = Bench::of::<A>();
    bench.get::<A>(1).add(1).await.expect("active");
    let (entered, release) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let (e, r) = (entered.clone(), release.clone());
    let reader = tokio::spawn(bench.get::<A>(1).look(move |_, _| {
        boxed(async move {
            e.notify_one();
            r.notified().await;
            Ok(0)
        })
    }));
    entered.notified().await;
    let mut writer = Box::pin(bench.get::<A>(1).run(|_, ctx| {
        let me = ctx.get::<Service<A>>(1);
        boxed(async move { me.get().await.map_err(|e| format!("{:?}", kind(Err(e)))) })
    }));
    assert!(futures::poll!(&mut writer).is_pending());
    release.notify_one();
    reader.await.expect("no panic").expect("answered");
    let Err(CallError::App(said)) = writer.await else { panic!("it waited for itself") };
    assert!(said.contains("CallCycle"), "{said}");
}

/// Nobody new joins readers one of whom has panicked, but those whom they wait for.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_panic_of_one_reader_does_not_keep_another_from_calling_back() {
    let bench = Bench::of::<A>();
    let [entered, release] = [(); 2].map(|()| Arc::new(Notify::new()));
    let (e, r) = (entered.clone(), release.clone());
    let reader = tokio::spawn(bench.get::<A>(1).look(move |_, ctx| {
        let me = ctx.get::<Service<A>>(1);
        boxed(async move {
            e.notify_one();
            r.notified().await;
            me.get().await.map_err(|e| format!("{e:?}"))
        })
    }));
    entered.notified().await;
    let broken = bench.get::<A>(1).look(|_, _| panic!("boom (this test panics on purpose)"));
    assert_matches!(kind(broken.await), ErrorKind::Panicked { .. });
    release.notify_one();
    assert_eq!(reader.await.expect("no panic"), Ok(0));
}
